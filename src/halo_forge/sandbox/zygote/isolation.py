"""Isolates one fork of a zygote (the prestarted process that forks for each command) with Linux namespaces.

This runs inside the strict sandbox, which surrounds the zygote and all its forks. Before it has any data of a sample,
each fork gets what bubblewrap gives a command: its own process, mount and IPC namespaces, an empty `/tmp` and
`/dev/shm`, a `/proc` that shows only its own processes, limits, a user id without privileges, and the system-call
filter. All of this ends with the fork. The functions raise OSError if the kernel refuses.

Process 1 of a fork's PID namespace is one of two things. Either it is an idle process that shares the zygote's memory,
which costs next to nothing. Or it is the fork itself, which starts the program. When process 1 is killed, the kernel
ends everything left in the namespace.

Limits: with an idle process 1, the parent of a fork has the process id 0.
Forks share the zygote's network namespace, so a fork can read in /proc/net how much earlier ones have sent.
With an idle process 1, forks also share the zygote's session, and each can lower the priority of that session
(autogroup) for later ones. Forks have the niceness of the host, unless the niceness of the zygote itself is changed.
"""

from __future__ import annotations

import ctypes
import os
import resource
import struct

# Imported from `_signal`, because the `signal` module would create enums.
from _signal import SIG_BLOCK, SIG_DFL, SIG_IGN, SIG_UNBLOCK, SIGCHLD  # type: ignore[import-not-found]

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from typing import Any

_CLONE_VM = 0x00000100
_CLONE_NEWNS = 0x00020000
_CLONE_NEWIPC = 0x08000000
_CLONE_NEWUSER = 0x10000000
_CLONE_NEWPID = 0x20000000

_MS_RDONLY = 1
_MS_NOSUID = 2
_MS_NODEV = 4
_MS_NOEXEC = 8

_PR_SET_DUMPABLE = 4
_PR_SET_SECCOMP = 22
_PR_CAPBSET_DROP = 24
_PR_SET_NO_NEW_PRIVS = 38
_SECCOMP_MODE_FILTER = 2

_SIGNAL_SET_BYTES = 128
_LINUX_CAPABILITY_VERSION_3 = 0x20080522
_MAX_CAPABILITIES = 64
_STACK_BYTES = 16384
_STACK_ALIGNMENT = 16
_INSTRUCTION_BYTES = 8

# C library functions. The tuples are a function and its arguments, for `call`. They are built once here, because
# building them in each fork would take time and copy memory pages.
_libc = ctypes.CDLL(None)
_libc.__errno_location.restype = ctypes.POINTER(ctypes.c_int)
_mount = _libc.mount
_unshare = _libc.unshare
prctl = _libc.prctl
_SAFE_MOUNT_FLAGS = _MS_NOSUID | _MS_NODEV
_capability_header = (ctypes.c_uint32 * 2)(_LINUX_CAPABILITY_VERSION_3, 0)
_DROP_CAPABILITIES = _libc.capset, _capability_header, (ctypes.c_uint32 * 6)()
# Forbid or allow other processes of the same user to inspect this one.
NOT_DUMPABLE = prctl, _PR_SET_DUMPABLE, 0, 0, 0, 0
DUMPABLE = prctl, _PR_SET_DUMPABLE, 1, 0, 0, 0
_all_signals = (ctypes.c_ubyte * _SIGNAL_SET_BYTES)(*[0xFF] * _SIGNAL_SET_BYTES)
BLOCK_SIGNALS = _libc.sigprocmask, SIG_BLOCK, _all_signals, None
UNBLOCK_SIGNALS = _libc.sigprocmask, SIG_UNBLOCK, _all_signals, None
# The stack of every idle process 1. They can share it because none ever returns.
_stack = ctypes.create_string_buffer(_STACK_BYTES)


def filter_argument(program: bytes) -> Any:
    """A system-call filter (classic BPF) as the kernel takes it: a ``struct sock_fprog``, followed by the instructions.

    It is no `ctypes.Structure`, because defining one imports a module since Python 3.14, which forks would then have.
    """
    header = struct.Struct("HP")  # the number of instructions, and their address
    buffer = ctypes.create_string_buffer(bytes(header.size) + program)
    header.pack_into(buffer, 0, len(program) // _INSTRUCTION_BYTES, ctypes.addressof(buffer) + header.size)
    return buffer


def unmap_call(memory: ctypes.Array[Any]) -> tuple[Any, ...]:
    """Arguments for `call` that unmap whole pages of memory."""
    return _libc.munmap, ctypes.c_void_p(ctypes.addressof(memory)), ctypes.sizeof(memory)


def enter_namespaces(tmp_size: bytes) -> None:
    """Enter new mount and IPC namespaces, with an empty ``/tmp`` of that size and the fork's own ``/proc``."""
    call(_unshare, _CLONE_NEWNS | _CLONE_NEWIPC)
    call(_mount, b"tmpfs", b"/tmp", b"tmpfs", _SAFE_MOUNT_FLAGS, b"mode=1777,size=" + tmp_size)
    call(_mount, b"tmpfs", b"/dev/shm", b"tmpfs", _SAFE_MOUNT_FLAGS, b"mode=1777,size=1048576")
    call(_mount, b"proc", b"/proc", b"proc", _SAFE_MOUNT_FLAGS | _MS_NOEXEC, b"")
    os.chdir("/tmp")


def drop_privileges(
    uid: int | None, outer_ids: tuple[int, int] | None, rlimits: list[tuple[int, int, int]], seccomp: Any
) -> None:
    """Drop all privileges permanently.

    Args:
        uid: user and group id to switch to, if the sandbox belongs to root.
        outer_ids: user and group id outside the sandbox, if it belongs to an ordinary user.
        seccomp: the result of `filter_argument`; ``None`` if this architecture has no filter.
    """
    if outer_ids is not None:
        _enter_user_namespace(*outer_ids)
    if uid is not None:
        os.setgroups([])
        os.setresgid(uid, uid, uid)
        os.setresuid(uid, uid, uid)
    call(*_DROP_CAPABILITIES)
    for which, soft, hard in rlimits:
        resource.setrlimit(which, (soft, hard))
    call(*DUMPABLE)  # as after execve()
    call(prctl, _PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    if seccomp is not None:
        call(prctl, _PR_SET_SECCOMP, _SECCOMP_MODE_FILTER, seccomp, 0, 0)


def _enter_user_namespace(uid: int, gid: int) -> None:
    """Switch from root of the sandbox to the outer user and group id, in a new user namespace with limits of its own.

    Root of the sandbox is the same user outside. So process 1 is hidden: otherwise a solution could list its
    descriptors, although it is not dumpable.
    """
    proc_self = os.open("/proc/self", os.O_PATH | os.O_DIRECTORY)
    call(_mount, b"tmpfs", b"/proc/1", b"tmpfs", _SAFE_MOUNT_FLAGS | _MS_RDONLY, b"size=4096,mode=0555")
    call(_unshare, _CLONE_NEWUSER)
    call(*DUMPABLE)  # otherwise it would not own its files in /proc/self
    empty_bounding_set()  # a new user namespace starts with a full bounding set
    for name, content in (("setgroups", "deny"), ("uid_map", f"{uid} 0 1"), ("gid_map", f"{gid} 0 1")):
        fd = os.open(name, os.O_WRONLY, dir_fd=proc_self)
        os.write(fd, content.encode())
        os.close(fd)
    os.close(proc_self)


def call(function: Any, *arguments: Any) -> None:
    """Call a function of the C library, and raise OSError unless it returns 0."""
    if function(*arguments) != 0:
        number = _libc.__errno_location()[0]  # ctypes' use_errno would slow down every call
        raise OSError(number, f"{function.__name__}: {os.strerror(number)}")


def new_namespace(own_namespace_fd: int, *, fork_is_init: bool) -> int:
    """Put later forks into a new PID namespace.

    Its process 1 is the next fork if `fork_is_init`, else an idle process that leads a process group. The caller must
    have blocked all signals. The idle process inherits that mask, because programs in the namespace may signal it.

    Args:
        own_namespace_fd: this process's own PID namespace, which becomes the parent of the new one.

    Returns:
        The process id of the idle process 1; 0 if `fork_is_init`.
    """
    call(_libc.setns, own_namespace_fd, _CLONE_NEWPID)
    call(_unshare, _CLONE_NEWPID)
    if fork_is_init:
        return 0
    _libc.signal(SIGCHLD, SIG_IGN)  # process 1 inherits this, so that its orphans are reaped
    stack_top = ctypes.byref(_stack, _STACK_BYTES - _STACK_ALIGNMENT)  # a stack grows downwards
    pid: int = _libc.clone(_libc.pause, stack_top, _CLONE_VM | SIGCHLD, None)  # the new process only runs pause()
    _libc.signal(SIGCHLD, SIG_DFL)
    if pid < 0:
        raise OSError(_libc.__errno_location()[0], "clone failed")
    os.setpgid(pid, pid)
    return pid


def set_capabilities(bits: int) -> None:
    """Keep only these of the first 32 capabilities, as effective, permitted and inheritable ones."""
    call(_libc.capset, _capability_header, (ctypes.c_uint32 * 6)(bits, bits, bits))


def empty_bounding_set(keep: int | None = None) -> None:
    """Prevent programs that this process or its forks start from getting capabilities from their files."""
    for capability in range(_MAX_CAPABILITIES):
        if capability != keep and prctl(_PR_CAPBSET_DROP, capability, 0, 0, 0) != 0:
            break  # the kernel knows no more capabilities
