"""Finds the Python that runs solutions: the one that runs halo-forge, or the environment that ``--python`` names.

halo-forge's own Python has only its standard library in the sandbox, and numpy where that is asked for. An environment
also has its installed packages, the Python that it was created from, and the directories that its ``.pth`` files add.
These are mounted read-only under their own paths. The other packages of halo-forge itself are never visible.
"""

from __future__ import annotations

import base64
import functools
import json
import os
import platform
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from importlib.util import MAGIC_NUMBER, find_spec
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import ToolchainError, last_line, quote_path
from halo_forge.host import Host, container_host
from halo_forge.sandbox.base import CONTROL_FD, Command, ResourceLimits, Zygote
from halo_forge.sandbox.environment import PATH
from halo_forge.sandbox.zygote.archive import zipped
from halo_forge.verifiers.tools import describe_python
from halo_forge.verifiers.tools.launchers import Launchers
from halo_forge.verifiers.tools.parts import links_followed, refuse_home
from halo_forge.verifiers.tools.shipped import (
    ARCHIVE,
    START,
    START_ZYGOTE,
    VISIBLE_INSIDE,
    ZYGOTE_LIMITS,
    archive,
    install_prefix,
    sources,
)

_TIMEOUT_S = 120
_ENV = {"PYTHONHASHSEED": "0"}
# Numerical libraries start a thread for each CPU, and each thread reserves part of the program's limited memory.
_ONE_THREAD = dict.fromkeys(("OPENBLAS_NUM_THREADS", "OMP_NUM_THREADS", "MKL_NUM_THREADS", "NUMEXPR_NUM_THREADS"), "1")
_INSTALLERS = frozenset({"pip", "setuptools", "wheel"})  # no program needs them


@dataclass(frozen=True, eq=False)
class Interpreter:
    """A Python that runs solutions and tests in the sandbox.

    Attributes:
        executable: its path, which is the same in the sandbox.
        version: for example ``3.12.1``.
        archive: halo-forge's programs as a zip file of bytecode for this version.
        read_only: the host directories outside /usr that it needs.
        packages: name -> version of the installed packages; ``None`` for the Python that runs halo-forge.
        directories: where those packages are.
        shares_bytecode: whether it can execute what the Python that runs halo-forge compiles.
        env: environment variables for every program.
    """

    executable: Path
    version: str
    archive: bytes
    read_only: tuple[Path, ...]
    packages: Mapping[str, str] | None = None
    directories: tuple[str, ...] = ()
    shares_bytecode: bool = True
    env: Mapping[str, str] = field(default_factory=lambda: _ENV)

    @functools.cached_property
    def zygote(self) -> Zygote:
        """The prestarted process that judges with this interpreter. It imports no installed package."""
        return self._zygote()

    @functools.cached_property
    def compiler(self) -> Zygote:
        """The prestarted process that can compile suites, and has unittest. Most solutions need not pay for these."""
        return self._zygote("names", "syntax", "unittest_suite")

    def command(
        self, arguments: Iterable[str], limits: ResourceLimits, zygote: Zygote | None, payload: bytes | None = None
    ) -> Command:
        """The command that starts one of halo-forge's programs with the `arguments` that `inside.entry` lists."""
        return Command(
            argv=(*self.zygote.replaces, *arguments),
            read_only=self.read_only,
            env=self.env,
            limits=limits,
            files={ARCHIVE: self.archive},
            payload=payload,
            wants_result=True,
            zygote=zygote,
        )

    def _zygote(self, *modules: str) -> Zygote:
        python = (str(self.executable), "-s", "-c")  # import nothing from the user's home
        start = Command(
            argv=(*python, START_ZYGOTE, *modules, CONTROL_FD),
            limits=ZYGOTE_LIMITS,
            files={ARCHIVE: self.archive},
            read_only=self.read_only,
            env=self.env,
        )
        return Zygote(start, replaces=(*python, START), server=("serve",), client=("candidate",))


@functools.cache
def own_interpreter() -> Interpreter:
    """The Python that runs halo-forge, without installed packages."""
    executable = Path(os.path.realpath(sys.executable))
    return Interpreter(executable, platform.python_version(), archive(), install_prefix(executable))


@functools.cache
def own_interpreter_with_numpy() -> Interpreter:
    """The Python that runs halo-forge, with halo-forge's numpy and no other package."""
    python, spec = own_interpreter(), find_spec("numpy")
    if spec is None or spec.origin is None:
        return python

    # uv installs no bytecode, and the sandbox can't store any. Each program would spend its CPU time on compiling.
    with suppress(OSError, subprocess.TimeoutExpired):
        subprocess.run(
            [sys.executable, "-I", "-c", "import numpy"], capture_output=True, timeout=_TIMEOUT_S, check=False
        )

    package = Path(os.path.realpath(Path(spec.origin).parent))
    parts = [path for path in (package, package.with_name("numpy.libs")) if path.is_dir()]
    links = Launchers({path.name: path for path in parts}).directory  # the real directory has the other packages too
    return replace(
        python,
        read_only=(*python.read_only, *parts, links),
        directories=(str(links),),
        env={**python.env, **_ONE_THREAD, "PYTHONPATH": str(links)},
    )


def find_interpreter(location: str, title: str | None = None) -> Interpreter:
    """The Python of an environment, given its directory or its ``python``. `title` replaces ``--python`` in errors.

    Raises ToolchainError if there is no such Python, it does not work, or it exposes files that programs must not see.
    """
    label = title or say(f"[[--python {quote_path(location)}]]")
    python = Path(os.path.abspath(location))
    if python.is_dir():
        python /= "bin/python"
    host = container_host()
    if host is not None and title is None and is_for_another_system(python, host):
        raise ToolchainError(say(label, ": it has no Python for the container; give [[--python]] a requirements file"))
    if not os.access(python, os.X_OK) or not python.name.startswith("python"):  # never start anything else
        raise ToolchainError(say(label, f": there is no Python ({python}); name an environment (python3 -m venv ENV)"))
    try:
        completed = subprocess.run(
            [python, "-I", "-S", "-B", describe_python.__file__],
            input=json.dumps(sources()),
            capture_output=True,
            text=True,
            timeout=_TIMEOUT_S,
            check=True,
        )
        description = json.loads(completed.stdout)
        implementation, version = description["implementation"], description["version"]
    except subprocess.CalledProcessError as error:
        reason = last_line(error.stderr.encode()) or f"exit status {error.returncode}"
        raise ToolchainError(say(label, f": this Python does not work: {reason}")) from None
    except (OSError, ValueError, subprocess.TimeoutExpired) as error:
        raise ToolchainError(say(label, f": this is not a working Python: {error}")) from None
    if "executable" not in description:  # `describe_python` omits it for a Python that is too old, or is not CPython
        oldest = ".".join(map(str, describe_python.OLDEST))
        raise ToolchainError(
            say(label, f": it is {implementation} {version}; make the environment with CPython {oldest} or newer")
        )
    if "halo-forge" in description["packages"]:
        raise ToolchainError(
            say(
                label,
                ": halo-forge itself is installed there, and programs must not see it; "
                "make an environment for them: python3 -m venv ENV",
            )
        )
    executable = Path(description["executable"])
    return Interpreter(
        executable=executable,
        version=version,
        archive=zipped({path: base64.b64decode(code) for path, code in description["bytecode"].items()}),
        read_only=tuple(_mount_paths(executable, description["prefixes"], description["directories"])),
        packages={name: description["packages"][name] for name in sorted(description["packages"].keys() - _INSTALLERS)},
        directories=tuple(description["directories"]),
        shares_bytecode=description["magic"] == MAGIC_NUMBER.hex(),
        env={**_ENV, **_ONE_THREAD, "PATH": f"{executable.parent}:{PATH}"},  # as if it were activated
    )


def is_for_another_system(python: Path, host: Host) -> bool:
    """A host's environment may link to /usr/bin/python3, which is another version in our container."""
    is_mounted = any(python.is_relative_to(host.mount_point(root)) for root in host.roots)
    real = python.resolve()
    fits = host.platform == "linux" and (python.parent.parent / "lib" / real.name).is_dir()
    return not real.exists() or (is_mounted and not fits)


def _mount_paths(executable: Path, prefixes: Iterable[str], directories: Iterable[str]) -> Iterator[Path]:
    """The paths to mount for an environment, in mount order.

    Package directories come after their prefix, because the sandbox hides them unless they are mounted separately.
    """
    real_executable = Path(os.path.realpath(executable))
    visible_paths = {VISIBLE_INSIDE}
    for prefix in (*install_prefix(real_executable), *map(Path, map(os.path.realpath, prefixes))):
        if not any(prefix.is_relative_to(other) for other in visible_paths):
            refuse_home(real_executable, prefix)
            visible_paths.add(prefix)
            yield prefix
    for directory in dict.fromkeys(map(Path, map(os.path.realpath, directories))):
        refuse_home(real_executable, directory)
        visible_paths.add(directory)
        yield directory
    links = (link for path in (str(executable), *prefixes, *directories) for link in links_followed(Path(path)))
    yield from (link for link in dict.fromkeys(links) if not any(link.is_relative_to(other) for other in visible_paths))
