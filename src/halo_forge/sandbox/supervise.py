"""Runs one process tree under supervision: limits its output, time and memory, and leaves no process behind.

This is the part of a sandbox that does not depend on how a process is started and isolated. It provides stdin, reads
the output, measures the process tree at intervals, kills it at a limit, and reaps it. It uses neither threads nor
signal handlers of its own, so any number of process trees can run in parallel, one in each thread.

Time in which halo-forge is suspended does not count. A run during which the machine ran out of a resource has no
result (`halo_forge.sandbox.shortage`).

Limits: the tree is measured every few hundredths of a second, so it may exceed its memory limit for that long. The
rlimits of each process (`halo_forge.sandbox.environment`) bound the excess.
"""

from __future__ import annotations

import contextlib
import os
import select
import threading
import time
from collections.abc import Callable, Collection
from pathlib import Path

from halo_forge._util.processes.clock import RunningClock
from halo_forge.errors import JudgeError, stop_if_cancelled
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import UNLIMITED_S, WORKDIR, Command
from halo_forge.sandbox.environment import input_file, judge_errors, pipe
from halo_forge.sandbox.shortage import MachineWatch
from halo_forge.sandbox.spawned import OutputStream, SpawnedProcess
from halo_forge.sandbox.zygote_job import ForkedProcess
from halo_forge.types import Execution, KilledBy

_MEASURE_EVERY_S = 0.05
_MEASURE_UNLIMITED_EVERY_S = 0.25  # for trees without a time limit, many of which run at once for hours
# An exact measurement of memory is slow, so it is reused for this share of the tree's age, up to `_EXACT_EVERY_S`.
_EXACT_SHARE_OF_AGE, _EXACT_EVERY_S = 0.1, 1.0
_REMEASURE_GROWTH_MB = 8  # measure sooner if resident size plus address space grows by this much
_MAX_STARVED_FACTOR = 30.0  # multiple of the wall limit; high, as the lowest priority gets only 1/70 of a busy CPU
_IDLE_WINDOW_S, _IDLE_SHARE = 0.25, 0.1  # idle means wanting a CPU for less than this share of the window


class Gauge:
    """Measures the memory of a process tree that has its own namespaces. Other sandboxes use subclasses.

    Attributes:
        files_exceed_limit: whether the tree's files exceeded their limit when `kernel_mb` was last called.
        until: replaces the time limit: the tree is killed once this returns true.
        directory: where the tree's files are, if that is on a disk.
        is_waiting: whether the tree is running but has hardly used a CPU recently. Other threads may read it.
    """

    files_exceed_limit = False
    is_waiting = False
    directory: Path | None = None
    uid: int | None = None  # the user as whom the tree's memory is read, if not this process's
    until: Callable[[], bool] | None = None

    def memory_mb(self, pids: Collection[int]) -> float:
        """The memory that these processes use; see `proc.memory_mb`."""
        with proc.reading_as(self.uid):
            return proc.memory_mb(pids)

    def kernel_mb(self, root: int, pids: Collection[int]) -> float:
        """Kernel memory for the tree's files and sockets."""
        return proc.kernel_memory_mb(root, WORKDIR)

    def exceeds_disk_limit(self, pids: Collection[int]) -> bool:
        """Whether the tree must be killed because of its files. Called after `kernel_mb`."""
        return self.files_exceed_limit

    def check_disk_share(self, pids: Collection[int]) -> None:
        """Raise `Shortage` if the tree's files are within their limit, but leave too little of the disk to others."""


def supervise(
    process: SpawnedProcess | ForkedProcess,
    command: Command,
    cancel: threading.Event | None = None,
    uid: int | None = None,
    gauge: Gauge | None = None,
) -> Execution:
    """Run a process until it ends or reaches a limit, then kill and reap its whole process tree.

    Args:
        command: what the process runs. Its limits and standard streams are used here.
        cancel: once set, all processes are killed at the next measurement.
        uid: the owner of the output pipes, if it is not the user of this process. Only the owner can open them by
            name, for example as ``/dev/stdout``.

    Returns:
        The measurements and output, without exit code, signal and result, which only the calling sandbox knows.

    Raises:
        Cancelled: `cancel` was set before the end.
        JudgeError: the process could not be started or watched, or a killed process did not end.
        Shortage: the machine ran out of memory, disk space, processes or open files meanwhile.
    """
    gauge = gauge or Gauge()
    with contextlib.ExitStack() as stack:
        with judge_errors(f"{process.name} cannot be run"):
            supervisor = _Supervisor(process, command, uid, gauge, stack)
        try:
            supervisor.loop(cancel)
        finally:
            gauge.is_waiting = False
            supervisor.take_down()
    stop_if_cancelled(cancel)  # the signal that stops halo-forge may also be why the process has ended

    # A tree that has exceeded one of these limits has failed by itself, whatever that did to the machine.
    if supervisor.killed_by not in (KilledBy.MEMORY, KilledBy.FILES):
        supervisor.machine.finish()
    return Execution(
        exit_code=None,
        signal=None,
        stdout=supervisor.stdout.content,
        stderr=supervisor.stderr.content,
        cpu_s=supervisor.cpu_s,
        wall_s=supervisor.wall_s,
        peak_rss_mb=supervisor.peak_rss_mb,
        killed_by=supervisor.killed_by,
        truncated=supervisor.stdout.truncated or supervisor.stderr.truncated,
        kept_waiting_s=supervisor.waits.longest_s,
        suspended_s=supervisor.clock.suspended_s,
        peak_threads=supervisor.peak_threads,
    )


def is_late(wall_s: float, kept_waiting_s: float, limit_s: float) -> bool:
    """Whether a program has exceeded its limit on elapsed time. Time spent waiting for a CPU does not count.

    Raises:
        JudgeError: it has waited so long that the machine must be overloaded, or the program found a way to wait
            forever.
    """
    if wall_s - kept_waiting_s > limit_s:
        return True
    if wall_s > _MAX_STARVED_FACTOR * limit_s:
        raise JudgeError(f"a program got no CPU for {kept_waiting_s:.0f} of {wall_s:.0f} s; is the machine overloaded?")
    return False


class _Supervisor:
    def __init__(
        self,
        process: SpawnedProcess | ForkedProcess,
        command: Command,
        uid: int | None,
        gauge: Gauge,
        stack: contextlib.ExitStack,
    ) -> None:
        self.process = process
        self.limits = command.limits
        self.gauge = gauge
        self.machine = MachineWatch(gauge.directory)
        is_unlimited = command.limits.cpu_s >= UNLIMITED_S
        self.interval_s = _MEASURE_UNLIMITED_EVERY_S if is_unlimited else _MEASURE_EVERY_S
        with contextlib.ExitStack() as child_ends:  # the process has its own copies
            stdout, child_out = pipe(stack, child_ends)
            stderr, child_err = pipe(stack, child_ends)
            if uid is not None:
                for fd in (child_out, child_err):
                    os.fchown(fd, uid, uid)
            if command.streams is None:
                child_in = input_file(command.stdin, child_ends)
            else:  # the ends of two pipes, which replace both stdin and stdout
                child_in, child_out = command.streams
                for fd in command.streams:
                    os.fchmod(fd, 0o666)  # the two ends of a pipe have one owner, and may go to two users
            self.started = time.monotonic()
            self.clock = RunningClock(self.interval_s)
            process.start((child_in, child_out, child_out if command.merge_stderr else child_err), stack)
        self.is_session_niceness_set = False
        self.stdout = OutputStream(stdout, self.limits.output_bytes)
        self.stderr = OutputStream(stderr, self.limits.output_bytes)
        self.outputs = [stream for stream in (self.stdout, self.stderr, process.status_output) if stream is not None]
        self.poller = select.poll()
        for fd in (process.fd, *(stream.fd for stream in self.outputs)):
            self.poller.register(fd, select.POLLIN)
        self.meter = proc.TreeMeter()
        self.waits = proc.WaitMeter()
        self.killed_by: KilledBy | None = None
        self.peak_rss_mb: float | None = None
        self.peak_threads = 0
        self.wall_s = self.cpu_s = 0.0
        # The last exact measurement of memory: its value, `size_mb` at that time (see `_tree_mb`), and when it expires.
        self._exact_mb = self._exact_at_size_mb = self._exact_until = 0.0
        self._noted_wall_s = self._noted_busy_s = 0.0  # when `Gauge.is_waiting` was last set

    def loop(self, cancel: threading.Event | None) -> None:
        """Read the output and check the limits, until the process has ended or a limit is reached."""
        measure_at = self.started + self.interval_s
        while self.killed_by is None:
            stop_if_cancelled(cancel)
            ready = {fd for fd, _ in self.poller.poll(max(0.0, (measure_at - time.monotonic()) * 1000))}
            now, ended = time.monotonic(), self.process.fd in ready
            self._read_ready_streams(ready)
            # A process that has ended was in time, even if this loop comes late because halo-forge itself had to wait.
            if ended:
                return
            if now >= measure_at and self.killed_by is None:
                self._measure(self.clock.read())
                measure_at = time.monotonic() + self.interval_s  # on a busy machine measuring can take longer

    def _read_ready_streams(self, ready: set[int]) -> None:
        for stream in self.outputs:
            if stream.fd in ready:
                self._read(stream)
        if self.stdout.truncated or self.stderr.truncated:
            self.killed_by = KilledBy.OUTPUT
        if self.process.status_output is not None and self.process.status_output.fd in ready:
            self.process.find_root()

    def _read(self, stream: OutputStream) -> bool:
        has_read = stream.read()
        if not stream.open:
            self.poller.unregister(stream.fd)
        return has_read

    def _measure(self, wall_s: float) -> None:
        if not self.is_session_niceness_set and self.process.root is not None:
            self.is_session_niceness_set = True
            if (niceness := proc.niceness_of(self.process.root)) > 0:
                proc.set_session_niceness(self.process.root, niceness)
        usage = self._usage()
        self.waits.measure(usage.pids, self.process.shared)
        max_mb = self.limits.memory_mb
        tree_mb, kernel_mb = self._tree_mb(usage), self._kernel_mb(usage)
        if tree_mb + kernel_mb > max_mb:  # measure again: forks during the first pass can count shared pages twice
            usage = self._usage()
            tree_mb, kernel_mb = min(tree_mb, self._tree_mb(usage)), min(kernel_mb, self._kernel_mb(usage))
        self.peak_rss_mb = max(tree_mb, self.peak_rss_mb or 0.0)
        self.peak_threads = max(usage.threads, self.peak_threads)
        self.cpu_s = usage.cpu_s
        if tree_mb + kernel_mb > max_mb:
            self.killed_by = KilledBy.MEMORY
        elif self.gauge.exceeds_disk_limit(usage.pids):
            self.killed_by = KilledBy.FILES
        elif usage.cpu_s > self.limits.cpu_s:
            self.killed_by = KilledBy.CPU
        elif self._is_time_over(wall_s):
            self.killed_by = KilledBy.WALL
        else:
            self.gauge.check_disk_share(usage.pids)
            self.machine.sample()
            self._note_waiting(wall_s, usage.cpu_s + self.waits.longest_s)

    def _note_waiting(self, wall_s: float, busy_s: float) -> None:
        """Update `Gauge.is_waiting`. `busy_s` is the total time in which the tree has used or waited for a CPU."""
        if (elapsed_s := wall_s - self._noted_wall_s) >= _IDLE_WINDOW_S:
            self.gauge.is_waiting = busy_s - self._noted_busy_s < _IDLE_SHARE * elapsed_s
            self._noted_wall_s, self._noted_busy_s = wall_s, busy_s

    def _is_time_over(self, wall_s: float) -> bool:
        if self.gauge.until is not None:
            return self.gauge.until()
        return wall_s > self.limits.wall_s and is_late(wall_s, self.waits.longest_s, self.limits.wall_s)

    def _usage(self) -> proc.TreeUsage:
        measured_pids = self.process.measured_pids
        if self.process.is_starting:  # the sandbox's start may wait for a CPU, but what it uses is not the program's
            return proc.TreeUsage(pids=tuple(measured_pids))
        return self.meter.measure(measured_pids, self.process.shared) if measured_pids else proc.TreeUsage()

    def _tree_mb(self, usage: proc.TreeUsage) -> float:
        """Memory of the tree. The exact measurement is slow, so it is only made if the limit could be exceeded."""
        max_mb, now = self.limits.memory_mb, time.monotonic()
        if usage.virtual_mb <= max_mb:
            return usage.rss_mb
        # Runtimes such as Java's always reserve more than the limit. So reuse the last value while the size is steady.
        size_mb = usage.rss_mb + usage.virtual_mb
        is_steady = size_mb < self._exact_at_size_mb + _REMEASURE_GROWTH_MB and self._exact_mb < max_mb / 2
        if not is_steady or now >= self._exact_until:
            self._exact_mb, self._exact_at_size_mb = self.gauge.memory_mb(usage.pids), size_mb
            self._exact_until = now + min(_EXACT_EVERY_S, _EXACT_SHARE_OF_AGE * (now - self.started))
        return self._exact_mb

    def _kernel_mb(self, usage: proc.TreeUsage) -> float:
        return 0.0 if self.process.root is None else self.gauge.kernel_mb(self.process.root, usage.pids)

    def take_down(self) -> None:
        """Kill and reap the remaining processes, and read their last output. Safe to call even after an exception."""
        self.clock.read()  # read it now, so that a slow clean-up does not count as a suspension
        measured_cpu_s = self._usage().cpu_s
        self.process.kill()
        if self.process.status_output is not None:  # a very short run ends before it was read
            self._read_rest()
            self.process.find_root()
        cpu_s, peak_rss_mb = self.process.reap()
        self._read_rest()  # includes what the tree wrote while it was being killed
        self.wall_s = time.monotonic() - self.started - self.clock.suspended_s
        self.cpu_s = max(self.cpu_s, measured_cpu_s, cpu_s)  # `reap` misses what was killed with its namespace
        if peak_rss_mb is not None:
            self.peak_rss_mb = max(peak_rss_mb, self.peak_rss_mb or 0.0)
        if self.killed_by is None and (self.stdout.truncated or self.stderr.truncated):
            self.killed_by = KilledBy.OUTPUT
        if self.killed_by is None and (peak_rss_mb or 0.0) > self.limits.memory_mb:
            self.killed_by = KilledBy.MEMORY  # exceeded briefly, between two measurements
        if self.killed_by in (None, KilledBy.WALL) and self.cpu_s > self.limits.cpu_s:
            self.killed_by = KilledBy.CPU  # CPU time decides, whichever limit was noticed first

    def _read_rest(self) -> None:
        """Read all available output, up to the caps, without waiting for writers that are still alive."""
        has_read = True
        while has_read:
            ready = {fd for fd, _ in self.poller.poll(0)}
            has_read = any(self._read(stream) for stream in self.outputs if stream.fd in ready and not stream.truncated)
