"""The caveats about samples or verdicts that are missing, or that come from another judge."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from halo_forge.advice import say
from halo_forge.errors import HOW_TO_RESUME, pluralise
from halo_forge.metrics import mean_pass_at_k
from halo_forge.results.caveats.base import Check, Judged, JudgedRun, listed_ids
from halo_forge.results.revisions import MIXED_REVISIONS, describe_judges
from halo_forge.results.schema import CountedBeginning, Result, RunState
from halo_forge.store.order import MIN_PROBLEMS
from halo_forge.types import Caveat
from halo_forge.types.verdict import ErrorCause

MORE_TIME_ADVICE = say("[[run the same command]], without [[--fresh]], to add as much time again")
NO_TIME_FOR_A_SCORE = say(f"[[--max-time]] is over before its first {MIN_PROBLEMS} answers, which a score needs")
_MAX_REASON_CHARS = 300
_MAX_REASONS = 100  # distinct ones that are counted


class Unfinished(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        result = run.result
        if (progress := result.unfinished) is None:
            return
        if result.beginning is not None:
            yield counted_part_caveat(result, result.beginning)
            return

        what = f"UNFINISHED ({progress})"
        if progress.judged == progress.wanted:
            what += ": later tries may be missing" if result.max_tries > 1 else ": the result is not written yet"
        elif result.samples.total:
            bias = "short episodes finish first" if result.agent else "the samples that finish first are not typical"
            what += f": {bias}, so the rates so far may mislead"
            if progress.wanted:
                lowest = result.samples.passed / progress.wanted
                highest = lowest + (result.missing + result.unscored) / progress.wanted
                what += f"; in the end, between {lowest:.1%} and {highest:.1%} will have passed"
        advice = HOW_TO_RESUME if progress.state is RunState.STOPPED else ""
        yield Caveat("unfinished", what, advice, samples=None if progress.wanted is None else result.missing)


class Incomplete(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        result = run.result
        if not result.missing or result.unfinished is not None:
            return
        if result.ended_at_time_limit and not result.total:
            what = say(
                f"NO SCORE: [[--max-time]] is over, and a score needs the answers to the first {MIN_PROBLEMS} problems"
            )
            yield Caveat("too_few_answers", what, MORE_TIME_ADVICE)
        elif result.beginning is not None:
            yield counted_part_caveat(result, result.beginning)
        else:
            yield _ended_early(result, f"these numbers cover only the other samples{_worst_case_suffix(run)}")


def counted_part_caveat(result: Result, beginning: CountedBeginning, compared_on: int | None = None) -> Caveat:
    """Why a run counts only a `beginning`, and how much that is. A comparison may be on fewer problems."""
    problems = result.total if compared_on is None else compared_on
    text = f"the score rests on {problems} of {pluralise(beginning.set_size, 'problem')}, taken in random order"
    if problems == beginning.set_size:
        text = f"the score rests on all problems, with {pluralise(result.samples.total, 'sample')}"
    if beginning.kept and compared_on is None:
        later = pluralise(beginning.kept, "later answer counts", "later answers count")
        text += f" ({later} once the slower ones have ended)"

    if result.unfinished is None:
        return _ended_early(result, text)
    return Caveat("unfinished", f"UNFINISHED ({result.unfinished}): {text}", HOW_TO_RESUME, samples=result.missing)


def _ended_early(result: Result, covered: str) -> Caveat:
    if result.ended_at_time_limit:
        return Caveat("time_limit", say(f"[[--max-time]] is over; {covered}"), MORE_TIME_ADVICE)
    what = f"NOT COMPLETE: {pluralise(result.missing, 'sample is', 'samples are')} missing; {covered}"
    return Caveat("incomplete", what, HOW_TO_RESUME, samples=result.missing)


class NotJudged(Check):
    def __init__(self) -> None:
        super().__init__()
        self._reasons: Counter[str] = Counter()
        self._of_answers: set[str] = set()  # these reasons cause the range, so they are named first

    def note_unscored(self, judged: Judged) -> None:
        self.affected.add(judged.sample)
        reason = judged.verdict.detail.strip().partition("\n")[0][:_MAX_REASON_CHARS]
        if reason in self._reasons or len(self._reasons) < _MAX_REASONS:
            self._reasons[reason] += 1
            if judged.verdict.cause is not None and judged.verdict.cause.depends_on_answer:
                self._of_answers.add(reason)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if unscored := run.result.unscored:
            what = f"{pluralise(unscored, 'sample')} could not be judged, and no rate includes such samples"
            what += _range_suffix(run.result) or ("" if run.result.missing else _worst_case_suffix(run))
            advice = "their lines in the file of samples say why"
            reasons = self._of_answers or self._reasons
            if reason := min(reasons, key=lambda reason: (-self._reasons[reason], reason), default=""):
                count = "one" if self._reasons[reason] == 1 else self._reasons[reason]
                advice = f"the reason for {count} of them: {reason.rstrip('.')}"
            yield Caveat("not_judged", what, advice, len(self.affected.problems) or None, unscored)


def _range_suffix(result: Result) -> str:
    if (extremes := result.pass_at_k_range.get(1)) is None:
        return ""
    no_score = ", so there is NO SINGLE SCORE" if result.has_only_range else ""
    low, high = extremes
    if (lost := sum((result.lost or {}).values())) and lost < result.unscored:
        those = pluralise(lost, "sample")
        return f"; pass@1 is between {low:.1%} and {high:.1%}, depending on {those} of usable problems{no_score}"
    return f"; pass@1 is between {low:.1%} if they all failed and {high:.1%} if all passed{no_score}"


def _worst_case_suffix(run: JudgedRun) -> str:
    rate = run.result.worst_case_pass_at_1
    return "" if rate is None else f" (pass@1 is {rate:.1%} if all samples without a verdict fail)"


class NeedsOneProcess(Check):
    def note_unscored(self, judged: Judged) -> None:
        if judged.verdict.cause is ErrorCause.NEEDS_ONE_PROCESS:
            self.affected.add(judged.sample)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            what = (
                f"{pluralise(affected.samples, 'sample')} passed only in the process of the tests "
                f"({listed_ids(sorted(affected.problems))}) and got no verdict"
            )
            yield affected.caveat("needs_one_process", what, 'set "in_process": true for these problems')


class TriesWithoutVerdict(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        result = run.result
        estimate_note = "the rate after tries assumes that such tries pass as often as the others"
        if result.pass_after_tries[result.max_tries] is None:
            estimate_note = "there is no rate after tries without them"
        counts = [(count.n, count.passed_within(result.max_tries)) for count in (result.problems or {}).values()]
        if (worst_rate := mean_pass_at_k(counts, 1).value) is not None:
            estimate_note += f" (it is {worst_rate:.1%} if they all fail)"
        if (missing := result.total_missing - result.missing) and result.unfinished is None:
            what = f"NOT COMPLETE: {pluralise(missing, 'later try is', 'later tries are')} missing; {estimate_note}"
            yield Caveat("incomplete_later", what, HOW_TO_RESUME, samples=missing)
        if unscored := result.total_unscored - result.unscored:
            what = f"{pluralise(unscored, 'later try', 'later tries')} could not be judged; {estimate_note}"
            advice = "their lines in the folder of tries say why"
            yield run.counts_of(NotJudged).affected.caveat("not_judged_later", what, advice)


class MixedRevisions(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if len(run.result.judge_revisions) > 1:
            what = f"the verdicts come from {describe_judges(run.result)}, which may judge the same answer differently"
            advice = "repeat the command that judged them"
            if run.record.is_generated:
                advice += ", or give the samples to benchmark score"  # a training keeps its verdicts
            elif not run.record.samples_file:  # only lines were read
                advice = "give the samples to benchmark score"
            yield Caveat(MIXED_REVISIONS, what, advice, run.result.total, run.result.samples.total)
