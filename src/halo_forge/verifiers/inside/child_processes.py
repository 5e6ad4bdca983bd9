"""Lets a solution use `multiprocessing`, although its module is not one that a new Python could import.

Since Python 3.14, workers are by default new processes that import the module of their function. They would fail, and
a pool would replace them until the time limit. So the default stays ``fork``. If a solution asks for ``spawn`` or
``forkserver`` itself, its workers get a module to import.

`multiprocessing` takes longer to import than most suites take to run, so all this happens only when it is imported.
"""

from __future__ import annotations

import marshal
import sys
from _frozen_importlib_external import PathFinder  # importing `importlib.machinery` would expose it to solutions
from types import CodeType, ModuleType
from typing import TYPE_CHECKING, Any

from .source import SOLUTION_FILE

if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.machinery import ModuleSpec

# Each of these is imported just before the first worker of its kind starts.
_STARTERS = ("multiprocessing.popen_spawn_posix", "multiprocessing.popen_forkserver")

solution_codes: list[CodeType] = []
"""What has been executed in the module ``solution`` of this process."""


class ImportHook:
    """An entry for `sys.meta_path` that notices the imports of `multiprocessing`."""

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        if name in _STARTERS and solution_codes:
            _make_solution_importable()
        if name != "multiprocessing" or (spec := PathFinder.find_spec(name, path)) is None:
            return None

        loader: Any = spec.loader
        execute = loader.exec_module

        def execute_with_fork(module: ModuleType) -> None:
            execute(module)
            # After `set_start_method`, the solution's own call of it would raise an error.
            module.context._default_context._default_context = module.get_context("fork")

        loader.exec_module = execute_with_fork
        return spec


def _make_solution_importable() -> None:
    """Put the solution's code on the import path, which the workers inherit."""
    import tempfile

    directory = tempfile.mkdtemp()
    with open(f"{directory}/{SOLUTION_FILE}", "w", encoding="ascii") as file:
        file.writelines(f"exec(__import__('marshal').loads({marshal.dumps(code)!r}))\n" for code in solution_codes)
    sys.path.append(directory)
