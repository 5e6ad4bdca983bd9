"""Finds an agent program's version, and the files of this machine that have to be mounted in the sandbox to run it.

Nothing of the program is run here. As little as possible is mounted, because programs keep their logins next to their
executables, as in ``~/.codex`` and ``~/.local``.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import shlex
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from halo_forge._util.caching.cache import cache_root, file_sha256
from halo_forge.advice import say
from halo_forge.errors import ToolchainError, convert_errors, os_errors, quote_path
from halo_forge.host import adding_to_image, container_host
from halo_forge.solvers.program.definition import Program
from halo_forge.verifiers.tools.interpreter import find_interpreter
from halo_forge.verifiers.tools.shipped import VISIBLE_INSIDE

_FIRST_WORD = re.compile(r"\s*(?:(?:exec|\w+=\S*)\s+)*([\w./+-]+)(?=\s|\Z)")  # "aider" in "A=1 exec aider --yes"
_PYTHON = re.compile(r"python[\d.]*")
_SHEBANG_BYTES = 512


@dataclass(frozen=True, slots=True)
class Installation:
    """An installed program.

    Attributes:
        commands: the arguments that start each program that it needs, by that program's name.
        read_only: the paths to mount in the sandbox.
        version: the version of the first program that it needs, plus a hash of the files in its `read` key.
        missing: the first word of the command, if it is not on PATH. It may still be a bash builtin or keyword.
    """

    commands: Mapping[str, tuple[str, ...]]
    read_only: tuple[Path, ...]
    version: str | None
    missing: str | None = None


@dataclass(frozen=True, slots=True)
class _Executable:
    """A program on this machine. `file` is its real path."""

    file: Path
    argv: tuple[str, ...]
    read_only: tuple[Path, ...]
    packages: tuple[str, ...] = ()  # the directories of its Python's packages


def find_installation(program: Program, secrets: Sequence[str] = ()) -> Installation:
    """Find a program and its runtime. `secrets` are files that it must not see, such as the problems with their tests.

    Raises `ToolchainError` if something is missing, or the sandbox would have to show too much.
    """
    executables = {name: _inspect_executable(path, program) for name, path in _needed_programs(program)}
    readable_paths = [_readable_path(name, program) for name in program.settings.read]
    paths = [*(path for executable in executables.values() for path in executable.read_only), *readable_paths]
    for path in paths:
        _reject_exposed_secrets(path, program, secrets)
    versions = [_version(executable) for executable in list(executables.values())[:1]]  # only the first, if any
    if files := [path for path in readable_paths if path.is_file()]:
        versions.append(_digest(files))
    commands = {name: executable.argv for name, executable in executables.items() if os.sep not in name}
    first = _first_program(program)
    missing = first if first is not None and shutil.which(first) is None else None
    return Installation(commands, tuple(dict.fromkeys(paths)), ", ".join(versions) or None, missing)


def not_installed(program: Program, name: str) -> ToolchainError:
    """The error for a program that needs `name`, which is not on PATH."""
    if container_host() is not None:
        known = re.match(r"(npm|pipx) install (?:-g )?([^\s,]+)", program.settings.install or "")
        command = adding_to_image(f"{known[1]}:{known[2]}" if known else "npm:PACKAGE")
        return program.error(f": the container has no {name}; to add it, run: {command}")

    how = "" if program.settings.install is None else f" ({program.settings.install})"
    return program.error(f": there is no {name} on PATH; install it{how}")


def _first_program(program: Program) -> str | None:
    """The first word of the command, unless it is Python or a relative path, which the task's workspace provides."""
    first = _FIRST_WORD.match(program.settings.command)
    if first is None or _PYTHON.fullmatch(first[1]) or (os.sep in first[1] and not os.path.isabs(first[1])):
        return None
    return first[1]


def _needed_programs(program: Program) -> Iterator[tuple[str, Path]]:
    """The name and the path of each program to show in the sandbox."""
    settings = program.settings
    if settings.needs is None:
        name = _first_program(program) or ""
        path = shutil.which(name)
        # A name that is not on PATH may be a bash builtin or keyword. The check before the run finds out.
        if path is not None and Path(path).resolve().parent != VISIBLE_INSIDE / "bin":
            yield name, Path(os.path.abspath(path))
        return
    for name in settings.needs:
        if (path := shutil.which(name)) is None:
            raise not_installed(program, name)
        yield name, Path(os.path.abspath(path))


def _inspect_executable(path: Path, program: Program) -> _Executable:
    file = path.resolve()
    mounted = _mounts_for(file)
    if file != path and not path.is_relative_to(VISIBLE_INSIDE) and str(path) in program.settings.command:
        mounted += (path,)  # the command names the link
    interpreter = _interpreter(file, program)
    if not interpreter:
        return _Executable(file, (str(file),), mounted)
    runtime, *arguments = interpreter
    if not _PYTHON.fullmatch(Path(runtime).name):
        real = Path(runtime).resolve()
        return _Executable(file, (str(real), *arguments, str(file)), (*_mounts_for(real), *mounted))
    with convert_errors(ToolchainError, to=ToolchainError, prefix=program.option):
        python = find_interpreter(runtime, f"the Python of {quote_path(str(path))}")
    extra_mounts = (mount for mount in mounted if not any(map(mount.is_relative_to, python.read_only)))
    # -E and -s make it ignore the task's PYTHONPATH and user site, which are meant for the model's commands.
    argv = (str(python.executable), "-E", "-s", str(file))
    return _Executable(file, argv, (*python.read_only, *extra_mounts), python.directories)


def _interpreter(file: Path, program: Program) -> list[str]:
    """The path and the arguments of a script's interpreter; empty for any other file."""
    with os_errors(ToolchainError, say(program.option, f": {quote_path(str(file))}")), file.open("rb") as stream:
        start = stream.read(_SHEBANG_BYTES)
    if not start.startswith(b"#!"):
        return []
    # If the path of an environment's Python is long, installers name it on the second line of a shell script.
    if b"python" in start and (file.parent.parent / "pyvenv.cfg").is_file():
        return [str(file.parent / "python")]
    shebang = os.fsdecode(start[2:].partition(b"\n")[0]).split()
    if shebang and Path(shebang[0]).name == "env":
        shebang = [argument for argument in shebang[1:] if argument != "-S"]
    if not shebang or (runtime := shutil.which(shebang[0])) is None:
        missing = f"{quote_path(str(file))} is run by {shlex.join(shebang)}, which is not installed"
        raise program.error(f": {missing}; install it")
    return [os.path.abspath(runtime), *shebang[1:]]


def _mounts_for(file: Path) -> tuple[Path, ...]:
    """What an executable needs besides the system's files: npm's packages, a conda environment, or only itself."""
    if file.is_relative_to(VISIBLE_INSIDE):
        return ()
    if modules := [parent for parent in file.parents if parent.name == "node_modules"]:
        return (modules[-1],)  # the outermost one
    prefix = file.parent.parent
    return (prefix,) if (prefix / "conda-meta").is_dir() else (file,)


def _readable_path(name: str, program: Program) -> Path:
    path = Path(os.path.abspath(program.folder / os.path.expanduser(name)))
    if not path.exists():
        raise program.error(f": it is to read {quote_path(str(path))}, which does not exist")
    if path.is_symlink():
        raise program.error(f": {quote_path(str(path))} is a link; name {path.resolve()} instead")
    return path


def _reject_exposed_secrets(mounted: Path, program: Program, secrets: Sequence[str]) -> None:
    for secret in (Path.home(), cache_root(), *map(Path, secrets)):
        if secret.resolve().is_relative_to(mounted.resolve()):
            raise program.error(
                f": the sandbox would show {quote_path(str(mounted))}, and with it {quote_path(str(secret))}; "
                "keep the program in a directory of its own"
            )


def _version(executable: _Executable) -> str:
    """The version of the package that has an executable, or else a hash of that file."""
    file = executable.file
    for package in (parent for parent in file.parents if "node_modules" in parent.parent.parts):
        with suppress(OSError, ValueError, KeyError, TypeError):
            return str(json.loads((package / "package.json").read_bytes())["version"])
    for distribution in metadata.distributions(path=list(executable.packages)):
        if file.name in distribution.entry_points.select(group="console_scripts").names:
            return distribution.version
    return _digest([file])


def _digest(files: Sequence[Path]) -> str:
    hashes = [file_sha256(file) for file in files]
    combined_hash = hashes[0] if len(hashes) == 1 else hashlib.sha256(" ".join(hashes).encode()).hexdigest()
    return f"sha256:{combined_hash[:16]}"
