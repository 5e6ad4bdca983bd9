"""Gives shell commands the user's tools: those of the languages, the usual build tools, and those that they name.

One directory of launchers is first on the PATH, so the order of the user's own directories does not matter, and none of
them has to be shown. A program that only a problem's command names is never run outside the sandbox, because the
problem may come from anyone. So it works as a program, a link or an npm package, but not as a version manager's shim.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from halo_forge.errors import ToolchainError
from halo_forge.sandbox.environment import PATH
from halo_forge.sandbox.visible import SYSTEM
from halo_forge.verifiers.tools import parts
from halo_forge.verifiers.tools.compilers import c_compiler
from halo_forge.verifiers.tools.installed import InstalledTool, Tool, find_command, find_tool, with_parts
from halo_forge.verifiers.tools.interpreter import Interpreter
from halo_forge.verifiers.tools.launchers import Launcher, Launchers
from halo_forge.verifiers.tools.observing import Launch

BUILD_TOOLS = (
    c_compiler("c++"),
    c_compiler("cpp"),
    *(Tool(name) for name in ("ar", "as", "ld", "ranlib", "make", "ninja")),
    Tool("cmake", files=("bin/ctest", "bin/cpack", *parts.NAMED_DIRECTORIES)),
    # Its conf/settings.xml may have passwords.
    Tool("mvn", is_script=True, files=("bin/m2.conf", "bin/jvm.config", "boot", "lib", "conf/logging")),
    Tool("gradle", is_script=True, files=("lib",)),
    Tool("pnpm", is_script=True, files=("pnpm",)),  # its own installer puts it into ~/.local/share/pnpm
    Tool("yarn", is_script=True, files=("bin/yarn.js", "lib", "package.json")),
    *(Tool(name, is_script=True) for name in ("npm", "npx", "jest", "mocha")),
)
"""Tools that commands start without naming them, and that an agent expects."""
# The first word of each simple command, as in "CC=cc timeout 9 make && ./run"
_COMMAND_NAME = re.compile(
    r"(?:^|[;&|({`])[ \t]*(?:(?:\w+=\S*|!|do|elif|else|env|exec|if|then|time|timeout \S+|while)[ \t]+)*"
    r"(\w[\w.+-]*)(?![^\s;&|)`<>])",
    re.M,
)


@dataclass(frozen=True, slots=True)
class ShellTools:
    """What commands need to find some tools and a Python by name.

    Attributes:
        read_only: the paths to show for the tools, without Python's, of which some callers hide parts.
        env: ``PATH``, ``PYTHON``, and the variables by which programs find their libraries.
    """

    read_only: tuple[Path, ...]
    env: Mapping[str, str]
    launchers: Launchers

    @classmethod
    def of(cls, tools: Sequence[InstalledTool], python: Interpreter | None, other_paths: Iterable[Path]) -> ShellTools:
        by_name: dict[str, Launcher] = {found.tool.name: found.launcher for found in tools}
        if python is not None and python.packages is None:  # its own directory may have any other programs
            by_name |= dict.fromkeys(("python", "python3"), python.executable)
        launchers = Launchers(by_name)
        read_only = (*(path for found in tools for path in found.read_only), *other_paths, launchers.directory)

        # A tool's own directory has its companions, such as gofmt, jar and ctest.
        system = PATH.split(":")
        own = (found.program.resolve().parent for found in tools if _has_own_directory(found, system))
        directories = [launchers.directory, *own, *system]
        env = {}
        if python is not None:
            env = {**python.env, "PYTHON": str(python.executable), "PYTHONDONTWRITEBYTECODE": "1"}
            if python.packages is not None:
                directories.insert(0, python.executable.parent)
        env["PATH"] = ":".join(dict.fromkeys(map(str, directories)))

        # The linker writes these into a program. LD_LIBRARY_PATH would also give them to every other tool.
        compilers = (found for found in tools if found.tool.name in ("g++", "gcc", "c++", "cc"))
        if runtime := dict.fromkeys(str(path) for found in compilers for path in found.runtime):
            env["LD_RUN_PATH"] = ":".join(runtime)
        return cls(tuple(dict.fromkeys(read_only)), env, launchers)


def _has_own_directory(found: InstalledTool, system: list[str]) -> bool:
    is_in_system = str(found.program.resolve().parent) in map(os.path.realpath, system)
    return not (found.tool.is_script or is_in_system or _is_the_distributions(found.command))


def _is_the_distributions(command: Path) -> bool:
    return command.parent.resolve() == SYSTEM / "bin" and parts.is_packaged(command)


def working_tools(tools: Iterable[Tool]) -> list[InstalledTool]:
    """Those of the tools that are installed, and that the sandbox can show."""
    with ThreadPoolExecutor() as threads:
        return [found for found in threads.map(_find, tools) if found is not None]


def _find(tool: Tool) -> InstalledTool | None:
    with contextlib.suppress(ToolchainError):
        command = find_command(tool)
        if _is_the_distributions(command):  # it needs nothing outside /usr
            return InstalledTool(tool, command, program=command, launcher=command, read_only=())
        return find_tool(tool)
    return None


def command_names(script: str) -> list[str]:
    """The names that a shell would look up on the PATH for a script, and some of its keywords."""
    return list(dict.fromkeys(_COMMAND_NAME.findall(script)))


def is_users_own(name: str) -> bool:
    """Whether the user's shell finds a program of this name that is not the distribution's."""
    found, in_sandbox = shutil.which(name), shutil.which(name, path=PATH)
    if found is None or _belongs_to_python(Path(found)):
        return False
    return in_sandbox is None or not os.path.samefile(found, in_sandbox) or not parts.is_packaged(Path(found))


def _belongs_to_python(command: Path) -> bool:
    """Whether it is Python, or a script beside one, such as pytest. Those come from ``--python``."""
    if command.name.startswith("python"):
        return True
    return command.with_name("python").exists() and not parts.is_native(command) and not parts.npm_packages(command)


def is_hidden_from(script: str, name: str) -> bool:
    """Whether the user has a program or a module of this name, which the sandbox does not show for a shell script.

    That is a program that the script only starts indirectly, or a file beside a program that it names.
    """
    named = command_names(script)
    if name not in named and is_users_own(name):
        return True
    directories = (Path(str(shutil.which(program))).resolve().parent for program in filter(is_users_own, named))
    return any(file.stem == Path(name).stem for directory in directories for file in directory.iterdir())


def named_programs(names: Iterable[str]) -> Iterator[InstalledTool]:
    """The programs of these names that the sandbox can show. None of them is run."""
    for name in names:
        with contextlib.suppress(ToolchainError, OSError, subprocess.SubprocessError):
            command = find_command(tool := Tool(name, is_script=True))
            yield with_parts(tool, command, Launch(command.resolve()))
