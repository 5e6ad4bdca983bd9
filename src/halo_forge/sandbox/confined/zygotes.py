"""Starts the zygotes of the confined sandbox: prestarted processes that fork once for each command (a job).

This is the host's side, which `ConfinedSandbox` calls. The zygote itself runs `halo_forge.sandbox.zygote.confined`.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import secrets
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from halo_forge._util.processes.closing import on_failure
from halo_forge.errors import SandboxError, convert_errors
from halo_forge.host import container_host
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import CONTROL_FD, WORKDIR, Command, ResourceLimits, Volume, Zygote
from halo_forge.sandbox.confined import calls, mounts
from halo_forge.sandbox.confined.directory import ROLES, ZygoteDirectory
from halo_forge.sandbox.disturbances import WatchedPaths
from halo_forge.sandbox.environment import PATH, environment, find_tool, input_file
from halo_forge.sandbox.zygote.view import DEVICE, READ
from halo_forge.sandbox.zygote_host import NoZygotes, RunningZygote, spawn_zygote
from halo_forge.sandbox.zygote_job import ForkedProcess

_START_CODE = (
    "import sys; sys.path.append(sys.argv[1]); from zygote.forking import exec_programs; "
    "exec_programs(int(sys.argv[2]))"
)
_UNUSED_LIMITS = ResourceLimits(cpu_s=0, memory_mb=0, output_bytes=0, file_mb=0, tmp_mb=0, processes=0)
_MAX_TOKEN = 2**32 - 1  # the filter compares 32 bits
_CLEAN_UP_TIMEOUT_S = 120.0  # to remove a job's files from a slow disk


@functools.cache
def executor(read_only: tuple[Path, ...], hidden: tuple[Path, ...] = ()) -> Zygote:
    """The kind of zygote whose forks exec an arbitrary program, with `read_only` visible and `hidden` hidden."""
    # The zygote starts outside the sandbox, so halo-forge's own Python works wherever it is installed.
    env = {"LD_BIND_NOW": "1", **{name: os.environ[name] for name in ("LD_LIBRARY_PATH",) if name in os.environ}}
    argv = (sys.executable, "-I", "-S", "-c", _START_CODE, str(Path(__file__).parents[1]), CONTROL_FD)
    return Zygote(Command(argv, _UNUSED_LIMITS, read_only=read_only, hidden=hidden, env=env), runs_programs=True)


@dataclass(slots=True)
class ConfinedZygote(RunningZygote):
    """A running zygote of the confined sandbox. Its `process` is the keeper, the parent that cleans up after it."""

    writable: Sequence[Path] = ()  # the directories in which its jobs can write
    answer_timeout_s: float = _CLEAN_UP_TIMEOUT_S

    def close(self) -> None:
        """End the zygote. Its keeper process first gets time to end the job's processes."""
        self.kill()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(_CLEAN_UP_TIMEOUT_S)
        RunningZygote.close(self)


def unpack(archive: bytes, directory: str | Path, uid: int | None, *options: str) -> None:
    """Unpack gzipped tar archives as `uid`, with further `options` of tar. This is much faster than in the sandbox.

    GNU tar writes nothing outside its directory, and makes links that could lead out of it last. But it follows links
    that were there before, so `directory` has to be empty. Raises OSError if tar fails.
    """
    argv = [find_tool("tar"), "--extract", "--gzip", "--ignore-zeros", "--no-same-owner", "--file=-", *options]
    user = {} if uid is None else {"user": uid, "group": uid, "extra_groups": []}
    settings: dict[str, Any] = {"cwd": directory, "env": {"PATH": PATH}, "umask": 0o022, **user}
    with contextlib.ExitStack() as stack:
        completed = subprocess.run(argv, stdin=input_file(archive, stack), capture_output=True, check=False, **settings)
    if completed.returncode != 0:
        raise OSError(errno.EIO, completed.stderr.decode(errors="replace").partition("\n")[0])


def start_zygote(
    kind: Zygote,
    parent: Path,
    user: contextlib.AbstractContextManager[int | None],
    landlock: int,
    volume: Volume | None = None,
) -> ConfinedZygote:
    """Start a zygote with a directory in `parent` and this version of Landlock.

    Args:
        user: a context manager that reserves the zygote's user id. It is exited when the zygote is closed.
        volume: the directories that its jobs write to, in place of an empty working directory.

    Raises:
        NoZygotes: its files can't be made, it can't be started, or it does not work.
    """
    with convert_errors(OSError, to=NoZygotes), contextlib.ExitStack() as resources:
        uid = resources.enter_context(user)
        directory = resources.enter_context(contextlib.closing(ZygoteDirectory(parent)))
        directory.fill(kind.start.files)
        needed_paths = WatchedPaths([directory.lock_file, *directory.subdirectories, *kind.start.read_only])
        # A workspace's monitor uses this secret to restart system calls; 0 means none. See `calls.filter_program`.
        token = 0 if volume is None else 1 + secrets.randbelow(_MAX_TOKEN)
        settings = _confinement_settings(directory, kind.start, uid, landlock, volume) | {"token": token}
        if uid is not None:
            directory.give_to(uid)
        workdir = str(directory.workdir("job")) if volume is None else WORKDIR
        env, cwd = environment(kind.start, workdir), str(directory.start)
        # The lock is its stdin, so the directory stays locked for as long as the keeper lives.
        process, control = spawn_zygote(kind, prefix=(), fds=(), env=env, stdin=directory.lock, cwd=cwd)
        resources.enter_context(control)
        writable = directory.workdir("job"), directory.shared_memory("job")
        zygote = ConfinedZygote(
            process, control, uid, outer_ids=None, needed_paths=needed_paths, workdir=workdir, writable=writable
        )
        with on_failure(zygote.close):
            zygote.wait_until_ready(calls.filter_program(token=token), settings)
        zygote.on_close = resources.pop_all().close
        return zygote


def _confinement_settings(
    directory: ZygoteDirectory, start: Command, uid: int | None, landlock: int, volume: Volume | None
) -> dict[str, object]:
    shared = mounts.shared_entries(directory, start.read_only, start.hidden)
    readable = [path for path in mounts.real_paths(shared, READ) if not path.is_relative_to(directory.path)]
    any_user_can_reach = all(map(mounts.is_open_to_all, (directory.path.parent, *start.read_only, *readable)))
    if uid is not None and not any_user_can_reach and not landlock and container_host() is not None:
        # Jobs would have to ignore permissions, which alone keep them from starting a program in the mounts.
        raise SandboxError("this kernel has no Landlock, so programs in the container can't use any of your folders")
    # The monitor writes results into the memory of its callers, through /proc.
    writable = [directory.path, Path("/proc"), *mounts.real_paths(shared, DEVICE)]
    workdirs = {role: directory.workdir(role) for role in ROLES}
    emptied_after_job = [directory.workdir("job"), directory.shared_memory("job")]
    aliases = {}  # real directory -> the path that jobs are told instead
    if volume is None:
        views = {role: mounts.view_table(shared, directory, role) for role in ROLES}
    else:
        views = dict.fromkeys(ROLES, mounts.view_table(shared, directory, "job", volume))  # the roles share a volume
        aliases = {bytes(real): os.fsencode(path) for path, real in volume.mounts.items()}
        aliases[bytes(directory.root)] = b""  # stands for /, so ROOT/usr becomes /usr
        writable.append(volume.directory)
        workdirs["job"], emptied_after_job = volume.tree, [volume.shared_memory]
    return {
        "uid": uid,
        "ignores_permissions": uid is not None and not any_user_can_reach,
        "directory": bytes(directory.path),
        "landlock": landlock,
        "readable": list(map(bytes, readable)),
        "writable": list(map(bytes, writable)),
        "views": {role.encode(): table for role, table in views.items()},
        "workdirs": {role.encode(): bytes(path) for role, path in workdirs.items()},
        "temporary": list(map(bytes, emptied_after_job)),
        "numbers": calls.monitored_calls(in_workspace=volume is not None),
        "aliases": aliases,
        "seccomp": calls.seccomp_call(),
    }


class ConfinedProcess(ForkedProcess):
    """A sandboxed command (a job) that runs in a fork of a `ConfinedZygote`.

    The zygote adopts the job's orphaned processes, and handles its monitored system calls.
    """

    @property
    def measured_pids(self) -> Sequence[int]:
        """The processes whose time and memory count for the job, with their descendants."""
        return () if self._zygote.is_over() or self.root is None else proc.children(self._zygote.pid)

    @property
    def shared(self) -> Sequence[int]:
        """The long-lived processes that also work for the job: the zygote, and its server if one takes part."""
        return [*super().shared, self._zygote.pid]
