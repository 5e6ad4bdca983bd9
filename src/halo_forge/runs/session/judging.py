"""Opens the sandbox and the verifier that a spec asks for, and judges a run's samples with them."""

from __future__ import annotations

import contextlib
import math
import platform
import threading
import time
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, NamedTuple

from halo_forge.advice import from_stored, say
from halo_forge.answers.extract import program_digest
from halo_forge.answers.protocols.base import HarnessProtocol
from halo_forge.errors import EngineError, UserError
from halo_forge.judge.helpers import HelpedVerifier
from halo_forge.judge.opening import open_judge
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.records.code_prompts import requested_unknown_language
from halo_forge.problems.storage.prepared import save_facts
from halo_forge.problems.vacuous import with_vacuous_problems
from halo_forge.results.hardware.sampler import find_devices, measure
from halo_forge.results.hardware.session import Session, decode_session, encode_session
from halo_forge.runs.session.counts import Counts, reporting
from halo_forge.runs.session.dependencies import dependency_versions, mark_unavailable, mark_unjudgeable
from halo_forge.runs.session.pipeline import Pipeline
from halo_forge.runs.session.running_log import storing
from halo_forge.runs.session.screening import Screener
from halo_forge.runs.spec import JudgingSettings, ScoreSettings
from halo_forge.sandbox.registry import FairSandbox
from halo_forge.store import GeneratedSample, RunFiles, RunStore
from halo_forge.store.lines import decode_line, intact_lines
from halo_forge.store.record import ClusterRecord, RunRecord, SandboxRecord
from halo_forge.tasks.function.origins import environment_of
from halo_forge.tasks.image_needs import require_tools
from halo_forge.tasks.registry import Tasks
from halo_forge.types import JSONObject, Language, Limits, Outcome, Problem, Sample, TestStyle, Turn, Verdict
from halo_forge.types.events import Listener, Note, NoteKind
from halo_forge.verifiers import flag_files, special_judge
from halo_forge.verifiers.base import JudgeContext, Verifier
from halo_forge.verifiers.config import ALWAYS_RECORDED, JudgeConfig
from halo_forge.verifiers.names import BUILT_IN_NAMES
from halo_forge.verifiers.registry import (
    AUTO,
    CUSTOM,
    check_frameworks,
    compiles_only,
    judges_by_program,
    with_language_of,
)
from halo_forge.version import __version__

if TYPE_CHECKING:
    from halo_forge.judge.cluster.dispatch import ClusterVerifier
    from halo_forge.judge.cluster.episodes import NodeHosts

_ABOUT_TESTS = "changed_cell"  # the kind of caveat that only concerns inputs and expected outputs
_MAX_SCALED_S = 120.0  # EvalPlus gives an answer 60 s at most, and here the reference may run beside it


def _with_time_limit(problem: Problem, cpu_s: float) -> Problem:
    return replace(problem, limits=replace(problem.limits, cpu_s=cpu_s))


class ProtocolVerifier:
    """For ``--protocol``: extracts each program as another harness would, and has `verifier` judge it as it is."""

    def __init__(self, verifier: Verifier, protocol: HarnessProtocol, limits: Limits | None = None) -> None:
        self.name = verifier.name
        self.languages = verifier.languages
        self.verifier = verifier
        self.protocol = protocol
        is_own_limit = limits is None or limits.cpu_s == protocol.limits.cpu_s  # or else the user has chosen one
        self._times_reference = protocol.times_reference if is_own_limit else None
        self._reference_s: dict[str, float] = {}

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        return self.verifier.prepare(languages)

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        problem = problem.with_fixed_standard()
        program = self.protocol.judged(problem, sample)
        verdict = self.verifier.verify(problem, program)
        if verdict.outcome is not Outcome.TIME_LIMIT or self._times_reference is None or problem.solution is None:
            return verdict

        # Few references are slow, so one is timed only after an answer has run out of time.
        if problem.id not in self._reference_s:
            reference = Sample(problem.id, 0, problem.solution, problem.solution_form)
            timed = self.verifier.verify(_with_time_limit(problem, _MAX_SCALED_S), reference)
            self._reference_s[problem.id] = (timed.cpu_s or 0.0) if timed.passed else 0.0
        scaled_s = min(_MAX_SCALED_S, math.ceil(self._times_reference * self._reference_s[problem.id]))
        if scaled_s <= self.protocol.limits.cpu_s:
            return verdict
        return self.verifier.verify(_with_time_limit(problem, scaled_s), program)

    def digest(self, problem: Problem, sample: Sample) -> str | None:
        """A digest of the program that the protocol extracts from a sample; ``None`` if there is no program."""
        return program_digest(problem, self.protocol.judged(problem, sample))


class RemainingWork(NamedTuple):
    """The remaining work of a run: texts that wait for a verdict, and a function that generates the missing samples.

    In a run with several tries, `history` returns the earlier tries of a sample.
    """

    backlog: Iterable[GeneratedSample]
    generate: Callable[[], Iterator[Sample]] | None
    history: Callable[[Sample], tuple[Turn, ...]] | None = None


@dataclass(frozen=True, slots=True)
class Judging:
    """The problems, verifier and sandbox that judge a run's samples, opened and checked."""

    problems: ProblemSet
    verifier: Verifier
    context: JudgeContext
    sandbox: FairSandbox
    tools: dict[str, str]  # the versions of compilers and dependencies, by name
    workers: int  # samples that are judged at the same time
    tasks: Tasks  # sets up and judges projects on this machine, even if `verifier` is a cluster
    config: JudgeConfig
    local_workers: int  # the number of workers on this machine alone
    cluster: ClusterVerifier | None = None  # the same object as `verifier`, if other machines judge
    nodes: NodeHosts | None = None  # the hosts for an agent's workspaces, on a Ray cluster
    protocol: HarnessProtocol | None = None  # another harness's rules for finding the program in an answer
    helped: Verifier | None = None  # `verifier` with further processes for large tests, unless a cluster judges
    screener: Screener | None = None  # in a run; see `with_screening`
    excuses_missing_tools: bool = True  # see `RunPolicy`

    @property
    def answer_verifier(self) -> Verifier:
        """The verifier for raw model answers. With a protocol, it applies that protocol's extraction rules first."""
        verifier = self.helped or self.verifier
        return verifier if self.protocol is None else ProtocolVerifier(verifier, self.protocol, self.config.limits)

    def identity(self) -> JSONObject:
        """The settings that decide verdicts, apart from the problems, as a run stores them."""
        python = self.context.python
        protocol = {} if self.protocol is None else {"protocol": self.protocol.identity()}
        return {
            **self.config.record(),
            "verifier": self.verifier.name,
            "tools": self.tools,
            "sandbox": {"tier": self.sandbox.tier.value},
            **({} if python is None else {"packages": python.packages}),
            **protocol,
        }

    def tools_of(self, language: Language) -> Collection[str]:
        """The names of those `tools` that judge a language."""
        return self.verifier.prepare(frozenset({language})).keys()

    def added_to(self, settings: RunRecord) -> RunRecord:
        """`settings` with the problems and the `identity` of this judge."""
        problems = {"name": self.problems.name, **self.problems.summary()}
        return RunRecord.of({"model": None, **settings.to_json(), "problems": problems, **self.identity()})

    def record_cluster(self, store: RunStore) -> None:
        """Store that other machines have judged samples of the run, and in which sandboxes, if they have."""
        if self.cluster is not None and self.cluster.description()["machines"]:
            sandbox = replace(store.record.sandbox.with_tiers(self.cluster.tiers), on_cluster=True)
            store.update_record(replace(store.record, sandbox=sandbox))

    def settings(self, run: RunRecord, ks: tuple[int, ...], stored_sandbox: SandboxRecord) -> RunRecord:
        """The ``run`` section of the result file: the settings of `run`, and further details for readers."""
        sandbox = replace(stored_sandbox, on_cluster=False)
        if (tier := self.sandbox.tier.value) in sandbox.tiers:  # otherwise this sandbox has judged nothing
            sandbox = SandboxRecord(tier=tier, description=self.sandbox.description).with_tiers(sandbox.tiers)

        if (revision := self.problems.revision) is not None:
            run = replace(run, problems=replace(run.problems, source=self.problems.source, revision=revision))
        if self.protocol is not None:
            options = {name: value for name, value in self.config.changed().items() if name not in ALWAYS_RECORDED}
            run = replace(run, protocol=replace(run.protocol, changed=self.protocol.changes(run) | options))
        if stored_sandbox.on_cluster:
            cluster = ClusterRecord.of({"machines": {}} if self.cluster is None else self.cluster.description())
            run = replace(run, cluster=replace(cluster, commands={} if self.nodes is None else self.nodes.commands()))

        return replace(
            run,
            k=ks,
            sandbox=sandbox,
            workers=self.workers,
            halo_forge=__version__,
            python=platform.python_version(),
            platform=platform.platform(),
        )


@contextlib.contextmanager
def open_judging(
    problems: ProblemSet,
    settings: JudgingSettings,
    listener: Listener,
    cancel: threading.Event,
    *,
    dry_run: bool = False,
    answered: Container[str] | None = None,
    for_trainer: bool = False,
) -> Iterator[Judging]:
    """Open a sandbox and a verifier, and check that both work on this machine.

    A dry run builds no environment and connects to no cluster, so it cannot judge.

    Args:
        answered: the ids of the problems that have a sample; ``None`` means all. Only these problems are set up.
        for_trainer: whether a Ray cluster is shared with the trainer's other processes, so that no CPU is reserved.
    """
    protocol = settings.harness if isinstance(settings, ScoreSettings) else None
    config = settings.judge_config(problems.limits if protocol is None else protocol.limits)
    if config.python is None and (environment := environment_of(problems.problems)) is not None:
        config = replace(config, python=environment)
        listener(Note(f"note: judging in {environment}, with which the set was made; [[--python]] names another"))
    if settings.verifier == AUTO:
        problems = mark_unjudgeable(problems, _in_unknown_languages(problems))
    require_tools(problems.problems, settings.verifier)
    if problems.reading is not None and settings.policy.reviews_set_up:
        for line in problems.reading.lines(problems.name, problems.problems):
            listener(Note(line, kind=NoteKind.READING))
    for line in map(from_stored, problems.notes):  # a set may come from the cache
        listener(Note(say("note: ", line)))
    with open_judge(config, cancel) as opened, contextlib.ExitStack() as stack:
        stack.callback(save_facts)
        sandbox, context, verifier = opened.sandbox, opened.context, opened.verifier
        if sandbox.notice is not None:
            listener(Note(say("note: ", sandbox.notice)))
        if settings.unsafe:
            listener(Note("no sandbox: the programs will run with your own rights ([[--unsafe]])", alarming=True))
        _check_commands(problems, settings.verifier)
        judgeable = (p for p in problems.problems if p.fault is None)  # an unreadable problem is marked as Python
        languages = frozenset(problem.language for problem in judgeable if problem.custom is None)
        if unknown := languages - verifier.languages:
            raise UserError(
                f"verifier '{settings.verifier}' cannot judge {', '.join(sorted(unknown))} (it knows "
                f"{', '.join(sorted(verifier.languages))}); leave [[--verifier]] out to choose by language"
            )
        tools = dict(verifier.prepare(languages))
        if all(problem.test_style is not TestStyle.PYTEST for problem in problems.problems):
            tools.pop("pytest", None)  # Python's verifier lists it even if no problem uses it
        problems = mark_unavailable(adapt_to_verifier(problems, settings.verifier, listener))
        tools |= dependency_versions(opened.tasks, problems, listener, config.python)
        if settings.cluster is None or settings.uses_ray:  # a server has tools of its own, and does not state these
            tools |= opened.tasks.tool_versions(problems.problems)
        tools |= flag_files.as_tool(config.compile_flags or ())
        special_judge.prepare(problems.problems)
        check_frameworks(opened.tasks.programs, problems.problems)
        workers = settings.worker_count
        to_set_up = [problem for problem in problems.problems if answered is None or problem.id in answered]
        set_up = opened.tasks.set_up(to_set_up, listener, builds=settings.cluster is None, dry_run=dry_run)
        is_shard = isinstance(settings, ScoreSettings) and settings.shard is not None and not for_trainer
        problems = mark_unjudgeable(problems, set_up.faults, allow_all=is_shard)  # merge needs a result of each shard
        versions = {**tools, **set_up.versions}
        judging = Judging(  # `workers` and `local_workers` are equal, unless a cluster is added below
            problems, verifier, context, sandbox, versions, workers, opened.tasks, config, workers, protocol=protocol
        )
        judging = replace(judging, excuses_missing_tools=settings.policy.excuses_missing_tools)
        if settings.cluster is None:
            helped = HelpedVerifier(verifier, sandbox, config, workers, cancel)
            yield replace(judging, helped=stack.enter_context(contextlib.closing(helped)))
            return
        from halo_forge.judge.cluster.connect import check_cluster, open_cluster
        from halo_forge.judge.cluster.episodes import NodeHosts
        from halo_forge.judge.cluster.node import Installation, NodeJob, installed_version

        installation = Installation(installed_version(), tools, opened.packages)
        job = NodeJob(config, languages, reserves_cpus=not for_trainer, installation=installation)
        if dry_run:
            check_cluster(settings.cluster, job, is_ray=settings.uses_ray)
            yield judging
            return
        with open_cluster(settings.cluster, verifier, job, problems, cancel, is_ray=settings.uses_ray) as cluster:
            workers = cluster.workers if settings.workers is None else settings.workers
            nodes = NodeHosts(cluster, cancel, waits_for_capacity=not for_trainer) if settings.uses_ray else None
            yield replace(judging, verifier=cluster, cluster=cluster, nodes=nodes, workers=workers)


def _in_unknown_languages(problems: ProblemSet) -> dict[str, str]:
    """The faults of the problems that would get a default language, although they ask for one that has no judge."""
    undecided = (p for p in problems.problems if p.language_is_inferred and p.custom is None and p.fault is None)
    advice = say("give it a 'command' that tests the answer, or name another language with [[--key language=NAME]]")
    return {
        problem.id: say(f"problem '{problem.id}' asks for {name}, which halo-forge cannot judge; ", advice)
        for problem in undecided
        if (name := requested_unknown_language(problem.prompt)) is not None
    }


def _check_commands(problems: ProblemSet, verifier_name: str) -> None:
    """Check that the chosen verifier can run the test commands that problems define themselves."""
    project = next((problem.id for problem in problems.problems if problem.is_tree), None)
    if project is not None and verifier_name != AUTO:
        raise UserError(f"problem '{project}' is a project with its own commands; leave [[--verifier]] out")
    with_command = [problem.id for problem in problems.problems if problem.custom is not None]
    if with_command and verifier_name not in (AUTO, CUSTOM):
        raise UserError(
            f"problem '{with_command[0]}' is judged by its own 'command', not by {verifier_name}; "
            "leave [[--verifier]] out"
        )
    without = next((p.id for p in problems.problems if p.custom is None and p.fault is None), None)
    if without is not None and verifier_name == CUSTOM:
        raise UserError(
            f"problem '{without}' has no 'command' for [[--verifier]] custom; add one, or leave [[--verifier]] out"
        )


def runs_tests(verifier_name: str) -> bool:
    """Whether a verifier is known to judge by the problems' tests. A plug-in may have its own rules."""
    return verifier_name in BUILT_IN_NAMES and not compiles_only(verifier_name)


def in_language_of(verifier_name: str, problems: ProblemSet) -> ProblemSet:
    """The problems, of which those without a stated language have that of the verifier."""
    if not runs_tests(verifier_name):
        problems = with_vacuous_problems(problems)
    return replace(problems, problems=tuple(with_language_of(verifier_name, problem) for problem in problems.problems))


def adapt_to_verifier(problems: ProblemSet, verifier_name: str, listener: Listener) -> ProblemSet:
    """The problems, without their tests if the verifier only compiles.

    Their hashes then differ, so a compile-only result is never compared with one that ran the tests.
    """
    has_no_tests = all(problem.test_style is TestStyle.COMPILE for problem in problems.problems)
    if has_no_tests or not compiles_only(verifier_name):
        return problems
    if name := next((p.id for p in problems.problems if p.test_style is TestStyle.PROGRAM), None):
        raise UserError(f"problem '{name}' is a function for its tests, which {verifier_name} can't run; leave it out")
    listener(Note(f"note: {verifier_name} compiles for another system, so no test is run: what compiles passes"))
    without_tests = (
        replace(
            problem.read_as(None), cases=(), tests=None, calls=None, entry_point=None, checker=None, interactor=None
        )
        for problem in problems.problems
    )
    findings = tuple(finding for finding in problems.findings if finding.kind != _ABOUT_TESTS)
    caveats = tuple(caveat for caveat in problems.caveats if caveat.kind != _ABOUT_TESTS)
    return replace(problems, problems=tuple(without_tests), findings=findings, caveats=caveats)


def measure_hardware(store: RunStore) -> AbstractContextManager[None]:
    """Measure the hardware in this session of a run until the context ends, and store that with the run."""
    return measure(find_devices, store.session, lambda session: store.write_hardware(encode_session(session)))


def read_hardware_sessions(files: RunFiles) -> list[Session]:
    """The hardware measurements of all sessions of a run. Unreadable ones are skipped."""
    return list(intact_lines(files.hardware, lambda line: decode_session(decode_line(line))))


def judge_all(
    judging: Judging,
    store: RunStore,
    counts: Counts,
    work: RemainingWork,
    listener: Listener,
    cancel: threading.Event,
) -> EngineError | None:
    """Generate and judge the samples of `work`, and report progress. Returns the error if generation failed."""
    problems_by_id = {problem.id: problem for problem in judging.problems.problems}
    verifier = judging.answer_verifier
    digest = verifier.digest if isinstance(verifier, ProtocolVerifier) else program_digest
    counts.started = time.monotonic()  # restart the clock, so that loading the model is not counted
    counts.is_busy = lambda: judging.sandbox.is_busy
    counts.groups = {problem.id: problem.group for problem in judging.problems.problems if problem.group is not None}
    counts.activities = judging.tasks.activities
    dedup_digest = digest if judges_by_program(judging.verifier) else None
    pipeline = Pipeline(
        verifier,
        problems_by_id,
        store,
        counts,
        judging.workers,
        cancel,
        dedup_digest,
        work.history,
        screened=None if judging.screener is None else judging.screener.marked,
        excuses_missing_tools=judging.excuses_missing_tools,
        is_published=not judging.problems.is_own,
    )
    keeping = contextlib.nullcontext() if counts.running is None else storing(counts.running, store, counts)
    try:
        with reporting(counts, listener), keeping:
            pipeline.run(work.backlog, work.generate)
    except EngineError as error:
        return error
    return None
