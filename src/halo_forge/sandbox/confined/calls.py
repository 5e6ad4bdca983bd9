"""Builds the seccomp filter of the confined sandbox, the one that works without namespaces.

It denies what the strict sandbox's filter denies, and also the calls that only namespaces make harmless. The calls in
`monitored_calls` are passed to the monitor, a trusted process that checks them (`halo_forge.sandbox.zygote.monitor`).
Calls that are newer than this file fail as if the kernel did not have them, because they may take a path.
"""

from __future__ import annotations

import errno
import functools
import platform
import signal

from halo_forge.sandbox import seccomp
from halo_forge.sandbox.seccomp import Blocks, any_bit, argument, fail, one_of, result

_NOTIFY = 0x7FC00000  # SECCOMP_RET_USER_NOTIF: stop the call, and ask the monitor
_FIRST_UNKNOWN_CALL = 451  # the number of the first system call that is newer than this file
_MSG_FASTOPEN = 0x20000000  # sending with this flag opens a TCP connection, and so skips the check of connect()
_PR_SET_DUMPABLE = 4
_SIGNALLING_FCNTLS = (8, 15, 1024, 1026)  # F_SETOWN, F_SETOWN_EX, F_SETLEASE, F_NOTIFY
# FIONREAD, FIONBIO, FIONCLEX, FIOCLEX. No other ioctl is allowed, because some can set a file's flags.
_ALLOWED_IOCTLS = (0x541B, 0x5421, 0x5450, 0x5451)
_CONNECTED_TYPES = (1, 5)  # SOCK_STREAM, SOCK_SEQPACKET
_TYPE_MASK = 0xF

_MACHINES = ("x86_64", "aarch64")
_Calls = dict[str, tuple[int, int | None]]  # name -> number on each of `_MACHINES`; None if it lacks the call

_MONITORED: _Calls = {
    "access": (21, None),
    "bind": (49, 200),
    "chdir": (80, 49),
    "chmod": (90, None),
    "chown": (92, None),
    "clone": (56, 220),
    "connect": (42, 203),
    "creat": (85, None),
    "execve": (59, 221),
    "execveat": (322, 281),
    "faccessat": (269, 48),
    "faccessat2": (439, 439),
    "fchmod": (91, 52),
    "fchmodat": (268, 53),
    "fchown": (93, 55),
    "fchownat": (260, 54),
    "fork": (57, None),
    "kill": (62, 129),
    "lchown": (94, None),
    "link": (86, None),
    "linkat": (265, 37),
    "lstat": (6, None),
    "mkdir": (83, None),
    "mkdirat": (258, 34),
    "mknod": (133, None),
    "mknodat": (259, 33),
    "newfstatat": (262, 79),
    "open": (2, None),
    "openat": (257, 56),
    "readlink": (89, None),
    "readlinkat": (267, 78),
    "rename": (82, None),
    "renameat": (264, 38),
    "renameat2": (316, 276),
    "rmdir": (84, None),
    "rt_sigaction": (13, 134),
    "rt_sigqueueinfo": (129, 138),
    "rt_tgsigqueueinfo": (297, 240),
    "sched_setaffinity": (203, 122),
    "sched_setattr": (314, 274),
    "sched_setparam": (142, 118),
    "sched_setscheduler": (144, 119),
    "setpriority": (141, 140),
    "socket": (41, 198),
    "stat": (4, None),
    "symlink": (88, None),
    "symlinkat": (266, 36),
    "tgkill": (234, 131),
    "tkill": (200, 130),
    "truncate": (76, 45),
    "uname": (63, 160),
    "unlink": (87, None),
    "unlinkat": (263, 35),
    "utimensat": (280, 88),
    "vfork": (58, None),
}
_MONITORED_IN_WORKSPACES: _Calls = {"getcwd": (79, 17)}
_RESTARTED_CALLS = ("chdir", "execve")  # see `token` in `filter_program`
_DENIED: _Calls = {
    "ioprio_set": (251, 30),
    "mq_open": (240, 180),
    "mq_unlink": (241, 181),
    "msgctl": (71, 187),
    "msgrcv": (70, 188),
    "msgsnd": (69, 189),
    "seccomp": (317, 277),  # a program could add a filter that passes its calls to itself instead of to the monitor
    "semctl": (66, 191),
    "semop": (65, 193),
    "semtimedop": (220, 192),
    "shmat": (30, 196),
    "shmctl": (31, 195),
}
_ENOSYS_CALLS: _Calls = {  # they fail as if the kernel lacked them, so libraries fall back to calls that are monitored
    "futimesat": (261, None),
    "inotify_add_watch": (254, 27),
    "openat2": (437, 437),
    "pidfd_open": (434, 434),
    "pidfd_send_signal": (424, 424),
    "statx": (332, 291),
    "utime": (132, None),
    "utimes": (235, None),
}
_UNSUPPORTED: _Calls = {  # they fail as on a file system that lacks the feature
    "fallocate": (285, 47),  # it can take disk space beyond the limit on the size of a file
    **{f"xattr {offset}": (188 + offset, 5 + offset) for offset in range(12)},
}
_ARGUMENT_CHECKED_CALLS: _Calls = {  # the filter decides by their arguments
    "fcntl": (72, 25),
    "prctl": (157, 167),
    "sendmmsg": (307, 269),
    "sendmsg": (46, 211),
    "sendto": (44, 206),
    "socketpair": (53, 199),
}


def is_supported() -> bool:
    """Whether there is a system-call filter for this machine's CPU architecture."""
    return platform.machine() in _MACHINES


def monitored_calls(machine: str | None = None, *, in_workspace: bool = False) -> dict[str, int]:
    """The numbers, by name, of the system calls that the seccomp filter hands to a monitoring process."""
    return _call_numbers(_MONITORED | _MONITORED_IN_WORKSPACES if in_workspace else _MONITORED, machine)


def seccomp_call() -> int:
    """The number of seccomp(2)."""
    return _call_numbers(_DENIED, machine=None)["seccomp"]


@functools.lru_cache(maxsize=8)
def filter_program(machine: str | None = None, token: int = 0) -> bytes:
    """The seccomp filter (classic BPF) for this machine's architecture, or for `machine`.

    Args:
        token: for a workspace, the secret sixth argument with which the monitor restarts a chdir or an execve that it
            has checked (`halo_forge.sandbox.zygote.restart`). A job that guessed it could skip that check. It would
            gain no more than by changing the path from a second thread, which the monitor can't prevent either.
    """
    labels: dict[int, str] = {}  # call number -> label of the BPF block that handles it; later entries win
    groups = {"monitored": _MONITORED, "denied": _DENIED, "missing": _ENOSYS_CALLS, "unsupported": _UNSUPPORTED}
    for label, calls in groups.items():
        labels |= dict.fromkeys(_call_numbers(calls, machine).values(), label)
    labels |= {number: name for name, number in _call_numbers(_ARGUMENT_CHECKED_CALLS, machine).items()}
    labels |= {monitored_calls(machine)[name]: name for name in ("clone", "rt_sigaction")}
    # Each of these tests an argument and jumps to a label. `seccomp` defines the labels "allowed", "denied", "missing".
    blocks: Blocks = {
        **any_bit("clone", argument(0), seccomp.CLONE_NEW_ANY, then="denied", otherwise="monitored"),
        **one_of("rt_sigaction", argument(0), (signal.SIGCHLD,), then="monitored", otherwise="allowed"),
        **one_of("ioctl", argument(1), _ALLOWED_IOCTLS, then="allowed", otherwise="no terminal"),
        **one_of("fcntl", argument(1), _SIGNALLING_FCNTLS, then="denied", otherwise="allowed"),
        # With PR_SET_DUMPABLE, a program could make its memory unreadable. The monitor has to read paths from there.
        **one_of("prctl", argument(0), (_PR_SET_DUMPABLE,), then="ignored", otherwise="allowed"),
        **one_of("socketpair", argument(1), _CONNECTED_TYPES, mask=_TYPE_MASK, then="allowed", otherwise="denied"),
        **any_bit("sendmsg", argument(2), _MSG_FASTOPEN, then="denied", otherwise="allowed"),
        **any_bit("sendmmsg", argument(3), _MSG_FASTOPEN, then="denied", otherwise="allowed"),
        **any_bit("sendto", argument(3), _MSG_FASTOPEN, then="denied", otherwise="allowed"),
        "monitored": result(_NOTIFY),
        "ignored": fail(0),  # error number 0: the call does nothing, but seems to succeed
        "no terminal": fail(errno.ENOTTY),
        "unsupported": fail(errno.EOPNOTSUPP),
    }
    if token:  # only a workspace has one
        labels |= dict.fromkeys(_call_numbers(_MONITORED_IN_WORKSPACES, machine).values(), "monitored")
        labels |= {monitored_calls(machine)[name]: "restarted" for name in _RESTARTED_CALLS}
        blocks = one_of("restarted", argument(5), (token,), then="allowed", otherwise="monitored") | blocks
    return seccomp.extended_program(machine or platform.machine(), labels, blocks, _FIRST_UNKNOWN_CALL)


def _call_numbers(calls: _Calls, machine: str | None) -> dict[str, int]:
    column = _MACHINES.index(machine or platform.machine())
    return {name: number for name, numbers in calls.items() if (number := numbers[column]) is not None}
