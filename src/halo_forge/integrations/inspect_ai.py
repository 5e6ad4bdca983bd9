"""The plug-in for Inspect AI: a sandbox provider named ``halo-forge``, and the scorer `verdict`.

Inspect imports this module through an entry point. docs/reference/python.md shows how to use both.
"""

from __future__ import annotations

import contextlib
import errno
import os
import shlex
import threading
from typing import Any

import anyio
from inspect_ai.scorer import CORRECT, INCORRECT, Score, Scorer, Target, accuracy, scorer, stderr
from inspect_ai.solver import TaskState
from inspect_ai.util import (
    ExecResult,
    OutputLimitExceededError,
    SandboxEnvironment,
    SandboxEnvironmentLimits,
    SandboxTimeoutError,
    SandboxUnavailableError,
    SandboxUserUnsupportedError,
    sandboxenv,
)

from halo_forge.errors import JudgeError, UserError, require_linux
from halo_forge.judge.interface import Judge
from halo_forge.judge.workspace import Workspace
from halo_forge.problems.rows import has_tests
from halo_forge.sandbox.base import ThreadCancel
from halo_forge.sandbox.workspace.files import OutsideWorkspace
from halo_forge.types import Execution, KilledBy

_MAX_TIMEOUT_S = 24 * 3600  # for a command without a timeout
_EXIT_CANNOT_EXECUTE, _EXIT_KILLED = 126, 137  # as in a shell
_READ_ERRORS = (errno.ENOENT, errno.EISDIR, errno.EACCES, errno.ENOTDIR)


@sandboxenv(name="halo-forge")
class WorkspaceEnvironment(SandboxEnvironment):
    """A `Workspace` for each sample. The provider's configuration, if there is one, names a virtual environment."""

    def __init__(self, python: str | None = None) -> None:
        require_linux()
        from halo_forge.sandbox.registry import open_sandbox  # needs Linux

        super().__init__()
        self._cancel = ThreadCancel()
        with contextlib.ExitStack() as resources:
            sandbox = resources.enter_context(contextlib.closing(open_sandbox(cancel=self._cancel)))
            self.workspace = resources.enter_context(Workspace(python=python, sandbox=sandbox))
            self._resources = resources.pop_all()

    @classmethod
    async def sample_init(cls, task_name: str, config: Any, metadata: dict[str, str]) -> dict[str, SandboxEnvironment]:
        if not isinstance(config, str | None):
            raise UserError("the configuration of the sandbox halo-forge is the path of a virtual environment")
        return {"default": await anyio.to_thread.run_sync(cls, config)}

    @classmethod
    async def sample_cleanup(
        cls, task_name: str, config: Any, environments: dict[str, SandboxEnvironment], interrupted: bool
    ) -> None:
        with anyio.CancelScope(shield=True):
            for environment in environments.values():
                await anyio.to_thread.run_sync(environment.as_type(cls)._resources.close)

    async def exec(
        self,
        cmd: list[str],
        input: str | bytes | None = None,
        cwd: str | None = None,
        env: dict[str, str] | None = None,
        user: str | None = None,
        timeout: int | None = None,
        timeout_retry: bool = True,
        concurrency: bool = True,
    ) -> ExecResult[str]:
        _refuse_user(user)
        max_bytes = SandboxEnvironmentLimits.MAX_EXEC_OUTPUT_SIZE
        result = await self._run(cmd, timeout, stdin=input or b"", cwd=cwd, env=env, output_bytes=max_bytes)
        out, err = result.stdout.decode(errors="replace"), result.stderr.decode(errors="replace")
        if result.killed_by in (KilledBy.WALL, KilledBy.CPU):
            raise SandboxTimeoutError(f"Command timed out after {timeout} seconds", out + err, reason="command")
        if result.killed_by is KilledBy.OUTPUT:
            raise OutputLimitExceededError(SandboxEnvironmentLimits.MAX_EXEC_OUTPUT_SIZE_STR, out + err)
        if result.killed_by is not None:
            return ExecResult(False, _EXIT_KILLED, out, f"{err}\nKilled at the sandbox's limit on {result.killed_by}\n")
        if result.exit_code == _EXIT_CANNOT_EXECUTE and f"{cmd[0]}: cannot execute: Permission denied" in err:
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), cmd[0])
        return ExecResult(result.exit_code == 0, result.exit_code or 0, out, err)

    async def read_file(self, file: str, text: bool = True, *, user: str | None = None) -> Any:
        _refuse_user(user)
        max_bytes = SandboxEnvironmentLimits.MAX_READ_FILE_SIZE + 1  # one more, to detect a file that is too large
        try:
            content = await anyio.to_thread.run_sync(lambda: self.workspace.read(file, max_bytes=max_bytes))
        except OutsideWorkspace:
            content = await self._read_system_file(file, max_bytes)
        if len(content) == max_bytes:
            raise OutputLimitExceededError(SandboxEnvironmentLimits.MAX_READ_FILE_SIZE_STR, None)
        return content.decode() if text else content

    async def _read_system_file(self, file: str, max_bytes: int) -> bytes:
        result = await self._run(["head", "-c", str(max_bytes), "--", file], timeout=None, output_bytes=max_bytes)
        if result.exit_code != 0:  # "head: cannot open '/x' for reading: No such file or directory"
            reason = result.stderr.decode(errors="replace").rpartition(": ")[2].strip()
            error_code = next((code for code in _READ_ERRORS if os.strerror(code) == reason), errno.EIO)
            raise OSError(error_code, reason, file)
        return result.stdout

    async def write_file(self, file: str, contents: str | bytes, *, user: str | None = None) -> None:
        _refuse_user(user)
        await anyio.to_thread.run_sync(self.workspace.write, file, contents)

    async def _run(self, cmd: list[str], timeout: int | None, **options: Any) -> Execution:
        """Run a program in a thread. If the calling task is cancelled, the program is killed."""
        cancelled = threading.Event()
        timeout_s = timeout or _MAX_TIMEOUT_S
        cpu_s = timeout_s * (os.cpu_count() or 1)  # Inspect limits only the elapsed time

        def run() -> Execution:
            self._cancel.use(cancelled)
            return self.workspace.run(f"exec -- {shlex.join(cmd)}", timeout_s=timeout_s, cpu_s=cpu_s, **options)

        try:
            return await anyio.to_thread.run_sync(run, abandon_on_cancel=True)
        except JudgeError as error:
            raise SandboxUnavailableError(str(error)) from error
        finally:
            cancelled.set()


def _refuse_user(user: str | None) -> None:
    if user is not None:
        raise SandboxUserUnsupportedError(f"the sandbox halo-forge has one user, and can't switch to {user!r}")


@scorer(metrics=[accuracy(), stderr()])
def verdict(python: str | None = None, **problem: Any) -> Scorer:
    """Judge the model's reply against the tests in the sample's metadata. The task needs no sandbox for this.

    Args:
        python: a virtual environment whose packages Python answers may use.
        problem: keys of halo-forge's problem format, such as ``language``, for samples whose metadata lacks them.
    """
    judge = Judge(python=python)

    async def score(state: TaskState, target: Target) -> Score:
        reply = state.output.completion
        row = {"task_id": str(state.sample_id), **problem, **state.metadata}
        if not has_tests(row):  # without tests, every answer that compiles would pass
            raise UserError(f"the metadata of sample {state.sample_id} has no tests (see halo-forge manual formats)")
        (result,) = await judge.abatch([reply], [row])
        details = {"answer": reply, "explanation": result.detail, "metadata": {"outcome": result.outcome.value}}
        if result.score is None:  # not the model's failure
            return Score.unscored(**details)
        return Score(value=CORRECT if result.passed else INCORRECT, **details)

    return score
