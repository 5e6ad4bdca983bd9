"""Counts the samples of a run that show a sign of trouble. `caveats` turns the counts into messages.

Memory use grows with the problems, not with the samples.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from halo_forge.answers.extract import (
    extract_code,
    is_only_reasoning,
    labelled_language,
    strip_reasoning,
    with_answer_language,
)
from halo_forge.answers.extract.blocks import parse_blocks
from halo_forge.answers.opened_thinking import opened_marks
from halo_forge.results.caveats.answer_faults import WHOLE_PROGRAM_STYLES, AnswerFault, fault_of, is_code_cut
from halo_forge.results.caveats.missing_libraries import missing_library
from halo_forge.types import (
    Anomaly,
    FinishReason,
    Language,
    Outcome,
    Problem,
    Sample,
    SampleForm,
    TestStyle,
    Verdict,
    thinking,
)
from halo_forge.types.episode import Ending, Episode
from halo_forge.types.languages import other_name_pattern
from halo_forge.types.verdict import ErrorCause

# Both capture the module, as in "ModuleNotFoundError: No module named 'numpy'".
_MISSING_FOR_TESTS = re.compile(r".*(?:No module named '|ImportError: there is no )(\w++)(?!\.)")
_MISSING_MODULE = re.compile(
    r"^(?:.*: )?(?:ModuleNotFoundError: No module named '|ImportError: (?:Missing optional dependency '|`Import ))"
    r"([^'.`]+)['`]|ImportError: (\w+) is required for ",  # pandas words it differently for optional imports
    re.MULTILINE,
)
_NEW_TRACEBACK = re.compile(r"(?<!:\n\n)^Traceback \(", re.MULTILINE)  # one that is not chained to the one before it
# How the linkers of C and C++, the compilers of Rust, Go and C#, and Java's launcher report a missing main function.
_NO_MAIN = re.compile(
    r"undefined (reference to `|symbol: )(main|WinMain)\b|error\[E0601\]|function main is undeclared|error CS5001"
    r"|go: no main packages|Error: Main method not found"
)
_UNKNOWN_FENCE = re.compile(rf"^```({other_name_pattern()})\b", re.IGNORECASE | re.MULTILINE)
_MAX_REASON_CHARS = 200
_MAX_REFUSALS = 100  # distinct messages that are counted; each may be unique if it has the request's id
# How an answer in the wrong language can fail. An interpreter notices it only at run time.
_LANGUAGE_FAILURES = (Outcome.COMPILE_ERROR, Outcome.NO_CODE, Outcome.RUNTIME_ERROR)


@dataclass(slots=True)
class Affected:
    """The number of samples that show one symptom, and the ids of their problems."""

    samples: int = 0
    problems: set[str] = field(default_factory=set)

    def add(self, sample: Sample) -> None:
        self.samples += 1
        self.problems.add(sample.problem_id)


@dataclass(slots=True)
class Symptoms:
    """The affected samples for each sign of trouble. A failed sample is counted only under its first cause."""

    not_judged: Affected = field(default_factory=Affected)
    not_judged_reason: str = ""
    needs_one_process: Affected = field(default_factory=Affected)
    missing_for_tests: dict[str, Affected] = field(default_factory=lambda: defaultdict(Affected))
    """samples without a verdict because the problem's own code imports a missing module, by that module"""
    prompt_too_long: Affected = field(default_factory=Affected)
    filtered: Affected = field(default_factory=Affected)
    refused: Counter[tuple[str, bool]] = field(default_factory=Counter)
    """samples that a server refused, by their problem and by whether they passed"""
    refusals: Counter[str] = field(default_factory=Counter)
    """the same samples, by the server's message"""
    only_reasoning: Affected = field(default_factory=Affected)
    only_reasoning_in_full_context: int = 0
    """further such samples, which the context or a server's cap has cut"""
    final_endings: set[Ending | None] = field(default_factory=set)  # of episodes that no higher limit can continue
    no_commands: Affected = field(default_factory=Affected)
    """failed episodes that the model ended without any call"""
    cut: Counter[str] = field(default_factory=Counter)
    """samples that might have passed with more tokens, by their problem"""
    may_have_cut_thinking: bool = False  # whether the token limit may have ended any sample of `only_reasoning`
    cut_off: Affected = field(default_factory=Affected)
    """samples whose code the token limit has cut, unless they would never end"""
    no_main: Affected = field(default_factory=Affected)
    """samples that define functions, where a whole program is needed"""
    no_output: Affected = field(default_factory=Affected)
    """those of the `finished_programs` that failed, and printed nothing"""
    finished_programs: int = 0
    unknown_languages: defaultdict[str, Affected] = field(default_factory=lambda: defaultdict(Affected))
    """failed samples in a language without a judge, by its name"""
    csharp_errors: Affected = field(default_factory=Affected)
    """C# samples that the compiler refused"""
    thinking_opened: Affected = field(default_factory=Affected)
    """samples that close a thinking block without opening one, which means that the chat template opened it"""
    passed_without_thinking: Affected = field(default_factory=Affected)
    """samples that passed without any thinking tags, and may have been cut off"""
    other_languages: dict[tuple[Language, Language], Affected] = field(default_factory=lambda: defaultdict(Affected))
    """by the language of the problem and that of the answer"""
    missing_modules: dict[str, Affected] = field(default_factory=lambda: defaultdict(Affected))
    missing_libraries: dict[str, Affected] = field(default_factory=lambda: defaultdict(Affected))
    """failed samples in languages other than Python, by the library or flag that they lack"""
    models: dict[str, Affected] = field(default_factory=lambda: defaultdict(Affected))
    """by the model that a server's reply names"""
    other_models: dict[str, Affected] = field(default_factory=lambda: defaultdict(Affected))
    anomalies: dict[Anomaly, Affected] = field(default_factory=lambda: defaultdict(Affected))
    """by anomaly, counting both passed and failed samples"""
    answer_faults: dict[AnswerFault, Affected] = field(default_factory=lambda: defaultdict(Affected))
    _text_hashes: dict[str, int | None] = field(default_factory=dict)  # by problem; None if its samples differ

    def add(self, problem: Problem, sample: Sample, verdict: Verdict) -> None:
        """Count a judged sample."""
        if verdict.outcome is Outcome.JUDGE_ERROR:
            self._add_not_judged(sample, verdict)
            return
        self._add_reply(sample, verdict)
        if _has_only_reasoning(sample, verdict):
            self._add_only_reasoning(sample)
            return

        fault = fault_of(problem, sample, verdict)
        if fault is AnswerFault.CHAT_AS_COMPLETION:  # unlike the other faults, it causes no failure
            self.answer_faults[fault].add(sample)
            fault = fault_of(problem, replace(sample, form=SampleForm.SOLUTION), verdict)
        if problem.test_style is TestStyle.OUTPUT and verdict.outcome in (Outcome.ACCEPTED, Outcome.WRONG_ANSWER):
            self.finished_programs += 1
            if verdict.stdout is not None and not verdict.stdout.strip():
                self.no_output.add(sample)
        if not verdict.passed:
            self._add_failure(problem, sample, verdict, fault)

        # Note whether the problem's samples differ. For an episode, compare the replies: many give the same patch.
        written = sample.text if sample.episode is None else _replies(sample.episode)
        if not written or self._text_hashes.setdefault(problem.id, hash(written)) != hash(written):
            self._text_hashes[problem.id] = None

    def has_identical_samples(self, problem: Problem) -> bool:
        """Whether all judged samples of a problem have the same text, which is not empty."""
        return self._text_hashes.get(problem.id) is not None

    def _add_not_judged(self, sample: Sample, verdict: Verdict) -> None:
        self.not_judged.add(sample)
        reason = verdict.detail.strip().partition("\n")[0][:_MAX_REASON_CHARS]
        self.not_judged_reason = min(reason, self.not_judged_reason or reason)  # whatever the order of judging
        if verdict.cause is ErrorCause.NEEDS_ONE_PROCESS:
            self.needs_one_process.add(sample)
        elif verdict.cause is ErrorCause.UNUSABLE_TESTS and (match := _MISSING_FOR_TESTS.match(verdict.detail)):
            self.missing_for_tests[match[1]].add(sample)

    def _add_reply(self, sample: Sample, verdict: Verdict) -> None:
        anomalies = sample.anomalies or ()
        for anomaly in anomalies:
            self.anomalies[anomaly].add(sample)
        steps = () if sample.episode is None else sample.episode.steps
        for model in filter(None, {sample.model, *(step.model for step in steps)}):
            self.models[model].add(sample)
        if sample.model is not None and Anomaly.OTHER_MODEL in anomalies:
            self.other_models[sample.model].add(sample)

        if sample.refusal is not None or sample.finish_reason is FinishReason.REFUSED:
            message = sample.refusal or "its message is not known"  # as for samples from a file
            self.refused[sample.problem_id, verdict.passed] += 1
            if message in self.refusals or len(self.refusals) < _MAX_REFUSALS:
                self.refusals[message] += 1
        if sample.episode is None and not sample.reasoning:  # see `caveats._perhaps_drafts`
            reading = thinking.read(sample.text)
            if opened_marks(reading) is not None:
                self.thinking_opened.add(sample)
            elif reading.marks is None and verdict.passed and not sample.finish_reason.is_complete:
                self.passed_without_thinking.add(sample)

    def _add_only_reasoning(self, sample: Sample) -> None:
        self.cut[sample.problem_id] += sample.finish_reason is FinishReason.LENGTH
        if sample.is_cut_before_limit:
            self.only_reasoning_in_full_context += 1
        else:
            self.only_reasoning.add(sample)
            self.may_have_cut_thinking |= sample.finish_reason is not FinishReason.STOP
        self._text_hashes[sample.problem_id] = None  # the reasoning may be hidden, so equal texts prove nothing

    def _add_failure(self, problem: Problem, sample: Sample, verdict: Verdict, fault: AnswerFault | None) -> None:
        """Count a failed sample under the first cause that explains it, if there is one."""
        may_need_package = _has_crashed(problem, verdict) and may_lack_package(problem, verdict.detail)
        is_compile_error = verdict.outcome is Outcome.COMPILE_ERROR
        if sample.finish_reason is FinishReason.CONTEXT:
            self.prompt_too_long.add(sample)
        elif sample.finish_reason is FinishReason.FILTERED:
            self.filtered.add(sample)
        elif sample.episode is not None and _ended_without_calls(sample.episode):
            self.no_commands.add(sample)
        elif may_need_package and (match := _MISSING_MODULE.search(_NEW_TRACEBACK.split(verdict.detail)[-1])):
            self.missing_modules[match[1] or match[2]].add(sample)
        elif sample.is_cut_before_limit:  # it is among the `anomalies`, and a higher token limit would not help
            self.cut[problem.id] += fault is None and is_code_cut(problem, sample, verdict)
        elif fault is not None:
            self.answer_faults[fault].add(sample)
        elif is_code_cut(problem, sample, verdict):  # a block in the right language may have been next
            self.cut_off.add(sample)
            self.cut[problem.id] += 1
        elif (language := _other_language(problem, sample, verdict)) is not None:
            self.other_languages[problem.language, language].add(sample)
        elif (name := _unknown_language(problem, sample, verdict)) is not None:
            self.unknown_languages[name].add(sample)
        elif not problem.is_tree and (library := missing_library(verdict.detail, sample.text)) is not None:
            self.missing_libraries[library].add(sample)
        elif _lacks_main(problem, sample, verdict):
            self.no_main.add(sample)
        elif is_compile_error and with_answer_language(problem, sample).language is Language.CSHARP:
            self.csharp_errors.add(sample)


def _ended_without_calls(episode: Episode) -> bool:
    return episode.ending is Ending.FINISHED and not any(step.calls for step in episode.steps)


def _has_crashed(problem: Problem, verdict: Verdict) -> bool:
    """A crash in a custom command is a wrong answer. It counts only under $PYTHON, to which ``--python`` applies."""
    uses_python = problem.custom is not None and "PYTHON" in problem.custom.command
    has_exception = re.search(r"^(ModuleNotFound|Import)Error: ", verdict.detail, re.MULTILINE) is not None
    return verdict.outcome is Outcome.RUNTIME_ERROR or (uses_python and has_exception)


def may_lack_package(problem: Problem, error: str) -> bool:
    """Whether installing a package could fix a failed import. It can't if the answer had to write the module."""
    own_modules = {path.removeprefix("src/").partition("/")[0].removesuffix(".py") for path in problem.own_files}
    return not problem.has_all_packages and own_modules.isdisjoint(re.findall(r"No module named '(\w+)", error))


def _has_only_reasoning(sample: Sample, verdict: Verdict) -> bool:
    """Whether a sample failed because the model thought, and never answered."""
    has_other_cause = sample.finish_reason in (FinishReason.CONTEXT, FinishReason.FILTERED, FinishReason.LOOP)
    has_no_answer = sample.episode is None and verdict.outcome is Outcome.NO_CODE
    if not has_no_answer or has_other_cause:
        return False
    is_blank_after_thinking = bool(sample.text.strip()) and not (strip_reasoning(sample.text) or "").strip()
    is_cut = sample.finish_reason is FinishReason.LENGTH  # after the thinking, that is the limit of the answer
    return is_only_reasoning(sample.text) or (is_blank_after_thinking and not is_cut)


def _lacks_main(problem: Problem, sample: Sample, verdict: Verdict) -> bool:
    has_go_main = "func main(" in sample.text  # Go's message is the same if only the name of the package is wrong
    return problem.test_style in WHOLE_PROGRAM_STYLES and not has_go_main and bool(_NO_MAIN.search(verdict.detail))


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


def _unknown_language(problem: Problem, sample: Sample, verdict: Verdict) -> str | None:
    if (
        problem.is_tree
        or verdict.outcome not in _LANGUAGE_FAILURES
        or not (fence := _UNKNOWN_FENCE.search(sample.text))
    ):
        return None
    return None if labelled_language(sample.text, problem.language) is problem.language else fence[1].lower()


def by_frequency[Key](groups: Mapping[Key, Affected]) -> list[tuple[Key, Affected]]:
    """The items of `groups`, with the most affected samples first. Ties go by key, not by the order of judging."""
    return sorted(groups.items(), key=lambda item: (-item[1].samples, item[0]))


def _replies(episode: Episode) -> str:
    """What the model wrote in an episode, without the parts that vary anyway: ids, token counts and command output."""
    return "".join(repr((step.reasoning, step.text, [call.shown for call in step.calls])) for step in episode.steps)
