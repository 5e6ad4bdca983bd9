"""Describes a tool, and finds the one that the user's shell would start."""

from __future__ import annotations

import functools
import os
import shutil
import subprocess
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path

from halo_forge._util.image_parts import parts_with
from halo_forge.errors import ToolchainError, convert_errors
from halo_forge.host import container_host
from halo_forge.verifiers.tools import parts
from halo_forge.verifiers.tools.launchers import Launcher, launcher_of
from halo_forge.verifiers.tools.observing import Launch, observe
from halo_forge.verifiers.tools.parts import Parts


@dataclass(frozen=True, slots=True)
class Tool:
    """A program that has to be installed.

    Attributes:
        name: its command on PATH.
        install: the command that installs it.
        version: arguments that make it print its version.
        files: glob patterns of its own files in the directory above its ``bin``, where ``{name}`` is its name.
        ask: asks it for further parts.
        is_script: whether a runtime such as Node.js runs it. The script is then the tool, and no launcher of another.
        check: raises `ToolchainError` if the command on PATH is another program of the same name.
    """

    name: str
    install: str = ""
    version: tuple[str, ...] = ("--version",)
    files: tuple[str, ...] = parts.NAMED_DIRECTORIES
    ask: Callable[[Launch], Parts] | None = None
    is_script: bool = False
    check: Callable[[Path], None] | None = None


@dataclass(frozen=True)
class InstalledTool:
    """A tool of this machine.

    Attributes:
        command: where the user's shell finds it.
        program: the file that does its work, or a link to it.
        launcher: starts `program` in the sandbox as `command` does outside.
        read_only: the paths that the sandbox has to show for it.
        runtime: the directories of the libraries that the programs of a compiler load.
        printed_version: its output for `Tool.version`, if finding it has shown that.
        parts: all its files and directories, also those that every sandbox shows.
    """

    tool: Tool
    command: Path
    program: Path
    launcher: Launcher
    read_only: tuple[Path, ...]
    runtime: tuple[Path, ...] = ()
    printed_version: str | None = field(default=None, repr=False)
    parts: tuple[Path, ...] = field(default=(), repr=False)

    @functools.cached_property
    def version(self) -> str:
        """The tool's version, as a run records it."""
        output = self.printed_version
        return version_line(self.tool.name, observe(self.command, self.tool.version)[1] if output is None else output)


def version_line(name: str, output: str) -> str:
    """The first line of a tool's version output, with its name in front if it is missing."""
    line = next(iter(output.splitlines()), "of unknown version")
    return line if name in line.lower() else f"{name} {line}"


def find_command(tool: Tool) -> Path:
    """Where the user's shell finds a tool. Raises `ToolchainError` if it is not installed."""
    found = shutil.which(tool.name)
    if found is None and container_host() is not None and parts_with([tool.name]):
        raise ToolchainError("a language is added to the image by the first command that needs it")
    if found is None:
        raise ToolchainError(f"{tool.name} is not installed; install it ({tool.install})", suggests_verifier=True)
    command = Path(os.path.abspath(found))
    if tool.check is not None:
        tool.check(command)
    return command


def find_tool(tool: Tool) -> InstalledTool:
    """Find a tool and its parts. Raises `ToolchainError` if it is missing, or can't be shown in the sandbox."""
    command, launch, printed_version = find_launch(tool)
    with _errors_of(command):
        return with_parts(tool, command, launch, printed_version)


def find_launch(tool: Tool) -> tuple[Path, Launch, str | None]:
    """A tool's command, what that starts, and its output for `Tool.version` if it had to be run to find that out."""
    command = find_command(tool)
    with _errors_of(command):
        if tool.is_script:
            return command, Launch(command.resolve()), None
        if _is_no_launcher(command):
            return command, Launch(command), None
        return command, *observe(command, tool.version)


def _errors_of(command: Path) -> AbstractContextManager[None]:
    return convert_errors(OSError, subprocess.SubprocessError, to=ToolchainError, prefix=f"{command} does not work")


def _is_no_launcher(command: Path) -> bool:
    """Whether a command is a program with only this name. ccache and rustup have a link for each of their tools."""
    file = command.resolve()
    return parts.is_native(file) and file.name == command.name and file.stat().st_nlink == 1


def with_parts(tool: Tool, command: Path, launch: Launch, printed_version: str | None = None) -> InstalledTool:
    """A tool whose `command` does what `launch` says. The tool is run only if it has `Tool.ask`."""
    program = launch.program
    stated = Parts() if tool.ask is None else tool.ask(launch)
    own_files = parts.npm_packages(program) or parts.in_prefix(program, (f.format(name=tool.name) for f in tool.files))
    paths = [program, *own_files, *parts.named_in((*launch.before, *launch.after)), *stated.paths]
    libraries = parts.libraries_of(paths, launch.env.get("LD_LIBRARY_PATH", ""))

    env = dict(stated.env)
    if libraries.search_path:
        env["LD_LIBRARY_PATH"] = ":".join(libraries.search_path)
    needed = (*paths, *libraries.directories)
    launcher, read_only = launcher_of(launch, env), parts.mounts_for(command, needed)
    all_parts = (command, *needed)
    return InstalledTool(tool, command, program, launcher, read_only, stated.runtime, printed_version, all_parts)
