"""Drops privileges and applies Landlock in the confined sandbox. Also has two helpers for cleaning up directories.

The zygote, the prestarted process that forks for each command, calls this at its start, and its forks inherit the
result. It also performs system calls for them (`monitor`), so even a bug in that code cannot do more than these
restrictions allow.
"""

from __future__ import annotations

import ctypes
import os
from _struct import pack
from stat import S_ISDIR, S_ISLNK

from .isolation import DUMPABLE, call, empty_bounding_set, prctl, set_capabilities
from .syscalls import syscall

CAP_DAC_OVERRIDE = 1
PR_SET_SECUREBITS = 28
SECBIT_NO_SETUID_FIXUP = 4
_PR_SET_NO_NEW_PRIVS = 38
_PR_CAP_AMBIENT = 47
_AMBIENT_RAISE = 2
_MIN_FREE_BYTES = 16 * 1024 * 1024  # file systems refuse writes somewhat before their last block
_MIN_FREE_INODES = 16

# Landlock's system calls and their flags, from linux/landlock.h
_CREATE_RULESET = 444
_ADD_RULE = 445
_RESTRICT_SELF = 446
_FLAG_VERSION = 1
_PATH_BENEATH = 1

# Its access rights
_EXECUTE = 1 << 0
_WRITE_FILE = 1 << 1
_READ_FILE = 1 << 2
_READ_DIR = 1 << 3
_TRUNCATE = 1 << 14
_IOCTL_DEV = 1 << 15
_READ_ONLY = _EXECUTE | _READ_FILE | _READ_DIR
_FILE_RIGHTS = _EXECUTE | _WRITE_FILE | _READ_FILE | _TRUNCATE | _IOCTL_DEV
_RIGHTS_BY_ABI = {1: 13, 2: 14, 3: 15, 4: 15}  # the number of access rights in each ABI version
_RIGHTS_OF_LATER_ABIS = 16

_ALL_SCOPES = 3  # bits that restrict abstract sockets and signals
_FIRST_ABI_WITH_SCOPES = 6


def landlock_abi() -> int:
    """The version of the kernel's Landlock; 0 if there is none."""
    try:
        return syscall(_CREATE_RULESET, None, 0, _FLAG_VERSION)
    except OSError:
        return 0


def drop_privileges(uid: int | None, *, ignores_permissions: bool) -> None:
    """Switch to `uid`, if there is one, and drop all capabilities permanently.

    Args:
        ignores_permissions: keep CAP_DAC_OVERRIDE, also in programs, because their tools lie in a directory that `uid`
            may not enter, such as /root.
    """
    empty_bounding_set(keep=CAP_DAC_OVERRIDE if ignores_permissions else None)
    if uid is not None:
        if ignores_permissions:
            call(prctl, PR_SET_SECUREBITS, SECBIT_NO_SETUID_FIXUP, 0, 0, 0)
        os.setgroups([])
        os.setresgid(uid, uid, uid)
        os.setresuid(uid, uid, uid)
    set_capabilities(1 << CAP_DAC_OVERRIDE if ignores_permissions else 0)
    if ignores_permissions:
        call(prctl, _PR_CAP_AMBIENT, _AMBIENT_RAISE, CAP_DAC_OVERRIDE, 0, 0)
    call(prctl, _PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    call(*DUMPABLE)  # so that the monitor can read the memory of its forks


def restrict(abi: int, readable: list[bytes], writable: list[bytes]) -> None:
    """Confine this process to these files and directories, using every restriction that this Landlock ABI offers."""
    all_rights = (1 << _RIGHTS_BY_ABI.get(abi, _RIGHTS_OF_LATER_ABIS)) - 1
    scopes = _ALL_SCOPES if abi >= _FIRST_ABI_WITH_SCOPES else 0
    attributes = pack("QQQ", all_rights, 0, scopes)  # struct landlock_ruleset_attr: files, network, scopes
    ruleset = syscall(_CREATE_RULESET, attributes, ctypes.c_size_t(len(attributes)), 0)
    for path in readable:
        _allow(ruleset, path, _READ_ONLY)
    for path in writable:
        _allow(ruleset, path, all_rights)
    syscall(_RESTRICT_SELF, ruleset, 0)
    os.close(ruleset)


def _allow(ruleset: int, path: bytes, rights: int) -> None:
    """Add a rule for a file, or for everything below a directory. A symbolic link gets none."""
    fd = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    mode = os.fstat(fd).st_mode
    if not S_ISLNK(mode):
        if not S_ISDIR(mode):
            rights &= _FILE_RIGHTS  # the kernel refuses the rights of directories for a file
        rule = pack("=Qi", rights, fd)  # struct landlock_path_beneath_attr
        syscall(_ADD_RULE, ruleset, _PATH_BENEATH, rule, 0)
    os.close(fd)


def is_disk_full(path: bytes) -> bool:
    """Whether the file system of `path` has so little room left that a write or a new file may fail."""
    try:
        disk = os.statvfs(path)
    except OSError:
        return False
    # The 1/32 cap is for tiny file systems, and for those that report no size or no fixed number of inodes.
    lacks_bytes = disk.f_bavail * disk.f_frsize < min(_MIN_FREE_BYTES, disk.f_blocks * disk.f_frsize // 32)
    return lacks_bytes or disk.f_favail < min(_MIN_FREE_INODES, disk.f_files // 32)


def empty_directory(path: bytes) -> None:
    """Remove everything in a directory, whatever its depth and permissions. Nothing else may change it meanwhile."""
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        # No recursion and only one descriptor, because a job can make a tree deeper than the limits of both.
        levels = [_remove_files(fd)]  # for each depth, the subdirectories that remain to be removed
        while levels[0]:
            if levels[-1]:
                name = levels[-1][-1]
                os.chmod(name, 0o700, dir_fd=fd)
                fd = _enter(fd, name)
                levels.append(_remove_files(fd))
            else:
                levels.pop()
                fd = _enter(fd, "..")
                os.rmdir(levels[-1].pop(), dir_fd=fd)
    finally:
        os.close(fd)


def _enter(fd: int, name: str) -> int:
    inner = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=fd)
    os.close(fd)
    return inner


def _remove_files(fd: int) -> list[str]:
    """Remove all entries of a directory except its subdirectories, and return the names of those."""
    directories = []
    for name in os.listdir(fd):
        try:
            os.unlink(name, dir_fd=fd)
        except IsADirectoryError:
            directories.append(name)
    return directories
