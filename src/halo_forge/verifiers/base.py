"""The protocol of a verifier, which judges the samples of some languages, and the helpers that all verifiers share."""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from signal import Signals
from typing import Protocol

from halo_forge.sandbox.base import Command, ResourceLimits, Sandbox
from halo_forge.types import Execution, KilledBy, Language, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.config import VerdictSettings
from halo_forge.verifiers.tools.interpreter import Interpreter, own_interpreter
from halo_forge.verifiers.tools.shipped import executor

SIGKILL = 9
SIGXCPU = 24
MAX_DETAIL_CHARS = 4000
_COMPILE_FILE_MB, _COMPILE_TMP_MB = 256, 512
_COMPILE_PROCESSES = 512  # compilers written in Go start a thread for each file that is slow to read
_SIGNAL_NAMES = {member.value: member.name for member in Signals}
# What runtimes print when memory runs out
_OUT_OF_MEMORY_MESSAGES = (
    b"bad_alloc",
    b"MemoryError",
    b"Cannot allocate memory",
    b"out of memory",
    b"bad_array_new_length",
    b"OutOfMemoryE",
    b"cannot allocate",
    b"memory allocation of",
    b"buffer allocation failed",
    b"error='Not enough space'",
    b"runtime.(*spanQueue).tryDrain(",  # where the garbage collector of Go 1.26 crashes if it gets no memory
)
_STACK_OVERFLOW_MESSAGES = (
    b"StackOverflowError",
    b"Stack overflow",
    b"stack overflow",
    b"overflowed its stack",
    b"Maximum call stack size",
    b"RecursionError",
)
# How runtimes report EAGAIN
_NO_THREAD = re.compile(r"(?i)resource temporarily unavailable|(?:start|create) (?:new|native) (?:OS )?thread")
_NEARLY_FULL = 0.9  # a crash after using this share of the memory limit counts as out of memory
_DEFAULT_STACK_MB = 8
_STACK_SHARE = 0.8  # share of the memory limit, so that endless recursion overflows the stack before it hits that limit
_THREAD_HINTS = ("thread", "Thread", "thrd_", "async", "pragma omp", "stack_size")
_BYTES_PER_CHARACTER = 5  # allowed output per expected character: up to 4 in UTF-8, plus ignored white space


class Verifier(Protocol):
    """Judges samples of some languages. Safe to use from several threads at once."""

    @property
    def name(self) -> str:
        """The value of --verifier that selects this verifier."""

    @property
    def languages(self) -> frozenset[Language]:
        """The languages that the verifier can judge."""

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        """Find the tools for `languages`, try each on a small program, and return their versions.

        Raises:
            ToolchainError: a tool is missing, or fails on its small program.
        """

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        """Judge one sample.

        Raises:
            JudgeError: no verdict could be reached, through no fault of the sample.
        """


@dataclass(frozen=True, slots=True)
class JudgeContext:
    """What a verifier works with: the sandbox, the limits, the user's compiler flags and the user's Python."""

    sandbox: Sandbox
    limits: Limits
    compile_flags: tuple[str, ...] | None = None  # None: the language's own default
    python: Interpreter | None = None  # None: the one that runs halo-forge, with only the standard library
    cancel: threading.Event | None = None  # the sandbox's cancellation event, for work outside the sandbox
    serves_clients: bool = False  # whether the problems come from a server's clients; see `JudgeConfig`
    settings: VerdictSettings = field(default_factory=VerdictSettings)

    @property
    def interpreter(self) -> Interpreter:
        """The Python that runs programs."""
        return own_interpreter() if self.python is None else self.python

    def run(self, command: Command) -> Execution:
        """Run a command in the sandbox. Raises JudgeError if the sandbox fails, or the machine lacks a resource."""
        if not command.zygote:  # forking a prestarted process is faster than starting a new sandbox
            command = replace(command, zygote=executor(command.read_only, command.hidden))
        return self.sandbox.run(command)

    def flags(self, default: tuple[str, ...]) -> tuple[str, ...]:
        """The user's compiler flags, or `default` if there are none."""
        return default if self.compile_flags is None else self.compile_flags

    def compile_limits(self, *, address_space: bool = True) -> ResourceLimits:
        """The resource limits for a compiler. `address_space` says whether the memory limit also caps virtual memory.

        If it does, the stack is small, because large stacks would leave no room for threads.
        """
        memory_mb = self.limits.compile_memory_mb
        return ResourceLimits(
            cpu_s=self.limits.compile_cpu_s,
            memory_mb=memory_mb,
            output_bytes=self.limits.output_bytes,
            file_mb=_COMPILE_FILE_MB,
            tmp_mb=_COMPILE_TMP_MB,
            processes=_COMPILE_PROCESSES,
            address_space=address_space,
            stack_mb=_DEFAULT_STACK_MB if address_space else int(_STACK_SHARE * memory_mb),
        )

    def run_limits(
        self, problem: Problem, source: str | None = None, *, address_space: bool = True, stack_mb: int | None = None
    ) -> ResourceLimits:
        """The limits for a program that answers `problem`.

        Args:
            source: if it mentions threads, the address space is not limited, because their stacks reserve much of it.
            address_space: whether the memory limit also caps virtual memory; see `ResourceLimits`.
            stack_mb: see `ResourceLimits`. The default is most of the memory, or 8 MB without a `source`.
        """
        limits = problem.limits.apply(self.limits)
        has_threads = source is not None and any(hint in source for hint in _THREAD_HINTS)
        if stack_mb is None:
            stack_mb = _DEFAULT_STACK_MB if source is None else int(_STACK_SHARE * limits.memory_mb)
        max_expected_chars = max((len(case.expected_output) for case in problem.cases), default=0)
        return ResourceLimits(
            cpu_s=limits.cpu_s,
            memory_mb=limits.memory_mb,
            output_bytes=max(limits.output_bytes, _BYTES_PER_CHARACTER * max_expected_chars),
            file_mb=limits.file_mb,
            tmp_mb=2 * limits.file_mb,
            processes=limits.processes,
            address_space=address_space and not has_threads,
            stack_mb=stack_mb,
        )


class VerdictBuilder:
    """Builds the verdict on one sample and measures how long judging it took."""

    def __init__(self, sample: Sample) -> None:
        self.warned: bool | None = None  # whether the compiler printed a warning; set once the sample has compiled
        self.answer = sample.text
        self.sample = sample
        self._started = time.monotonic()

    def build(
        self,
        outcome: Outcome,
        *,
        compiled: bool | None,
        detail: str = "",
        cpu_s: float | None = None,
        passed: int | None = None,
        total: int | None = None,
        case: int | None = None,
        stdout: str | None = None,
        errors: str | None = None,
    ) -> Verdict:
        """The verdict on the sample, with a long `detail` or `errors` shortened."""
        return Verdict(
            problem_id=self.sample.problem_id,
            index=self.sample.index,
            outcome=outcome,
            compiled=compiled,
            tests_passed=passed,
            tests_total=total,
            detail=shorten(detail),
            cpu_s=cpu_s,
            wall_s=time.monotonic() - self._started,
            warned=self.warned if compiled else None,
            case=case,
            stdout=stdout,
            errors=None if errors is None else shorten(errors),
        )


def shorten(text: str) -> str:
    """`text` without its middle if it is long: the first lines say what went wrong, the last lines say where."""
    text = text.strip()
    half = MAX_DETAIL_CHARS // 2
    return text if len(text) <= MAX_DETAIL_CHARS else f"{text[:half]}\n[…]\n{text[-half:]}"


def failure(execution: Execution, limits: ResourceLimits) -> tuple[Outcome, str] | None:
    """How a run failed, or ``None`` if it ended with exit status 0 within its limits."""
    if (failed := _failure(execution, limits)) is None:
        return None
    outcome, detail = failed
    return outcome, with_process_limit(detail, execution, limits)


def with_process_limit(detail: str, execution: Execution, limits: ResourceLimits) -> str:
    """The detail of a failure, with the limit on threads if the program has met it. That limit kills nothing."""
    limit = f"{limits.processes} processes and threads (process_limit)"
    if limit in detail:
        return detail
    if execution.peak_threads >= limits.processes:
        return f"{detail.rstrip()}\nnote: the program reached its limit of {limit}"
    if _NO_THREAD.search(detail) or _NO_THREAD.search(execution.stderr.decode(errors="replace")):
        return f"{detail.rstrip()}\nnote: a program may have at most {limit}"  # it may end before it is measured
    return detail


def _failure(execution: Execution, limits: ResourceLimits) -> tuple[Outcome, str] | None:
    """The output is searched only for a runtime's message that memory ran out."""
    says_out_of_memory = any(hint in execution.stderr for hint in _OUT_OF_MEMORY_MESSAGES)
    says_out_of_memory &= b"unable to create native thread" not in execution.stderr  # Java's OutOfMemoryError
    # An out-of-memory report may itself exceed the output limit (Go's lists all goroutines). That is a memory failure.
    is_long_report = (
        says_out_of_memory
        and execution.killed_by is KilledBy.OUTPUT
        and execution.exit_code != 0
        and len(execution.stderr) >= limits.output_bytes
    )
    if execution.killed_by is not None and not is_long_report:
        return limit_failure(execution.killed_by, limits)
    if execution.exit_code == 0:
        return None
    stderr = execution.stderr.decode(errors="replace")
    # Memory use does not count after a stack overflow, because Java needs several times the size of a deep stack to
    # unwind it.
    nearly_full = (execution.peak_rss_mb or 0.0) >= _NEARLY_FULL * limits.memory_mb
    filled_heap = nearly_full and not any(hint in execution.stderr for hint in _STACK_OVERFLOW_MESSAGES)
    if says_out_of_memory or filled_heap:
        return Outcome.MEMORY_LIMIT, f"out of memory ({limits.memory_mb} MB)\n{stderr}"
    if execution.signal is not None:
        name = _SIGNAL_NAMES.get(execution.signal, f"signal {execution.signal}")
        return Outcome.RUNTIME_ERROR, f"ended by {name}\n{stderr}"
    return Outcome.RUNTIME_ERROR, f"exit status {execution.exit_code}\n{stderr}"


def limit_failure(killed_by: KilledBy, limits: ResourceLimits) -> tuple[Outcome, str]:
    """The outcome for exceeding a limit, and a text without a subject, such as "used more than 256 MB"."""
    cpu = f"{limits.cpu_s:g} s of CPU"
    return {
        KilledBy.CPU: (Outcome.TIME_LIMIT, f"used more than {cpu} time"),
        KilledBy.WALL: (Outcome.TIME_LIMIT, f"did not end within {limits.wall_s:g} s, though it used less than {cpu}"),
        KilledBy.MEMORY: (Outcome.MEMORY_LIMIT, f"used more than {limits.memory_mb} MB"),
        KilledBy.OUTPUT: (Outcome.OUTPUT_LIMIT, f"printed more than {limits.output_bytes} bytes"),
        KilledBy.FILES: (Outcome.OUTPUT_LIMIT, f"wrote more than {limits.tmp_mb} MB of files"),
    }[killed_by]
