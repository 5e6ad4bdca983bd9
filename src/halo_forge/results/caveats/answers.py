"""The caveats about answers that have the wrong form, which usually comes from the prompts."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace

from halo_forge.advice import say
from halo_forge.answers.extract import extract_code, labelled_language, strip_reasoning
from halo_forge.answers.extract.blocks import parse_blocks
from halo_forge.answers.opened_thinking import OpeningEvidence, may_be_draft
from halo_forge.errors import pluralise
from halo_forge.results.caveats import answer_faults
from halo_forge.results.caveats.answer_faults import WHOLE_PROGRAM_STYLES, AnswerFault, fault_of
from halo_forge.results.caveats.base import MAX_LISTED, Check, GroupedCheck, Judged, JudgedRun, by_frequency
from halo_forge.results.caveats.limits import has_only_reasoning
from halo_forge.types import Caveat, Language, Outcome, Problem, Sample, SampleForm, TestStyle, Verdict
from halo_forge.types.languages import other_name_pattern

_NEARLY_ALL = 0.7  # of the programs. Some answers print their own examples
# How the linkers of C and C++, the compilers of Rust, Go and C#, and Java's launcher report a missing main function.
_NO_MAIN = re.compile(
    r"undefined (reference to `|symbol: )(main|WinMain)\b|error\[E0601\]|function main is undeclared|error CS5001"
    r"|go: no main packages|Error: Main method not found"
)
_UNKNOWN_FENCE = re.compile(rf"^```({other_name_pattern()})\b", re.IGNORECASE | re.MULTILINE)
# How an answer in the wrong language can fail. An interpreter notices it only at run time.
_LANGUAGE_FAILURES = (Outcome.COMPILE_ERROR, Outcome.NO_CODE, Outcome.RUNTIME_ERROR)


class PerhapsDrafts(Check):
    """Warn if samples may have passed with draft code from a reasoning model's thinking that was cut off.

    If the chat template supplies the opening ``<think>``, truncated reasoning has no tags and looks like an answer.
    A run corrects that itself if its samples show it, so `perhaps_drafts` is left to merges and trainings.
    """

    def __init__(self) -> None:
        super().__init__()
        self._evidence = OpeningEvidence()

    def note(self, judged: Judged) -> None:
        self._evidence.add_sample(judged.sample)
        if judged.verdict.passed and may_be_draft(judged.sample):
            self.affected.add(judged.sample)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        drafts, opened = self.affected, self._evidence.opened.total()
        if not (drafts.samples and opened):
            return

        others = pluralise(opened, "sample has", "samples have")
        what = f"{run.share(drafts)} passed without a </think>, while {others} one and no <think>; "
        what += "if they were cut off while thinking, a draft passed"
        if self._evidence.opening is not None and run.record.may_have_opened_thinking:
            yield drafts.caveat("perhaps_drafts", what, "judge them again with benchmark update or benchmark score")
        else:
            advice = "if the chat template writes the <think>, give the samples to benchmark score --thinking-opened"
            yield drafts.caveat("stray_end_marks", what, advice)


class AnswerFaults(GroupedCheck[AnswerFault]):
    """Warn of the faults that are frequent enough to point to the set-up."""

    def note(self, judged: Judged) -> None:
        """Find the fault, which the causes of failures rely on."""
        problem, sample, verdict = judged.problem, judged.sample, judged.verdict
        if has_only_reasoning(sample, verdict):
            return
        judged.fault = fault_of(problem, sample, verdict)
        if judged.fault is AnswerFault.CHAT_AS_COMPLETION:  # unlike the other faults, it causes no failure
            self.groups[judged.fault].add(sample)
            judged.fault = fault_of(problem, replace(sample, form=SampleForm.SOLUTION), verdict)

    def group_of(self, judged: Judged) -> AnswerFault | None:
        return judged.fault

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        min_samples = max(answer_faults.MIN_SAMPLES, answer_faults.MIN_SHARE * run.result.samples.total)
        for fault, affected in by_frequency(self.groups):
            if affected.samples >= min_samples:
                what = f"{run.share(affected)} {answer_faults.DESCRIPTIONS[fault]}"
                if fault is AnswerFault.CHAT_AS_COMPLETION and not run.record.protocol:
                    what += ", so their code blocks were judged"
                yield affected.caveat(fault.value, what, answer_faults.remedy(fault, run.result))


class OtherLanguage(GroupedCheck[tuple[Language, Language]]):
    def group_of(self, judged: Judged) -> tuple[Language, Language] | None:
        """The language of the problem, and that of the answer."""
        answered = _other_language(judged.problem, judged.sample, judged.verdict)
        return None if answered is None else (judged.problem.language, answered)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        for (expected, answered), affected in by_frequency(self.groups)[:MAX_LISTED]:
            what = f"{run.share(affected)} answered in {answered.info.title}, and failed as {expected.info.title}"
            advice = (
                f"set the problem's 'language' if {answered.info.title} is meant, or name the language in the prompt"
            )
            yield affected.caveat("other_language", what, advice)


def _other_language(problem: Problem, sample: Sample, verdict: Verdict) -> Language | None:
    """The language of an answer that failed because it is in the wrong language; otherwise ``None``."""
    if problem.any_language or sample.form is not SampleForm.SOLUTION or verdict.outcome not in _LANGUAGE_FAILURES:
        return None
    language = labelled_language(sample.text, problem.language)
    if problem.is_tree or language in (None, problem.language, problem.language.info.close_to):  # a tree may mix them
        return None
    blocks, _ = parse_blocks(strip_reasoning(sample.text) or "", problem.language)
    has_unlabelled_program = any(block.tag is None and extract_code(block.code, problem.language) for block in blocks)
    return None if has_unlabelled_program else language


class UnknownLanguage(GroupedCheck[str]):
    def group_of(self, judged: Judged) -> str | None:
        problem, text = judged.problem, judged.sample.text
        if problem.is_tree or judged.verdict.outcome not in _LANGUAGE_FAILURES:
            return None
        if (fence := _UNKNOWN_FENCE.search(text)) is None:
            return None
        return None if labelled_language(text, problem.language) is problem.language else fence[1].lower()

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        for name, affected in by_frequency(self.groups)[:MAX_LISTED]:
            what = f"{run.share(affected)} answered in {name}, which halo-forge cannot judge, and failed"
            yield affected.caveat("other_language", what, "name the language in the prompt, or add a 'command'")


class NoOutput(Check):
    def __init__(self) -> None:
        super().__init__()
        self._finished_programs = 0

    def note(self, judged: Judged) -> None:
        verdict = judged.verdict
        has_finished = verdict.outcome in (Outcome.ACCEPTED, Outcome.WRONG_ANSWER)
        if has_finished and judged.problem.test_style is TestStyle.OUTPUT:
            self._finished_programs += 1
            if verdict.stdout is not None and not verdict.stdout.strip():
                self.affected.add(judged.sample)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        affected = self.affected
        if affected.samples > 1 and affected.samples >= _NEARLY_ALL * self._finished_programs:
            what = f"{run.share(affected)} printed nothing, although the cases are standard input and output"
            advice = say("if they are the arguments of a function, name it with [[--key entry_point=KEY]]")
            yield affected.caveat("no_output", what, advice)


class NoMain(Check):
    def explains(self, judged: Judged) -> bool:
        has_go_main = "func main(" in judged.sample.text  # Go says the same if only the package's name is wrong
        needs_program = judged.problem.test_style in WHOLE_PROGRAM_STYLES
        return needs_program and not has_go_main and bool(_NO_MAIN.search(judged.verdict.detail))

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            what = f"{run.share(affected)} failed because there is no main function"
            advice = "ask for a whole program in the prompt, or give the problem 'tests' whose main calls the function"
            yield affected.caveat("no_main", what, advice)
