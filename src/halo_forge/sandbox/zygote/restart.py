"""Makes a sandboxed program's chdir or execve restart with other arguments, for `alias_calls`.

This runs in the monitor, the trusted process that answers the program's system calls (`monitor`). It can't change
directory or exec for a caller, and seccomp can't change the arguments of a call. So the monitor traces the calling
thread during this one call (ptrace(2)), which needs no right beyond the one to read the thread's memory. It puts the
new arguments on the thread's stack, below the stack pointer, as the kernel does with a signal frame. Afterwards it
restores the registers. Sandboxed programs themselves can't use ptrace.
"""

from __future__ import annotations

import ctypes
import errno
import os
import time
from _signal import SIGCHLD, SIGTRAP, sigtimedwait  # type: ignore[import-not-found]
from sys import byteorder

from .caller import ANSWERED, error
from .syscalls import syscall

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from .caller import Caller

WORD_BYTES = 8

# The number of ptrace, and the layout of the kernel's user_regs_struct: the positions of three arguments of a system
# call, of its result, and of the stack pointer.
if os.uname().machine == "x86_64":
    _PTRACE = 101
    _REGISTER_COUNT = 27
    _FIRST_ARGUMENT = 14  # rdi
    _SECOND_ARGUMENT = 13  # rsi
    _SIXTH_ARGUMENT = 8  # r9
    _RESULT = 10  # rax
    _STACK_POINTER = 19  # rsp
else:  # aarch64
    _PTRACE = 117
    _REGISTER_COUNT = 34
    _FIRST_ARGUMENT = 0
    _SECOND_ARGUMENT = 1
    _SIXTH_ARGUMENT = 5
    _RESULT = 0
    _STACK_POINTER = 31
_Registers = ctypes.c_uint64 * _REGISTER_COUNT

# Requests of ptrace, and their options
_DETACH = 17
_SYSCALL = 24
_GET_REGISTERS = 0x4204
_SET_REGISTERS = 0x4205
_SEIZE = 0x4206
_INTERRUPT = 0x4207
_GENERAL_REGISTERS = 1  # NT_PRSTATUS
_MARK_SYSCALL_STOPS = 1  # PTRACE_O_TRACESYSGOOD

# Why a thread has stopped. Any lower value is the number of a signal.
_AT_SYSCALL = SIGTRAP | 0x80
_INTERRUPTED = SIGTRAP | 0x8000

_ERESTARTNOINTR = 513  # a kernel-internal error number that makes the kernel restart the call
_RED_ZONE_BYTES = 128  # below the stack pointer; functions may use it
_ALL_CHILDREN = 0x40000000  # __WALL
_POLL_EVERY_S = 0.05
_MAX_WAIT_S = 60.0


class Restarter:
    """Restarts calls with other arguments.

    Args:
        token: the filter lets a call pass without the monitor if this is its sixth argument.
        is_child: whether a process is a child of the monitor, which other code reaps.
    """

    def __init__(self, token: int, is_child: Callable[[int], bool]) -> None:
        self._token = token
        self._is_child = is_child

    def restart(self, caller: Caller, path: bytes, argv: Sequence[bytes | int] | None = None) -> int:
        """Let the kernel perform the caller's chdir or execve with `path`, and with `argv` if there is one.

        Args:
            argv: new strings, or addresses of strings that are already in the caller's memory.
        """
        thread = caller.thread
        process = int(caller.status(b"Tgid"))
        _ptrace(_SEIZE, thread, 0, _MARK_SYSCALL_STOPS)
        is_waiting = caller.is_waiting()  # otherwise a signal came first, and the thread may be anywhere
        stop_reason = 0
        try:
            _ptrace(_INTERRUPT, thread)
            try:  # noqa: SIM105 - importing contextlib would slow down the zygote's start
                caller.answer(0, _ERESTARTNOINTR)
            except OSError:
                pass  # before Linux 5.19, the interrupt has already aborted the call, which also restarts it
            thread, stop_reason = self._wait(thread, process)
            if is_waiting and stop_reason == _INTERRUPTED:
                _ptrace(_SYSCALL, thread)  # let it run until it enters the call again
                thread, stop_reason = self._wait(thread, process)
            if stop_reason == _AT_SYSCALL:
                thread = self._perform(caller, process, path, argv)
            # If a signal has stopped it, the thread gets that signal, and then makes its call again.
            _ptrace(_DETACH, thread, 0, stop_reason if stop_reason < _AT_SYSCALL else 0)
        except ProcessLookupError:  # it was killed
            self._release(thread, process)
        return ANSWERED

    def _perform(self, caller: Caller, process: int, path: bytes, argv: Sequence[bytes | int] | None) -> int:
        """Run the call from its entry to its exit. Returns the thread's id, which an exec can change."""
        thread = caller.thread
        saved_registers = _transfer(_GET_REGISTERS, thread, _Registers())
        call_registers = _Registers(*saved_registers)
        top = saved_registers[_STACK_POINTER] - _RED_ZONE_BYTES
        try:
            path_address, argv_address = _push(caller, top, path, argv or ())
        except OSError:
            call_registers[_FIRST_ARGUMENT] = 0  # its stack is too small; the call fails with EFAULT
        else:
            call_registers[_FIRST_ARGUMENT] = path_address
            if argv is not None:
                call_registers[_SECOND_ARGUMENT] = argv_address
        call_registers[_SIXTH_ARGUMENT] = self._token
        _transfer(_SET_REGISTERS, thread, call_registers)

        _ptrace(_SYSCALL, thread)
        thread, _ = self._wait(thread, process)

        exit_registers = _transfer(_GET_REGISTERS, thread, _Registers())
        if exit_registers[_SIXTH_ARGUMENT] == self._token:  # an exec that succeeds clears the registers
            for register in {_FIRST_ARGUMENT, _SECOND_ARGUMENT, _SIXTH_ARGUMENT} - {_RESULT}:
                exit_registers[register] = saved_registers[register]
            _transfer(_SET_REGISTERS, thread, exit_registers)
        return thread

    def _wait(self, thread: int, process: int) -> tuple[int, int]:
        """Wait until the traced thread stops. Returns its id and the reason; raises ProcessLookupError if it ended."""
        deadline = time.monotonic() + _MAX_WAIT_S
        while time.monotonic() < deadline:
            try:
                event = os.waitid(os.P_PID, thread, os.WEXITED | os.WNOHANG | os.WNOWAIT | _ALL_CHILDREN)
            except ChildProcessError:
                if thread == process:
                    raise error(errno.ESRCH) from None
                thread = process  # a thread that execs takes over the id of its process
                continue
            if event is None:
                sigtimedwait((SIGCHLD,), _POLL_EVERY_S)  # a blocking waitid would not notice the change of id
            elif event.si_code == os.CLD_TRAPPED:
                return thread, event.si_status
            else:
                raise error(errno.ESRCH)
        raise SystemExit("a traced thread does not stop")  # the monitor's parent then kills the job

    def _release(self, thread: int, process: int) -> None:
        """Reap a killed thread as its tracer. Until then it is a zombie that its parent can't see."""
        try:
            self._wait(thread, process)
        except ProcessLookupError:
            for pid in {thread, process}:
                if not self._is_child(pid):
                    try:  # noqa: SIM105 - see above
                        os.waitpid(pid, os.WNOHANG | _ALL_CHILDREN)
                    except ChildProcessError:
                        pass


def _push(caller: Caller, top: int, path: bytes, argv: Sequence[bytes | int]) -> tuple[int, int]:
    """Write `path` and `argv` into the caller's memory below `top`. Returns the address of each."""
    strings = b"".join(string + b"\0" for string in (path, *argv) if isinstance(string, bytes))
    table_bytes = (len(argv) + 1) * WORD_BYTES
    # The table of argv's addresses comes first, and is aligned. The strings follow it.
    table_address = (top - table_bytes - len(strings)) & -WORD_BYTES
    path_address = table_address + table_bytes
    addresses = []
    next_address = path_address + len(path) + 1
    for argument in argv:
        if isinstance(argument, bytes):
            addresses.append(next_address)
            next_address += len(argument) + 1
        else:
            addresses.append(argument)
    table = b"".join(address.to_bytes(WORD_BYTES, byteorder) for address in (*addresses, 0))
    caller.write(table_address, table + strings)
    return path_address, table_address


def _transfer(request: int, thread: int, registers: ctypes.Array[ctypes.c_uint64]) -> ctypes.Array[ctypes.c_uint64]:
    """Read or write the registers of a stopped thread, as `request` says. Returns `registers`."""
    vector = (ctypes.c_uint64 * 2)(ctypes.addressof(registers), ctypes.sizeof(registers))  # struct iovec
    _ptrace(request, thread, _GENERAL_REGISTERS, ctypes.addressof(vector))
    return registers


def _ptrace(request: int, thread: int, address: int = 0, data: int = 0) -> None:
    syscall(_PTRACE, *map(ctypes.c_long, (request, thread, address, data)))
