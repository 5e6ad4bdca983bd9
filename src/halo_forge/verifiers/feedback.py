"""`feedback`: the message that a model gets after a failed answer, before its next try.

With `Feedback.ERRORS`, the message gives the outcome and `Verdict.errors`, and never uses the tests or
`Verdict.detail`. `safe_errors` decides what a verifier may put into those errors.
"""

from __future__ import annotations

import re

from halo_forge.types import Feedback, Outcome, Problem, Sample, Verdict

MAX_BYTES = 4500  # a message's size in UTF-8 is bounded, so that an engine's context can be sized in advance
_MAX_ERROR_BYTES, _MAX_CASE_BYTES = 4000, 600  # bytes; the rest is for our own sentences

_OUTCOME_MESSAGES = {
    Outcome.WRONG_ANSWER: "Your code gives a wrong result.",
    Outcome.RUNTIME_ERROR: "Your code fails when it runs.",
    Outcome.TIME_LIMIT: "Your code takes too long.",
    Outcome.MEMORY_LIMIT: "Your code needs too much memory.",
    Outcome.OUTPUT_LIMIT: "Your code writes too much.",
    Outcome.COMPILE_ERROR: "Your code does not compile.",
    Outcome.NO_CODE: "There is no code in your answer.",
    Outcome.BAD_EDIT: "Your changes can't be applied, so none of them was made.",
}
_TOKEN_LIMIT_MESSAGE = "Your answer was cut off at the token limit, so keep the next one shorter."
_ASK_FOR_CODE = "Fix it, and answer with the whole code in one code block."
_ASK_FOR_EDITS = "Fix it. The files are now as your answers have left them, so give only what has to change."
# Nonces and memory addresses differ from run to run. In the feedback, they would make the next answer differ too.
# For example the ends of "tests_0123456789abcdef" and "<A object at 0x7f12>".
_RANDOM_PARTS = re.compile(r"(?<=\w)_[0-9a-f]{16}(?![0-9a-f])| at 0x[0-9a-f]+(?=>)")


def feedback(problem: Problem, sample: Sample, verdict: Verdict, kind: Feedback = Feedback.ERRORS) -> str:
    """The feedback message for a sample that failed, at most `MAX_BYTES` long."""
    errors = _full_details(problem, verdict) if kind is Feedback.FULL else (verdict.errors or "")
    outcome = _OUTCOME_MESSAGES.get(verdict.outcome, "Your answer fails.")
    function = None if problem.work is None else problem.work.function_name  # in a repository's problem
    if verdict.outcome is Outcome.NO_CODE and function is not None:  # the answer may contain other code
        outcome = f"Your answer does not define `{function}`."
    parts = (
        outcome,
        _TOKEN_LIMIT_MESSAGE if sample.finish_reason.is_cut else "",
        "" if verdict.outcome is Outcome.NO_CODE else _truncate_middle(_RANDOM_PARTS.sub("", errors), _MAX_ERROR_BYTES),
        _ASK_FOR_EDITS if problem.is_tree and function is None else _ASK_FOR_CODE,
    )
    return "\n\n".join(filter(None, parts))


def example(stdin: str, expected: str | None, actual: str | None) -> str:
    """A test case formatted for the model. Parts that are ``None`` are left out, and so is an empty input."""
    texts = {"Input": stdin if stdin.strip() else None, "Expected output": expected, "Your output": actual}
    return "\n".join(
        f"{name}:\n{_truncate_middle(text, _MAX_CASE_BYTES) or '(nothing)'}"
        for name, text in texts.items()
        if text is not None
    )


def _full_details(problem: Problem, verdict: Verdict) -> str:
    if verdict.case is None:
        return verdict.detail
    case = problem.cases[verdict.case - 1]
    if problem.interactor is not None:  # only the interactor reads the case and the program's output
        return f"{verdict.detail}\n\n{example(case.stdin, expected=None, actual=None)}"
    return f"{verdict.detail}\n\n{example(case.stdin, case.expected_output, verdict.stdout)}"


def _truncate_middle(text: str, max_bytes: int) -> str:
    data = text.rstrip().lstrip("\n").encode(errors="replace")
    if len(data) > max_bytes:
        data = data[: max_bytes // 2] + b"\n[...]\n" + data[-max_bytes // 2 :]
    return data.decode(errors="ignore")
