"""Detects that nearly all samples failed for the same reason, which may be the set-up, or a habit of the model."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import chain

from halo_forge.answers.extract import with_answer_language
from halo_forge.errors import option_of
from halo_forge.results.caveats.answer_faults import is_code_cut
from halo_forge.results.caveats.base import Affected, by_frequency
from halo_forge.results.schema import CommonFailure
from halo_forge.types import Anomaly, FinishReason, Language, Match, Outcome, Problem, Sample, Verdict
from halo_forge.types.project import NO_CHANGE
from halo_forge.verifiers.missing_modules import may_lack_package

_MIN_SHARE = 0.9  # fraction of the judged samples that must fail for the same reason
_MIN_SAMPLES = 3
_MAX_REASONS = 1000  # a reason that nearly all samples share will appear before this limit is reached
_MAX_REASON_CHARS = 200
_SCRIPTS = tuple(language for language in Language if language.info.is_interpreted)
_QUOTED_TEXT = re.compile(r"'[^']*'|\"[^\"]*\"|‘[^’]*’|`[^`']*[`']")  # 'x', "x", and a compiler's ‘x’, `x' or `x`
_BARE_NAME = r"[\w$]+(?=\(\)| is not defined| is not a function|: command not found)|(?<=undefined: )\w+"
_NAME_OR_NUMBER = re.compile(
    rf"[^\s'\"‘`]*[./]\w[^\s'\"‘`]*|{_BARE_NAME}|\d+"
)  # paths, names without quotes, and numbers
_EXCEPTION_TYPE = re.compile(r"\.\w*(?:Error|Exception)\b|instance of '.*")  # in a dotted name, or as C++ quotes it
_UNINFORMATIVE_LINE = re.compile(  # a line that says where, and not why
    r"\s|$|.*[:,]$|# "  # an indented or empty line, "Traceback (…):" or "# package"
    r"|\S+:\d+($|:   )"  # "main.js:1" or "a.h:1:2:   required from …"
    r"|(\S+ )?(?i:warning|note|notice|deprecated):"  # a compiler, a linker or PHP continues after such a line
    r"|\S+ \w+Warning:"  # so do Python and Node after "main.py:2: UserWarning:"
    r"|FAIL(\t.*)?$"  # go's closing status, such as "[setup failed]"
    r"|(exit status \d+|ended by SIGABRT)$|\d+ of \d+ tests? did not pass|.*: (failed|did not run)$"
)
# "KeyError: 1" in any line, also after the name of a test or pytest's "E"
_EXCEPTION = re.compile(
    r"^(?:\S+: |E +)??([\w.]*(?:Error|Exception|StopIteration)(?: \[\w+\])?(?::.*)?)$", re.MULTILINE
)
# The line in which a runtime says why it crashed: Java, Go, PHP and C++ start it so; Node and Rust say where above it
_CRASH_STARTS = 'Exception in thread "|panic: |[Ff]atal error: |terminate called '
_CRASH_PLACE = r"[ \t]*\^+\n?|thread '.* panicked at .*:"
_CRASH = re.compile(rf"^(?:(?={_CRASH_STARTS})|(?:{_CRASH_PLACE})\n)(\S.*)", re.MULTILINE)
_GROUP_MARGIN = re.compile(r"^ +\| ", re.MULTILINE)  # before each line of an ExceptionGroup's traceback
_ERROR_WITH_LIST = re.compile(r"^\S+:\d+:\d+: \w.*(?=:$)", re.MULTILINE)  # "a.go:2:8: cannot find … in any of:"
_BEFORE_REASON = re.compile(  # an error that Python has handled, Java's wrapper of one, or the number of a case
    r"(?s)\A(?:.*another exception occurred:|.*?ExceptionInInitializerError\n.*?Caused by: |(?:case|test) \d+ of \d+: )"
)
_GENERATION_SETTING = re.compile(r"--prompt-style|--stop|--agent-format|max[-_]tokens")  # not in `benchmark score`


@dataclass(slots=True)
class FailureReasons:
    """Collects verdicts and finds the reason that most failures share."""

    _samples: int = 0
    _affected: dict[str, Affected] = field(default_factory=lambda: defaultdict(Affected))  # by normalized reason
    _advice: dict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))  # by normalized reason
    _shared: dict[str, list[str]] = field(default_factory=dict)  # by normalized reason: the pieces that all have

    def add(self, problem: Problem, sample: Sample, verdict: Verdict) -> None:
        self._samples += 1
        reason, advice = next(_reasons(problem, sample, verdict), ("", ""))
        if not reason:
            return
        key = _normalized(reason, problem.entry_point)
        if key in self._affected or len(self._affected) < _MAX_REASONS:
            self._affected[key].add(sample)
            self._advice[key][advice] += 1
            pieces = _pieces(reason, problem.entry_point)
            self._shared[key] = _in_common(self._shared.get(key, pieces), pieces)

    def most_common(self, *, has_options: bool = True) -> CommonFailure | None:
        """The reason for which nearly all samples failed, if any. Advice names sampling options if `has_options`."""
        if not self._affected:
            return None
        key, top = by_frequency(self._affected)[0]
        if top.samples < max(_MIN_SAMPLES, _MIN_SHARE * self._samples) or len(top.problems) < 2:
            return None
        advice = max(sorted(self._advice[key]), key=self._advice[key].__getitem__)  # that for most of the samples
        reason = "".join(self._shared[key])
        if not has_options and _GENERATION_SETTING.search(advice):
            advice = "read some answers, and check the prompts and settings with which they were generated"
        return CommonFailure(samples=top.samples, problems=len(top.problems), reason=reason, advice=advice)


def _reasons(problem: Problem, sample: Sample, verdict: Verdict) -> Iterator[tuple[str, str]]:
    """Yield (reason, advice) pairs for a failure, best first. Yields nothing if only the model is at fault."""
    outcome = verdict.outcome
    is_context_full = Anomaly.CONTEXT_FULL in (sample.anomalies or ())
    if verdict.passed:
        return
    if sample.finish_reason is FinishReason.CONTEXT:
        yield "the prompt does not fit the model", "take a model with a longer context, or a shorter prompt"
    if sample.finish_reason in (FinishReason.REFUSED, FinishReason.FILTERED) or is_context_full:
        yield "the server refused, filtered or cut off the answer", "follow the advice of the caveat about that"
    if outcome is Outcome.NO_CODE and sample.episode is not None:
        yield NO_CHANGE, "read some episodes in the HTML report; without an agent program, try another --agent-format"
    if outcome is Outcome.NO_CODE and verdict.detail.startswith(NO_CHANGE):
        yield NO_CHANGE, "see in a few samples which files their patches change, if any"
    if outcome in (Outcome.NO_CODE, Outcome.COMPILE_ERROR) and is_code_cut(problem, sample, verdict):
        more_tokens = _more("max_tokens", problem.sampling.max_tokens)
        yield "the answer was cut at the token limit, and is no whole program", f"unless it loops, {more_tokens}"
    if not sample.text.strip():
        yield "the answer is empty", f"see whether the model's template, {_prompt_option(problem)} and --stop are right"
    if outcome is Outcome.TIME_LIMIT:
        more_time = _more("time_limit", problem.limits.cpu_s)
        yield "the program ran out of time", f"see whether programs wait for input that never comes; else {more_time}"
    if outcome is Outcome.MEMORY_LIMIT:
        yield "the program ran out of memory", _more("memory_limit", problem.limits.memory_mb)
    if outcome is Outcome.NO_CODE:
        yield "there is no code in the answer", "check that the prompt asks for code, and that --prompt-style is right"
    if outcome is Outcome.BAD_EDIT:
        yield "the edit cannot be applied", "see in a few samples whether they name the files as asked"
    if outcome is Outcome.OUTPUT_LIMIT:
        yield "the program printed too much", "see in a few samples what they print"
    line = first_reason(verdict.detail)
    if line.startswith("ModuleNotFoundError") and problem.has_all_packages:
        return
    if outcome is Outcome.WRONG_ANSWER and not line.startswith("NameError"):  # a NameError: the function is missing
        yield from _near_miss_reasons(problem, verdict)
    elif line:
        yield line, _advice(line, problem, sample, outcome)


def _more(key: str, own_limit: float | None) -> str:
    """How to raise a limit. An option does not override a problem's own limit."""
    return f"give more with {option_of(key)}" if own_limit is None else f"raise the problems' own {key}"


def _prompt_option(problem: Problem) -> str:
    return "--prompt-style" if problem.suffix is None else "--fim-template"


def first_reason(detail: str) -> str:
    """The line of a verdict's detail that says why the sample failed; empty if there is none."""
    detail = _BEFORE_REASON.sub("", detail)
    tracebacks = detail.split("Traceback (most recent call last):")[1:]
    traceback = tracebacks[-1] if tracebacks else ""  # earlier ones are of errors that the program has handled
    exceptions = _EXCEPTION.findall(detail)
    if detail.startswith(("exit status", "ended by SIGABRT")):  # else a test's error is first
        crash = _GROUP_MARGIN.sub("", traceback)
        exceptions = _EXCEPTION.findall(crash) if crash else _CRASH.findall(detail) or exceptions
    lines = (line for line in (traceback or detail).splitlines() if not _UNINFORMATIVE_LINE.match(line))
    headings = (match[0] for match in _ERROR_WITH_LIST.finditer(detail))
    return next(chain(exceptions, lines, headings), "").strip()[:_MAX_REASON_CHARS]


def _advice(line: str, problem: Problem, sample: Sample, outcome: Outcome) -> str:
    if line.startswith("ModuleNotFoundError") and "is not a package" not in line and may_lack_package(problem, line):
        return "run the programs in an environment that has it: --python ENV (see halo-forge manual sandbox)"
    if outcome is not Outcome.COMPILE_ERROR:
        return "check that the prompt asks for what the tests call and a sandbox allows (see halo-forge manual sandbox)"
    if with_answer_language(problem, sample).language in _SCRIPTS:  # no library or flag helps a script to parse
        cause = f"--stop or {_prompt_option(problem)}" if sample.episode is None else "the agent's way of writing files"
        return f"read some answers, and see whether {cause} leaves the code incomplete"
    if "cannot find package" in line:  # Go; a small model often invents packages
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


def _pieces(reason: str, entry_point: str | None) -> list[str]:
    """The reason, split so that every second piece is a name, a number or a quoted text."""
    name = "" if entry_point is None else rf"|\b{re.escape(entry_point)}\b"
    return re.split(f"({_QUOTED_TEXT.pattern}|{_NAME_OR_NUMBER.pattern}{name})", reason)


def _in_common(pieces: list[str], others: list[str]) -> list[str]:
    return [piece if piece == other else "…" for piece, other in zip(pieces, others, strict=True)]


def _normalized(reason: str, entry_point: str | None) -> str:
    """The reason without names and numbers, so that it is equal for different programs. An exception's type stays."""
    return repr((_pieces(reason, entry_point)[::2], _EXCEPTION_TYPE.findall(reason)))
