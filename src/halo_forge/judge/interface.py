"""Judge answers from Python: `Judge` is halo-forge's judge for notebooks, trainers and servers.

``Judge()(answer, tests="assert add(1, 2) == 3").passed`` says whether an answer is right.

Answers are judged in a separate process (`halo_forge.judge.process`), which is started when it is first needed.
"""

from __future__ import annotations

import asyncio
import os
import shlex
import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import closing, suppress
from typing import Any
from weakref import WeakSet

from halo_forge._util.processes.child import after_fork
from halo_forge._util.processes.closing import Closeable
from halo_forge.advice import Keywords
from halo_forge.errors import UserError
from halo_forge.judge.client import JudgingClient, no_verdict
from halo_forge.problems.rows import read_row
from halo_forge.types import Feedback, Language, Limits, Problem, Sample, Turn, Verdict
from halo_forge.verifiers.config import VERDICT_SETTINGS, JudgeConfig
from halo_forge.verifiers.feedback import feedback

_END_TIMEOUT_S = 10.0  # how long `close` waits for the judging process before killing it
# Error messages name these Python keywords instead of the command-line options.
_KEYWORDS = Keywords(("workers", "python", "sandbox", *VERDICT_SETTINGS))


class Judge(Closeable):
    """Judges answers in the sandbox. Safe to use from several threads.

    Its processes start at first use, and again after a fork. It can be pickled; the copy has its own processes. After a
    few idle minutes its processes exit, and the next answer starts them again.
    """

    def __init__(
        self,
        workers: int | None = None,
        limits: Limits | None = None,
        python: str | os.PathLike[str] | None = None,
        compile_flags: str | Sequence[str] | None = None,
        sandbox: str = "auto",
        **settings: Any,
    ) -> None:
        """Create a judge. No process is started yet.

        Args:
            workers: how many answers are judged at the same time; by default one for each CPU.
            limits: the limits of programs and compilers. A problem's own limits take precedence.
            python: a virtual environment whose packages Python answers may use (docs/reference/sandbox.md).
            compile_flags: flags that replace the compiler's default ones. A single text is split as a shell would.
            sandbox: ``strict`` or ``confined``; by default the first of them that works.
            settings: the other options that decide verdicts, such as ``verifier``.
        """
        if workers is not None and workers < 1:
            raise UserError(f"workers is {workers}; give at least 1, or leave it out for one for each CPU")
        if sandbox not in ("auto", "strict", "confined"):
            raise UserError(f"sandbox is {sandbox!r}; give 'auto', 'strict' or 'confined'")
        if unknown := sorted(settings.keys() - set(VERDICT_SETTINGS)):
            raise TypeError(f"Judge() got an unexpected keyword argument {unknown[0]!r}")
        self._workers = workers
        self._config = JudgeConfig(
            **settings,
            limits=Limits() if limits is None else limits,
            compile_flags=_split_flags(compile_flags),
            python=None if python is None else os.path.abspath(python),
            sandbox=sandbox,
        )
        self._lock = threading.Lock()
        self._client: JudgingClient | None = None
        self._working_languages: set[Language] = set()  # the languages in which an answer has had a verdict
        self._closed = False
        _live_judges.add(self)

    @staticmethod
    def from_config(config: JudgeConfig, workers: int | None = None) -> Judge:
        """A judge with settings that have been validated already."""
        judge = Judge(workers)
        judge._config = config
        return judge

    def __reduce__(self) -> tuple[Any, ...]:
        return Judge.from_config, (self._config, self._workers)

    def __call__(self, answer: str, **problem: Any) -> Verdict:
        """Judge one answer. The keywords are the keys of halo-forge's problem format (docs/reference/formats.md)."""
        return self.batch([answer], [problem])[0]

    def feedback(
        self, answer: str, *, kind: str = "errors", earlier: Iterable[str] = (), **problem: Any
    ) -> tuple[Verdict, str | None]:
        """Judge one answer. If it failed, also return the message that a run with ``--tries`` would send next.

        Args:
            kind: ``errors``, which reveals nothing about the hidden tests, or ``full``.
            earlier: the previous answers. For a project, `answer` is applied on top of their edits.
        """
        this_try = _read_try(kind, earlier, problem)
        [verdict] = self.batch([answer], [this_try])
        return verdict, _next_message(this_try, answer, verdict, kind)

    async def afeedback(
        self, answer: str, *, kind: str = "errors", earlier: Iterable[str] = (), **problem: Any
    ) -> tuple[Verdict, str | None]:
        """Like `feedback`, without blocking the event loop."""
        this_try = _read_try(kind, earlier, problem)
        [verdict] = await self.abatch([answer], [this_try])
        return verdict, _next_message(this_try, answer, verdict, kind)

    def submit(self, answer: str, **problem: Any) -> Future[Verdict]:
        """Judge one answer in the background. Cancelling the future ends the answer's program.

        Raises:
            UserError: the problem is not valid, or the judge is closed. The future raises one if the sandbox or a
                compiler does not work on this machine.
        """
        return self._submit(answer, read_row(problem))

    def submit_sample(self, problem: Problem, sample: Sample) -> Future[Verdict]:
        """Judge a `Sample` of a `Problem` in the background, and return the future of its verdict."""
        with self._lock:
            if self._closed:
                raise UserError("this judge is closed; make another one")
            try:
                # `submit` returns ``None`` if the process has ended, for example because it was idle.
                future = None if self._client is None else self._client.submit(problem, sample)
                while future is None:
                    self._client = JudgingClient(self._workers, self._config, self._working_languages)
                    future = self._client.submit(problem, sample)
            except (OSError, RuntimeError) as error:  # no process or thread, for example because memory is full
                future = Future()
                future.set_result(no_verdict(problem.id, f"judging can't be started: {error}"))
        return future

    def batch(
        self,
        answers: Iterable[str],
        problems: Iterable[Mapping[str, Any] | Problem],
        *,
        deadline_s: float | None = None,
    ) -> list[Verdict]:
        """Judge answers to problems, in order. A problem may also be a row of a data set (docs/reference/sets.md).

        Answers that are not judged within `deadline_s` seconds are stopped and get no verdict (`judge_error`).
        """
        with closing(_Batch(deadline_s)) as batch:
            for future, problem_id in self._submit_all(answers, problems):
                batch.futures[future] = problem_id
            wait(batch.futures, batch.seconds_left())
        return batch.verdicts()

    async def abatch(
        self,
        answers: Iterable[str],
        problems: Iterable[Mapping[str, Any] | Problem],
        *,
        deadline_s: float | None = None,
    ) -> list[Verdict]:
        """Like `batch`, without blocking the event loop. Cancelling it ends the programs."""
        with closing(_Batch(deadline_s)) as batch:
            for future, problem_id in self._submit_all(answers, problems):
                batch.futures[future] = problem_id
                await asyncio.sleep(0)  # let other tasks run
            with suppress(TimeoutError):
                async with asyncio.timeout(batch.seconds_left()):
                    await asyncio.gather(*map(asyncio.wrap_future, batch.futures), return_exceptions=True)
        return batch.verdicts()

    def _submit_all(
        self, answers: Iterable[str], problems: Iterable[Mapping[str, Any] | Problem]
    ) -> Iterator[tuple[Future[Verdict], str]]:
        """Submit the answers lazily, one per iteration, and yield each future with its problem's id."""
        for number, (answer, row) in enumerate(zip(answers, problems, strict=True), 1):
            problem = row if isinstance(row, Problem) else read_row(row, number=number)
            yield self._submit(answer, problem), problem.id

    def _submit(self, answer: str, problem: Problem) -> Future[Verdict]:
        if not isinstance(answer, str):
            raise UserError(f"an answer has to be a string, not {type(answer).__name__}")
        text = str(answer)  # the judging process may be unable to import a subclass
        return self.submit_sample(problem, Sample(problem.id, index=0, text=text))

    def close(self) -> None:
        """Stop all processes. Pending answers get no verdict, and new ones are refused."""
        with self._lock:
            self._closed = True
            client, self._client = self._client, None
        if client is not None:
            client.close(_END_TIMEOUT_S)

    def _after_fork(self) -> None:
        """In a forked child, drop the parent's judging process, and replace the lock, which may still be held."""
        self._lock = threading.Lock()
        self._client = None


def _split_flags(flags: str | Sequence[str] | None) -> tuple[str, ...] | None:
    if not isinstance(flags, str):
        return None if flags is None else tuple(flags)
    try:
        return tuple(shlex.split(flags))
    except ValueError as error:
        raise UserError(f"compile_flags is {flags!r}: {str(error).lower()}; give a list of flags") from None


def _read_try(kind: str, earlier: Iterable[str], row: Mapping[str, Any]) -> Problem:
    """Validate the arguments of `Judge.feedback`, and return the problem with its earlier tries."""
    if kind not in tuple(Feedback):
        raise UserError(f"feedback of the kind {kind!r:.40} is not known; give {' or '.join(Feedback)}")
    is_list = isinstance(earlier, Iterable) and not isinstance(earlier, str)
    texts = list(earlier) if is_list else []
    if not is_list or not all(isinstance(text, str) for text in texts):
        raise UserError("'earlier' has to be a list of answers, each a string")
    earlier_tries = tuple(Turn(str(text), feedback="") for text in texts)
    return read_row(row).in_try(earlier_tries)


def _next_message(problem: Problem, answer: str, verdict: Verdict, kind: str) -> str | None:
    sample = Sample(problem.id, index=0, text=answer)
    return feedback(problem, sample, verdict, Feedback(kind)) if verdict.score == 0 else None


_live_judges: WeakSet[Judge] = WeakSet()


@after_fork
def _forget_processes() -> None:
    for judge in _live_judges:
        judge._after_fork()


class _Batch:
    """The answers of one call of `Judge.batch`, and its deadline."""

    def __init__(self, deadline_s: float | None) -> None:
        self.futures: dict[Future[Verdict], str] = {}  # in order, each with the id of its problem
        self._deadline_s = deadline_s
        self._started = time.monotonic()

    def seconds_left(self) -> float | None:
        return None if self._deadline_s is None else max(0.0, self._started + self._deadline_s - time.monotonic())

    def close(self) -> None:
        """Cancel all pending futures. After a deadline, an error or Ctrl-C, nobody waits for them."""
        for future in self.futures:
            future.cancel()

    def verdicts(self) -> list[Verdict]:
        """The verdicts in order, with a judge error for each cancelled future."""
        timeout_detail = f"not judged within {self._deadline_s} s"
        with _KEYWORDS.errors():
            return [
                no_verdict(problem_id, timeout_detail) if future.cancelled() else future.result()
                for future, problem_id in self.futures.items()
            ]
