"""Runs programs for the server's ``/run_code``, and returns their output and exit status. It gives no verdicts.

A program that has to be compiled is compiled once for all its inputs, even if they arrive at the same time.
"""

from __future__ import annotations

import asyncio
import io
import shlex
import tarfile
import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from weakref import WeakValueDictionary

from halo_forge._util.processes.closing import on_failure
from halo_forge.errors import JudgeError
from halo_forge.judge.opening import open_judge
from halo_forge.sandbox.base import RESULT_FD, Command, ResourceLimits, ThreadCancel
from halo_forge.types import Execution, KilledBy, Language, LimitOverrides, Problem
from halo_forge.verifiers.compiled import CompiledVerifier, CompileError, run_command, run_limits
from halo_forge.verifiers.config import JudgeConfig
from halo_forge.verifiers.registry import AutoVerifier

_MAX_CACHED_BUILDS = 64  # each takes up to a few megabytes
_MAIN, _PREAMBLE = "main.py", "preamble.py"
# Arguments: a file descriptor, the files to fetch, and a command. Runs the command, then tars the files to the fd.
_RUN_AND_FETCH_SCRIPT = """\
result=$1 fetched=$2; shift 2; "$@"; status=$?
eval "tar -P --ignore-failed-read -cf /proc/self/fd/$result -- $fetched" 2>/dev/null; exit $status
"""


@dataclass(frozen=True, slots=True)
class ProgramToRun:
    """A program to run: its source, files and limits, but not its input.

    Attributes:
        files: further files in its working directory, by relative path.
        fetched: the paths of the files to return to the client after the program has exited.
        compile_s: CPU seconds for the compiler.
        run_s: the program's limit in seconds, for both CPU time and wall-clock time.
    """

    language: Language
    code: str
    compile_s: float
    run_s: float
    memory_mb: int
    files: tuple[tuple[str, bytes], ...] = ()
    fetched: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class BuildResult:
    """The result of building a program: the command that runs it, or the compiler's error.

    Attributes:
        command: ``None`` if it does not compile.
        wall_s: how long the compiler took; ``None`` for an interpreted language.
        error: the compiler's output if the program does not compile.
        killed_by: the limit that the compiler exceeded, if any.
    """

    command: Command | None
    wall_s: float | None = None
    error: str = ""
    killed_by: KilledBy | None = None


class ProgramRunner:
    """Builds and runs programs in the sandbox, one in each of `workers` threads."""

    def __init__(self, config: JudgeConfig, workers: int) -> None:
        """Start the sandbox and test Python in it. Raises `UserError` if either does not work on this machine."""
        self._cancel = ThreadCancel()
        self.config = config
        self.judge = open_judge(config, self._cancel)
        self._context = self.judge.context
        self._python = self._context.interpreter
        self._threads = ThreadPoolExecutor(workers, "halo-forge-programs")
        self._builds: OrderedDict[ProgramToRun, BuildResult] = OrderedDict()
        # One lock per program that is being built; it is dropped when nobody uses it.
        self._build_locks: WeakValueDictionary[ProgramToRun, asyncio.Lock] = WeakValueDictionary()
        with on_failure(self.close):
            self._prepare(Language.PYTHON)

    async def tools(self, languages: frozenset[Language]) -> dict[str, str]:
        """Test the toolchains of `languages` and return their versions. Raises `ToolchainError` if one is broken."""
        return dict(await self._in_thread(lambda: self.judge.verifier.prepare(languages)))

    async def build(self, program: ProgramToRun) -> BuildResult:
        """Compile a program once. Raises `UserError` if the compiler is missing, and `JudgeError` if it can't run."""
        async with self._build_locks.setdefault(program, asyncio.Lock()):
            if program not in self._builds:
                self._builds[program] = await self._in_thread(lambda: self._build(program))
            self._builds.move_to_end(program)
            while len(self._builds) > _MAX_CACHED_BUILDS:
                self._builds.popitem(last=False)
            return self._builds[program]

    async def run(self, command: Command, stdin: str) -> Execution:
        """Run a built program, and kill it on cancellation. Raises `JudgeError` if the sandbox fails."""
        limits = replace(command.limits, wall_limit_s=command.limits.cpu_s)  # the client stops waiting soon after that
        command = replace(command, stdin=stdin.encode("utf-8", "surrogatepass"), limits=limits)
        execution = await self._in_thread(lambda: self._context.run(command))
        # The zygote's runner always writes a result, so an empty one means that it never started.
        if command.zygote is self._python.zygote and not execution.result and execution.killed_by is None:
            raise JudgeError("python did not start in the sandbox")
        return execution

    def close(self) -> None:
        """Stop all processes. Call this only when no program is running any more."""
        self._threads.shutdown(cancel_futures=True)
        self.judge.close()

    async def _in_thread[T](self, work: Callable[[], T]) -> T:
        stop = threading.Event()

        def run() -> T:
            self._cancel.use(stop)
            return work()

        try:
            return await asyncio.get_running_loop().run_in_executor(self._threads, run)
        finally:
            stop.set()

    def _build(self, program: ProgramToRun) -> BuildResult:
        self._prepare(program.language)
        overrides = LimitOverrides(cpu_s=program.run_s, memory_mb=program.memory_mb)
        problem = Problem("-", "", program.language, limits=overrides)  # a placeholder that carries the limits
        if program.language is Language.PYTHON:
            limits = self._context.run_limits(problem, program.code, address_space=self._python.packages is None)
            command = self._python_command(program, limits)
            return BuildResult(_with_fetching(command, program.fetched))
        return self._build_with_toolchain(program, problem)

    def _build_with_toolchain(self, program: ProgramToRun, problem: Problem) -> BuildResult:
        """Build a program in any language but Python, with the toolchain of that language's verifier."""
        auto_verifier = self.judge.tasks.programs
        assert isinstance(auto_verifier, AutoVerifier)
        verifier = auto_verifier.by_language[program.language]
        assert isinstance(verifier, CompiledVerifier)
        toolchain = verifier.toolchains[program.language]
        spec = toolchain.spec
        source = spec.complete(program.code)
        names, files = spec.names_for(source), dict(program.files)
        files[names.source] = source.encode("utf-8", "replace")
        limits = run_limits(self._context, spec, problem, source)
        wall_s = None
        if spec.product:  # the language has a compile step
            compile_limits = replace(self._context.limits, compile_cpu_s=program.compile_s)
            compile_context = replace(self._context, limits=compile_limits)
            started = time.monotonic()
            try:
                built_files, _ = replace(verifier, context=compile_context).compile(toolchain, names, files)
            except CompileError as error:
                verifier.check_compiler(program.language, str(error))
                return BuildResult(None, time.monotonic() - started, str(error), error.killed_by)
            wall_s = time.monotonic() - started
            files = {**dict(program.files), **built_files}
        command = run_command(toolchain, names, files, stdin="", limits=limits)  # `run` adds stdin
        return BuildResult(_with_fetching(command, program.fetched), wall_s)

    def _prepare(self, language: Language) -> None:
        """Test a language's toolchain once. A disconnect does not cancel this, because other clients need it too."""
        previous_event = self._cancel.use(None)
        try:
            self.judge.prepare_once(language)
        finally:
            self._cancel.use(previous_event)

    def _python_command(self, program: ProgramToRun, limits: ResourceLimits) -> Command:
        """The command for a Python program: a fork of the zygote, or a new Python if it has files to read or fetch."""
        python, source = self._python, program.code.encode("utf-8", "surrogatepass")
        if program.files or program.fetched:
            files = {**dict(program.files), _MAIN: source}
            return Command(
                (str(python.executable), "-s", _MAIN), limits, files, read_only=python.read_only, env=python.env
            )
        command = python.command(("run", RESULT_FD, _MAIN, _PREAMBLE), limits, python.zygote)
        return replace(command, files={**command.files, _MAIN: source, _PREAMBLE: b""})


def fetched_files(execution: Execution) -> dict[str, bytes]:
    """The files of `ProgramToRun.fetched` that the program created.

    The archive is untrusted: the program can write to it.
    """
    files = {}
    with suppress(tarfile.TarError), tarfile.open(fileobj=io.BytesIO(execution.result), mode="r:") as archive:
        for member in archive:
            if member.isreg() and not member.issparse() and (file := archive.extractfile(member)) is not None:
                files[member.name] = file.read()
    return files


def _with_fetching(command: Command, names: tuple[str, ...]) -> Command:
    """Wrap `command` so that it also returns the files `names` as a tar archive."""
    if not names:
        return command
    argv = ("/bin/sh", "-c", _RUN_AND_FETCH_SCRIPT, "run", RESULT_FD, shlex.join(names), *command.argv)
    return replace(command, argv=argv, wants_result=True)
