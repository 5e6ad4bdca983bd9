"""Runs on the host, and packs modules of halo-forge as zipped bytecode that a Python in the sandbox can import."""

from __future__ import annotations

import importlib.util
import io
import marshal
import zipfile
from collections.abc import Mapping, Sequence
from importlib.abc import InspectLoader
from types import CodeType

_SOURCELESS_HEADER = bytes(12)  # flags, time and size in the header of a .pyc without a source file (PEP 552)


def bytecode(package: str, modules: Sequence[str]) -> dict[str, bytes]:
    """Compile modules of `package` for the running Python. Returns their bytecode by path, such as ``zygote/view.pyc``.

    The bytecode comes from Python's own cache if there is one. Host paths in it are replaced, so that programs in the
    sandbox can't see them.
    """
    by_path = {}
    for name in modules:
        path = f"{package.rpartition('.')[2]}/{name}.py"
        spec = importlib.util.find_spec(package if name == "__init__" else f"{package}.{name}")
        assert spec is not None
        assert isinstance(spec.loader, InspectLoader)
        code = spec.loader.get_code(spec.name)
        assert code is not None
        by_path[f"{path}c"] = importlib.util.MAGIC_NUMBER + _SOURCELESS_HEADER + marshal.dumps(_with_path(path, code))
    return by_path


def _with_path(path: str, code: CodeType) -> CodeType:
    inner = (_with_path(path, constant) if isinstance(constant, CodeType) else constant for constant in code.co_consts)
    return code.replace(co_filename=path, co_consts=tuple(inner))


def zipped(files: Mapping[str, bytes]) -> bytes:
    """A zip file that Python can import from.

    It should hold bytecode: compiling the modules in every sandbox would take longer than many test suites.
    """
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as file:
        for path, content in files.items():
            file.writestr(path, content)
    return buffer.getvalue()


ZYGOTE_PACKAGE = __name__.rpartition(".")[0]
_CONFINED_MODULES = ("confined", "confinement", "monitor", "caller", "view")
_HANDLER_MODULES = ("file_calls", "process_calls", "socket_calls")
_COMMON_MODULES = ("__init__", "forker", "forking", "isolation", "messages", "server", "syscalls")
ZYGOTE = (*_COMMON_MODULES, "namespaced", *_CONFINED_MODULES, *_HANDLER_MODULES)
"""The modules of this package that run in the sandbox."""
