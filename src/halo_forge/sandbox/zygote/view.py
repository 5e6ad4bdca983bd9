"""The virtual file system of the confined sandbox, which has no mounts: resolves a program's paths to real ones.

This runs in the monitor, the trusted process that performs the system calls of a sandboxed command, or job (`monitor`).
It resolves each path name by name, as the kernel would, through a table that replaces mounts. A path that the table
does not cover does not exist. The result is a real path without symbolic links. It can't change before it is used,
because the monitor makes all of a job's changes to the file system, one after the other.
"""

from __future__ import annotations

import ctypes
import errno
import os
from _struct import Struct
from stat import S_IFDIR, S_IFLNK, S_ISDIR, S_ISLNK

from .caller import error

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import TypeAlias

    from .caller import Caller

    Table: TypeAlias = dict[bytes, tuple[bytes, int]]  # path in the view -> real path, access

EMPTY, READ, DEVICE, WRITE = range(4)
"""The kinds of access to an entry of the table.

EMPTY is a directory that contains only other entries. A DEVICE can be opened for writing. Below a WRITE entry, anything
can be changed.
"""
# Two more kinds of access, for the directories of processes in /proc
_OWN_PROCESS = 4
_OTHER_PROCESS = 5
_PROCESS_ACCESS = (_OWN_PROCESS, _OTHER_PROCESS)
AT_FDCWD = -100
AT_SYMLINK_NOFOLLOW = 0x100
_MAX_LINKS = 40  # as in the kernel
_MAX_NAMES = 1024  # components of a path and its links, so that no call keeps the monitor busy for long
_MAX_CACHED = 4096  # entries per cache; forking gets slower as the zygote's memory grows
_MAX_CACHED_PATH = 256  # bytes
# The names that a job sees in the directory of a process
_OTHER_PROCESS_FILES = frozenset((b"cmdline", b"comm", b"stat", b"statm", b"status"))
_OWN_PROCESS_FILES = _OTHER_PROCESS_FILES | frozenset(
    b"auxv cwd environ exe fd fdinfo io limits maps mem schedstat smaps smaps_rollup task".split()
)
_SPECIAL_NAMES = (b"", b".", b"..")
_SLASH = ord("/")

# The number of newfstatat, and the size of the kernel's struct stat with the position of st_mode in it
_NEWFSTATAT, _STAT = (262, Struct("24xI116x")) if os.uname().machine == "x86_64" else (79, Struct("16xI108x"))
_stat_buffer = ctypes.create_string_buffer(_STAT.size)
_syscall = ctypes.PyDLL(None, use_errno=True).syscall  # unlike CDLL, it spends no time on releasing the GIL


class Node:
    """A resolved path in the view: a file, a directory, a link, or a name that does not exist yet.

    Attributes:
        path: its path in the view; empty for the root.
        mode: its type; 0 if there is no such file, but its directory exists.
        link: its target, if it is a symbolic link.
        status: its ``struct stat``, if that was read for the current call. A cached node has none.
    """

    __slots__ = ("access", "link", "mode", "path", "real", "status")

    def __init__(self, path: bytes, real: bytes, access: int, mode: int, link: bytes = b"") -> None:
        self.path = path
        self.real = real
        self.access = access
        self.mode = mode
        self.link = link
        self.status = b""


class View:
    """Resolves the paths that jobs use to real paths, for one job at a time.

    Args:
        is_member: whether a process id is one of the job's.
        aliases: real path -> path in the view, of directories whose real path jobs are not told.
    """

    def __init__(self, table: Table, is_member: Callable[[int], bool], aliases: dict[bytes, bytes]) -> None:
        self._aliases = aliases
        self._table = table
        self._is_member = is_member
        self._root = Node(b"", *table[b"/"], S_IFDIR)
        self._writable = tuple({real + b"/" for real, access in table.values() if access == WRITE})
        self._immutable_nodes: dict[bytes, Node] = {}  # link-free path -> a node that no job can change
        self._directories: dict[bytes, Node] = {}  # path without links -> a directory that a job may change
        self._parents: dict[bytes, Node] = {}  # path as a job has spelled it -> a directory

    def forget_directories(self) -> None:
        """Call this before each job, and whenever a job moves or removes a directory."""
        self._directories.clear()
        self._parents.clear()

    def find(self, caller: Caller, directory: int, path: bytes, *, follow: bool) -> Node:
        """Resolve `path` relative to the caller's descriptor `directory`.

        The last name need not exist. If it is a symbolic link, it is followed only with `follow`.
        """
        if not path:
            raise error(errno.ENOENT)
        if path[0] != _SLASH:
            start = os.readlink(_descriptor_link(caller, directory))
            if start[0] != _SLASH:  # such as "pipe:[1234]"
                raise error(errno.ENOTDIR)
            path = self.alias(start) + b"/" + path

        # Most calls name a file in a directory that the job has used before. Then only the last name is resolved.
        parent_path, _, name = path.rpartition(b"/")
        if name not in _SPECIAL_NAMES:
            node = self._child(caller, self._parents.get(parent_path) or self._parent(caller, parent_path), name)
            if not (node.link and follow):
                return node
        return self._walk(caller, path, follow)[0]

    def _parent(self, caller: Caller, path: bytes) -> Node:
        """Resolve the path of a directory, and remember it if possible."""
        node, is_stable = self._walk(caller, path + b"/.", follow=True)
        if is_stable:
            _remember(self._parents, path, node)
        return node

    def _walk(self, caller: Caller, path: bytes, follow: bool) -> tuple[Node, bool]:
        """Resolve an absolute path name by name.

        Also returns whether the result is stable: the same for every process, until a directory is moved or removed.
        """
        names = path.rstrip(b"/").split(b"/")[::-1]  # a stack of the names that are left
        nodes = [self._root]  # from the root to where the walk is
        must_be_directory = path.endswith(b"/")
        is_stable = True
        links = 0
        steps = 0
        while names:
            steps += 1
            if steps > _MAX_NAMES:
                raise error(errno.ENAMETOOLONG)
            name = names.pop()
            parent = nodes[-1]
            if not S_ISDIR(parent.mode):
                raise error(errno.ENOTDIR if parent.mode else errno.ENOENT)
            if name in _SPECIAL_NAMES:
                if name == b".." and len(nodes) > 1:  # the root is its own parent
                    nodes.pop()
                continue

            node = self._child(caller, parent, name)
            if node.access in _PROCESS_ACCESS or (node.link and node.access == WRITE):
                is_stable = False  # /proc differs between processes, and a job can replace its own links
            if not node.link:
                nodes.append(node)
                continue

            if not names:  # the path ends with a link
                if not (follow or must_be_directory):
                    nodes.append(node)
                    break
                if parent.access == _OWN_PROCESS and parent.path.endswith(b"/fd"):
                    return self.descriptor(caller, int(name)), False  # its target may have no path

            # Follow the link: the names of its target come next.
            links += 1
            if links > _MAX_LINKS:
                raise error(errno.ELOOP)
            names += node.link.rstrip(b"/").split(b"/")[::-1]
            if node.link.startswith(b"/"):
                del nodes[1:]  # back to the root

        last = nodes[-1]
        if must_be_directory and last.mode and not S_ISDIR(last.mode):
            raise error(errno.ENOTDIR)
        return last, is_stable

    def descriptor(self, caller: Caller, number: int) -> Node:
        """The file that a descriptor of the caller refers to now. It may have no name."""
        try:
            fd = caller.hold(os.open(_descriptor_link(caller, number), os.O_PATH))
        except FileNotFoundError:
            raise error(errno.EBADF) from None
        real = b"/proc/self/fd/%d" % fd
        name = os.readlink(real)
        is_workspace_top = name in self._aliases and name + b"/" in self._writable  # such as /workspace itself
        if name.startswith(self._writable) or is_workspace_top:
            access = WRITE
        elif name.startswith((b"pipe:", b"/memfd:")) or self._table.get(name) == (name, DEVICE):
            access = DEVICE
        else:
            access = READ
        return Node(name, real, access, os.fstat(fd).st_mode)

    def alias(self, real: bytes) -> bytes:
        """The path that a job is told for a real path."""
        for directory, alias in self._aliases.items():
            if real == directory or real.startswith(directory + b"/"):
                return (alias + real[len(directory) :]) or b"/"
        return real

    def may_change(self, node: Node) -> bool:
        """Whether a job may create, remove or change this file. It may not for an entry of the table, such as /tmp."""
        return node.access == WRITE and node.path not in self._table

    def may_set_attributes(self, node: Node) -> bool:
        """Whether a job may set this file's permissions and times. In a workspace it may for the top directories."""
        if self.may_change(node):
            return True
        return node.access == WRITE and self._table[node.path][0] in self._aliases

    def _child(self, caller: Caller, parent: Node, name: bytes) -> Node:
        """Resolve one name in a directory, without following a link."""
        path = parent.path + b"/" + name
        if node := self._immutable_nodes.get(path) or self._directories.get(path):
            return node
        if path in self._table:
            node = _stat_node(path, *self._table[path])
        elif parent.access in (READ, WRITE):
            node = _stat_node(path, parent.real + b"/" + name, parent.access)
        elif path.startswith(b"/proc/"):
            return self._in_proc(caller, parent, name, path)
        else:
            raise error(errno.ENOENT)
        if node.mode and not self.may_change(node):
            _remember(self._immutable_nodes, path, node)
        elif S_ISDIR(node.mode):
            _remember(self._directories, path, node)
        return node

    def _in_proc(self, caller: Caller, parent: Node, name: bytes, path: bytes) -> Node:
        """Resolve a name in /proc. A process sees its own directory, and only what `ps` needs of the job's other ones.

        That keeps a solution away from the memory and the descriptors of the process that runs its tests.
        """
        if parent.path == b"/proc":
            own_pid = caller.status(b"Tgid")
            if name in (b"self", b"thread-self"):
                link = own_pid if name == b"self" else b"%s/task/%d" % (own_pid, caller.thread)
                return Node(path, path, READ, S_IFLNK, link)
            if name == own_pid:
                return _stat_node(path, path, _OWN_PROCESS)
            if name.isdigit() and self._is_member(int(name)):
                return _stat_node(path, path, _OTHER_PROCESS)
        elif parent.access == _OWN_PROCESS and (name.isdigit() or name in _OWN_PROCESS_FILES):
            return _stat_node(path, path, _OWN_PROCESS)
        elif parent.access == _OTHER_PROCESS and name in _OTHER_PROCESS_FILES:
            return _stat_node(path, path, _OTHER_PROCESS)
        raise error(errno.ENOENT)


def file_status(real: bytes, flags: int) -> bytes:
    """The kernel's ``struct stat`` of a file, as a job expects it; empty if there is no such file."""
    if _syscall(_NEWFSTATAT, AT_FDCWD, real, _stat_buffer, flags) == 0:
        return _stat_buffer.raw
    if (number := ctypes.get_errno()) != errno.ENOENT:
        raise error(number)
    return b""


def descriptor_status(caller: Caller, number: int) -> bytes:
    """The ``struct stat`` of the file that a descriptor of the caller refers to."""
    if not (status := file_status(_descriptor_link(caller, number), 0)):
        raise error(errno.EBADF)
    return status


def _remember(cache: dict[bytes, Node], path: bytes, node: Node) -> None:
    if len(path) <= _MAX_CACHED_PATH and len(node.path) <= _MAX_CACHED_PATH:
        if len(cache) >= _MAX_CACHED:
            cache.clear()
        node.status = b""  # sizes and times change
        cache[path] = node


def _descriptor_link(caller: Caller, number: int) -> bytes:
    """The link in /proc to what a descriptor of the caller refers to."""
    if number == AT_FDCWD:
        return b"/proc/%d/cwd" % caller.thread
    return b"/proc/%d/fd/%d" % (caller.thread, number)


def _stat_node(path: bytes, real: bytes, access: int) -> Node:
    if not (status := file_status(real, AT_SYMLINK_NOFOLLOW)):
        return Node(path, real, access, 0)
    (mode,) = _STAT.unpack(status)
    node = Node(path, real, access, mode, os.readlink(real) if S_ISLNK(mode) else b"")
    node.status = status
    return node
