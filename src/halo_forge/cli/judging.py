"""Code that `benchmark run`, `benchmark score` and `data check` share: opening the judges, judging and reporting."""

from __future__ import annotations

import contextlib
import json
import platform
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from halo_forge import __version__
from halo_forge.cli import STOPPED, progress
from halo_forge.cli.config import check_limits, check_workers, parse_flags
from halo_forge.cli.progress import Counts
from halo_forge.cli.terminal import again, err, note, out, program
from halo_forge.cli.verbs.benchmark import MergeOptions, RunOptions, ScoreOptions
from halo_forge.cli.verbs.tools import CheckOptions
from halo_forge.cli.verbs.training import RaftOptions
from halo_forge.errors import EngineError, UserError
from halo_forge.hardware.sampler import find_devices, measure
from halo_forge.hardware.session import Session, decode_session, encode_session
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.jsonl import to_stored
from halo_forge.protocols.base import HarnessProtocol
from halo_forge.report.terminal import next_steps, render
from halo_forge.result import Result
from halo_forge.runs.pipeline import Pipeline
from halo_forge.sandbox.registry import FairSandbox, open_sandbox
from halo_forge.store import GeneratedSample, RunFiles, RunStore, Scope
from halo_forge.types import JSONObject, Outcome, Sample, TestStyle
from halo_forge.verifiers.base import JudgeContext, Verifier
from halo_forge.verifiers.extract import program_digest
from halo_forge.verifiers.interpreter import find_interpreter
from halo_forge.verifiers.protocol import ProtocolVerifier
from halo_forge.verifiers.registry import AUTO, CUSTOM, compiles_only, judges_by_program, open_verifier

if TYPE_CHECKING:
    from halo_forge.cluster.dispatch import ClusterVerifier

NOT_ALL_JUDGED = 3
_REASONS = 3  # shown at most
GO_ON = "run the same command, without --fresh, to go on"


@dataclass(frozen=True, slots=True)
class Judging:
    """Everything that decides verdicts, opened and checked."""

    problems: ProblemSet
    verifier: Verifier
    context: JudgeContext
    sandbox: FairSandbox
    tools: dict[str, str]
    workers: int  # samples that are judged at the same time
    cluster: ClusterVerifier | None = None  # `verifier`, if other machines judge
    protocol: HarnessProtocol | None = None  # another harness's rules for finding the program in an answer

    def identity(self) -> JSONObject:
        """The part of a run's identity that decides verdicts."""
        flags, python = self.context.compile_flags, self.context.python
        protocol = {} if self.protocol is None else {"protocol": self.protocol.identity()}
        return {
            "problems": {"name": self.problems.name, **self.problems.summary()},
            "verifier": self.verifier.name,
            "tools": self.tools,
            "limits": asdict(self.context.limits),
            "compile_flags": None if flags is None else list(flags),
            "sandbox": {"tier": self.sandbox.tier.value},
            **({} if python is None else {"packages": python.packages}),
            **protocol,
        }

    def settings(self, identity: JSONObject, ks: tuple[int, ...]) -> JSONObject:
        """The ``run`` section of the result file: the identity, and further details for readers."""
        problems, protocol = identity["problems"], {}
        if self.problems.revision is not None:
            problems = {**problems, "source": self.problems.source, "revision": self.problems.revision}
        if self.protocol is not None:
            protocol = {"protocol": {**self.protocol.identity(), "changed": self.protocol.changes(identity)}}
        return {
            **identity,
            **protocol,
            "problems": problems,
            "k": list(ks),
            "sandbox": {"tier": self.sandbox.tier.value, "description": self.sandbox.description},
            "workers": self.workers,
            **({} if self.cluster is None else {"cluster": self.cluster.description()}),
            "halo_forge": __version__,
            "python": platform.python_version(),
            "platform": platform.platform(),
        }


@contextlib.contextmanager
def open_judging(
    problems: ProblemSet, options: RunOptions | ScoreOptions | CheckOptions | RaftOptions, cancel: threading.Event,
    protocol: HarnessProtocol | None = None,
) -> Iterator[Judging]:  # fmt: skip
    """Open a sandbox and a verifier, and check that both work on this machine."""
    default_limits = problems.limits if protocol is None else protocol.limits
    limits = check_limits(options.time_limit, options.memory_limit, default_limits)
    compile_flags = parse_flags(options.compile_flags)
    python = None if options.python is None else find_interpreter(options.python)
    for line in problems.notes:
        note(f"note: {line}")
    with contextlib.closing(open_sandbox(unsafe=options.unsafe, cancel=cancel)) as sandbox:
        if options.unsafe:
            err().print("no sandbox: the programs will run with your own rights (--unsafe)", style="bold red")
        context = JudgeContext(sandbox, limits, compile_flags, python)
        verifier = open_verifier(options.verifier, context)
        _check_commands(problems, options.verifier)
        languages = frozenset(problem.language for problem in problems.problems if problem.custom is None)
        if unknown := languages - verifier.languages:
            raise UserError(
                f"verifier '{options.verifier}' cannot judge {', '.join(sorted(unknown))} "
                f"(it knows {', '.join(sorted(verifier.languages))}); leave --verifier out to choose by language"
            )
        tools = dict(verifier.prepare(languages))
        if all(problem.test_style is not TestStyle.PYTEST for problem in problems.problems):
            tools.pop("pytest", None)  # Python's verifier lists it even if no problem uses it
        problems = as_judged(problems, options.verifier)
        workers = check_workers(options.workers)
        judging = Judging(problems, verifier, context, sandbox, tools, workers, protocol=protocol)
        if options.cluster is None:
            yield judging
            return
        from halo_forge.cluster.connect import open_cluster
        from halo_forge.cluster.node import JudgeSettings

        settings = JudgeSettings(
            options.verifier, languages, limits, compile_flags, options.python, unsafe=options.unsafe
        )
        with open_cluster(options.cluster, verifier, tools, settings, context, problems, cancel) as cluster:
            workers = cluster.workers if options.workers is None else options.workers
            yield replace(judging, verifier=cluster, cluster=cluster, workers=workers)


def _check_commands(problems: ProblemSet, verifier_name: str) -> None:
    """Check that the chosen verifier runs the commands that problems bring along."""
    own = [problem.id for problem in problems.problems if problem.custom is not None]
    if own and verifier_name not in (AUTO, CUSTOM):
        raise UserError(
            f"problem '{own[0]}' is judged by its own 'command', not by {verifier_name}; leave --verifier out"
        )
    if verifier_name == CUSTOM and len(own) < len(problems.problems):
        without = next(problem.id for problem in problems.problems if problem.custom is None)
        raise UserError(f"problem '{without}' has no 'command' for --verifier custom; add one, or leave --verifier out")


def as_judged(problems: ProblemSet, verifier_name: str) -> ProblemSet:
    """The problems, without their tests if the verifier only compiles.

    Their hashes then differ, so results are not compared with those of the tests.
    """
    has_no_tests = all(problem.test_style is TestStyle.COMPILE for problem in problems.problems)
    if has_no_tests or not compiles_only(verifier_name):
        return problems
    note(f"note: {verifier_name} compiles for another system, so a program that compiles passes: no test is run")
    if own := next((p.id for p in problems.problems if p.test_style is TestStyle.PROGRAM), None):
        raise UserError(f"problem '{own}' is a function for its tests, which {verifier_name} can't run; leave it out")
    bare = (replace(problem, cases=(), tests=None, entry_point=None) for problem in problems.problems)
    return replace(problems, problems=tuple(bare))


def is_whole_run(store: RunStore, scope: Scope) -> bool:
    """Whether the current command asked for all samples of the run. If not, tell the user about the others."""
    if others := sum(len(keys) - scope.count(keys) for keys in (store.judged_keys, store.waiting_keys)):
        note(
            f"note: these numbers are of the samples asked for; {others} more of this run are kept, and count when "
            "they are asked for again"
        )
    return not others


def measure_hardware(store: RunStore, *, enabled: bool) -> AbstractContextManager[None]:
    """Measure the hardware in this session of a run until the context ends, and store that with the run."""
    if not enabled:
        return contextlib.nullcontext()
    return measure(find_devices, store.session, lambda session: store.write_hardware(encode_session(session)))


def measured_sessions(store: RunStore) -> list[Session]:
    """The hardware measurements of all sessions of a run. Unreadable ones are skipped."""
    sessions = []
    for data in store.read_hardware():
        with contextlib.suppress(ValueError):
            sessions.append(decode_session(data))
    return sessions


def judge_all(
    judging: Judging,
    store: RunStore,
    counts: Counts,
    backlog: Iterable[GeneratedSample],
    generate: Callable[[], Iterator[Sample]] | None,
    cancel: threading.Event,
) -> str | None:
    """Run the pipeline with a progress display. Returns the error message if generating failed."""
    by_id = {problem.id: problem for problem in judging.problems.problems}
    verifier, digest = judging.verifier, program_digest
    if judging.protocol is not None:
        verifier = ProtocolVerifier(verifier, judging.protocol)
        digest = verifier.digest
    counts.is_busy = lambda: judging.sandbox.is_busy
    by_program = judges_by_program(judging.verifier)
    pipeline = Pipeline(verifier, by_id, store, counts, judging.workers, cancel, digest if by_program else None)
    try:
        with progress.show_progress(counts):
            pipeline.run(backlog, generate)
    except EngineError as error:
        return str(error)
    finally:
        if judging.sandbox.was_busy:
            note("the machine was busy: programs waited most of their time for a processor, which changes no verdict")
    return None


def deliver(
    result: Result, problems: ProblemSet, store: RunStore, options: RunOptions | ScoreOptions | MergeOptions,
    failure: str | None, *, go_on: str = GO_ON,
) -> int:  # fmt: skip
    """Write the result file, print the result and report what is missing. Returns the exit status.

    Args:
        failure: why generating ended early, if it did.
        go_on: what the user can do about samples that are missing or not judged.
    """
    written = result.model_dump(mode="json")
    store.write_problems(to_stored(problem) for problem in problems.problems)
    store.write_result(written)
    if not result.unscored and not result.missing:
        store.finish()
    console = out()
    if options.as_json or options.output == "-":
        console.file.write(json.dumps(written, indent=2) + "\n")
        console = err()
    console.print()
    console.print(render(result))
    console.print()
    console.print(f"result   {store.files.result}", markup=False, soft_wrap=True)
    console.print(f"samples  {store.files.samples}", markup=False, soft_wrap=True)
    has_page = options.html is not None
    for words, command in next_steps(result, str(store.files.result), program(), again, has_page=has_page):
        console.print(f"next     {words}\n         {command}", markup=False, soft_wrap=True)
    if failure is not None:
        note(f"generating stopped early: {failure}; {go_on}")
    if result.unscored:
        verdicts = (judged.verdict for judged in store.read_judged())
        errors = (verdict.detail for verdict in verdicts if verdict.outcome is Outcome.JUDGE_ERROR)
        for reason, count in Counter(detail.partition("\n")[0] for detail in errors).most_common(_REASONS):
            note(f"not judged, {count}: {reason}")
        note(f"{result.unscored} samples could not be judged; mend the cause, or ask halo-forge doctor; {go_on}")
    return NOT_ALL_JUDGED if result.missing or result.unscored else 0


def publish(
    result: Result, files: RunFiles, trackers: tuple[str, ...], page: Path | None, cancel: threading.Event
) -> None:
    """Log a result to the trackers and write its HTML report, if the user asked for that."""
    if not trackers and page is None:
        return
    from halo_forge.cli import reporting  # takes a tenth of the time of all imports

    if trackers:
        reporting.track(trackers, result, files, cancel)
    if page is not None:
        reporting.write_page_of_run(page, files.result)


def report_stopped(store: RunStore) -> int:
    """Report what is kept after Ctrl-C. Returns the exit status."""
    judged, waiting = len(store.judged_keys), len(store.waiting_keys)
    note(f"stopped: {judged} samples judged and {waiting} waiting are kept; {GO_ON}")
    return STOPPED
