"""Implements SandboxFusion's ``/run_code`` API, which trainers such as verl call, on halo-forge's sandbox.

Unlike in SandboxFusion, the time limit excludes the time that a program waits for a CPU. If the request sets no
memory limit, it is 4 GB. An unsupported language gives the status ``SandboxError``, never a failure of the program.
"""

from __future__ import annotations

import base64
from enum import StrEnum
from pathlib import PurePosixPath
from typing import Annotated

from pydantic import AfterValidator, BaseModel, Field

from halo_forge.errors import HaloForgeError, UserError, convert_errors, quote
from halo_forge.integrations.serve.programs import BuildResult, ProgramRunner, ProgramToRun, fetched_files
from halo_forge.problems.jsonl import MAX_MEMORY_MB, MAX_TIME_S
from halo_forge.types import Execution, KilledBy
from halo_forge.types.languages import NAMES, Language
from halo_forge.verifiers.base import SIGKILL

_LANGUAGES = {**NAMES, "nodejs": Language.JAVASCRIPT}
_DEFAULT_MEMORY_MB, _MIN_MEMORY_MB = 4096, 16
_TIME_LIMITS = (KilledBy.CPU, KilledBy.WALL)


def _relative_path(path: str) -> str:
    if not path or "\0" in path or path.startswith("/") or ".." in PurePosixPath(path).parts:
        raise ValueError("has to be a path below the working directory")
    return path


_Path = Annotated[str, AfterValidator(_relative_path)]
_Seconds = Annotated[float, Field(gt=0, le=MAX_TIME_S)]


class RunCodeRequest(BaseModel):
    """A program to run. Files are encoded in Base64."""

    code: str
    language: str
    stdin: str | None = None
    compile_timeout: _Seconds = 10.0
    run_timeout: _Seconds = 10.0
    memory_limit_MB: Annotated[int, Field(le=MAX_MEMORY_MB)] = -1  # -1 selects the default
    files: dict[_Path, str | None] = {}
    fetch_files: list[_Path] = []


class RunCodeStatus(StrEnum):
    SUCCESS = "Success"
    FAILED = "Failed"  # a compile error, a timeout, or a non-zero exit status
    SANDBOX_ERROR = "SandboxError"  # our failure, which says nothing about the program


class CommandStatus(StrEnum):
    """How a compiler or a program ended."""

    FINISHED = "Finished"
    TIME_LIMIT_EXCEEDED = "TimeLimitExceeded"


class CommandResult(BaseModel):
    """The exit status and the output of a compiler or a program."""

    status: CommandStatus = CommandStatus.FINISHED
    execution_time: float | None = None
    return_code: int | None = None
    stdout: str = ""
    stderr: str = ""


class Response(BaseModel):
    """The response to a ``/run_code`` request: the results of compiling and running the program."""

    status: RunCodeStatus
    message: str = ""
    compile_result: CommandResult | None = None
    run_result: CommandResult | None = None
    executor_pod_name: str | None = None  # part of SandboxFusion's schema; never set
    files: dict[str, str] = {}


async def run_code(programs: ProgramRunner, request: RunCodeRequest) -> Response:
    """Compile and run a program. Cancelling the coroutine kills the program."""
    try:
        program = _program_from_request(request)
        build = await programs.build(program)
        if build.command is None:  # it does not compile
            return Response(status=RunCodeStatus.FAILED, compile_result=_compile_result(build))
        execution = await programs.run(build.command, request.stdin or "")
    except HaloForgeError as error:
        return Response(status=RunCodeStatus.SANDBOX_ERROR, message=str(error))
    result = _run_result(execution)
    files = fetched_files(execution) if program.fetched else {}
    return Response(
        status=RunCodeStatus.SUCCESS if result.return_code == 0 else RunCodeStatus.FAILED,
        compile_result=None if build.wall_s is None else _compile_result(build),  # none for an interpreted language
        run_result=result,
        files={name: base64.b64encode(content).decode() for name, content in files.items()},
    )


def _program_from_request(request: RunCodeRequest) -> ProgramToRun:
    language = _LANGUAGES.get(request.language.lower())
    if language is None:
        known = ", ".join(sorted({"nodejs", *Language} - {Language.JAVASCRIPT}))
        raise UserError(f"no language {quote(request.language)} here; there are {known}")
    with convert_errors(ValueError, to=UserError, prefix="a file is not valid Base64"):
        files = tuple(
            (path, base64.b64decode(content)) for path, content in request.files.items() if content is not None
        )
    memory_mb = request.memory_limit_MB
    return ProgramToRun(
        language=language,
        code=request.code,
        compile_s=request.compile_timeout,
        run_s=request.run_timeout,
        memory_mb=max(_MIN_MEMORY_MB, memory_mb) if memory_mb > 0 else _DEFAULT_MEMORY_MB,
        files=files,
        fetched=tuple(request.fetch_files),
    )


def _compile_result(build: BuildResult) -> CommandResult:
    if build.killed_by in _TIME_LIMITS:
        return CommandResult(status=CommandStatus.TIME_LIMIT_EXCEEDED, execution_time=build.wall_s, stderr=build.error)
    return_code = 1 if build.command is None else 0
    return CommandResult(execution_time=build.wall_s, return_code=return_code, stderr=build.error)


def _run_result(execution: Execution) -> CommandResult:
    stdout, stderr = execution.stdout.decode(errors="replace"), execution.stderr.decode(errors="replace")
    result = CommandResult(execution_time=execution.wall_s, stdout=stdout, stderr=stderr)
    if execution.killed_by in _TIME_LIMITS:
        result.status = CommandStatus.TIME_LIMIT_EXCEEDED
    elif execution.killed_by is not None:
        result.return_code = -SIGKILL
        result.stderr += f"\nkilled at the limit of its {execution.killed_by}"
    elif execution.signal is not None:
        result.return_code = -execution.signal
    else:
        result.return_code = execution.exit_code
    return result
