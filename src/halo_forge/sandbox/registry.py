"""Opens the sandbox for this machine, and keeps its verdicts fair while the machine is busy with other work.

Whether a sandbox works is decided by running a program in it, not from settings.

While a model computes on the same CPUs, programs run at lower priority: if a program takes time from one CPU, all
threads of the model wait for that CPU. The priority is restored afterwards, and it is not so low that other work could
starve the programs.

A busy machine also must not cause time limit verdicts. Verdicts depend on CPU time. The limit on elapsed time is only
meant for programs that sleep, but that clock also runs while a program waits for a CPU. So if a run was ended by the
elapsed time alone and had been waiting for a CPU, it is repeated while halo-forge starts no other program, and the
second result counts. The same holds for a run during which the machine ran out of memory, disk or processes. A
suspended run is repeated too, because its tests may have read the clock themselves. So is a run that ended by a
signal that may have come from outside (`halo_forge.sandbox.disturbances`).
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from weakref import WeakSet

from halo_forge._util.processes.closing import on_failure
from halo_forge._util.verbose import is_verbose
from halo_forge.advice import say, say_all
from halo_forge.errors import JudgeError, SandboxError, SandboxKilled, Shortage
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import (
    AUTO,
    WORKDIR,
    Command,
    ResourceLimits,
    Sandbox,
    Tier,
    Volume,
    VolumeSession,
    named_tier,
)
from halo_forge.sandbox.bubblewrap import BubblewrapSandbox
from halo_forge.sandbox.confined.sandbox import ConfinedSandbox, Gap
from halo_forge.sandbox.disturbances import may_be_signalled, wait_for_stop
from halo_forge.sandbox.resident import ResidentProgram
from halo_forge.sandbox.supervise import Gauge
from halo_forge.sandbox.unsafe import UnsafeSandbox
from halo_forge.settings.values import SANDBOX_NAMES
from halo_forge.types import Execution, KilledBy

_SANDBOXES: dict[Tier, Callable[..., Sandbox]] = {
    Tier.STRICT: BubblewrapSandbox,
    Tier.CONFINED: ConfinedSandbox,
    Tier.UNSAFE: UnsafeSandbox,
}
_TEST_COMMAND = Command(
    argv=("/usr/bin/true",),
    limits=ResourceLimits(cpu_s=5, memory_mb=256, output_bytes=65536, file_mb=1, tmp_mb=1, processes=16),
)

APPARMOR_PROFILE = """\
abi <abi/4.0>,
include <tunables/global>
profile bwrap /usr/bin/bwrap flags=(unconfined) {
  userns,
}
"""
"""The content of /etc/apparmor.d/bwrap that Ubuntu 24.04 needs before ordinary users can run a sandbox."""


def sandbox_advice() -> list[str]:
    """Instructions for a machine on which the strict sandbox does not work, as lines, most likely cause first."""

    def setting(name: str) -> str:
        return proc.read_file(f"/proc/sys/{name}").decode().strip()

    steps = []
    if setting("kernel/apparmor_restrict_unprivileged_userns") == "1":
        steps += [
            "AppArmor keeps ordinary users from having sandboxes. Install bubblewrap (apt install bubblewrap), write",
            "this to /etc/apparmor.d/bwrap and run: sudo systemctl reload apparmor",
            "",
            APPARMOR_PROFILE,
        ]
    if setting("user/max_user_namespaces") == "0" or setting("kernel/unprivileged_userns_clone") == "0":
        steps.append("User namespaces are switched off: sudo sysctl user.max_user_namespaces=15000")
    if Path("/.dockerenv").exists() or Path("/run/.containerenv").exists():
        steps.append(
            "A container has to allow namespaces and mounts, which weakens it: docker run --cap-add SYS_ADMIN "
            "--cap-add NET_ADMIN --security-opt seccomp=unconfined --security-opt apparmor=unconfined "
            "--security-opt systempaths=unconfined"
        )
    if not steps:
        steps.append(
            "Install bubblewrap (apt install bubblewrap) and util-linux, and see what 'bwrap --unshare-all true' says."
        )
    return steps


def open_sandbox(
    *, unsafe: bool = False, tier: Tier | None = None, cancel: threading.Event | None = None
) -> FairSandbox:
    """Open a sandbox, and run a test program in it.

    Args:
        unsafe: whether to run programs without isolation.
        tier: the required sandbox. By default it is the one that the environment variables name. If they name none, it
            is the strict one if that works, and otherwise the confined one.
        cancel: once it is set, running programs are killed and `Cancelled` is raised.

    Raises:
        SandboxError: no sandbox that was tried works on this machine.
    """
    if tier is None and not unsafe:
        tier = _tier_of_environment()
    safe_tiers = [Tier.STRICT, Tier.CONFINED] if tier is None else [tier]
    tiers = [Tier.UNSAFE] if unsafe else safe_tiers
    errors: list[str] = []
    for next_tier in tiers:
        try:
            sandbox = _smoke_tested(_SANDBOXES[next_tier](cancel=cancel))
            return FairSandbox(sandbox, why_not_strict=errors[0] if errors else None, cancel=cancel)
        except (JudgeError, SandboxError) as error:
            errors.append(str(error).removeprefix("the sandbox failed: "))
    if tiers == [Tier.UNSAFE]:
        raise SandboxError("no program can be run on this machine, not even without a sandbox (", errors[0], ")")
    reason = (
        say_all("; without namespaces: ", errors)
        if tier is None
        else say(f"only the {tier} one was tried: ", errors[0])
    )
    raise SandboxError("no sandbox works on this machine (", reason, "); 'halo-forge doctor' says how to fix it")


def _tier_of_environment() -> Tier | None:
    """The tier that HALO_FORGE_SANDBOX names. If HALO_FORGE_BWRAP is set, ``auto`` means strict, with no fallback."""
    name = os.environ.get("HALO_FORGE_SANDBOX") or AUTO
    if name not in SANDBOX_NAMES:
        raise SandboxError(f"HALO_FORGE_SANDBOX={name} is no sandbox; give one of {', '.join(SANDBOX_NAMES)}")
    return Tier.STRICT if name == AUTO and os.environ.get("HALO_FORGE_BWRAP") else named_tier(name)


def _smoke_tested(sandbox: Sandbox) -> Sandbox:
    """Run a test program in `sandbox` and return the sandbox. If the test fails, close it and raise the error."""
    with on_failure(sandbox.close):
        if sandbox.tier is Tier.STRICT and not Path(WORKDIR).is_dir():
            raise SandboxError(f"there is no directory {WORKDIR}; make it: mkdir -m 1777 {WORKDIR}")
        execution = sandbox.run(_TEST_COMMAND)
        if execution.exit_code != 0:
            raise JudgeError(execution.stderr.decode(errors="replace").strip())
    return sandbox


_MAX_CPU_SHARE_FOR_RERUN = 0.8  # share of the CPU limit; above it, a rerun would not change the verdict
_MIN_WAITING_SHARE_FOR_RERUN = 0.1  # share of the elapsed time that was spent waiting for a CPU
_MIN_SUSPENSION_FOR_RERUN_S = 3.0  # a busy halo-forge may seem to be suspended for a shorter time
_LOW_PRIORITY = 10  # niceness that gives a program a tenth of the usual share when all CPUs are busy
_BUSY_SHARE = 0.5  # the machine is busy if programs wait for a CPU for more than this share of their elapsed time
_RECENT_PROGRAMS = 20  # number of programs that `is_busy` looks at
_MIN_RECENT_WAIT_S, _MIN_TOTAL_WAIT_S = 1.0, 10.0  # least waiting time for `is_busy` and for `was_busy`


class FairSandbox:
    """Wraps a sandbox, and repeats runs that the machine has disturbed."""

    def __init__(
        self, inner: Sandbox, why_not_strict: str | None = None, cancel: threading.Event | None = None
    ) -> None:
        self.why_not_strict = why_not_strict  # why the strict sandbox does not work, if this one is its fallback
        self.tier = inner.tier
        self._inner = inner
        self._cancel = cancel
        self._residents: WeakSet[ResidentProgram] = WeakSet()
        self._lock = _SharedLock()
        self._niceness = 0
        # For each recent program: its elapsed time, and the time it spent waiting for a CPU.
        self._times: deque[tuple[float, float]] = deque(maxlen=_RECENT_PROGRAMS)
        self._wall_s = self._waited_s = 0.0  # the same two, summed over all programs

    @property
    def description(self) -> str:
        return self._inner.description

    @property
    def notice(self) -> str | None:
        """The notice for users that this sandbox is a fallback for the strict one; ``None`` if it is not."""
        if self.why_not_strict is None:
            return None
        cause = say("; the cause: ", self.why_not_strict) if is_verbose() else ""
        return say(f"bubblewrap can't run here, so programs run in the confined sandbox ({self.description})", cause)

    @property
    def gaps(self) -> list[Gap]:
        """The protections of the strict sandbox that this sandbox lacks on this machine."""
        return self._inner.gaps() if isinstance(self._inner, ConfinedSandbox) else []

    def run(self, command: Command) -> Execution:
        """Run `command` in the inner sandbox, and repeat it if the machine has disturbed it."""
        if command.streams is not None:  # it talks to another command, so it can't be delayed or repeated on its own
            return self._run_once(command)
        with contextlib.suppress(Shortage, SandboxKilled):
            with self._lock.shared():
                execution = self._run_once(command)
                if execution.exit_code != 0:
                    wait_for_stop(execution, self._cancel)
                if may_be_signalled(execution) or execution.suspended_s >= _MIN_SUSPENSION_FOR_RERUN_S:
                    execution = self._run_once(command)
            if not _was_starved(execution, command.limits):
                return execution
        with self._lock.exclusive():  # after a shortage, or a timeout from waiting for a CPU, run it again alone
            return self._inner.run(command)

    def _run_once(self, command: Command) -> Execution:
        niceness = self._niceness
        execution = self._inner.run(replace(command, niceness=niceness) if niceness else command)
        if not niceness:  # at lower priority, waiting is intended
            self._times.append((execution.wall_s, execution.kept_waiting_s))
            self._wall_s += execution.wall_s
            self._waited_s += execution.kept_waiting_s
        return execution

    def open_session(self, volume: Volume) -> VolumeSession:
        """A session of the inner sandbox. Its commands give way to a model and to repeated runs, like all others."""
        inner = self._inner.open_session(volume)

        def run(command: Command, gauge: Gauge) -> Execution:
            # Wait for any rerun, but don't hold the lock: a long command would block the next rerun and all after it.
            with self._lock.shared():
                pass
            execution = inner.run(replace(command, niceness=self._niceness), gauge)
            wait_for_stop(execution, self._cancel)  # the command can't be repeated, and its output will be stored
            return execution

        return replace(inner, run=run)

    def start_resident(self, command: Command) -> ResidentProgram:
        """Start a program that serves many requests, at the present priority. Closing the sandbox ends it."""
        resident = ResidentProgram(self._inner.run, replace(command, niceness=self._niceness))
        self._residents.add(resident)
        return resident

    def close(self) -> None:
        for resident in list(self._residents):
            resident.close()
        self._inner.close()

    def used_elsewhere(self) -> contextlib.AbstractContextManager[None]:
        """A context in which another process runs programs for us. A repeated run waits for them too."""
        return self._lock.shared()

    @property
    def has_low_priority(self) -> bool:
        return self._niceness > 0

    def with_low_priority_programs[T](self, generate: Callable[[], Iterator[T]]) -> Iterator[T]:
        """Yield from `generate()` with sandboxed programs at low priority, for a model that uses the same CPUs."""
        self._niceness = _LOW_PRIORITY
        self._times.clear()  # earlier times do not show how busy the machine is now
        try:
            yield from generate()
        finally:
            self._niceness = 0

    @property
    def is_busy(self) -> bool:
        """Whether the most recent programs spent most of their time waiting for a CPU."""
        times = tuple(self._times)
        wall_s, waited_s = sum(wall for wall, _ in times), sum(waited for _, waited in times)
        return waited_s > max(_MIN_RECENT_WAIT_S, _BUSY_SHARE * wall_s)

    @property
    def was_busy(self) -> bool:
        """Whether all programs so far spent most of their time, and over `_MIN_TOTAL_WAIT_S`, waiting for a CPU."""
        return self._waited_s > max(_MIN_TOTAL_WAIT_S, _BUSY_SHARE * self._wall_s)


def _was_starved(execution: Execution, limits: ResourceLimits) -> bool:
    """Whether a run timed out because it had to wait for a CPU."""
    return (
        execution.killed_by is KilledBy.WALL
        and execution.cpu_s < _MAX_CPU_SHARE_FOR_RERUN * limits.cpu_s
        and execution.kept_waiting_s >= _MIN_WAITING_SHARE_FOR_RERUN * execution.wall_s
    )


class _SharedLock:
    """A lock that many threads can hold together, or one thread alone."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._holders = 0
        self._exclusive_waiters = 0  # threads that hold or await the lock exclusively

    @contextlib.contextmanager
    def shared(self) -> Iterator[None]:
        """Hold the lock together with other threads. Waits until no thread holds or awaits it exclusively."""
        with self._changed:
            self._changed.wait_for(lambda: self._exclusive_waiters == 0)
            self._holders += 1
        try:
            yield
        finally:
            with self._changed:
                self._holders -= 1
                self._changed.notify_all()

    @contextlib.contextmanager
    def exclusive(self) -> Iterator[None]:
        """Hold the lock exclusively. Other threads then block on the condition's own lock."""
        with self._changed:
            self._exclusive_waiters += 1
            try:
                self._changed.wait_for(lambda: self._holders == 0)
                yield
            finally:
                self._exclusive_waiters -= 1
                self._changed.notify_all()
