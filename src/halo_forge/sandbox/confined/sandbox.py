"""`ConfinedSandbox`, the fallback where bubblewrap can't run. The package's docstring explains how it isolates."""

from __future__ import annotations

import contextlib
import functools
import os
import re
import threading
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import JudgeError, SandboxError, convert_errors, last_line
from halo_forge.host import container_host
from halo_forge.sandbox.base import WORKDIR, Command, Tier, Volume, VolumeSession, Zygote
from halo_forge.sandbox.confined import calls
from halo_forge.sandbox.confined.directory import remove_abandoned, temporary_directory
from halo_forge.sandbox.confined.usage import ConfinedGauge
from halo_forge.sandbox.confined.zygotes import ConfinedProcess, ConfinedZygote, executor, start_zygote, unpack
from halo_forge.sandbox.environment import (
    FIRST_UID,
    MAX_UIDS,
    MEBIBYTE,
    Descriptors,
    UidSlots,
    find_tool,
    judge_errors,
)
from halo_forge.sandbox.spawned import become_subreaper
from halo_forge.sandbox.supervise import Gauge, supervise
from halo_forge.sandbox.zygote import confinement
from halo_forge.sandbox.zygote_host import ZygoteFailed
from halo_forge.sandbox.zygote_job import ZygotePool
from halo_forge.types import Execution

_MAX_ATTEMPTS = 3  # others may kill a zygote, or delete its files
_CAPABILITIES_FOR_UIDS = 0b1_1110_1011  # CHOWN, DAC_OVERRIDE, FOWNER, KILL, SETGID, SETUID, SETPCAP
_BLOCK_BYTES = 4096  # the most that a file takes on disk beyond its size


class Gap(NamedTuple):
    """A guarantee of the strict sandbox that this sandbox lacks, and what it does instead."""

    promise: str
    instead: str


class ConfinedSandbox:
    """Runs each command in a fork of a prestarted process (a zygote), confined by Landlock, a user id, or both."""

    tier = Tier.CONFINED

    def __init__(self, cancel: threading.Event | None = None) -> None:
        """Once `cancel` is set, `run` kills its command and raises `Cancelled`. Raises `SandboxError` if unusable."""
        if not calls.is_supported():
            raise SandboxError("there is no system-call filter for this architecture")
        find_tool("prlimit")
        self.landlock = _landlock_abi()  # its version; 0 if there is no Landlock
        self._user_ids = _uid_slots()
        if not self.landlock and self._user_ids is None:
            raise SandboxError("there is no Landlock (Linux 5.13), and halo-forge can't switch to another user")
        self._temporary_directory = temporary_directory()
        remove_abandoned(self._temporary_directory)
        self._cancel = cancel
        become_subreaper()
        self._zygotes = ZygotePool(self._start_zygote)

    @property
    def description(self) -> str:
        """One line for users that names the protections of this sandbox."""
        landlock = f"Landlock ABI {self.landlock}" if self.landlock else "no Landlock"
        return f"seccomp, {landlock}, {'a user id for each job' if self._user_ids else 'your own user id'}"

    def gaps(self) -> list[Gap]:
        """The guarantees of the strict sandbox that are missing on this machine (docs/reference/sandbox.md)."""
        gaps = [
            Gap("a /tmp of its own", "its files are private, but starting or entering /tmp/NAME by that path fails"),
            Gap("a write to a full /tmp fails", "the program is ended instead: output_limit"),
            Gap("a network of its own", "TCP to its own servers only; no UDP, no IPv6; you can connect to its servers"),
            Gap("sees nothing of your files", "it can find out whether a path exists, but not what is in it"),
        ]
        if not self.landlock and container_host() is None:  # our container closes the mounts to other user ids
            gaps.append(Gap("starts nothing of yours", "it can start, and so read, a compiled program of yours"))
        return gaps

    def run(self, command: Command) -> Execution:
        kind = command.zygote
        if kind is None or kind.runs_programs or not speedups_enabled():
            # Here every command needs a zygote. Use the general one, whose forks exec the command's program.
            kind = executor(command.read_only, command.hidden)
            command = replace(command, uses_server=False)
        for _ in range(_MAX_ATTEMPTS):
            try:
                return self._run_forked(command, kind)
            except ZygoteFailed as error:
                failure = error
        raise JudgeError(f"the sandbox failed: {failure}")

    def _run_forked(self, command: Command, kind: Zygote) -> Execution:
        with self._zygotes.acquire(kind) as zygote, contextlib.ExitStack() as stack:
            assert isinstance(zygote, ConfinedZygote)
            with judge_errors():
                fds = Descriptors(command, stack)
                if command.archive is not None and speedups_enabled():
                    files = dict(command.files)
                    unpack(files.pop(command.archive), zygote.workdir, zygote.uid)
                    command = replace(command, files=files)
            fork = ConfinedProcess(zygote, command, kind, fds)
            files_bytes = sum(len(content) + _BLOCK_BYTES for content in command.files.values())
            gauge = ConfinedGauge(zygote.writable, command.limits.tmp_mb * MEBIBYTE + files_bytes, zygote.uid)
            execution = supervise(fork, command, self._cancel, zygote.uid, gauge)
            if not zygote.can_isolate:
                raise ZygoteFailed(last_line(execution.stderr) or "a fork can't be isolated")
            if zygote.needed_paths.have_changed:
                raise ZygoteFailed("files that the command needs were deleted")
            # Hide the real working directory, so that messages are the same in every run and in both sandboxes.
            stderr = execution.stderr.replace(os.fsencode(zygote.workdir), WORKDIR.encode())
            return fds.completed(replace(execution, stderr=stderr), fork.exit_code(execution))

    def open_session(self, volume: Volume) -> VolumeSession:
        """Reserve a user id for commands that run in a zygote of their own, which sees `volume`."""
        resources = contextlib.ExitStack()
        uid = resources.enter_context(self._reserved_uid())
        user = contextlib.nullcontext(uid)
        zygotes = ZygotePool(lambda kind: start_zygote(kind, self._temporary_directory, user, self.landlock, volume))
        resources.callback(zygotes.close)
        run = functools.partial(self._run_in_session, zygotes)
        return VolumeSession(uid, run, resources.close, functools.partial(_unpack_tree, volume, uid))

    def _run_in_session(self, zygotes: ZygotePool, command: Command, gauge: Gauge) -> Execution:
        kind = executor(command.read_only, command.hidden)
        with (
            convert_errors(OSError, ZygoteFailed, to=JudgeError, prefix="the sandbox failed"),
            zygotes.acquire(kind) as zygote,
            contextlib.ExitStack() as stack,
        ):
            fds = Descriptors(command, stack)
            fork = ConfinedProcess(zygote, command, kind, fds)
            execution = supervise(fork, command, self._cancel, zygote.uid, gauge)
            if not zygote.can_isolate:
                raise ZygoteFailed(last_line(execution.stderr or execution.stdout) or "a fork can't be isolated")
            return fds.completed(execution, fork.exit_code(execution))

    def _reserved_uid(self) -> contextlib.AbstractContextManager[int | None]:
        return self._user_ids.uid() if self._user_ids else contextlib.nullcontext()

    def _start_zygote(self, kind: Zygote) -> ConfinedZygote:
        return start_zygote(kind, self._temporary_directory, self._reserved_uid(), self.landlock)

    def close(self) -> None:
        """Stop the zygotes, and unlock the user ids."""
        self._zygotes.close()
        if self._user_ids:
            self._user_ids.close()


def _unpack_tree(volume: Volume, uid: int | None, name: str) -> None:
    """Unpack the archive `name` from the volume's /tmp into its tree, if that is empty; see `VolumeSession.unpack`."""
    if speedups_enabled() and not any(volume.tree.iterdir()):
        archive = volume.tmp / name
        unpack(archive.read_bytes(), volume.tree, uid, "--strip-components=1")
        archive.unlink()


def _landlock_abi() -> int:
    """The kernel's version of Landlock. HALO_FORGE_LANDLOCK_ABI can lower it, to test what older kernels do."""
    abi, max_abi = confinement.landlock_abi(), os.environ.get("HALO_FORGE_LANDLOCK_ABI", "")
    return min(abi, int(max_abi)) if max_abi.isdecimal() else abi


def _uid_slots() -> UidSlots | None:
    """User ids for jobs, if this process can switch to them. Root in a restricted container may be unable to."""
    status = Path("/proc/self/status").read_text()
    effective_capabilities = re.search(r"^CapEff:\s*(\w+)$", status, re.MULTILINE)  # "CapEff: 00000000a80425fb"
    if os.geteuid() != 0 or not effective_capabilities:
        return None
    missing_capabilities = _CAPABILITIES_FOR_UIDS & ~int(effective_capabilities[1], 16)
    if missing_capabilities:
        return None
    with contextlib.suppress(FileNotFoundError):  # the kernel has no user namespaces, so all ids exist
        ranges = [list(map(int, line.split())) for line in Path("/proc/self/uid_map").read_text().splitlines()]
        if not any(first <= FIRST_UID and first + count >= FIRST_UID + MAX_UIDS for first, _, count in ranges):
            return None
    try:
        return UidSlots()
    except SandboxError:  # /run is read-only
        return None
