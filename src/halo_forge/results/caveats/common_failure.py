"""Gives advice if nearly all samples have one cause, which may be the set-up, or a habit of the model."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field

from halo_forge.advice import Option, advice_in, say
from halo_forge.answers.extract import with_answer_language
from halo_forge.results.causes.naming import WRONG_VALUE, is_only_outcome, without_names
from halo_forge.results.caveats.answer_faults import is_code_cut
from halo_forge.results.caveats.base import Affected, by_frequency
from halo_forge.results.schema import CommonFailure
from halo_forge.types import Anomaly, FinishReason, Language, Match, Outcome, Problem, Sample, Verdict
from halo_forge.types.project import NO_CHANGE
from halo_forge.verifiers.missing_modules import may_lack_package

_MIN_SHARE = 0.9  # fraction of the judged samples that must fail for the same reason
_MIN_SAMPLES = 3
_MAX_REASONS = 1000  # a reason that nearly all samples share will appear before this limit is reached
_SCRIPTS = tuple(language for language in Language if language.info.is_interpreted)
_GENERATION_OPTIONS = tuple(map(Option, ("prompt_style", "stop", "agent_format", "max_tokens")))  # `score` lacks them


@dataclass(slots=True)
class FailureReasons:
    """Collects verdicts and finds the reason that most failures share."""

    _samples: int = 0
    # These are by the reason without its names.
    _affected: dict[str, Affected] = field(default_factory=lambda: defaultdict(Affected))
    _advice: dict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    _wording: dict[str, str] = field(default_factory=dict)  # with the names, if all samples have the same

    def add(self, problem: Problem, sample: Sample, verdict: Verdict, cause: str | None) -> None:
        self._samples += 1
        if cause is None:
            return
        reason, advice = next(_reasons(problem, sample, verdict, cause), ("", ""))
        key = without_names(reason)
        if reason and (key in self._affected or len(self._affected) < _MAX_REASONS):
            self._affected[key].add(sample)
            self._advice[key][advice] += 1
            self._wording[key] = reason if self._wording.get(key, reason) == reason else key

    def most_common(self, *, has_options: bool = True) -> CommonFailure | None:
        """The reason for which nearly all samples failed, if any. Advice names sampling options if `has_options`."""
        if not self._affected:
            return None
        key, top = by_frequency(self._affected)[0]
        if top.samples < max(_MIN_SAMPLES, _MIN_SHARE * self._samples) or len(top.problems) < 2:
            return None
        advice = max(sorted(self._advice[key]), key=self._advice[key].__getitem__)  # that for most of the samples
        reason = self._wording[key]
        if not has_options and ("max_tokens" in advice or any(one in _GENERATION_OPTIONS for one in advice_in(advice))):
            advice = "read some answers, and check the prompts and settings with which they were generated"
        return CommonFailure(samples=top.samples, problems=len(top.problems), reason=reason, advice=advice)


def _reasons(problem: Problem, sample: Sample, verdict: Verdict, cause: str) -> Iterator[tuple[str, str]]:
    """Yield (reason, advice) pairs for a failure, best first. Yields nothing if only the model is at fault."""
    outcome = verdict.outcome
    is_context_full = Anomaly.CONTEXT_FULL in (sample.anomalies or ())
    if sample.finish_reason is FinishReason.CONTEXT:
        yield "the prompt does not fit the model", "take a model with a longer context, or a shorter prompt"
    if sample.finish_reason in (FinishReason.REFUSED, FinishReason.FILTERED) or is_context_full:
        yield "the server refused, filtered or cut off the answer", "follow the advice of the caveat about that"
    if outcome is Outcome.NO_CODE and sample.episode is not None:
        yield (
            NO_CHANGE,
            say("read some episodes in the HTML report; without an agent program, try another [[--agent-format]]"),
        )
    if outcome is Outcome.NO_CODE and verdict.detail.startswith(NO_CHANGE):
        yield NO_CHANGE, "see in a few samples which files their patches change, if any"
    may_be_cut = outcome in (Outcome.NO_CODE, Outcome.COMPILE_ERROR) and is_only_outcome(cause)
    if may_be_cut and is_code_cut(problem, sample, verdict):
        more_tokens = _more("max_tokens", problem.sampling.max_tokens)
        yield "the answer was cut at the token limit, and is no whole program", say("unless it loops, ", more_tokens)
    if not sample.text.strip():
        yield (
            "the answer is empty",
            say("see whether the model's template, ", _prompt_option(problem), " and [[--stop]] are right"),
        )
    if outcome is Outcome.TIME_LIMIT:
        more_time = _more("time_limit", problem.limits.cpu_s)
        yield (
            "the program ran out of time",
            say("see whether programs wait for input that never comes; else ", more_time),
        )
    if outcome is Outcome.MEMORY_LIMIT:
        yield "the program ran out of memory", _more("memory_limit", problem.limits.memory_mb)
    if outcome is Outcome.NO_CODE:
        yield (
            "there is no code in the answer",
            say("check that the prompt asks for code, and that [[--prompt-style]] is right"),
        )
    if outcome is Outcome.BAD_EDIT:
        yield "the edit cannot be applied", "see in a few samples whether they name the files as asked"
    if outcome is Outcome.OUTPUT_LIMIT:
        yield "the program printed too much", "see in a few samples what they print"
    if cause.startswith("ModuleNotFoundError") and problem.has_all_packages:
        return
    if cause == WRONG_VALUE:
        yield from _near_miss_reasons(problem, verdict)
    elif not is_only_outcome(cause):
        yield cause, _advice(cause, problem, sample, outcome)


def _more(key: str, own_limit: float | None) -> str:
    """How to raise a limit. An option does not override a problem's own limit."""
    return say(f"give more with [[--{key}]]") if own_limit is None else f"raise the problems' own {key}"


def _prompt_option(problem: Problem) -> str:
    return say("[[--prompt-style]]") if problem.suffix is None else say("[[--fim-template]]")


def _advice(cause: str, problem: Problem, sample: Sample, outcome: Outcome) -> str:
    if cause.startswith("ModuleNotFoundError") and "is not a package" not in cause and may_lack_package(problem, cause):
        return say("run the programs in an environment that has it: [[--python ENV]] (see halo-forge manual sandbox)")
    if outcome is not Outcome.COMPILE_ERROR:
        return "check that the prompt asks for what the tests call and a sandbox allows (see halo-forge manual sandbox)"
    if with_answer_language(problem, sample).language in _SCRIPTS:  # no library or flag helps a script to parse
        suspect = (
            say("[[--stop]] or ", _prompt_option(problem))
            if sample.episode is None
            else "the agent's way of writing files"
        )
        return say("read some answers, and see whether ", suspect, " leaves the code incomplete")
    if "cannot find package" in cause:  # Go; a small model often invents packages
        return "only Go's standard library is there; read some answers, and see whether the model invents imports"
    return "see whether the compiler lacks a header, a library or a flag, or the prompt says too little"


def _near_miss_reasons(problem: Problem, verdict: Verdict) -> Iterator[tuple[str, str]]:
    if verdict.case is None or verdict.stdout is None or verdict.case > len(problem.cases):
        return
    if problem.checker is not None or problem.interactor is not None:  # the expected output does not decide
        return
    case = problem.cases[verdict.case - 1]
    expected, actual = case.expected_output.casefold().split(), verdict.stdout.casefold().split()
    if expected == actual:
        comparison = case.comparison or problem.comparison
        has_other_case = comparison.case_sensitive and case.expected_output.split() != verdict.stdout.split()
        end = "" if comparison.match is Match.EXACT else None  # otherwise white space at the end does not count
        has_other_space = case.expected_output.casefold().rstrip(end) != verdict.stdout.casefold().rstrip(end)
        with_case = "upper and lower case, and white space" if has_other_space else "upper and lower case"
        what = with_case if has_other_case else "white space"
        yield f"the output is right but for {what}", "say in the prompt how to write it, or correct what is expected"
    elif expected in (actual[: len(expected)], actual[-len(expected) :]):  # the output starts or ends with it
        yield "the output has more in it than is expected", "say in the prompt that nothing else is to be printed"
