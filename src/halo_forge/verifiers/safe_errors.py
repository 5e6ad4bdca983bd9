"""Builds the error text that a model may see (`Verdict.errors`), without revealing the hidden tests.

A program that ran on hidden tests can put a hidden input into anything that it prints or raises, even by accident:
``KeyError: 'x'``. So its output is never passed on. Instead, the output is searched for known names and messages, and a
new text is built from those. The exception is a case that has no input, or whose input the prompt shows: it reveals
nothing, so the program's output is passed on in full.

Limits: saying which test fails, and how, always reveals a few bits about the tests.
"""

from __future__ import annotations

import builtins
import functools
import re

from halo_forge._util.scripts import source_file
from halo_forge.types import Case, Execution, Outcome, Problem
from halo_forge.verifiers.feedback import example
from halo_forge.verifiers.undefined_values import note_in

_MAX_READ_CHARS = 4000  # only this much is searched at each end of an output
_WORD = re.compile(r"[A-Za-z_]\w*")
_EXCEPTIONS = {
    *(name for name, kind in vars(builtins).items() if isinstance(kind, type) and issubclass(kind, BaseException)),
    *("RangeError", "DivisionByZeroError", "ArgumentCountError", "StackOverflowError", "OutOfMemoryError"),
    *("out_of_range", "length_error", "invalid_argument", "logic_error", "runtime_error", "bad_alloc"),
    *(
        f"{name}Exception"
        for name in (
            *("Argument", "ArgumentNull", "ArgumentOutOfRange", "Arithmetic", "ArrayIndexOutOfBounds", "ClassCast"),
            *("ConcurrentModification", "DivideByZero", "Format", "IllegalArgument", "IllegalState", "IndexOutOfRange"),
            *("IndexOutOfBounds", "InputMismatch", "InvalidCast", "InvalidOperation", "KeyNotFound", "NoSuchElement"),
            *("NegativeArraySize", "NotImplemented", "NullPointer", "NullReference", "NumberFormat", "Overflow"),
            *("Runtime", "StackOverflow", "StringIndexOutOfBounds", "UnsupportedOperation"),
        )
    ),
}
_SIGNALS = {4: "SIGILL", 6: "SIGABRT", 7: "SIGBUS", 8: "SIGFPE", 11: "SIGSEGV"}
_TYPES = {"NoneType", "function", "generator", "method", "module", "dict_keys", "dict_values", "dict_items", "null"}
_KNOWN_WORDS = {*vars(builtins), *_TYPES, "undefined"}
# A label such as ``Sample Input 1`` or ``**Output:**``: on a line of its own, or before a colon.
_LABEL = r"[^\w\n]*+(?:(?:sample|example|expected) )?{}(?: ?#?\d+)?+(?:[^\w\n]*+\n(?:```\w*\n)?|[*_]*:[*_]* ?`?)"
_CALL_VALUE_SEPARATOR = r"[\s`#]*+(?:(?:should )?returns?|is|==?>?|->|➞)?[\s`]*+"  # between a call and its value
_INPUT, _OUTPUT = (_LABEL.format(word) for word in ("input", "output"))


def safe_exception_text(output: str, visible_text: str) -> str:
    """The class and the message of the exception in a program's `output`, without values; empty if there is none.

    `visible_text` is what the model has already seen or written. Only names that occur in it may be shown.
    """
    if len(output) > 2 * _MAX_READ_CHARS:
        output = f"{output[:_MAX_READ_CHARS]}\n{output[-_MAX_READ_CHARS:]}"
    visible_words = {*_WORD.findall(visible_text), *_KNOWN_WORDS}
    known_classes = _EXCEPTIONS | {word for word in visible_words if word.endswith(("Error", "Exception"))}
    class_name = next((word for word in reversed(_WORD.findall(output)) if word in known_classes), "")
    message_text = output.rpartition(f"{class_name}: ")[2].partition("\n")[0] if class_name else ""
    # A message that the answer spells out, as in raise ValueError("empty list"), reveals nothing and is kept.
    is_visible_literal = message_text and any(f"{quote}{message_text}{quote}" in visible_text for quote in "\"'")
    if not is_visible_literal:  # use the last of the safe messages in the output; of two that end together, the longer
        matches = [match for message in _safe_message_patterns() for match in message.finditer(output)]
        last = max(matches, key=lambda match: (match.end(), -match.start()), default=None)
        message_text = "" if last is None else _mask_unknown_names(last, visible_words)
    return ": ".join(filter(None, (class_name, message_text)))


@functools.cache
def _safe_message_patterns() -> list[re.Pattern[str]]:
    """Regular expressions for the exception messages that a model may see.

    Each line of ``safe_errors.txt`` is a pattern for the start of a common runtime error. N stands for a digit, and
    NAME for a word of the prompt or the answer. Each NAME becomes a capturing group, and there are no other groups.
    """
    lines = source_file(__package__, "safe_errors.txt").splitlines()
    plain = (re.sub(r"(?<!\\)\((?!\?)", "(?:", line) for line in lines)  # "(a|b)" -> "(?:a|b)"
    return [re.compile(re.sub(r"\bN\b", r"\\d", line).replace("NAME", r"(?<!\w)(\w++)")) for line in plain]


def _mask_unknown_names(message: re.Match[str], visible_words: set[str]) -> str:
    text = message[0]
    for group in range(message.re.groups, 0, -1):  # backwards, so that earlier offsets stay valid
        if message[group] not in visible_words:
            start, end = (offset - message.start() for offset in message.span(group))
            text = f"{text[:start]}...{text[end:]}"
    return text


def crash_text(execution: Execution, visible_text: str) -> str:
    """Why a program crashed on a hidden test, with the last line of the answer that its stderr quotes.

    The exit status is left out, because the program could set it to a number from the hidden input.
    """
    stderr = execution.stderr.decode(errors="replace")
    visible_lines = {line.strip() for line in visible_text.splitlines() if _WORD.search(line)}
    quoted = [line.strip() for line in stderr[-_MAX_READ_CHARS:].splitlines() if line.strip() in visible_lines]
    reason = safe_exception_text(stderr, visible_text)
    if not reason and execution.signal in _SIGNALS:
        reason = f"It was ended by {_SIGNALS[execution.signal]}."
    if note := note_in(stderr):
        reason = f"{reason}\n{note}".lstrip()
    return f"{reason}\nin the line: {quoted[-1]}" if reason and quoted else reason


def is_public_case(problem: Problem, case: Case) -> bool:
    """Whether a case reveals nothing hidden to a program: the case has no input, or the prompt shows it."""
    return problem.interactor is None and (not case.stdin.strip() or _is_example(problem, case))


def _is_example(problem: Problem, case: Case) -> bool:
    """Whether the prompt shows this case, after the words "Input" and "Output"."""
    if len(case.stdin) + len(case.expected_output) > 2 * len(problem.prompt):  # a shortcut for large cases
        return False
    prompt, stdin, expected = map(_normalise_spaces, (problem.prompt, case.stdin, case.expected_output))
    if stdin not in prompt or expected not in prompt:
        return False
    # For example "Input: 1 2\nOutput: 3". Only the labels ignore case, and either text may be formatted as code.
    shown = rf"^{_INPUT}(?-i:{re.escape(stdin)})`?\n(?:```\n)?{_OUTPUT}(?-i:{re.escape(expected)})`?$"
    return re.search(shown, prompt, re.MULTILINE | re.IGNORECASE) is not None


def _normalise_spaces(text: str) -> str:
    return "\n".join(" ".join(line.split()) for line in text.splitlines() if line.strip())


def case_error_text(
    problem: Problem, number: int, execution: Execution, failure: tuple[Outcome, str], answer: str
) -> str:
    """The error text for the model about a program that failed the case `number`, counted from 1."""
    case, (outcome, detail) = problem.cases[number - 1], failure
    if is_public_case(problem, case):
        if outcome is not Outcome.WRONG_ANSWER:  # then `detail` is not that of a comparison or a checker
            return f"{example(case.stdin, expected=None, actual=None)}\n{detail}"
        printed = execution.stdout.decode(errors="replace")
        return example(case.stdin, case.expected_output if _is_example(problem, case) else None, printed)
    why = crash_text(execution, f"{problem.prompt}\n{answer}") if outcome is Outcome.RUNTIME_ERROR else ""
    return f"Test {number} of {len(problem.cases)} fails. Its input is hidden.\n{why}"


def suite_error_text(problem: Problem, answer: str, *, test: str, line: str, exception: str) -> str:
    """The error text for the model about a Python answer that failed a test suite.

    Args:
        test: the name of the first test that failed, perhaps with its parameters.
        line: the line of the suite at which it failed.
        exception: what was raised there.
    """
    test_names = set(re.findall(r"\b(?:def|class) +(\w+)", problem.tests or ""))
    qualified_name = re.split(r"[\[( ]", test)[0]  # "TestAdd::test_zero[1-2]" without its parameters
    names = [name for name in re.split(r"\.|::", qualified_name) if name in test_names][-2:]  # class and method
    summary = f"The test {'.'.join(names)} fails." if names else "A hidden test fails."
    if problem.entry_point is not None:
        line = line.replace("assert candidate(", f"assert {problem.entry_point}(")
    if _is_shown_in_prompt(line, problem.prompt):
        summary = f"This test fails: {line}"
    if exception.startswith(("AssertionError", "Failed")):  # their messages may show expected values
        return summary
    return f"{summary}\n{safe_exception_text(exception, f'{problem.prompt} {problem.entry_point} {answer}')}"


def _is_shown_in_prompt(line: str, prompt: str) -> bool:
    """Whether the prompt has this line of a suite, or the call and the value of ``assert f(1) == 2`` as an example."""
    if line and line in {shown.strip() for shown in prompt.splitlines()}:
        return True
    call, _, value = "".join(line.removeprefix("assert ").split()).rpartition("==")
    if not call.endswith(")") or not value:
        return False
    space = r"\s*+"  # allowed between any two characters, so "f(1, 2)" in the prompt matches "f(1,2)"
    call, value = (space.join(map(re.escape, text)) for text in (call, value))
    return re.search(rf"{call}{_CALL_VALUE_SEPARATOR}{value}(?!\w|\.\d)", prompt) is not None


def shared_error_lines(with_tests: str, without_tests: str) -> str:
    """The lines of the compiler's output `without_tests` that also occur in its output `with_tests`.

    These lines describe real errors and can't quote the tests. If there are none, the result is a general hint.
    """

    def normalised(line: str) -> str:  # line numbers and secret names may differ
        return re.sub(r"_[0-9a-f]{16}|[\d\s]", "", line)

    real_error_lines = set(map(normalised, with_tests.splitlines()))
    text = "\n".join(line for line in without_tests.splitlines() if normalised(line) in real_error_lines)
    return text if _WORD.search(text) else "It does not fit the tests. Keep the names and types that the task gives."
