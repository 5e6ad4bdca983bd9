"""Performs the system calls that take a file path on behalf of a program (a job) in the confined sandbox.

This runs in the monitor, the trusted process to which seccomp passes those calls (`monitor`). Each handler has the name
and the arguments of its call, and returns its result or raises OSError. Pointers, such as `path`, are addresses in the
caller's memory, and `at` is the call's dirfd. The monitor has the job's user id, so permissions are checked as usual.
The calls without ``at`` exist only on x86_64. A path resolves to a `Node`, whose `mode` is 0 if there is no such file.
"""

from __future__ import annotations

import errno
import os
import resource
from stat import S_IFMT, S_IFREG, S_IMODE, S_ISDIR, S_ISFIFO, S_ISLNK, S_ISREG

from .caller import ANSWERED, CONTINUE, error, signed
from .syscalls import syscall
from .view import AT_FDCWD, DEVICE, WRITE, descriptor_status, file_status

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from collections.abc import Callable

    from .caller import Caller
    from .view import Node, View

_NOFOLLOW, _REMOVEDIR, _FOLLOW, _EMPTY_PATH = 0x100, 0x200, 0x400, 0x1000  # AT_ flags
_RENAME_NOREPLACE = 1
_CREATE_EXCLUSIVE = os.O_CREAT | os.O_EXCL
_TMPFILE_BIT = os.O_TMPFILE & ~os.O_DIRECTORY
_LISTABLE = 0o500  # a directory keeps these permissions, so that its content can be measured
_TIMES_BYTES = 32  # two struct timespec


class FileCalls:
    """The handlers of file system calls, for one `View` of the file system.

    Args:
        numbers: name -> number of system calls.
        count_process: raises OSError if the job may have no further process.
    """

    def __init__(self, view: View, numbers: dict[str, int], count_process: Callable[[], object]) -> None:
        self._view = view
        self._numbers = numbers
        self._count_process = count_process

    def _find(self, caller: Caller, at: int, address: int, flags: int = 0) -> Node:
        path = caller.string(address) if address else b""
        if not path and flags & _EMPTY_PATH:
            if signed(at) != AT_FDCWD:
                return self._view.descriptor(caller, signed(at))
            path = b"."  # the working directory may lie outside the view
        return self._view.find(caller, signed(at), path, follow=not flags & _NOFOLLOW)

    def _find_writable(self, caller: Caller, at: int, address: int, flags: int = _NOFOLLOW) -> Node:
        node = self._find(caller, at, address, flags)
        if not self._view.may_change(node):
            raise error(errno.EROFS)
        return node

    def _find_for_attributes(self, caller: Caller, at: int, address: int, flags: int) -> Node:
        node = self._find(caller, at, address, flags)
        if not self._view.may_set_attributes(node):
            raise error(errno.EROFS)
        return node

    def _find_new(self, caller: Caller, at: int, address: int) -> bytes:
        node = self._find(caller, at, address, _NOFOLLOW)
        if node.mode or not self._view.may_change(node):
            raise error(errno.EEXIST if node.mode else errno.EROFS)
        return node.real

    def openat(self, caller: Caller, at: int, path: int, flags: int, mode: int, *_: int) -> int:
        flags = signed(flags)
        if is_path_only := flags & os.O_PATH:  # seccomp can't hand O_PATH descriptors to the caller
            flags = (flags & (os.O_CLOEXEC | os.O_DIRECTORY | os.O_NOFOLLOW)) | os.O_NONBLOCK  # so open it for reading
        must_be_new = flags & _CREATE_EXCLUSIVE == _CREATE_EXCLUSIVE
        node = self._find(caller, at, path, _NOFOLLOW if must_be_new or flags & os.O_NOFOLLOW else 0)
        if node.link and is_path_only and not flags & os.O_DIRECTORY:
            raise error(errno.EOPNOTSUPP)  # lchmod() returns this error, the only one that tar accepts for a link
        if node.link:  # the path ends with a link that must not be followed
            raise error(errno.EEXIST if must_be_new else errno.ELOOP)
        creates = flags & _TMPFILE_BIT or (flags & os.O_CREAT and not node.mode)
        if not (node.mode or creates):
            raise error(errno.ENOENT)
        writes = creates or flags & (os.O_ACCMODE | os.O_TRUNC)  # O_RDONLY is 0
        if writes and node.access not in (WRITE, DEVICE):
            raise error(errno.EROFS)
        if S_ISFIFO(node.mode) and not flags & os.O_NONBLOCK and not node.path.startswith(b"pipe:"):  # a named pipe
            return self._open_fifo(caller, node, flags)
        fd = caller.hold(os.open(node.real, flags, _with_umask(caller, mode) if creates else 0))
        try:
            return caller.give(fd, flags)
        except OSError:
            if must_be_new:
                os.unlink(node.real)  # the interrupted call will be repeated, and must not find the file
            raise

    def _open_fifo(self, caller: Caller, node: Node, flags: int) -> int:
        """Open a FIFO in a fork, because opening blocks until the other end is open.

        The fork counts as a process of the job, and ends with it.
        """
        self._count_process()
        fifo = caller.hold(os.open(node.real, os.O_PATH))
        if os.fork() == 0:
            try:
                os.setsid()
                caller.answer(caller.give(os.open(b"/proc/self/fd/%d" % fifo, flags & ~os.O_NOFOLLOW), flags))
            except OSError as failure:
                caller.answer(0, failure.errno or errno.EIO)
            finally:
                os._exit(0)
        return ANSWERED

    def newfstatat(self, caller: Caller, at: int, address: int, result: int, flags: int, *_: int) -> int:
        """This is a job's most frequent call, so reuse the status that resolving the path has already read."""
        at = signed(at)
        path = caller.string(address) if address else b""
        if not path and flags & _EMPTY_PATH:
            if at != AT_FDCWD:  # this is how glibc 2.33 to 2.38 implements fstat()
                caller.write(result, descriptor_status(caller, at))
                return 0
            path = b"."
        node = self._view.find(caller, at, path, follow=not flags & _NOFOLLOW)
        status = node.status
        if node.mode and not status:
            status = file_status(node.real, _NOFOLLOW if node.link else 0)
        if not status:
            raise error(errno.ENOENT)
        caller.write(result, status)
        return 0

    def faccessat2(self, caller: Caller, at: int, path: int, mode: int, flags: int, *_: int) -> int:
        node = self._find(caller, at, path, flags)
        if not node.mode:
            raise error(errno.ENOENT)
        if mode & os.W_OK and node.access not in (WRITE, DEVICE):
            raise error(errno.EROFS)
        return 0 if node.link else syscall(self._numbers["faccessat"], AT_FDCWD, node.real, signed(mode))

    def readlinkat(self, caller: Caller, at: int, path: int, result: int, size: int, *_: int) -> int:
        node = self._find(caller, at, path, _NOFOLLOW)
        if not node.link or signed(size) <= 0:
            raise error(errno.EINVAL if node.mode else errno.ENOENT)
        caller.write(result, link := self._view.alias(node.link)[: signed(size)])
        return len(link)

    def execveat(self, caller: Caller, at: int, path: int, _argv: int, _env: int, flags: int, *_: int) -> int:
        """Check the path, then let the kernel perform the call, because the monitor cannot exec for the caller.

        A second thread could swap the path in between, but Landlock checks it again.
        """
        node = self._find(caller, at, path, flags)
        # The kernel resolves the path without the view, so for /tmp/program it would start a different file.
        if not node.mode or (node.access == WRITE and _has_different_real_path(node)):
            raise error(errno.ENOENT)
        return CONTINUE

    def chdir(self, caller: Caller, path: int, *_: int) -> int:
        """Let the kernel change the working directory, if the path exists in the view.

        A working directory outside the view gives no access, because relative paths are resolved in the view.
        """
        if not self._find(caller, AT_FDCWD, path).mode:
            raise error(errno.ENOENT)
        return CONTINUE

    def mkdirat(self, caller: Caller, at: int, path: int, mode: int, *_: int) -> None:
        os.mkdir(self._find_new(caller, at, path), _with_umask(caller, mode) | _LISTABLE)

    def mknodat(self, caller: Caller, at: int, path: int, mode: int, *_: int) -> None:
        kind = S_IFMT(mode & 0xFFFF) or S_IFREG
        if not (S_ISFIFO(kind) or S_ISREG(kind)):
            raise error(errno.EPERM)
        os.mknod(self._find_new(caller, at, path), kind | _with_umask(caller, mode))

    def symlinkat(self, caller: Caller, target: int, at: int, path: int, *_: int) -> None:
        os.symlink(caller.string(target), self._find_new(caller, at, path))

    def linkat(self, caller: Caller, old_at: int, old: int, new_at: int, new: int, flags: int, *_: int) -> None:
        source = self._find(caller, old_at, old, 0 if flags & _FOLLOW else _NOFOLLOW)
        if not self._view.may_change(source):
            raise error(errno.EXDEV)
        target = self._find_new(caller, new_at, new)
        syscall(self._numbers["linkat"], AT_FDCWD, source.real, AT_FDCWD, target, 0 if source.link else _FOLLOW)

    def unlinkat(self, caller: Caller, at: int, path: int, flags: int, *_: int) -> None:
        node = self._find_writable(caller, at, path)
        if S_ISDIR(node.mode):
            self._view.forget_directories()
        (os.rmdir if flags & _REMOVEDIR else os.unlink)(node.real)

    def renameat2(self, caller: Caller, old_at: int, old: int, new_at: int, new: int, flags: int, *_: int) -> None:
        source, target = self._find_writable(caller, old_at, old), self._find_writable(caller, new_at, new)
        if signed(flags) & ~_RENAME_NOREPLACE:
            raise error(errno.EINVAL)
        if flags & _RENAME_NOREPLACE and target.mode:
            raise error(errno.EEXIST)
        if S_ISDIR(source.mode) or S_ISDIR(target.mode):
            self._view.forget_directories()
        try:
            os.rename(source.real, target.real)
        except OSError as failure:
            # The first version of Landlock refuses moves to another directory. Copy instead, unless it is into itself.
            if failure.errno != errno.EXDEV or target.real.startswith(source.real + b"/"):
                raise
            if target.mode:
                (os.rmdir if S_ISDIR(source.mode) else os.unlink)(target.real)
            _move(source.real, target.real)

    def fchmodat(self, caller: Caller, at: int, path: int, mode: int, *_: int) -> None:
        _chmod(self._find_for_attributes(caller, at, path, 0), mode)

    def fchmod(self, caller: Caller, fd: int, mode: int, *_: int) -> None:
        _chmod(self._find_for_attributes(caller, fd, 0, _EMPTY_PATH), mode)

    def fchownat(self, caller: Caller, at: int, path: int, uid: int, gid: int, flags: int, *_: int) -> None:
        if not self._find_for_attributes(caller, at, path, flags).mode:
            raise error(errno.ENOENT)
        if signed(uid) not in (-1, os.getuid()) or signed(gid) not in (-1, os.getgid()):  # -1 means unchanged
            raise error(errno.EPERM)

    def utimensat(self, caller: Caller, at: int, path: int, times: int, flags: int, *_: int) -> None:
        node = self._find_for_attributes(caller, at, path, flags if path else _EMPTY_PATH)
        new = caller.read(times, _TIMES_BYTES) if times else None
        syscall(self._numbers["utimensat"], AT_FDCWD, node.real, new, _NOFOLLOW if node.link else 0)

    def truncate(self, caller: Caller, path: int, size: int, *_: int) -> None:
        if size > resource.prlimit(caller.thread, resource.RLIMIT_FSIZE)[0]:
            raise error(errno.EFBIG)
        os.truncate(self._find_writable(caller, AT_FDCWD, path, 0).real, size)

    def handlers(self) -> dict[str, Callable[..., int | None]]:
        """The handlers by system call name. Older calls are handled as special cases of newer ones."""
        here = AT_FDCWD
        return {name: getattr(self, name) for name in self._numbers if hasattr(self, name)} | {
            "open": lambda c, path, flags, mode, *_: self.openat(c, here, path, flags, mode),
            "creat": lambda c, path, mode, *_: self.openat(c, here, path, os.O_CREAT | os.O_WRONLY | os.O_TRUNC, mode),
            "stat": lambda c, path, result, *_: self.newfstatat(c, here, path, result, 0),
            "lstat": lambda c, path, result, *_: self.newfstatat(c, here, path, result, _NOFOLLOW),
            "access": lambda c, path, mode, *_: self.faccessat2(c, here, path, mode, 0),
            "faccessat": lambda c, at, path, mode, *_: self.faccessat2(c, at, path, mode, 0),
            "readlink": lambda c, *rest: self.readlinkat(c, here, *rest),
            "execve": lambda c, path, *_: self.execveat(c, here, path, 0, 0, 0),
            "mkdir": lambda c, *rest: self.mkdirat(c, here, *rest),
            "mknod": lambda c, *rest: self.mknodat(c, here, *rest),
            "symlink": lambda c, target, path, *_: self.symlinkat(c, target, here, path),
            "link": lambda c, old, new, *_: self.linkat(c, here, old, here, new, 0),
            "unlink": lambda c, path, *_: self.unlinkat(c, here, path, 0),
            "rmdir": lambda c, path, *_: self.unlinkat(c, here, path, _REMOVEDIR),
            "rename": lambda c, old, new, *_: self.renameat2(c, here, old, here, new, 0),
            "renameat": lambda c, old_at, old, new_at, new, *_: self.renameat2(c, old_at, old, new_at, new, 0),
            "chmod": lambda c, *rest: self.fchmodat(c, here, *rest),
            "chown": lambda c, path, uid, gid, *_: self.fchownat(c, here, path, uid, gid, 0),
            "lchown": lambda c, path, uid, gid, *_: self.fchownat(c, here, path, uid, gid, _NOFOLLOW),
            "fchown": lambda c, fd, uid, gid, *_: self.fchownat(c, fd, 0, uid, gid, _EMPTY_PATH),
        }


def _has_different_real_path(node: Node) -> bool:
    """Whether a file's path in the view differs from its real path, as for ``/tmp/program``."""
    return node.path != node.real and not node.real.startswith(b"/proc/self/fd/")


def _with_umask(caller: Caller, mode: int) -> int:
    return mode & 0o777 & ~int(caller.status(b"Umask"), 8)


def _chmod(node: Node, mode: int) -> None:
    os.chmod(node.real, mode & 0o1777 | (_LISTABLE if S_ISDIR(node.mode) else 0))


def _move(source: bytes, target: bytes) -> None:
    """Move a file or directory tree by copying and deleting it."""
    status = os.lstat(source)
    if S_ISDIR(status.st_mode):
        os.mkdir(target, 0o700)
        for name in os.listdir(source):
            _move(source + b"/" + name, target + b"/" + name)
        os.chmod(target, S_IMODE(status.st_mode))
    elif S_ISLNK(status.st_mode):
        os.symlink(os.readlink(source), target)
    elif S_ISREG(status.st_mode):
        with open(source, "rb") as old, open(target, "xb") as new:
            while os.sendfile(new.fileno(), old.fileno(), None, status.st_size):
                pass
        os.chmod(target, S_IMODE(status.st_mode))
    else:
        raise error(errno.EXDEV)
    os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns), follow_symlinks=False)
    (os.rmdir if S_ISDIR(status.st_mode) else os.unlink)(source)
