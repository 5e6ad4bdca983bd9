"""Makes pytest and its dependencies importable in the sandbox, which hides all installed packages.

The host sends their bytecode with the tests, and `judging` installs this finder. The code stays in memory, out of a
solution's reach.
"""

from __future__ import annotations

import marshal
from collections.abc import Sequence
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

_VIRTUAL_DIRECTORY = "/packages"  # the directory in the modules' file names; it does not exist


class Packages(MetaPathFinder, Loader):
    """A finder and loader for modules whose bytecode is sent together with the tests."""

    def __init__(self, data: bytes) -> None:
        """Load the output of `verifiers.python.shipped.pytest_packages`: paths and bytecode by module name."""
        self._modules: dict[str, tuple[str, bytes]] = marshal.loads(data)

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name not in self._modules:
            return None
        file = self._modules[name][0]
        spec = ModuleSpec(name, self, origin=f"{_VIRTUAL_DIRECTORY}/{file}", is_package=file.endswith("/__init__.py"))
        spec.has_location = True
        return spec

    def exec_module(self, module: ModuleType) -> None:
        exec(marshal.loads(self._modules[module.__name__][1]), module.__dict__)
