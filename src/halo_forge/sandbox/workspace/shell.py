"""`Workspace` runs shell commands in a sandbox, one after the other, on files that persist between the commands."""

from __future__ import annotations

import contextlib
import os
import shlex
import socket
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from pathlib import Path

from halo_forge._util.masking import masked
from halo_forge._util.processes.closing import Closeable
from halo_forge.errors import JudgeError, SandboxError, Shortage, UserError, os_errors, quote_path, require_linux
from halo_forge.sandbox.base import (
    AUTO,
    PAYLOAD_FD,
    UNLIMITED_S,
    USER,
    WORKDIR,
    Command,
    ResourceLimits,
    Sandbox,
    Tier,
    Volume,
    named_tier,
)
from halo_forge.sandbox.disturbances import WatchedPaths
from halo_forge.sandbox.workspace import arguments
from halo_forge.sandbox.workspace.arguments import PathName, Paths
from halo_forge.sandbox.workspace.changes import File, Snapshot
from halo_forge.sandbox.workspace.files import Files
from halo_forge.sandbox.workspace.real_paths import RealPaths
from halo_forge.settings.values import SANDBOX_NAMES
from halo_forge.types import Execution, KilledBy

PROGRAMS = f"{WORKDIR}/.local/bin"
"""The directory with the links of ``Workspace(programs=...)``. It is first on the default PATH."""
_BASH = "/bin/bash"
_MAX_LOAD_FACTOR = 4  # `changes` loads at most this many times the disk limit, which commands can overshoot
_MAX_ARGUMENT_BYTES = 100_000  # the kernel refuses an argument of 128 KiB
_RUN_PAYLOAD = 'eval "set --; $(/bin/cat <&"$1")"'  # runs a command that it reads from the descriptor $1
_CANNOT_EXECUTE_STATUS = 126  # as in a shell
_FILE_TOO_LARGE_STATUS = 153  # a shell's exit status after SIGXFSZ
_PROGRAM_OUTPUT_BYTES = 64 * 1024 * 1024


class Workspace(Closeable):
    """A tree of files in a sandbox, and a new bash for each command. The tree and /tmp outlive the commands.

    Use it as a context manager, or call `close`. Calls from several threads take turns; different workspaces run side
    by side.

    Args:
        files: the initial files by relative path, or a host directory, which is copied.
        archive: for halo-forge's own tasks, the name of a file of `files` in /tmp; see `VolumeSession.unpack`.
        secrets: for halo-forge's own tasks, variables whose values are masked in all output and files. A program of
            `run_until` does not get them, because it can send what it sees to a model.
        path: where commands see the tree, and start.
        env: variables for every command. Nothing is inherited from halo-forge.
        read_only, hidden: see `Command`.
        programs: name -> path of programs to link into `PROGRAMS`. They must lie below /usr or `read_only`.
        sandbox: an open sandbox, which stays open, or ``auto``, ``strict``, ``confined`` or ``unsafe``.
        timeout_s: elapsed time of a command. Time in which it waits for a CPU does not count.
        cpu_s: CPU time of a command's processes together; by default as much as its timeout.
        output_bytes: size of a command's stdout and of its stderr, each.
        memory_mb: memory of a command's processes together.
        disk_mb: size of the tree and /tmp together.
        processes: number of a command's processes and threads at the same time.

    Attributes:
        path: as given.
        tier: the kind of sandbox in use.

    Raises:
        UserError: an argument is invalid, the files can't be copied, or no sandbox works.
    """

    def __init__(
        self,
        files: Mapping[str, str | bytes | File] | str | os.PathLike[str] | None = None,
        *,
        archive: str | None = None,
        secrets: Mapping[str, str] | None = None,
        path: str = "/workspace",
        env: Mapping[str, str] | None = None,
        read_only: Paths = (),
        hidden: Paths = (),
        programs: Mapping[str, PathName] | None = None,
        sandbox: Sandbox | str = AUTO,
        timeout_s: float = 120.0,
        cpu_s: float | None = None,
        output_bytes: int = 10 * 1024 * 1024,
        memory_mb: int = 4096,
        disk_mb: int = 4096,
        processes: int = 256,
    ) -> None:
        require_linux()
        arguments.check_numbers(timeout_s=timeout_s, cpu_s=timeout_s if cpu_s is None else cpu_s, memory_mb=memory_mb)
        arguments.check_counts(output_bytes=output_bytes, disk_mb=disk_mb, processes=processes)
        files = arguments.initial_files(files)
        programs = arguments.programs(programs)
        self._read_only = arguments.paths("read_only", read_only)
        self._hidden = arguments.paths("hidden", hidden)
        self.path = arguments.tree_path(path, self._read_only)
        self._env = arguments.variables(env)
        self._secrets = arguments.variables(secrets)
        self._servers = ""
        self._timeout_s = timeout_s
        self._cpu_s = cpu_s
        self._disk_mb = disk_mb
        self._limits = ResourceLimits(
            cpu_s=0,  # the times and the size of a file are set for each command
            file_mb=0,
            tmp_mb=0,
            memory_mb=memory_mb,
            output_bytes=output_bytes,
            processes=processes,
            address_space=False,
        )
        self._lock = threading.Lock()
        self._is_open = True
        with contextlib.ExitStack() as stack:
            try:
                self._open(_resolve_sandbox(sandbox, stack), stack)
                self._fill(files, programs)
                self._start_measuring(disk_mb)
                if archive is not None:  # last, so that its files count as if a command had unpacked them
                    self._session.unpack(archive)
            except OSError as error:
                reason = f"{error.strerror}: {quote_path(str(error.filename))}" if error.filename else error.strerror
                raise SandboxError(f"the workspace can't be set up: {reason}") from error
            self._resources = stack.pop_all()

    def _open(self, sandbox: Sandbox, stack: contextlib.ExitStack) -> None:
        # These modules need Linux.
        from halo_forge.sandbox.confined.directory import (
            WORKSPACE_PREFIX,
            LockedDirectory,
            remove_abandoned,
            temporary_directory,
        )
        from halo_forge.sandbox.environment import PATH
        from halo_forge.sandbox.spawned import Guard

        self.tier = sandbox.tier
        parent = temporary_directory()
        remove_abandoned(parent)
        # The files are removed first. Until then, the guard process must run and their user id must stay reserved.
        closed_after_files = stack.enter_context(contextlib.ExitStack())
        directory = stack.enter_context(contextlib.closing(LockedDirectory(parent, WORKSPACE_PREFIX)))
        closed_after_files.callback(Guard(directory.path).close)
        self._volume = Volume(directory.path, self.path)
        self._session = sandbox.open_session(self._volume)
        closed_after_files.callback(self._session.close)
        self._files = Files(self._volume, self._session.uid)
        self._files.create()
        self._own_files = WatchedPaths([directory.lock_file, *self._volume.etc.values()])  # no command can remove these
        self._real_paths = RealPaths(self._volume.mounts if self.tier is Tier.UNSAFE else {}, self._read_only)
        self._env = {"PATH": f"{PROGRAMS}:{PATH}", "PWD": self.path, "USER": USER, **self._env}

    def _fill(self, files: Mapping[str, str | bytes | File] | Path, programs: Mapping[str, Path]) -> None:
        if isinstance(files, Mapping):
            for name, content in files.items():
                self._put(name, content)
        else:
            self._files.copy_tree(files.resolve())
        for name, program in programs.items():
            self._files.link(f"{PROGRAMS}/{name}", str(program))

    def _start_measuring(self, disk_mb: int) -> None:
        from halo_forge.sandbox.workspace.disk import DiskGauge  # needs Linux

        self._gauge = DiskGauge(self._volume.directory, disk_mb, self._session.uid)
        self._snapshot = Snapshot(self._volume.tree)

    def run(
        self,
        command: str,
        *,
        stdin: bytes | str = b"",
        cwd: str | None = None,
        env: Mapping[str, str] | None = None,
        timeout_s: float | None = None,
        cpu_s: float | None = None,
        output_bytes: int | None = None,
        merge_stderr: bool = False,
    ) -> Execution:
        """Run `command` in a new bash. When bash exits or a limit is reached, all processes of the command are killed.

        Args:
            cwd: where it starts, absolute or relative to the tree.
            env: variables in addition to those of the workspace.
            timeout_s, cpu_s, output_bytes: limits in place of those of the workspace.
            merge_stderr: whether stderr goes to stdout, in the order in which they were written.

        Returns:
            The exit code, the output so far, and the limit that the command reached, if any.

        Raises:
            JudgeError: the sandbox itself failed, or the machine ran out of something. The command may have run in
                part, and the files stay.
        """
        arguments.check_type("command", command, str)
        arguments.check_type("stdin", stdin, str, bytes)
        timeout_s = self._timeout_s if timeout_s is None else timeout_s
        if cpu_s is None:
            cpu_s = self._cpu_s or timeout_s
        output_bytes = self._limits.output_bytes if output_bytes is None else output_bytes
        arguments.check_numbers(timeout_s=timeout_s, cpu_s=cpu_s)
        arguments.check_counts(output_bytes=output_bytes)
        cwd = None if cwd is None else arguments.path_name("cwd", cwd)
        if "\0" in command:  # a model can write this, so it is not the caller's mistake
            return _rejected_execution(b"bash: a command cannot contain a NUL byte\n", merge_stderr)
        limits = replace(self._limits, wall_limit_s=timeout_s, cpu_s=cpu_s, output_bytes=output_bytes)
        job = self._bash_job(command, cwd, self._env | self._secrets | arguments.variables(env), limits)
        return self._execute(replace(job, stdin=_encoded(stdin), merge_stderr=merge_stderr))

    def run_until(
        self, command: str, until: Callable[[], bool], *, read_only: Sequence[Path], memory_mb: int, processes: int
    ) -> Execution:
        """Run a long-lived program, such as an agent. It has no limit on time, and its stderr goes to stdout.

        Args:
            until: is called several times a second. Once it is true, the command is killed as if its time were over.
            read_only, memory_mb, processes: mounts and limits that are added to the workspace's own.
        """
        arguments.tree_path(self.path, read_only)
        limits = replace(
            self._limits,
            cpu_s=UNLIMITED_S,
            output_bytes=_PROGRAM_OUTPUT_BYTES,
            memory_mb=self._limits.memory_mb + memory_mb,
            processes=self._limits.processes + processes,
        )
        # The workspace's own mounts come last, because a later mount can cover an earlier one.
        added_mounts = [path for path in dict.fromkeys(read_only) if path not in self._read_only]
        mounts = (*added_mounts, *self._read_only)
        job = self._bash_job(command, cwd=None, env=self._env, limits=limits)
        return self._execute(replace(job, read_only=mounts, merge_stderr=True), until)

    def start_before_commands(self, servers: str) -> None:
        """For halo-forge's own tasks: start databases with this script before each command, as none outlives one."""
        self._servers = servers

    def _bash_job(self, command: str, cwd: str | None, env: Mapping[str, str], limits: ResourceLimits) -> Command:
        variables = {name: self._real_paths.to_real(value) for name, value in env.items()}
        argv, payload = _bash_command(self._real_paths.to_real(command))
        if cwd:
            argv = (_BASH, "-c", f'cd -- {shlex.quote(self._real_paths.to_real(cwd))} && exec "$@"', "bash", *argv)
        if self._servers:  # the command runs even if they fail, so that it can repair their files
            argv = (_BASH, "-c", '/bin/sh -c "$0"; exec "$@"', self._servers, *argv)
        job = Command(argv, limits, payload=payload, read_only=self._read_only, hidden=self._hidden, env=variables)
        return replace(job, runs_databases=bool(self._servers))

    def _execute(self, job: Command, until: Callable[[], bool] | None = None) -> Execution:
        # halo-forge itself may be out of open files.
        with self._exclusive(), os_errors(JudgeError, "the workspace can't be measured"):
            self._gauge.until = until
            try:
                result = self._run_within_disk(job)
            except Shortage:
                self._gauge.wait_until_others_notice()  # the caller may remove the files that have filled the disk
                raise
        return replace(result, stdout=self._sanitize(result.stdout), stderr=self._sanitize(result.stderr))

    def _sanitize(self, content: bytes) -> bytes:
        return masked(self._real_paths.from_real(content), self._secrets)

    def _run_within_disk(self, job: Command) -> Execution:
        self._gauge.start()
        limits = replace(job.limits, file_mb=self._gauge.file_mb)
        try:
            result = self._session.run(replace(job, limits=limits), self._gauge)
        finally:
            self._files.unlock()
        if result.exit_code == _FILE_TOO_LARGE_STATUS:
            self._gauge.note_oversized_file(limits.file_mb)
        if self._gauge.exceeds_disk_limit(pids=()):
            return replace(result, killed_by=result.killed_by or KilledBy.FILES)
        self._gauge.check_disk_share(pids=())
        return result

    @property
    def is_waiting(self) -> bool:
        """Whether a command is running that has hardly used a CPU recently, such as a server or ``sleep``."""
        return self._gauge.is_waiting

    def listen(self, path: str) -> socket.socket:
        """A new Unix socket in the tree or in /tmp, at which commands can reach the caller, who closes it."""
        with self._exclusive():
            return self._files.listen(path)

    def read(self, path: str, *, max_bytes: int | None = None) -> bytes:
        """The content of a file in the tree or in /tmp, up to `max_bytes`. A relative path starts at the tree.

        Raises:
            OSError: as `open` does; PermissionError if the path or a link leads elsewhere.
        """
        if max_bytes not in (None, 0):
            arguments.check_counts(max_bytes=max_bytes)
        with self._exclusive():
            return self._sanitize(self._files.read(arguments.path_name("path", path), max_bytes))

    def write(self, path: str, content: str | bytes | File) -> None:
        """Create or overwrite a file in the tree or in /tmp, with its parent directories. Raises as `read` does."""
        arguments.check_type("content", content, str, bytes, File)
        with self._exclusive():
            self._gauge.add(self._put(arguments.path_name("path", path), content))

    def _put(self, path: str, content: str | bytes | File) -> int:
        """Write a file or a link, and return its size."""
        if not isinstance(content, File):
            self._files.write(path, data := _encoded(content))
            return len(data)
        if content.link is None:
            self._files.write(path, content.content, executable=content.executable)
        else:
            self._files.link(path, content.link)
        return len(content.content)

    def mark(self, *, ignored: Set[str] = frozenset()) -> None:
        """Make the present state of the tree the base of `changes`, which then never has the `ignored` paths."""
        with self._exclusive():
            self._snapshot = Snapshot(self._volume.tree, ignored)
            self._gauge.mark()

    def changes(self, include: Callable[[str, int], bool] = lambda path, size: True) -> dict[str, File | None]:
        """The files of the tree that differ from the initial ones, or from those at the last `mark`.

        Args:
            include: gets the relative path and the size of each changed file, 0 for a deleted one. Files that it
                rejects are left out, and are never loaded.

        Returns:
            Relative path -> the file as it is now, or ``None`` if it was deleted. Sorted, and without any ``.git``.

        Raises:
            UserError: the included files are far larger than the disk limit, as sparse files can be.
        """
        if not callable(include):
            raise UserError(f"include must be a function of a path and a size, not {include!r:.60}")
        bytes_left = _MAX_LOAD_FACTOR * self._disk_mb * 1024**2

        def include_within_limit(path: str, size: int) -> bool:
            nonlocal bytes_left
            if not include(path, size):
                return False
            bytes_left -= size
            if bytes_left < 0:
                raise UserError(f"the changed files are far larger than {self._disk_mb} MB; give changes() a filter")
            return True

        with self._exclusive():
            changes = self._snapshot.changes(include_within_limit)
        return {path: None if file is None else self._without_real_paths(file) for path, file in changes.items()}

    def changed_sizes(self) -> dict[str, int | None]:
        """Like `changes`, but with each file's size in place of the file, so that none is loaded."""
        with self._exclusive():
            return self._snapshot.changed_sizes()

    def _without_real_paths(self, file: File) -> File:
        link = file.link and os.fsdecode(self._real_paths.from_real(os.fsencode(file.link)))
        return replace(file, content=self._sanitize(file.content), link=link)

    def close(self) -> None:
        """Wait for a running command, then remove the files. May be called twice."""
        with self._lock:
            self._is_open = False
            self._resources.close()

    @contextlib.contextmanager
    def _exclusive(self) -> Iterator[None]:
        with self._lock:
            if not self._is_open:
                raise JudgeError("the workspace is closed")
            try:
                yield
            finally:
                if self._own_files.have_changed:
                    raise JudgeError("the workspace's files were deleted from the temporary directory")


def _resolve_sandbox(sandbox: Sandbox | str, stack: contextlib.ExitStack) -> Sandbox:
    from halo_forge.sandbox.registry import open_sandbox  # needs Linux

    if not isinstance(sandbox, str) and hasattr(sandbox, "open_session"):
        return sandbox
    names = (*SANDBOX_NAMES, Tier.UNSAFE.value)
    if not isinstance(sandbox, str) or sandbox not in names:
        raise UserError(f"there is no sandbox {sandbox!r}; give one of {', '.join(names)}")
    return stack.enter_context(
        contextlib.closing(open_sandbox(unsafe=sandbox == Tier.UNSAFE, tier=named_tier(sandbox)))
    )


def _bash_command(command: str) -> tuple[tuple[str, ...], bytes | None]:
    """The arguments that run `command`, and the payload that holds it if it is too long for an argument."""
    text = _encoded(command)
    if len(text) > _MAX_ARGUMENT_BYTES:
        return (_BASH, "-c", _RUN_PAYLOAD, "bash", PAYLOAD_FD), text
    return (_BASH, "-c", "--", os.fsdecode(text), "bash"), None


def _rejected_execution(message: bytes, merge_stderr: bool) -> Execution:
    stdout, stderr = (message, b"") if merge_stderr else (b"", message)
    return Execution(_CANNOT_EXECUTE_STATUS, signal=None, stdout=stdout, stderr=stderr, cpu_s=0.0, wall_s=0.0)


def _encoded(content: str | bytes) -> bytes:
    return content.encode(errors="replace") if isinstance(content, str) else content  # JSON allows lone surrogates
