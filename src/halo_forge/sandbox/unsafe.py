"""Runs programs without isolation, only with limits: for machines where no sandbox works (``--unsafe``).

A program runs as the user, with access to the user's files and network. Its time, memory and output are limited and its
processes are killed at the end, but it can read, write and send whatever the user can. Results say so (`Tier.UNSAFE`).

Limits: the resource usage of a process is not counted after it has detached itself from its parent. For root, the
number of processes is not limited. A process that left its session and cleared its environment outlives the job and
halo-forge. If halo-forge itself is killed, the job's directory is not removed. If signals have to be reset
(`halo_forge.sandbox.reset`), that start of Python counts as CPU time of the program, about 0.02 s.
"""

from __future__ import annotations

import contextlib
import functools
import os
import tempfile
import threading
from dataclasses import replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import Command, Tier, Volume, VolumeSession
from halo_forge.sandbox.environment import PATH, Descriptors, find_tool, judge_errors, prlimit_command, rlimits
from halo_forge.sandbox.spawned import MARK, Guard, SpawnedProcess, become_subreaper, reap_zombies
from halo_forge.sandbox.supervise import Gauge, supervise
from halo_forge.sandbox.sweep import kill_marked
from halo_forge.types import Execution

_MAX_ROUNDS = 100  # searches for marked processes; a fork bomb may start new ones during each


class UnsafeSandbox:
    """Runs each command in a temporary directory, under limits."""

    tier = Tier.UNSAFE
    description = say("NO SANDBOX: programs run with your own rights ([[--unsafe]])")

    def __init__(self, cancel: threading.Event | None = None) -> None:
        """Once `cancel` is set, `run` kills its command and raises `Cancelled`. Raises `SandboxError` if unusable."""
        find_tool("prlimit")
        self._argv_prefix = (find_tool("setpriv"), "--pdeathsig=KILL", "--")  # kills the program if halo-forge dies
        self._cancel = cancel
        become_subreaper()
        self._guard = Guard()

    def run(self, command: Command) -> Execution:
        with contextlib.ExitStack() as stack:
            with judge_errors("a temporary directory cannot be made"):
                home = stack.enter_context(
                    tempfile.TemporaryDirectory(prefix="halo-forge-", ignore_cleanup_errors=True)
                )
                for name, content in command.files.items():
                    path = Path(home, name)
                    path.parent.mkdir(parents=True, exist_ok=True)
                    path.write_bytes(content)
                    path.chmod(0o555)
            gauge = Gauge()
            gauge.directory = Path(home)
            return self._run_in(cwd=home, home=home, command=command, gauge=gauge)

    def open_session(self, volume: Volume) -> VolumeSession:
        """Run commands in the directories of `volume`. They see these only at their real paths."""
        run = functools.partial(self._run_in, str(volume.tree), str(volume.tmp))
        return VolumeSession(uid=None, run=run, close=lambda: None)

    def _run_in(self, cwd: str, home: str, command: Command, gauge: Gauge) -> Execution:
        mark = self._guard.job_mark()
        threads = proc.threads_of(os.getuid())  # the kernel counts all processes of the user
        limits = rlimits(command.limits, threads + command.limits.processes)
        with contextlib.ExitStack() as stack:
            with judge_errors("a program's input cannot be prepared"):
                fds = Descriptors(command, stack)
            stack.callback(_kill_marked, mark)
            env = {"PATH": PATH, "HOME": home, "TMPDIR": home, "LC_ALL": "C.UTF-8", **command.env, MARK: mark}
            process = SpawnedProcess(
                [*self._argv_prefix, *prlimit_command(limits), *fds.argv()], fds.inherited, env, cwd, command.niceness
            )
            execution = supervise(process, command, self._cancel, gauge=gauge)
            if execution.killed_by is not None:
                return replace(execution, result=fds.result())
            signal_number = -process.status if process.status < 0 else None
            exit_code = process.status if signal_number is None else 128 + signal_number
            return replace(execution, exit_code=exit_code, signal=signal_number, result=fds.result())

    def close(self) -> None:
        """Stop the guard process, whose job is to kill leftover programs if halo-forge itself is killed."""
        self._guard.close()


def _kill_marked(mark: str) -> None:
    """Kill processes that left the job's session, by their mark. Raises `JudgeError` if /proc can't be listed."""
    for _ in range(_MAX_ROUNDS):
        with judge_errors("what a program left behind can't be found"):
            killed_pids = kill_marked(f"{MARK}={mark}")
        for pid in killed_pids:
            with contextlib.suppress(ChildProcessError):  # not an orphan, but the child of a different marked process
                os.waitpid(pid, 0)
        if not killed_pids:
            break
    reap_zombies()
