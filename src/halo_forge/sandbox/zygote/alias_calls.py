"""Handles chdir, execve and getcwd in the confined sandbox, so that a workspace's directories seem to be mounted.

This runs in the monitor, the trusted process that answers a program's system calls (`monitor`). A workspace's directory
has a real path, and an alias such as /workspace. For most calls the monitor resolves the alias and acts itself
(`file_calls`). Only the kernel can perform chdir and execve, so these are restarted with the real path (`restart`).
getcwd returns the alias. Only workspaces get these handlers.
"""

from __future__ import annotations

import errno
import os
from stat import S_ISREG
from sys import byteorder

from .caller import CONTINUE, error
from .restart import WORD_BYTES
from .view import AT_FDCWD, EMPTY

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from collections.abc import Callable

    from .caller import Caller
    from .restart import Restarter
    from .view import Node, View

_HEADER_BYTES, _MAX_INTERPRETERS = 256, 5  # as in the kernel
_MAX_ARGUMENTS = 1 << 18  # bounds the time that the monitor spends on one call


class AliasCalls:
    """The handlers of chdir, execve and getcwd for a `View` with aliases; see `file_calls`."""

    def __init__(self, view: View, restarter: Restarter) -> None:
        self._view = view
        self._restarter = restarter

    def getcwd(self, caller: Caller, result: int, size: int, *_: int) -> int:
        link = b"/proc/%d/cwd" % caller.thread
        if not os.stat(link).st_nlink:  # the directory was deleted
            raise error(errno.ENOENT)
        path = self._view.alias(os.readlink(link)) + b"\0"
        if len(path) > size:
            raise error(errno.ERANGE)
        caller.write(result, path)
        return len(path)

    def chdir(self, caller: Caller, address: int, *_: int) -> int:
        path = caller.string(address)
        node = self._find(caller, path)
        if _resolves_without_view(caller, path, node):
            return CONTINUE
        # All hidden directories map to one real directory, which has no alias, so getcwd could not tell them apart.
        # Enter such a directory by its path in the view instead.
        is_hidden = node.access == EMPTY and self._view.alias(node.real) == node.real
        return self._restarter.restart(caller, node.path if is_hidden else node.real)

    def execve(self, caller: Caller, address: int, argv: int, *_unused: int) -> int:
        """Start a program. If it is a script, start its interpreter as the kernel would, but through the view."""
        path = caller.string(address)
        node = self._find(caller, path)
        if node.real.startswith(b"/proc/self/fd/"):  # a descriptor, which has no alias
            return CONTINUE
        needs_restart = not _resolves_without_view(caller, path, node)
        argv_start = [path]  # replaces the first argument, if it is a script
        for _ in range(_MAX_INTERPRETERS):
            if not (interpreter := _interpreter(node)):
                break
            argv_start = [*interpreter, *argv_start]
            node = self._find(caller, interpreter[0])
            needs_restart = needs_restart or not _resolves_without_view(caller, interpreter[0], node)
        else:
            raise error(errno.ELOOP)
        if not needs_restart:
            return CONTINUE
        if len(argv_start) == 1:  # not a script, so the arguments stay as they are
            return self._restarter.restart(caller, node.real)
        return self._restarter.restart(caller, node.real, [*argv_start, *_read_pointer_array(caller, argv)[1:]])

    def handlers(self) -> dict[str, Callable[..., int | None]]:
        """The handlers by system call name."""
        return {"getcwd": self.getcwd, "chdir": self.chdir, "execve": self.execve}

    def _find(self, caller: Caller, path: bytes) -> Node:
        node = self._view.find(caller, AT_FDCWD, path, follow=True)
        if not node.mode:  # the file does not exist
            raise error(errno.ENOENT)
        return node


def _resolves_without_view(caller: Caller, path: bytes, node: Node) -> bool:
    """Whether the kernel, which knows no aliases, would find the same file at `path` as the view did."""
    try:
        status = os.stat(path if path.startswith(b"/") else b"/proc/%d/cwd/%s" % (caller.thread, path))
    except OSError:
        return False
    return os.path.samestat(status, os.stat(node.real))


def _interpreter(node: Node) -> list[bytes]:
    """The interpreter of an executable script, and its argument if it has one. Empty for any other file."""
    if not (S_ISREG(node.mode) and node.mode & 0o111):
        return []
    try:
        with open(node.real, "rb", buffering=0) as file:
            header = file.read(_HEADER_BYTES)
    except PermissionError:
        return []
    if not header.startswith(b"#!"):
        return []
    line = header[2:].partition(b"\n")[0].partition(b"\0")[0].strip(b" \t")
    name = line.replace(b"\t", b" ").partition(b" ")[0]  # the kernel keeps a carriage return, unlike `split`
    return [part for part in (name, line[len(name) :].lstrip(b" \t")) if part]


def _read_pointer_array(caller: Caller, array: int) -> list[int]:
    """The addresses in an array in the caller's memory, up to the null pointer."""
    pointers: list[int] = []
    if not array:  # a null pointer
        return pointers
    while address := int.from_bytes(caller.read(array + len(pointers) * WORD_BYTES, WORD_BYTES), byteorder):
        pointers.append(address)
        if len(pointers) > _MAX_ARGUMENTS:
            raise error(errno.E2BIG)
    return pointers
