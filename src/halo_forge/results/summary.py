"""Builds a result from judged samples in one pass. It keeps counts, and no samples, in memory."""

from __future__ import annotations

import math
import statistics
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from halo_forge._util.text import natural_sort_key
from halo_forge.metrics import Metric, mean_pass_at_k, mean_rate
from halo_forge.problems.base import ProblemSet
from halo_forge.results.causes.counts import MAX_LISTED, largest_causes
from halo_forge.results.causes.naming import cause_of
from halo_forge.results.caveats.after_code import AfterCodeTally, could_stop_after_code
from halo_forge.results.caveats.common_failure import FailureReasons
from halo_forge.results.caveats.finding import Findings, find_caveats
from halo_forge.results.caveats.limits import OnlyReasoning
from halo_forge.results.caveats.machine import MissingPackage
from halo_forge.results.caveats.model import SeveralModels
from halo_forge.results.hardware.figures import summarize_hardware
from halo_forge.results.hardware.reserved import reservation_note
from halo_forge.results.hardware.session import Session
from halo_forge.results.judging_time import JudgingTime
from halo_forge.results.schema import (
    AgentCount,
    CategoryCount,
    Cost,
    CountedBeginning,
    Effort,
    EndingCount,
    Intervals,
    ProblemCount,
    Result,
    SampleCount,
    SweBenchCount,
    Timing,
    TokenCount,
    group_names,
)
from halo_forge.results.swe_bench import instance_ids
from halo_forge.results.verdicts import VerdictDigest
from halo_forge.store import JudgedSample, Times, phase_spans
from halo_forge.store.pending import ProblemFacts
from halo_forge.store.record import RunRecord
from halo_forge.types import UNCATEGORIZED, Anomaly, FinishReason, JSONObject, Outcome, Prices, Problem, Verdict
from halo_forge.types.episode import LIMIT_ENDINGS, Ending, Episode
from halo_forge.types.figures import ONLY_STATED_COSTS, is_wide
from halo_forge.types.usage import NO_TOKENS, Latency, Usage
from halo_forge.types.verdict import ErrorCause


@dataclass(slots=True)
class _Tally:
    """Running counts for one problem's samples."""

    problem: ProblemFacts
    n: int = 0  # samples with a verdict
    compiled: int = 0
    passed: int = 0
    repeats: int = 0
    bad_edits: int = 0
    unscored: int = 0
    surely_lost: int = 0  # unscored samples for which the problem is known not to be at fault
    with_unusable_tests: int = 0
    first_index: float = math.inf  # of the samples with a verdict
    first_passed: bool = False
    first_unscored_index: float = math.inf
    limited: Counter[str] = field(default_factory=Counter)
    causes: Counter[str] = field(default_factory=Counter)
    episodes: int = 0  # those with a verdict, which `steps` and `usage` cover
    steps: int = 0
    usage: Usage = NO_TOKENS

    def add(self, verdict: Verdict, *, is_answered: bool) -> None:
        if verdict.outcome is Outcome.JUDGE_ERROR:
            self.unscored += 1
            self.surely_lost += not is_answered or (verdict.cause is not None and verdict.cause.depends_on_answer)
            self.with_unusable_tests += verdict.cause is ErrorCause.UNUSABLE_TESTS
            self.first_unscored_index = min(self.first_unscored_index, verdict.index)
            return
        self.n += 1
        self.compiled += bool(verdict.compiled)
        self.passed += verdict.passed
        self.bad_edits += verdict.outcome is Outcome.BAD_EDIT
        self.repeats += verdict.same_as is not None
        if verdict.index < self.first_index:
            self.first_index, self.first_passed = verdict.index, verdict.passed

    @property
    def lost(self) -> int:
        """The unscored samples that could have had a verdict. If the judge gave none, the problem may be at fault."""
        return self.unscored - self.with_unusable_tests if self.n else self.surely_lost

    def count(self, cut: int, prices: Prices | None) -> ProblemCount:
        usage, cost = self.usage, (prices or ONLY_STATED_COSTS).cost(self.usage)
        effort = Effort(prompt_tokens=usage.prompt, completion_tokens=usage.completion, steps=self.steps, cost=cost)
        return ProblemCount(
            effort=effort if self.episodes == self.n else None,
            cut=cut,
            limited=dict(sorted(self.limited.items())),
            causes=dict(sorted(self.causes.items())),
            n=self.n,
            c=self.passed,
            hash=self.problem.hash,
            other_hashes=list(self.problem.other_hashes),
            compiled=self.compiled,
            category=self.problem.category,
            group=self.problem.group,
        )


@dataclass(slots=True)
class Totals:
    """Running counts for all samples together."""

    outcomes: Counter[Outcome] = field(default_factory=Counter)
    usage: Usage = NO_TOKENS
    truncated: int = 0
    loops: int = 0
    estimated: int = 0
    redrawn: int = 0
    unscored_with_tokens: int = 0
    judge_revisions: set[int] = field(default_factory=set)
    digest: VerdictDigest = field(default_factory=VerdictDigest)

    def add(self, judged: JudgedSample) -> None:
        sample, anomalies = judged.sample, judged.sample.anomalies or ()
        self.outcomes[judged.verdict.outcome] += 1
        if judged.verdict.outcome is not Outcome.JUDGE_ERROR:
            self.judge_revisions.add(judged.judge_revision)
            self.digest.add(sample.key, judged.verdict.outcome)
            self.redrawn += Anomaly.REDRAWN in anomalies
        elif sample.n_tokens:  # nothing is generated for a problem that cannot be judged
            self.unscored_with_tokens += 1
        self.usage += sample.usage
        self.truncated += sample.finish_reason is FinishReason.LENGTH and Anomaly.CONTEXT_FULL not in anomalies
        self.loops += sample.finish_reason is FinishReason.LOOP
        self.estimated += Anomaly.TOKENS_ESTIMATED in anomalies

    def tokens(self, generation_s: float | None, thinking_cut: int, context: int | None = None) -> TokenCount:
        usage, completion = self.usage, self.usage.completion
        return TokenCount(
            prompt=usage.prompt,
            cached=usage.cached,
            cache_write=usage.cache_write or None,
            completion=completion,
            truncated=self.truncated,
            loops=self.loops,
            per_second=None if completion is None or not generation_s else completion / generation_s,
            context=context,
            thinking=usage.thinking,
            thinking_cut=thinking_cut,
            estimated=self.estimated,
            unscored=self.unscored_with_tokens,
        )


@dataclass(slots=True)
class _EpisodeTally:
    """Running counts for the episodes of a run."""

    not_started: int = 0
    _steps: list[int] = field(default_factory=list)
    _endings: Counter[tuple[Ending | None, bool]] = field(default_factory=Counter)  # by ending, and whether it passed
    _commands: int = 0
    _format_errors: int = 0
    _cut_replies: int = 0
    _withheld_replies: int = 0
    _continuable: int = 0
    _max_context: int | None = None
    _contexts: set[int] = field(default_factory=set)  # 0 stands for an unknown one
    _filled_contexts: set[int] = field(default_factory=set)
    _seen_files: Counter[str] = field(default_factory=Counter)
    _with_removed_files: int | None = None

    @property
    def context(self) -> int | None:
        """See `TokenCount.context`. An episode that did not fill its context would be the same in a longer one."""
        return min(self._filled_contexts, default=max(self._contexts, default=0)) or None

    def add(self, episode: Episode, *, passed: bool) -> None:
        self._steps.append(len(episode.steps))
        self._endings[episode.ending, passed] += 1
        self._continuable += episode.ending is Ending.STEP_LIMIT and episode.can_continue
        self._contexts.add(episode.context or 0)
        if episode.ending is Ending.CONTEXT_FULL:
            self._filled_contexts.add(episode.context or 0)
        for path, is_seen in (episode.seen_files or {}).items():
            self._seen_files[path] += is_seen
        if episode.removed_files is not None:
            self._with_removed_files = (self._with_removed_files or 0) + (episode.removed_files > 0)
        for step in episode.steps:
            self._commands += len(step.calls)
            self._format_errors += step.format_error is not None and not step.is_cut
            ended_in_full_context = step is episode.steps[-1] and episode.ending is Ending.CONTEXT_FULL
            self._cut_replies += step.is_cut and not (ended_in_full_context or Anomaly.CONTEXT_FULL in step.anomalies)
            self._withheld_replies += step.is_withheld
            if step.prompt_tokens is not None and step.n_tokens is not None:
                self._max_context = max(self._max_context or 0, step.prompt_tokens + step.n_tokens)

    def count(self) -> AgentCount | None:
        """The counts for the result; ``None`` if there was no episode."""
        if not self._steps:
            return None
        endings = {
            ending.value: EndingCount(episodes=episodes, passed=self._endings[ending, True])
            for ending in Ending
            if (episodes := self._endings[ending, True] + self._endings[ending, False])
        }
        return AgentCount(
            episodes=len(self._steps),
            steps=sum(self._steps),
            median_steps=float(statistics.median(self._steps)),
            max_steps=max(self._steps),
            commands=self._commands,
            format_errors=self._format_errors,
            cut_replies=self._cut_replies,
            withheld_replies=self._withheld_replies,
            continuable=self._continuable,
            not_started=self.not_started,
            max_context=self._max_context,
            endings=endings,
            seen_files=dict(sorted(self._seen_files.items())),
            with_removed_files=self._with_removed_files,
        )


class Summary:
    """Running counts for the samples of a run, from which a result can be made at any time."""

    def __init__(self, problems: Sequence[ProblemFacts], earlier_times: Iterable[Times] = ()) -> None:
        self.findings = Findings()
        self.has_all_times = True  # otherwise there are no times, because those of some samples would mislead
        self._timed_phases: set[tuple[bool, bool]] = set()
        self._tallies = {problem.id: _Tally(problem) for problem in problems}
        self._totals = Totals()
        self._failures = FailureReasons()
        self._episodes = _EpisodeTally()
        self._latencies: list[Latency] = []
        self._spans = phase_spans(())
        self._judging = JudgingTime()
        for times in earlier_times:
            self._spans.add(times)
            if times.generated_at is not None:  # otherwise it is a whole span of judging, with its pauses
                self._judging.add(times)

    def add(self, problem: Problem, judged: JudgedSample) -> None:
        """Count a sample of `problem`."""
        self._tallies[problem.id].add(judged.verdict, is_answered=judged.sample.error is None)
        self._totals.add(judged)
        self._spans.add(judged.times)
        self._judging.add(judged.times)
        self.findings.add(problem, judged.sample, judged.verdict)
        if judged.verdict.outcome is Outcome.JUDGE_ERROR:
            self._episodes.not_started += judged.sample.episode is None
            return
        self._timed_phases.add((judged.times.generated_at is not None, judged.times.judged_at is not None))
        self.has_all_times &= len(self._timed_phases) == 1
        if judged.sample.latency is not None:
            self._latencies.append(judged.sample.latency)
        if (cause := cause_of(judged.sample, judged.verdict)) is not None:
            self._tallies[problem.id].causes[cause] += 1
        self._failures.add(problem, judged.sample, judged.verdict, cause)
        if (episode := judged.sample.episode) is not None:
            self._episodes.add(episode, passed=judged.verdict.passed)
            tally = self._tallies[problem.id]
            tally.episodes += 1
            tally.steps += len(episode.steps)
            tally.usage += judged.sample.usage
            if episode.ending in LIMIT_ENDINGS and not judged.verdict.passed:
                tally.limited[str(episode.ending)] += 1

    def result(
        self,
        ks: Sequence[int],
        run: RunRecord,
        wanted: int,
        *,
        metrics: Sequence[Metric] = (),
        prices: Prices | None = None,
        measured: Sequence[Session] = (),
        load_s: float | None = None,
        beginning: CountedBeginning | None = None,
    ) -> Result:
        """The result without caveats. `summarize` documents the arguments."""
        tallies, totals, findings, spans = list(self._tallies.values()), self._totals, self.findings, self._spans
        judging = self._judging
        if not self.has_all_times:
            spans, judging, measured, load_s = phase_spans(()), JudgingTime(), (), None
        scored = [tally for tally in tallies if tally.n]
        counts = [(tally.n, tally.passed) for tally in scored]
        problems = {tally.problem.id: tally.count(findings.cut[tally.problem.id], prices) for tally in scored}
        has_groups = any(problem.group is not None for problem in problems.values())
        groups = group_names(problems, problems) if has_groups else None

        first_sample_counts = [(1, int(tally.first_passed)) for tally in scored]
        pass_rate = mean_pass_at_k(first_sample_counts, 1, groups)
        compile_rate = mean_rate([(tally.n, tally.compiled) for tally in scored], groups)
        edits = {tally.problem.id: (tally.n, tally.bad_edits) for tally in scored if tally.problem.is_tree}
        bad_edits = mean_rate(list(edits.values()), group_names(problems, edits) if has_groups else None)
        ranges = _ranges(tallies, sorted({1, *ks}))
        pass_at_k = {k: mean_pass_at_k(counts, k, groups).within(*ranges.get(k, (None, None))) for k in ks}
        extra_metrics = {metric.name: metric.mean(counts, groups) for metric in metrics}
        if ranges and is_wide(*ranges[1]):
            pass_rate = pass_rate.without_value()
            extra_metrics = {name: estimate.without_value() for name, estimate in extra_metrics.items()}

        solved = sum(tally.passed > 0 for tally in scored)
        thinking_cut = findings[OnlyReasoning].affected.samples + findings[OnlyReasoning].in_full_context
        tokens = totals.tokens(spans.generation_s, thinking_cut, self._episodes.context)
        lost = {tally.problem.id: tally.lost for tally in tallies if tally.lost}
        notes = hardware_notes(run)
        # If most samples have no recorded latency, the others are not typical of the run.
        latencies = self._latencies if 2 * len(self._latencies) > sum(n for n, _ in counts) else []
        return Result(
            total=len(scored),
            passed=sum(tally.first_passed for tally in scored),
            pass_rate=pass_rate.value,
            pass_at_k={k: estimate.value for k, estimate in pass_at_k.items()},
            pass_at_k_range=ranges,
            by_category=_by_category(scored),
            timing=Timing(
                generation_time=spans.generation_s,
                verification_time=judging.seconds,
                verification_span=spans.judging_s,
                load_time=load_s,
                median_answer_time=statistics.median(one.seconds for one in latencies) if latencies else None,
                concurrency=statistics.median_high(one.concurrency for one in latencies) if latencies else None,
            ),
            metrics={name: estimate.value for name, estimate in extra_metrics.items()},
            compile_rate=compile_rate.value,
            bad_edit_rate=bad_edits.value,
            solved=solved,
            samples=SampleCount(
                total=sum(tally.n for tally in scored),
                compiled=sum(tally.compiled for tally in scored),
                passed=sum(tally.passed for tally in scored),
                repeats=sum(tally.repeats for tally in scored),
                cut=findings.cut.total(),
                redrawn=totals.redrawn,
            ),
            unscored=totals.outcomes[Outcome.JUDGE_ERROR],
            lost=lost if totals.outcomes[Outcome.JUDGE_ERROR] else None,
            missing=wanted - totals.outcomes.total(),
            beginning=beginning,
            worst_case_pass_at_1=None if beginning else _worst_case_pass_at_1(tallies, wanted, run.samples),
            outcomes={outcome.value: totals.outcomes[outcome] for outcome in Outcome if totals.outcomes[outcome]},
            agent=self._episodes.count(),
            tokens=tokens,
            cost=_cost_of(totals.usage, solved, prices or ONLY_STATED_COSTS),
            hardware=summarize_hardware(measured, spans, tokens=tokens.completion, solved=solved, notes=notes),
            intervals=Intervals(
                groups=None if groups is None else len(set(groups)),
                pass_rate=pass_rate.bounds,
                compile_rate=compile_rate.bounds,
                bad_edit_rate=bad_edits.bounds,
                pass_at_k={k: estimate.bounds for k, estimate in pass_at_k.items()},
                metrics={name: estimate.bounds for name, estimate in extra_metrics.items()},
            ),
            causes=tuple(largest_causes(problems)[:MAX_LISTED]),
            common_failure=self._failures.most_common(has_options=run.has_sampling_options),
            missing_modules=findings[MissingPackage].samples_by_group(),
            answered_by=findings[SeveralModels].samples_by_group(),
            judged_by=judged_by([tally.problem for tally in scored or tallies]),
            judge_revisions=tuple(sorted(totals.judge_revisions)),
            verdict_digests=(str(totals.digest),),
            problems=problems,
            run=run.to_json(),
        )

    def official_rate(self, instances: Sequence[str]) -> SweBenchCount | None:
        """As in SWE-bench's report, only the first stored sample counts, and it has failed if it has no verdict."""
        asked, tallies = len(instances), [self._tallies[name] for name in instances]
        resolved = sum(tally.first_passed and tally.first_index < tally.first_unscored_index for tally in tallies)
        return SweBenchCount(asked=asked, resolved=resolved, official_rate=resolved / asked) if asked else None


def summarize(
    problems: ProblemSet,
    judged: Iterable[JudgedSample],
    ks: Sequence[int],
    run: JSONObject,
    wanted: int,
    *,
    metrics: Sequence[Metric] = (),
    prices: Prices | None = None,
    measured: Sequence[Session] = (),
    earlier_times: Iterable[Times] = (),
    load_s: float | None = None,
    beginning: CountedBeginning | None = None,
    at_time_limit: bool = False,
) -> Result:
    """The result of a run. `judged` is read once, and samples of problems outside the set are ignored.

    Args:
        wanted: total number of samples that the run should have.
        metrics: metrics requested besides pass@k.
        prices: token prices; without them the result has a cost only if the service has stated it.
        measured: hardware measurements; without them the result has no hardware figures.
        earlier_times: the times of earlier sessions that no stored sample records any more.
        load_s: the time of loading the model.
        beginning: the part of the run's order that `judged` has, if samples are missing.
        at_time_limit: whether ``--max-time`` has ended the run.
    """
    by_id = {problem.id: problem for problem in problems.problems}
    summary = Summary([ProblemFacts.of(problem) for problem in problems.problems], earlier_times)
    record = RunRecord.of(run)
    after_code, could_stop = AfterCodeTally(), could_stop_after_code(record)
    for item in judged:
        if (problem := by_id.get(item.sample.problem_id)) is not None:
            summary.add(problem, item)
            if could_stop:
                after_code.add(problem, item.sample, passed=item.verdict.passed)
    result = summary.result(
        ks, record, wanted, metrics=metrics, prices=prices, measured=measured, load_s=load_s, beginning=beginning
    )
    official_rate = summary.official_rate(instance_ids(problems.problems))
    if official_rate is not None and beginning is not None:  # it would count the other instances as failed
        official_rate = official_rate.model_copy(update={"official_rate": None})
    if at_time_limit:
        result = result.model_copy(update={"ended_at_time_limit": True})
    result = result.model_copy(update={"after_code": after_code.count(), "swe_bench": official_rate})
    if result.is_partial:
        result = result.model_copy(update={"intervals": Intervals(groups=result.intervals.groups)})
    return result.with_caveats(find_caveats(result, problems, summary.findings))


def hardware_notes(run: RunRecord) -> list[str]:
    notes = []
    if run.model.engine == "openai":
        notes.append("a server ran the model; the hardware figures do not include a remote server")
    if (reservation := reservation_note(run.model)) is not None:
        notes.append(reservation)
    if run.cluster:
        notes.append("other machines judged, and their hardware is in no figure")
    return notes


def _ranges(tallies: Sequence[_Tally], ks: Sequence[int]) -> dict[int, tuple[float, float]]:
    """pass@k if all lost samples had failed, and if all had passed; empty if none is lost."""
    if not any(tally.lost for tally in tallies):
        return {}
    asked = [tally for tally in tallies if tally.n or tally.lost]
    all_failed = [(tally.n + tally.lost, tally.passed) for tally in asked]
    all_passed = [(tally.n + tally.lost, tally.passed + tally.lost) for tally in asked]

    extremes = {k: (mean_pass_at_k(all_failed, k).value, mean_pass_at_k(all_passed, k).value) for k in ks}
    return {k: (low, high) for k, (low, high) in extremes.items() if low is not None and high is not None}


def _worst_case_pass_at_1(tallies: Sequence[_Tally], requested: int, samples_each: int | None) -> float | None:
    """pass@1 if every sample without a verdict failed; ``None`` if all have one.

    Without `samples_each`, the samples came from a file, which may have any number for each problem. Then it is also
    ``None`` while samples are missing, because their problems are not known.
    """
    judged, unscored = sum(tally.n for tally in tallies), sum(tally.unscored for tally in tallies)
    if judged >= requested or (samples_each is None and judged + unscored < requested):
        return None
    counts = [(tally.passed, samples_each or (tally.n + tally.unscored)) for tally in tallies]
    rates = [passed / samples for passed, samples in counts if samples]
    return sum(rates) / len(rates) if rates else None


def category_members(results: Sequence[Result], names: Sequence[str]) -> dict[str, list[str]]:
    """The problems among `names` by category. The first result that states a problem's category decides."""
    members: dict[str, list[str]] = {}
    for name in names:
        stated = (result.problems[name].category for result in results if result.problems)
        members.setdefault(next((one for one in stated if one is not None), UNCATEGORIZED), []).append(name)
    return {category: members[category] for category in sorted(members, key=natural_sort_key)}


def judged_by(problems: Sequence[Problem | ProblemFacts]) -> str:
    """What the verdicts are based on: "tests", "compile" (compiling alone) or "mixed"."""
    facts = (ProblemFacts.of(problem) if isinstance(problem, Problem) else problem for problem in problems)
    kinds = {"tests" if problem.has_tests else "compile" for problem in facts}
    return "mixed" if len(kinds) > 1 else next(iter(kinds), "tests")


def _by_category(scored: Sequence[_Tally]) -> dict[str, CategoryCount]:
    groups: dict[str, list[_Tally]] = {}
    for tally in scored:
        groups.setdefault(UNCATEGORIZED if tally.problem.category is None else tally.problem.category, []).append(tally)
    return {
        name: CategoryCount(
            total=len(tallies),
            passed=sum(tally.first_passed for tally in tallies),
            solved=sum(tally.passed > 0 for tally in tallies),
        )
        for name, tallies in sorted(groups.items(), key=lambda group: natural_sort_key(group[0]))
    }


def _cost_of(usage: Usage, solved: int, prices: Prices) -> Cost | None:
    """Cost of all samples. A total is ``None`` if a token count is missing, even if that kind of token costs 0."""
    total, has_prices = prices.cost(usage), prices != ONLY_STATED_COSTS
    if total is None and not has_prices:
        return None
    return Cost(
        price_in=prices.prompt if has_prices else None,
        price_out=prices.completion if has_prices else None,
        price_cached=prices.cached,
        price_cache_write=prices.cache_write,
        price_source=None if prices.source == "user" else prices.source,
        stated=prices.yields_to_stated(usage) or None,
        prompt_tokens=usage.prompt,
        completion_tokens=usage.completion,
        total=total,
        per_solved=total / solved if total is not None and solved else None,
    )
