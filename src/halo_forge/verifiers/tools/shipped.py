"""Packs halo-forge's own code for the sandbox: the programs that judge Python, pytest if needed, and the executor.

The executor is a prestarted process whose forks can execute any program, which is faster than starting a new sandbox
for each one. pytest is taken from the environment that runs halo-forge. It is passed as bytecode and never stored as a
file in the sandbox, because installed packages are hidden there and a solution could change a file that it can write.
"""

from __future__ import annotations

import functools
import importlib.util
import marshal
import os
import pkgutil
import sys
from collections.abc import Iterator
from importlib import resources
from importlib.machinery import SourceFileLoader
from pathlib import Path, PurePath

from halo_forge.errors import JudgeError, ToolchainError, pip_install
from halo_forge.sandbox.base import CONTROL_FD, WORKDIR, Command, ResourceLimits, Zygote
from halo_forge.sandbox.zygote.archive import ZYGOTE, ZYGOTE_PACKAGE, bytecode, zipped
from halo_forge.verifiers import inside
from halo_forge.verifiers.tools.parts import refuse_home

VISIBLE_INSIDE = Path("/usr")  # the host directory that every sandbox can see
_PACKAGE = "inside"
_PYTEST_PACKAGES = ("pytest", "_pytest", "py", "pluggy", "iniconfig", "packaging", "pygments")
# Leave out most lexers of pygments, because test files are written in Python.
_LEXERS, _NEEDED_LEXERS = PurePath("pygments", "lexers"), ("__init__", "_mapping", "diff", "python")

ARCHIVE = "inside.zip"
START = (
    f"import sys; sys.path[0] = '{ARCHIVE}'; from {_PACKAGE}.entry import entry; del sys.path[0]; "
    "words = sys.argv[1:]; del sys.argv[1:]; entry(words[0])(words)"
)
"""The code for ``python -c`` in a directory with the `archive`; the arguments for `inside.entry` follow it.

It removes the working directory from the import path, because a solution can write there.
"""
START_ZYGOTE = (  # defines the same global names as START
    "import sys; __import__('gc').disable(); "  # start-up leaves too little garbage to be worth collecting
    f"sys.path[0] = '{ARCHIVE}'; __import__('{_PACKAGE}.preload'); "
    f"from {_PACKAGE}.entry import entry; __import__('{_PACKAGE}.candidate'); __import__('zygote.forking'); "
    f"__import__('{_PACKAGE}.preload').preload.load_programs(*sys.argv[1:-1]); del sys.path[0]; "
    "words = sys.modules['zygote.forking']"
    f".wait_for_job(int(sys.argv.pop())); entry(words[0])(words)"
)
"""The code for ``python -c`` that starts the zygote, the prestarted Python that is forked for each sample.

Its arguments are the names of further modules of the package to load, and the number of its control socket.
"""


def _inside_modules() -> list[str]:
    return ["__init__", *(module.name for module in pkgutil.iter_modules(inside.__path__))]


@functools.cache
def archive() -> bytes:
    """The programs that run in the sandbox, as a zip file of bytecode for the Python that runs halo-forge."""
    return zipped(bytecode(inside.__name__, _inside_modules()) | bytecode(ZYGOTE_PACKAGE, ZYGOTE))


def sources() -> dict[str, str]:
    """The source of halo-forge's programs for the sandbox, by path, to be compiled by another version of Python."""
    by_path = {}
    for package, modules in ((inside.__name__, _inside_modules()), (ZYGOTE_PACKAGE, ZYGOTE)):
        for name in modules:
            content = resources.files(package).joinpath(f"{name}.py").read_text(encoding="utf-8")
            by_path[f"{package.rpartition('.')[2]}/{name}.py"] = content
    return by_path


@functools.cache
def pytest_packages() -> bytes:
    """pytest and its dependencies for `inside.packages`: a marshalled mapping from module name to path and bytecode."""
    if importlib.util.find_spec("pytest") is None:
        raise JudgeError(f"the tests need pytest, which is not installed; run: {pip_install('halo-forge[pytest]')}")
    modules = {}
    for package in _PYTEST_PACKAGES:
        for path, file in _package_files(package):
            name = ".".join(path.with_suffix("").parts).removesuffix(".__init__")
            code = SourceFileLoader(name, str(file)).get_code(name)
            modules[name] = (path.as_posix(), marshal.dumps(code))
    return marshal.dumps(modules)


def _package_files(package: str) -> Iterator[tuple[PurePath, Path]]:
    """The modules of a package: the path relative to the directory of installed packages, and the full path.

    Empty if the package is not installed, because the dependencies differ between versions of pytest.
    """
    spec = importlib.util.find_spec(package)
    if spec is None or spec.origin is None:
        return
    origin = Path(spec.origin)
    if spec.submodule_search_locations is None:
        yield PurePath(origin.name), origin
        return
    for file in sorted(origin.parent.rglob("*.py")):
        path = file.relative_to(origin.parent.parent)
        if path.parent != _LEXERS or path.stem in _NEEDED_LEXERS:
            yield path, file


_EXECUTOR_ZIP, _EXECUTOR_PYTHON_DIR = "zygote.zip", "python"
_START_EXECUTOR = (
    f"import sys, gc; gc.disable(); sys.path.insert(0, '{_EXECUTOR_ZIP}'); from zygote.forking import run_programs; "
    "del sys.path[0]; run_programs(int(sys.argv[1]))"
)
ZYGOTE_LIMITS = ResourceLimits(cpu_s=60, memory_mb=1024, output_bytes=65536, file_mb=1, tmp_mb=1, processes=16)


@functools.cache  # unbounded: evicting an entry would leave its processes waiting and restart its count of uses
def executor(read_only: tuple[Path, ...], hidden: tuple[Path, ...] = ()) -> Zygote | None:
    """The prestarted process for commands that see these directories; ``None`` if Python can't run in the sandbox."""
    interpreter = Path(os.path.realpath(sys.executable))
    try:
        prefixes = install_prefix(interpreter)
    except ToolchainError:
        return None
    sandbox_python, mounts, env = interpreter, {}, {"LD_BIND_NOW": "1"}  # so that forks need not resolve symbols
    # There is one prefix if Python is outside /usr, else none. Programs do not see it: in forks its mount is empty.
    for prefix in prefixes:
        mounts[_EXECUTOR_PYTHON_DIR] = prefix
        sandbox_python = Path(WORKDIR, _EXECUTOR_PYTHON_DIR, interpreter.relative_to(prefix))
        env["LD_LIBRARY_PATH"] = f"{WORKDIR}/{_EXECUTOR_PYTHON_DIR}/lib"
    start = Command(
        argv=(str(sandbox_python), "-I", "-S", "-c", _START_EXECUTOR, CONTROL_FD),
        limits=ZYGOTE_LIMITS,
        files={_EXECUTOR_ZIP: zipped(bytecode(ZYGOTE_PACKAGE, ZYGOTE))},
        read_only=read_only,
        hidden=hidden,
        env=env,
    )
    return Zygote(start, runs_programs=True, own_mounts=mounts, min_uses=3)


def install_prefix(python: Path) -> tuple[Path, ...]:
    """The directory that must be visible in the sandbox for ``PREFIX/bin/python`` to work; none if it is under /usr.

    Raises ToolchainError if that directory contains the user's home directory, which programs must not see.
    """
    if python.is_relative_to(VISIBLE_INSIDE):
        return ()
    refuse_home(python, python.parent.parent)
    return (python.parent.parent,)
