"""The user's own system: how its shell quotes a word, and what its paths are called inside our container.

A command in the container learns both from `halo_forge.cli.container`, so that its advice can be pasted outside.
Commands that halo-forge runs itself are always for a POSIX shell, and use `shlex`.
"""

from __future__ import annotations

import functools
import json
import os
import posixpath
import re
import shlex
import shutil
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path, PurePosixPath, PureWindowsPath
from typing import Literal

Shell = Literal["sh", "cmd", "powershell"]
HOST_VARIABLE = "HALO_FORGE_HOST"
PACKAGES_VARIABLE = "HALO_FORGE_CONTAINER_PACKAGES"

# Parts of our container's image; see `halo_forge._util.image_parts`.
LANGUAGE_PARTS = ("cpp", "rust", "go", "java", "node", "csharp", "php")
ALL_TOOLS = (*LANGUAGE_PARTS, "clang", "mingw", "cmake", "git")  # for a user's command, which may run any of them

PATH_MARKS = ("scripted:", "@", "")  # what may stand before the path in an option's value

_SHELLS: dict[str, Shell] = {
    "cmd.exe": "cmd",
    "powershell.exe": "powershell",
    "pwsh.exe": "powershell",
    "bash.exe": "sh",
}
_PLAIN_ON_WINDOWS = re.compile(r"[\w+=:./\\-][\w+=:./\\#~-]*")


@dataclass(frozen=True)
class Host:
    """The system that has started our container.

    Attributes:
        platform: its `sys.platform`.
        program: the shell command that starts halo-forge there.
        roots: its absolute paths that are mounted.
        prefix: the directory below which they are mounted; empty if they keep their paths.
        parts: what the image has (see `halo_forge._util.image_parts`); ``None`` if the command adds nothing to it.
    """

    platform: str
    shell: Shell
    program: str
    roots: Sequence[str]
    prefix: str
    parts: Sequence[str] | None = None

    @property
    def is_windows(self) -> bool:
        return self.platform == "win32"

    def mount_point(self, path: str) -> str:
        """The place of an absolute path in the container."""
        if not self.is_windows:
            return posixpath.normpath(self.prefix + path)
        drive, *names = PureWindowsPath(path).parts
        return posixpath.normpath(posixpath.join(self.prefix, *re.findall(r"[^\\:]+", drive.lower()), *names))

    def inside(self, value: str) -> str:
        """An option's value for the container. What is not mounted stays as it was typed, for the error message."""
        mark = next(mark for mark in PATH_MARKS if value.startswith(mark))
        path = value.removeprefix(mark)
        kind = PureWindowsPath if self.is_windows else PurePosixPath
        if not self.prefix or "://" in path or path.startswith(f"{self.prefix}/"):
            return value
        if not kind(path).is_absolute():
            return value.replace("\\", "/") if self.is_windows else value

        place = self.mount_point(path)
        is_mounted = any(PurePosixPath(place).is_relative_to(self.mount_point(root)) for root in self.roots)
        return mark + place + "/" * path.endswith(("/", "\\")) if is_mounted else value

    def outside(self, text: str) -> str:
        """A text with the user's names for the mounted paths."""
        if not self.prefix or self.prefix not in text:
            return text
        separator = "\\" if self.is_windows else "/"
        for root in self.roots:
            pattern = rf"(?<![\w./]){re.escape(self.mount_point(root))}(?![\w-])([^\s'\"]*)"
            pieces = re.split(pattern, text)  # every second one is the rest of a path
            pieces[1::2] = [root.rstrip(separator) + rest.replace("/", separator) for rest in pieces[1::2]]
            text = "".join(pieces)
        return text


@functools.cache
def container_host() -> Host | None:
    """The system outside, if this process runs in our container."""
    return Host(**json.loads(text)) if (text := os.environ.get(HOST_VARIABLE)) else None


def local_path(typed: str) -> str:
    """The path under which this process finds what the user has typed."""
    return typed if (host := container_host()) is None else host.inside(typed)


def as_typed(text: str) -> str:
    """Undo `local_path` for all paths in a text."""
    return text if (host := container_host()) is None else host.outside(text)


@functools.cache
def user_shell() -> Shell:
    """The shell into which the user will paste a command."""
    if (host := container_host()) is not None:
        return host.shell
    return _windows_shell() if sys.platform == "win32" else "sh"


def _windows_shell() -> Shell:
    import psutil

    with suppress(psutil.Error, OSError):
        for parent in psutil.Process().parents():
            if shell := _SHELLS.get(parent.name().lower()):
                return shell
    return "cmd"  # PowerShell takes most of its quoting too


def shell_quote(word: str) -> str:
    """A word of a command that is shown to the user."""
    word, shell = as_typed(word), user_shell()
    if shell == "sh":
        return shlex.quote(word)
    if _PLAIN_ON_WINDOWS.fullmatch(word):
        return word
    if shell == "powershell":
        return "'" + word.replace("'", "''") + "'"
    return '"' + re.sub(r'(\\+)(?="|$)', r"\1\1", word).replace('"', '""') + '"'  # a backslash would escape the quote


def shell_join(words: Iterable[str]) -> str:
    return " ".join(map(shell_quote, words))


def shell_program(path: str) -> str:
    """The first word of a command. PowerShell takes a quoted one for a string, unless ``&`` calls it."""
    word = shell_quote(path)
    return f"& {word}" if word != path and user_shell() == "powershell" else word


def with_line_continuations(examples: str) -> str:
    """Commands whose lines continue after a backslash, with the character that the user's shell has for that."""
    return examples.replace(" \\\n", {"sh": " \\\n", "cmd": " ^\n", "powershell": " `\n"}[user_shell()])


def setting_variable(name: str, value: str) -> str:
    """The command that sets an environment variable."""
    if user_shell() == "sh":
        return f"export {name}={shlex.quote(value)}"
    return f'set "{name}={value}"' if user_shell() == "cmd" else f"$env:{name} = '{value}'"


def adding_to_image(*packages: str) -> str:
    """The command after which our container has these packages too."""
    return setting_variable(PACKAGES_VARIABLE, " ".join([*os.environ.get(PACKAGES_VARIABLE, "").split(), *packages]))


def apt_install(packages: str) -> str:
    """The command that installs Debian's packages where this process runs."""
    if container_host() is None:
        return f"apt install {packages}"
    return adding_to_image(*(f"apt:{name}" for name in packages.split()))


def log_folder() -> Path | None:
    """In our container, the folder for a log that a message names: the host can't open the usual places."""
    return None if container_host() is None else Path.cwd()


def own_command() -> str:
    """How advice names this program, so that the advised command runs where this one does."""
    return "halo-forge" if (host := container_host()) is None else host.program


def program() -> str:
    """The shell command that starts this program. It works even if the virtual environment is not active."""
    if (host := container_host()) is not None:
        return host.program
    script = Path(sys.argv[0])
    if script.name == "__main__.py":
        return f"{shell_program(sys.executable)} -m halo_forge"
    on_path = shutil.which(script.name)
    is_same = on_path is not None and Path(on_path).resolve() in (script.resolve(), Path(f"{script}.exe").resolve())
    return shell_program(script.name if is_same else str(script))
