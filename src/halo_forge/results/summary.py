"""Builds a result from judged samples in one pass. Memory use grows with the problems, not with the samples.

If nearly all samples failed for a single reason, the result names it: such a score seldom reflects the model's skill.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from halo_forge.hardware.figures import summarize_hardware
from halo_forge.hardware.session import Session
from halo_forge.metrics import mean_pass_at_k, mean_rate
from halo_forge.optional_metrics import Metric
from halo_forge.problems.base import ProblemSet
from halo_forge.result import (
    CategoryCount,
    CommonFailure,
    Cost,
    Intervals,
    ProblemCount,
    Result,
    SampleCount,
    Timing,
    TokenCount,
)
from halo_forge.store import JudgedSample, Times, phase_spans
from halo_forge.types import (
    UNCATEGORIZED,
    FinishReason,
    JSONObject,
    Outcome,
    Prices,
    Problem,
    Sample,
    TestStyle,
    Verdict,
)
from halo_forge.verifiers.extract import is_only_reasoning

_MISSING = re.compile(r"^(?:.*: )?ModuleNotFoundError: No module named '([^'.]+)'", re.MULTILINE)
_MILLION = 1_000_000  # prices are per million tokens


@dataclass(slots=True)
class _Tally:
    """Running counts for one problem's samples."""

    n: int = 0
    compiled: int = 0
    passed: int = 0
    repeats: int = 0
    first_index: int | None = None
    first_passed: bool = False

    def add(self, verdict: Verdict) -> None:
        self.n += 1
        self.compiled += bool(verdict.compiled)
        self.passed += verdict.passed
        self.repeats += verdict.same_as is not None
        if self.first_index is None or verdict.index < self.first_index:
            self.first_index, self.first_passed = verdict.index, verdict.passed


@dataclass(slots=True)
class _Totals:
    """Running counts for all samples together."""

    outcomes: Counter[Outcome] = field(default_factory=Counter)
    prompt_tokens: int | None = 0
    completion_tokens: int | None = 0
    think_tokens: int | None = 0
    truncated: int = 0
    thinking_cut: int = 0
    missing_modules: Counter[str] = field(default_factory=Counter)

    def add(self, judged: JudgedSample) -> None:
        sample = judged.sample
        self.outcomes[judged.verdict.outcome] += 1
        self.prompt_tokens = _plus(self.prompt_tokens, sample.prompt_tokens)
        self.completion_tokens = _plus(self.completion_tokens, sample.n_tokens)
        self.think_tokens = _plus(self.think_tokens, sample.think_tokens)
        self.truncated += sample.finish_reason is FinishReason.LENGTH
        self.thinking_cut += judged.verdict.outcome is Outcome.NO_CODE and is_only_reasoning(sample.text)
        if judged.verdict.outcome is Outcome.RUNTIME_ERROR and (found := _MISSING.search(judged.verdict.detail)):
            self.missing_modules[found[1]] += 1

    def tokens(self, generation_s: float | None) -> TokenCount:
        completion = self.completion_tokens
        return TokenCount(
            prompt=self.prompt_tokens,
            completion=completion,
            truncated=self.truncated,
            per_second=None if completion is None or not generation_s else completion / generation_s,
            thinking=self.think_tokens,
            thinking_cut=self.thinking_cut,
        )


def summarize(
    problems: ProblemSet, judged: Iterable[JudgedSample], ks: Sequence[int], run: JSONObject, wanted: int,
    *, metrics: Sequence[Metric] = (), prices: Prices | None = None, measured: Sequence[Session] = (),
) -> Result:  # fmt: skip
    """The result of a run. `judged` is read once, and samples of problems outside the set are ignored.

    Args:
        wanted: total number of samples that the run should have.
        metrics: metrics requested besides pass@k.
        prices: token prices; without them the result has no cost.
        measured: hardware measurements; without them the result has no hardware figures.
    """
    tallies = {problem.id: _Tally() for problem in problems.problems}
    by_id = {problem.id: problem for problem in problems.problems}
    totals, failures = _Totals(), FailureReasons()

    def seen() -> Iterable[Times]:
        for one in judged:
            tally = tallies.get(one.sample.problem_id)
            if tally is None:
                continue
            totals.add(one)
            if one.verdict.outcome is not Outcome.JUDGE_ERROR:
                tally.add(one.verdict)
                failures.add(by_id[one.sample.problem_id], one.sample, one.verdict)
            yield one.times

    spans = phase_spans(seen())
    scored = [(problem, tally) for problem in problems.problems if (tally := tallies[problem.id]).n]
    counts = [(tally.n, tally.passed) for _, tally in scored]
    pass_rate = mean_pass_at_k([(1, int(tally.first_passed)) for _, tally in scored], 1)
    compile_rate = mean_rate([(tally.n, tally.compiled) for _, tally in scored])
    pass_at_k = {k: mean_pass_at_k(counts, k) for k in ks}
    extra_metrics = {metric.name: metric.mean(counts) for metric in metrics}
    solved = sum(tally.passed > 0 for _, tally in scored)
    tokens = totals.tokens(spans.generation_s)
    notes = []
    if run["model"].get("engine") == "openai":
        notes.append("a server ran the model: where that is another machine, its hardware is in no figure")
    if "cluster" in run:
        notes.append("other machines judged, and their hardware is in no figure")
    return Result(
        total=len(scored),
        passed=sum(tally.first_passed for _, tally in scored),
        pass_rate=pass_rate.value,
        pass_at_k={k: estimate.value for k, estimate in pass_at_k.items()},
        by_category=_by_category(scored),
        timing=Timing(generation_time=spans.generation_s, verification_time=spans.judging_s),
        metrics={name: estimate.value for name, estimate in extra_metrics.items()},
        compile_rate=compile_rate.value,
        solved=solved,
        samples=SampleCount(
            total=sum(tally.n for _, tally in scored),
            compiled=sum(tally.compiled for _, tally in scored),
            passed=sum(tally.passed for _, tally in scored),
            repeats=sum(tally.repeats for _, tally in scored),
        ),
        unscored=totals.outcomes[Outcome.JUDGE_ERROR],
        missing=wanted - totals.outcomes.total(),
        outcomes={outcome.value: totals.outcomes[outcome] for outcome in Outcome if totals.outcomes[outcome]},
        tokens=tokens,
        cost=None if prices is None else _cost(tokens, solved, prices),
        hardware=summarize_hardware(measured, spans, tokens=tokens.completion, solved=solved, notes=notes),
        intervals=Intervals(
            pass_rate=pass_rate.bounds,
            compile_rate=compile_rate.bounds,
            pass_at_k={k: estimate.bounds for k, estimate in pass_at_k.items()},
            metrics={name: estimate.bounds for name, estimate in extra_metrics.items()},
        ),
        common_failure=failures.most_common(),
        missing_modules=dict(totals.missing_modules.most_common()),
        warnings=problems.warnings,
        judged_by=judged_by(problems.problems),
        problems={
            problem.id: ProblemCount(
                n=tally.n, c=tally.passed, hash=problem.hash, compiled=tally.compiled, category=problem.category
            )
            for problem, tally in scored
        },
        run=run,
    )


def judged_by(problems: Sequence[Problem]) -> str:
    """What the verdicts are based on: "tests", "compile" (compiling alone) or "mixed"."""
    compile_only = sum(problem.test_style is TestStyle.COMPILE for problem in problems)
    if compile_only == 0:
        return "tests"
    return "compile" if compile_only == len(problems) else "mixed"


def _by_category(scored: Sequence[tuple[Problem, _Tally]]) -> dict[str, CategoryCount]:
    groups: dict[str, list[_Tally]] = {}
    for problem, tally in scored:
        groups.setdefault(UNCATEGORIZED if problem.category is None else problem.category, []).append(tally)
    return {
        name: CategoryCount(
            total=len(tallies),
            passed=sum(tally.first_passed for tally in tallies),
            solved=sum(tally.passed > 0 for tally in tallies),
        )
        for name, tallies in sorted(groups.items())
    }


def _plus(total: int | None, more: int | None) -> int | None:
    """The sum of both; ``None`` if either is unknown."""
    return None if total is None or more is None else total + more


def _cost(tokens: TokenCount, solved: int, prices: Prices) -> Cost:
    """Cost of all samples. A total is ``None`` if a token count is missing, even if that kind of token costs 0."""
    total = None
    if tokens.prompt is not None and tokens.completion is not None:
        total = (tokens.prompt * prices.prompt + tokens.completion * prices.completion) / _MILLION
    return Cost(
        price_in=prices.prompt,
        price_out=prices.completion,
        prompt_tokens=tokens.prompt,
        completion_tokens=tokens.completion,
        total=total,
        per_solved=total / solved if total is not None and solved else None,
    )


_MIN_SHARE = 0.9  # of the judged samples
_MIN_SAMPLES = 3  # samples
_MAX_REASONS = 1000  # a reason that nearly all samples share is among the first
_MAX_LENGTH = 200  # characters of a reason
_QUOTED = re.compile(r"'[^']*'|\"[^\"]*\"|‘[^’]*’|`[^']*'")
_NAMED = re.compile(r"\S*[./]\w\S*|\d+")  # paths, dotted names and numbers
_NO_REASON = re.compile(r"\s|$|(case \d+ of \d+: )?exit status \d+$|.*[:,]$")  # these lines say where, not why

_BY_OUTCOME = {
    Outcome.NO_CODE: (
        "there is no code in the answer",
        "ask for code in the prompt; a base model is asked with --prompt-style completion",
    ),
    Outcome.TIME_LIMIT: (
        "the program ran out of time",
        "see whether programs wait for input that never comes; else give more with --time-limit",
    ),
    Outcome.MEMORY_LIMIT: ("the program ran out of memory", "give more with --memory-limit"),
    Outcome.OUTPUT_LIMIT: ("the program printed too much", "see in a few samples what they print"),
}


@dataclass(slots=True)
class _Reason:
    """How often a reason occurred, with an example."""

    advice: str
    example: str
    samples: int = 0
    problems: set[str] = field(default_factory=set)


@dataclass(slots=True)
class FailureReasons:
    """Collects verdicts and finds the reason that most failures share."""

    _samples: int = 0
    _reasons: dict[str, _Reason] = field(default_factory=dict)

    def add(self, problem: Problem, sample: Sample, verdict: Verdict) -> None:
        """Add a judged sample."""
        self._samples += 1
        reason = next(_reasons(problem, sample, verdict), None)
        if reason is None:
            return
        example, advice = reason
        key = _normalized(example, problem.entry_point)
        if key not in self._reasons and len(self._reasons) >= _MAX_REASONS:
            return
        seen = self._reasons.setdefault(key, _Reason(advice, example))
        seen.samples += 1
        seen.example = min(seen.example, example)  # independent of the order of judging
        seen.problems.add(problem.id)

    def most_common(self) -> CommonFailure | None:
        """The reason for which nearly all samples failed, if there is one."""
        most = max(self._reasons.values(), key=lambda seen: seen.samples, default=None)
        if most is None or most.samples < max(_MIN_SAMPLES, _MIN_SHARE * self._samples) or len(most.problems) < 2:
            return None
        return CommonFailure(samples=most.samples, problems=len(most.problems), reason=most.example, advice=most.advice)


def _reasons(problem: Problem, sample: Sample, verdict: Verdict) -> Iterator[tuple[str, str]]:
    """Reasons for a failure, with advice. The first one counts. Yields nothing if only the model is at fault."""
    outcome = verdict.outcome
    if verdict.passed:
        return
    if sample.finish_reason is FinishReason.CONTEXT:
        yield "the prompt does not fit the model", "take a model with a longer context, or a shorter prompt"
    if not sample.text or sample.text.isspace():
        yield "the answer is empty", "see whether the model's chat template, --prompt-style and --stop are right"
    if sample.finish_reason is FinishReason.LENGTH and outcome in (Outcome.NO_CODE, Outcome.COMPILE_ERROR):
        yield "the answer was cut at the token limit, and is no whole program", "give more with --max-tokens"
    if outcome in _BY_OUTCOME:
        yield _BY_OUTCOME[outcome]
    if outcome is Outcome.WRONG_ANSWER:
        yield from _nearly_right(problem, verdict)
    elif line := next(
        (line.strip()[:_MAX_LENGTH] for line in verdict.detail.splitlines() if not _NO_REASON.match(line)), ""
    ):
        yield line, _advice(line, outcome)


def _advice(line: str, outcome: Outcome) -> str:
    if line.startswith("ModuleNotFoundError"):
        return "run the programs in an environment that has it: --python ENV (docs/sandbox.md)"
    if outcome is Outcome.COMPILE_ERROR:
        return "see whether the compiler lacks a header, a library or a flag, or the prompt says too little"
    return "see whether the prompt asks for what the tests call, and for what a sandbox allows (docs/sandbox.md)"


def _nearly_right(problem: Problem, verdict: Verdict) -> Iterator[tuple[str, str]]:
    if verdict.case is None or verdict.stdout is None or verdict.case > len(problem.cases):
        return
    expected = problem.cases[verdict.case - 1].expected_output
    wanted, given = expected.casefold().split(), verdict.stdout.casefold().split()
    if not wanted:
        return
    if wanted == given:
        what = "white space" if expected.split() == verdict.stdout.split() else "upper and lower case"
        yield f"the output is right but for {what}", "say in the prompt how to write it, or correct what is expected"
    elif wanted in (given[: len(wanted)], given[-len(wanted) :]):
        yield "the output has more in it than is expected", "say in the prompt that nothing else is to be printed"


def _normalized(reason: str, entry_point: str | None) -> str:
    """The reason without names and numbers, so that it is equal for different programs."""
    own = reason if entry_point is None else reason.replace(entry_point, "…")
    return _NAMED.sub("…", _QUOTED.sub("…", own))
