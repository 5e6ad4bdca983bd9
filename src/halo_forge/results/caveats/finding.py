"""Finds the caveats of a result: anything besides the model that affects its score.

To add a kind, write a `Check` in the module of its subject, list it in `CHECKS`, and declare its name in
`halo_forge.types.caveat_kinds`. Caveats that are found while problems are loaded are in `ProblemSet.caveats`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import cast

from halo_forge.errors import pluralise, quote
from halo_forge.problems.base import ProblemSet
from halo_forge.results.caveats import agents, answers, limits, machine, missing_work, model, tests
from halo_forge.results.caveats.answer_faults import AnswerFault
from halo_forge.results.caveats.base import Check, Judged, JudgedRun
from halo_forge.results.schema import Result
from halo_forge.types import Caveat, Outcome, Problem, Sample, Verdict
from halo_forge.types.caveat_kinds import LATER, caveat_kind
from halo_forge.types.project import NO_CHANGE


class OneReason(Check):
    """Warn if many samples failed for one reason, unless other caveats already explain as many failures."""

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (failure := run.result.common_failure) is None:
            return
        causes = [caveat for caveat in _found(run, _EXPLANATIONS) if caveat.kind != AnswerFault.CHAT_AS_COMPLETION]
        if failure.reason == NO_CHANGE:  # these explain only this reason
            causes += _found(run, (agents.EpisodesCutShort, agents.NoCommands))
        if sum(cause.samples or 0 for cause in causes) < failure.samples:
            share = f"{failure.samples} of {run.result.samples.total} samples"
            what = f"{share} failed for one reason: {failure.reason}"
            yield Caveat("common_failure", what, failure.advice, failure.problems, failure.samples)


type Checks = tuple[type[Check], ...]

CHECKS: Checks = (
    missing_work.Unfinished,
    missing_work.Incomplete,
    missing_work.NotJudged,
    missing_work.MixedRevisions,
    model.Refused,
    model.OtherModel,
    model.OtherName,
    model.SeveralModels,
    tests.NoTests,
    tests.IdleTests,
    tests.NotOfficialImages,
    tests.VisibleTests,
    tests.EditedTasks,
    agents.UnusedFiles,
    tests.InProcess,
    missing_work.NeedsOneProcess,
    limits.PromptTooLong,
    limits.PromptCut,
    limits.LowPromptCount,
    limits.ContextFull,
    limits.OutputCap,
    model.ThoughtAnyway,
    model.Redrawn,
    model.Filtered,
    limits.OnlyReasoning,
    answers.PerhapsDrafts,
    model.HighTemperature,
    answers.AnswerFaults,
    limits.CutOff,
    agents.EpisodesCutShort,
    agents.NoCommands,
    model.IdenticalSamples,
    answers.OtherLanguage,
    answers.UnknownLanguage,
    answers.NoOutput,
    answers.NoMain,
    machine.MissingPackage,
    machine.MissingLibrary,
    machine.OldCompiler,
    tests.ComparedByContent,
    model.SettingRefused,
    OneReason,
)
"""In the order of a result's caveats."""

CAUSES: Checks = (
    limits.OnlyReasoning,
    limits.PromptTooLong,
    model.Filtered,
    agents.NoCommands,
    machine.MissingPackage,
    limits.ContextFull,
    answers.AnswerFaults,
    limits.CutOff,  # before the languages, because a block in the right language may have been next
    answers.OtherLanguage,
    answers.UnknownLanguage,
    machine.MissingLibrary,
    answers.NoMain,
    machine.OldCompiler,
)
"""A failed sample is counted only for the first of these that explains it."""

_EXPLANATIONS: Checks = (
    model.Refused,
    model.Filtered,
    limits.ContextFull,
    limits.OutputCap,
    limits.PromptTooLong,
    limits.OnlyReasoning,
    limits.CutOff,
    answers.AnswerFaults,
    answers.OtherLanguage,
    answers.NoMain,
    machine.MissingLibrary,
)
_ONLY_OF_LATER_TRIES: Checks = (
    missing_work.TriesWithoutVerdict,
    missing_work.MixedRevisions,
    tests.FullFeedback,
    limits.ConversationTooLong,
)
_ALSO_OF_LATER_TRIES: Checks = (
    model.OtherModel,
    model.SeveralModels,
    limits.LowPromptCount,
    model.ThoughtAnyway,
    model.Filtered,
    model.Refused,
    limits.OutputCap,
    limits.OnlyReasoning,
    limits.CutOff,
)


class Findings:
    """One object of each check, which together count the samples of a result."""

    def __init__(self) -> None:
        self.checks = {check: check() for check in (*CHECKS, *_ONLY_OF_LATER_TRIES)}
        self.cut: Counter[str] = Counter()  # by problem, the samples that might have passed with more tokens
        self._noting = [check for check in self.checks.values() if type(check).note is not Check.note]
        self._causes = [self.checks[cause] for cause in CAUSES]

    def __getitem__[Counted: Check](self, check: type[Counted]) -> Counted:
        return cast(Counted, self.checks[check])

    def add(self, problem: Problem, sample: Sample, verdict: Verdict) -> None:
        judged = Judged(problem, sample, verdict)
        if verdict.outcome is Outcome.JUDGE_ERROR:
            for check in self.checks.values():
                check.note_unscored(judged)
            return

        for check in self._noting:
            check.note(judged)
        if not verdict.passed:
            cause = next((cause for cause in self._causes if cause.claim(judged)), None)
            self.cut[problem.id] += limits.may_pass_with_more_tokens(judged, cause)


def find_caveats(result: Result, problems: ProblemSet, findings: Findings) -> Iterator[Caveat]:
    """The caveats of a new result. Checks that need the problems' tests find nothing in a set without problems."""
    yield from problems.caveats
    judged = [problem for problem in problems.problems if problem.id in (result.problems or {})]
    yield from _all_caveats(JudgedRun(result, judged, findings.checks), problems.warnings)


def caveats_of(result: Result) -> tuple[Caveat, ...]:
    """The caveats of a loaded result. If its file lists none, they are derived from its other keys."""
    if "caveats" in result.model_fields_set:
        return result.caveats

    findings = Findings()
    only_reasoning = findings[limits.OnlyReasoning]
    only_reasoning.affected.samples = result.tokens.thinking_cut
    # A file need not say how a sample ended.
    only_reasoning.may_be_cut = result.tokens.truncated > 0 or not result.run_record.has_sampling_options
    return tuple(_all_caveats(JudgedRun(result, (), findings.checks), result.warnings))


def caveats_of_tries(result: Result, findings: Findings) -> Iterator[Caveat]:
    """The further caveats of a result with several tries, given the `findings` in the later ones."""
    run = JudgedRun(result, (), findings.checks, is_later_try=True)
    yield from _found(run, _ONLY_OF_LATER_TRIES)
    yield from (replace(caveat, kind=caveat.kind + LATER) for caveat in _found(run, _ALSO_OF_LATER_TRIES))


def is_about_later_tries(caveat: Caveat) -> bool:
    return caveat.kind.endswith(LATER) or caveat_kind(caveat.kind).is_about_later_tries


def with_problem_count(caveat: Caveat, count: int, total: int) -> Caveat:
    """A caveat whose kind has `Merge.ADD_PROBLEMS`, worded for `count` of `total` problems."""
    what = caveat_kind(caveat.kind).text.format(problems=f"{count} of {pluralise(total, 'problem')}")
    example = "" if caveat.example is None else f", such as {quote(caveat.example)}"
    return replace(caveat, what=what + example, problems=count)


def _all_caveats(run: JudgedRun, warnings: Sequence[str]) -> Iterator[Caveat]:
    yield from (Caveat("other", warning.removesuffix(".")) for warning in warnings)
    yield from _found(run, CHECKS)


def _found(run: JudgedRun, checks: Checks) -> Iterator[Caveat]:
    for check in checks:
        yield from run.checks[check].caveats(run)
