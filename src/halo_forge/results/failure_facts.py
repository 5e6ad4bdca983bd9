"""Finds facts that may explain why an episode failed, such as a repeated command. No model is asked, nothing is run.

A fact is an observation, not a cause: `count_facts` therefore counts it among the passed episodes too.
benchmarks/reports/view.py has the rule by which the facts were chosen.

In 500 published episodes, breaking tests and changing other files than the reference were clearly more frequent among
the failures. Trying the network, changing nothing and repeating a command were not. They are kept because they point to
a fault of the set-up.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import zip_longest

from halo_forge._util.text import NO_NETWORK
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.problems.references import changed_files
from halo_forge.types import Outcome, Sample, SampleForm, Verdict
from halo_forge.types.episode import Call, Ending, Step
from halo_forge.types.plan import total
from halo_forge.verifiers.frameworks.messages import MAX_NAMED

_MIN_REPEATS = 3
_MAX_COMMAND_CHARS = 200  # characters that an outline keeps of the last command
_FAILED_TEST = re.compile(r"^(.+): (?:failed|skipped|did not run)$", re.MULTILINE)  # "test_a.py::test_x: failed"
# A heuristic for the usual commands. It matches "pip install x" and "curl https://…", but not "pip install .".
_DOWNLOAD = re.compile(
    r"""(?:^|[;&|(])[ \t]*+  # the start of a command, and then its prefixes and its folder
    (?:(?:if|then|elif|else|while|until|do|[!{]|\w+=\S*+|timeout[ ]\w+|conda[ ]run(?:[ ]-n[ ]\S+)?
        |(?:sudo|env|time|nohup|xargs|uv|\S{0,300}python[\d.]*)(?:[ ]-\w+){0,3})[ ]+){0,6} (?:\S{0,300}/)?
    (?: pip[\d.x]*[ ]+(?:-\S+[ ]+){0,3}(?:install|download)
        (?!(?:[ ]-(?:[qvU]+|-no-\S+|-editable|-force-reinstall|-upgrade|-user|-quiet)){0,5}[ ]/  # unless local
          |[^;&|\n]*(?:--no-index|--help|[ ]-e[ .](?!git\+)|[ ][^\s:]+\.whl
            |(?<!-[crt])(?<!--target)(?<!--constraint)(?<!--requirement)[ ]['"]?\.))
      | (?:apt|apt-get|apk|yum|dnf|conda|(?:micro)?mamba|uv|poetry|pipenv|pdm|p?npm|yarn|cargo|gem|bundle|composer
          |go(?:[ ]mod)?)[ ]+(?:-\S+[ ]+){0,3}
        (?:install|update|add|require|sync|tidy|get|fetch|download|c?i)\b
        (?![ ]\.|[^;&|\n]*--(?:offline|local|list|path|help))
      | (?:curl|wget|git[ ]+clone)(?![^;&|\n]{0,300}(?:[ '"@]|//)(?:localhost|127\.|0\.0\.0\.0|\[::1\]))
        [ ][^;&|\n]{0,300}?(?:(?:https?|ftp|git|ssh)://|git@|(?<![^\s'"])[\w.-]+\.(?:com|org|net)(?![\w.]))
      | git[ ]+(?:-C[ ]\S+[ ]+)?(?:fetch|pull|ls-remote)\b
    )""",
    re.MULTILINE | re.VERBOSE,
)
_SHELL_TEXT = re.compile(  # the parts of a script that are not searched for commands
    r"""\\(?s:.)|(?<!\S)\#.*  # an escaped character, or a comment
    | (?P<string>'[^']*'|"[^"\\]*(?:\\(?s:.)[^"\\]*)*")
    | (?<!<)<<-?[ ]*['"\\]?(?P<tag>[^\W\d][\w-]*)(?P<rest>.*)(?s:\n.*?(?:^\t*(?P=tag)$|\Z))?  # a here-document""",
    re.MULTILINE | re.VERBOSE,
)


class Fact(StrEnum):
    """Something that an episode did."""

    REPEATED = "repeated"  # several steps in a row had the same commands and outputs
    NO_CHANGE = "no_change"  # the final diff or file is empty
    OTHER_FILES = "other_files"  # the diff changes files, but none that the reference changes
    BROKE_TESTS = "broke_tests"  # a test that passed before the change does not pass
    NETWORK = "network"  # a command looks like a download, or fails with a network error


@dataclass(frozen=True, slots=True)
class EpisodeOutline:
    """A summary of an episode for tables. Its size does not depend on the length of the transcript.

    Attributes:
        seconds: the total duration of the steps; ``None`` unless every step has a duration.
        files: the changed files; ``None`` if the answer is not a patch.
        facts: whether each fact is true. A fact that can't be known for this episode is left out.
        first_steps: for the true facts that happen in a step, the number of the first such step, from 1.
    """

    steps: int
    ending: Ending | None
    prompt_tokens: int | None
    n_tokens: int | None
    seconds: float | None
    last_command: str | None
    files: tuple[str, ...] | None
    facts: Mapping[Fact, bool]
    first_steps: Mapping[Fact, int]


@dataclass(slots=True)
class FactCount:
    """How often a fact holds: in `failed` of `of_failed` failed episodes, and `passed` of `of_passed` passed ones."""

    failed: int = 0
    of_failed: int = 0
    passed: int = 0
    of_passed: int = 0

    @property
    def occurs(self) -> bool:
        """Whether any episode has the fact."""
        return bool(self.failed or self.passed)


def outline_of(sample: Sample, verdict: Verdict | None, problem: StoredProblem | None) -> EpisodeOutline | None:
    """The outline of a sample's episode; ``None`` if it has none. `verdict` is ``None`` until the sample is judged."""
    if sample.episode is None:
        return None
    steps, ending = sample.episode.steps, sample.episode.ending
    first_step_by_fact = {Fact.REPEATED: _first_repetition(steps), Fact.NETWORK: _first_download(steps)}
    facts: dict[Fact, bool | None] = {fact: number is not None for fact, number in first_step_by_fact.items()}
    files = None
    if ending is not None:  # otherwise no answer was collected
        files = changed_files(sample.text) if sample.form is SampleForm.PATCH else None
        facts[Fact.NO_CHANGE] = not sample.text.strip()
        facts[Fact.OTHER_FILES] = _misses_reference_files(sample, files, problem)
        facts[Fact.BROKE_TESTS] = _has_broken_tests(verdict, problem)
    last_command = next((step.last_command for step in reversed(steps) if step.calls), None)
    return EpisodeOutline(
        steps=len(steps),
        ending=ending,
        prompt_tokens=sample.prompt_tokens,
        n_tokens=sample.n_tokens,
        seconds=total(step.duration_s for step in steps) if steps else None,
        last_command=None if last_command is None else last_command[:_MAX_COMMAND_CHARS],
        files=None if files is None else tuple(files),
        facts={fact: is_true for fact in Fact if (is_true := facts.get(fact)) is not None},
        first_steps={fact: number for fact, number in first_step_by_fact.items() if number is not None},
    )


def count_facts(episodes: Iterable[tuple[EpisodeOutline, Verdict]]) -> dict[Fact, FactCount]:
    """The counts of the facts that can be known for some episode. Episodes that could not be judged are left out."""
    counts = {fact: FactCount() for fact in Fact}
    for outline, verdict in episodes:
        if verdict.outcome is Outcome.JUDGE_ERROR:
            continue
        for fact, is_true in outline.facts.items():
            count = counts[fact]
            if verdict.passed:
                count.passed += is_true
                count.of_passed += 1
            else:
                count.failed += is_true
                count.of_failed += 1
    return {fact: count for fact, count in counts.items() if count.of_failed or count.of_passed}


def _first_repetition(steps: Sequence[Step]) -> int | None:
    """The step at which the same commands first got the same outputs `_MIN_REPEATS` times in a row."""
    recent: deque[list[tuple[str, str | None]]] = deque(maxlen=_MIN_REPEATS)
    for number, step in enumerate(steps, 1):
        recent.append([(call.shown, call.output) for call in step.calls])
        if step.calls and recent.count(recent[-1]) == _MIN_REPEATS:
            return number
    return None


def _first_download(steps: Sequence[Step]) -> int | None:
    return next((number for number, step in enumerate(steps, 1) if any(map(_uses_network, step.calls))), None)


def _uses_network(call: Call) -> bool:
    # A successful command may print a source file with the error text, and an agent program reports no exit status.
    if call.tool is None and call.exit_code != 0 and call.output and NO_NETWORK.search(call.output):
        return True
    return _DOWNLOAD.search(_SHELL_TEXT.sub(_as_plain_words, call.command)) is not None


def _as_plain_words(text: re.Match[str]) -> str:
    """What replaces a match of `_SHELL_TEXT`. A string keeps its words, since they may be a path or a URL."""
    return re.sub(r"[;&|(\n]", " ", text["string"]) if text["string"] else text["rest"] or " "


def _misses_reference_files(sample: Sample, files: Sequence[str] | None, problem: StoredProblem | None) -> bool | None:
    if problem is None or not problem.reference_files or files is None:
        return None
    if not files:
        return None if sample.text.strip() else False  # a submitted patch may not be in git's format
    return set(files).isdisjoint(problem.reference_files)


def failed_tests(verdict: Verdict) -> list[str]:
    """The names of a project's tests that did not pass, as far as the verdict has them."""
    failures = (verdict.tests_total or 0) - (verdict.tests_passed or 0)
    intact_detail = verdict.detail.partition("\n[…]\n")[0]  # a long detail has lost its middle
    return _FAILED_TEST.findall(intact_detail)[: min(failures, MAX_NAMED)]  # the runner's own output follows the names


def failure_messages(verdict: Verdict) -> dict[str, str]:
    """The test runner's message for each of the `failed_tests`, or else only its status."""
    messages = dict.fromkeys(failed_tests(verdict), "")
    headings = [heading for heading in _FAILED_TEST.finditer(verdict.detail) if heading[1] in messages]
    for heading, following in zip_longest(headings, headings[1:]):
        text = verdict.detail[heading.end() : following.start() if following else None]
        if len(messages) > 1:  # what follows a gap may belong to another test
            text = text.partition("\n[…]\n")[0]
        messages[heading[1]] = text.strip("\n") or heading[0].rpartition(": ")[2]
    return messages


def _has_broken_tests(verdict: Verdict | None, problem: StoredProblem | None) -> bool | None:
    """Whether a test that passed before the change now fails. This is only known for SWE-bench and for commits."""
    if verdict is None or problem is None or not problem.tests_to_fix:
        return None
    if verdict.outcome in (Outcome.ACCEPTED, Outcome.NO_CODE):
        return False
    if verdict.outcome is not Outcome.WRONG_ANSWER or verdict.tests_total is None or verdict.tests_passed is None:
        return None  # the tests did not run to their end
    failures = verdict.tests_total - verdict.tests_passed
    if failures > len(problem.tests_to_fix):  # so at least one of them passed before the change
        return True
    named = failed_tests(verdict)
    if any(test not in problem.tests_to_fix for test in named):
        return True
    return False if len(named) == failures else None  # a verdict names only the first failures
