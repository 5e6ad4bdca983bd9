"""Gives a failed sample its cause: the toolchain's message without what varies, such as paths, numbers and variables.

A cause keeps the name of whatever is missing, in single quotes, because that says what the model has to learn. One
sample seldom shows whether it is a library's name or the answer's own, so `counts.shown_causes` decides that later.

A cause never changes a verdict. A message that no pattern here knows still gets one, which only groups less well.
"""

from __future__ import annotations

import re
from functools import lru_cache

from halo_forge.results.causes.error_line import first_reason
from halo_forge.types import FinishReason, Outcome, Sample, SampleForm, Verdict
from halo_forge.types.project import NO_CHANGE

WRONG_VALUE = "wrong value"
_CUT = "the code is cut at the token limit"
_BY_OUTCOME = {
    Outcome.WRONG_ANSWER: WRONG_VALUE,
    Outcome.RUNTIME_ERROR: "a crash without a message",
    Outcome.TIME_LIMIT: "time limit",
    Outcome.MEMORY_LIMIT: "memory limit",
    Outcome.OUTPUT_LIMIT: "output limit",
    Outcome.COMPILE_ERROR: "a compile error without a message",
    Outcome.NO_CODE: "no code in the answer",
    Outcome.BAD_EDIT: "the edit cannot be applied",
}
_BY_FINISH_REASON = {  # for an answer without code
    FinishReason.LENGTH: _CUT,
    FinishReason.LOOP: "the answer repeats itself",
    FinishReason.CONTEXT: "the prompt does not fit the model",
    FinishReason.REFUSED: "the server refused to answer",
}
_ONLY_OUTCOMES = frozenset((*_BY_OUTCOME.values(), *_BY_FINISH_REASON.values(), NO_CHANGE))
_MAX_CHARS = 120
_CACHE_SIZE = 4096

_SYNTAX_ERROR = re.compile(r"(?i)syntax|indent|expected|unclosed|unterminated|terminating|end of (?:file|input)")
_HEADER_NOTE = re.compile(r"note: (?:.*#include|include) ['‘]?(<[\w./]+>)")  # of GCC and clang
_ENDING = re.compile(r"exit status \d+|ended by SIG\w+")
_JAVA_SYMBOL = re.compile(r"^ +symbol: +(\w+) (\w+)", re.MULTILINE)

_PLACE = re.compile(
    r"^(?:\S+: )??\S+(?::\d+(?::\d+)?|\(\d+,\d+\)|: line \d+|:\(\.\S+\)): "  # of gcc, tsc, bash and ld
    r"|^/\S+: "  # the path of a tool
    r"| \((?:\S+, )?line \d+\)| \(detected at line \d+\)|(?: in \S+)? on line \d+| in /\S+:\d+"  # Python and PHP
)
_LABEL = re.compile(
    r"^(?:(?:PHP )?(?:[Ff]atal |Parse )?error(?:: +| (?=[A-Z]+\d)|(?=\[))|Uncaught |panic: |runtime error: "
    r'|Exception in thread "[^"]*" |java\.[a-z.]+)+'
)
_OTHER_QUOTES = re.compile(r"‘([^’]*)’|`([^`]*[^` ])`|`([^`']*)'|(?<!')\"([^\"]*)\"")
_REWRITES = [
    (re.compile(pattern), replacement)
    for pattern, replacement in (
        (r"^\[(E\d+)\]", r"\1"),  # rustc's code
        # Suggestions, and details that differ within one kind of mistake.
        (r"[;.,]? (?:[Dd]id you (?:mean|forget)|Perhaps you|Maybe you|Are you missing).*", ""),
        (r" in (?:this scope|the current \w+)| \(first use in this function\)| \{aka [^}]*\}| \[recovered.*|[.:]$", ""),
        (r"^(expected .*?)(?: before|, found) .*", r"\1"),
        (r"^(expected) one of .*", r"\1 another token"),
        (r"^(syntax error: unexpected) (name|literal) .*", r"\1 \2"),
        (r"^(IndentationError: expected an indented block).*", r"\1"),
        (r"^(KeyError|AssertionError|RecursionError|\w+OutOfBoundsException|NullPointerException)\b.*", r"\1"),
        (r"^(index out of (?:range|bounds)|slice bounds out of range).*", r"\1"),
        (r"^terminate called after throwing an instance of '(.*)'", r"uncaught \1"),
        (r"^(call to undeclared function '\w+');.*", r"\1"),
        (r"^(CS1061: .*?) and no .*", r"\1"),
        (r"^(ValueError: invalid literal for int\(\)).*|^(called .* value): .*", r"\1\2"),
        # Names without quotes.
        (r"^([\w./+-]+)(?=: (?:No such file|command not found))", r"'\1'"),
        (r"(?:(?<=^undefined: )|(?<=^package )|(?<=undefined function ))([\w.]+)(?:\(\))?", r"'\1'"),
        (r"(?:[^\s:]*\.)?(?<![\w$])(?!object )([\w$]+)(?= is not (?:defined|a function|iterable))", r"'\1'"),
        (r"^\S*\.(\w+) undefined \(type .*", r"no field or method '\1'"),
        (r"^(declared and not used): .*|^\w+ (declared (?:and|but) not used)", "declared and not used"),
        (r"^\w+ (?=redeclared)", "… "),
        (r"^cannot (use|convert) .*? (as|to) .*?( in (?:argument|assignment|return)|$).*", r"cannot \1 … \2 …\3"),
        (r"^invalid (operation|argument):? .*?(mismatched types|not defined|cannot \w+|for \w+$).*", r"invalid \1: \2"),
        (r"^((?:too many|not enough) arguments) in call.*", r"\1"),
        (r"^incompatible types: \S+ cannot be converted to .*", "incompatible types"),
        (r"^(variable|method) \S+ (is already defined|might not|in \w+).*?( been initialized| cannot be applied|$).*",
            r"\1 … \2\3"),
        (r"^(no suitable \w+ found for) (\w+).*", r"\1 '\2'"),
        (r"(?<![\w'.])[\w.<>]+\(\)(?= (?:takes|missing|got))", "…()"),
    )
]  # fmt: skip
_QUOTED = re.compile(r"(?<!\w)'([^']*)'")
_NAME_MATTERS = re.compile(
    r"(?i)not (?:been )?(?:declared|defined|found|exist|a member|a function|name a type|contain)|undeclared|undefined"
    r"|unresolved|unknown type|implicit declaration|cannot (?:find|import)|could not be found|not used|unexpected token"
    r"|\bno (?:attribute|member|module|method|field|function|such|suitable|matching)"
)
_NAME = re.compile(r"[A-Za-z_][\w:./+-]+(?=$|\()")  # a single letter is a variable
_QUALIFIED = re.compile(r"\w(?:\.|::|/)\w")
_TOKEN = re.compile(r"\W{1,3}|operator\W+")
_PYTHON_TYPES = ("NoneType", "bool", "int", "float", "str", "list", "tuple", "dict", "set")
_PATH_OR_NUMBER = re.compile(r"(?<![\w'./])(?:/[\w./-]+|-?(?:0x[\da-f]+|\d+(?:\.\d+)?)(?![\w']))")


def cause_of(sample: Sample, verdict: Verdict) -> str | None:
    """Why a sample has failed; ``None`` if it has passed, or has no verdict."""
    outcome, detail = verdict.outcome, verdict.detail
    if outcome not in _BY_OUTCOME:
        return None
    if outcome is Outcome.NO_CODE:
        if sample.episode is not None or detail.startswith(NO_CHANGE):
            return NO_CHANGE
        return _BY_FINISH_REASON.get(sample.finish_reason, _BY_OUTCOME[outcome])
    if outcome is Outcome.WRONG_ANSWER and "NameError" in detail:  # the tested function is missing
        cause = _stated_cause(detail)
        return cause if cause.startswith("NameError") else WRONG_VALUE
    if outcome not in (Outcome.COMPILE_ERROR, Outcome.RUNTIME_ERROR):
        return _BY_OUTCOME[outcome]

    cause = _stated_cause(detail) or _BY_OUTCOME[outcome]
    if outcome is Outcome.COMPILE_ERROR and _may_end_in_code(sample) and _SYNTAX_ERROR.search(cause):
        return _BY_FINISH_REASON[sample.finish_reason]
    return cause


def is_only_outcome(cause: str) -> bool:
    """Whether a cause says no more than the sample's outcome and finish reason."""
    return cause in _ONLY_OUTCOMES


@lru_cache(_CACHE_SIZE)
def without_names(cause: str) -> str:
    """The kind of a cause: ``… was not declared`` for ``'int32' was not declared``."""
    return _QUOTED.sub(lambda quoted: "…" if _NAME.match(quoted[1]) else quoted[0], cause)


def names_a_library(cause: str) -> bool:
    """Whether a name in a cause is qualified, as ``strings.Reverse`` and ``conio.h`` are, and so not the answer's."""
    return any(_QUALIFIED.search(name) for name in _QUOTED.findall(cause))


def _may_end_in_code(sample: Sample) -> bool:
    """Whether the answer was cut, and not in the explanation after a closed block."""
    fences = sample.text.count("```")
    is_single_answer = sample.episode is None and sample.form is not SampleForm.PATCH
    return sample.finish_reason.is_cut and is_single_answer and (not fences or fences % 2 == 1)


def _stated_cause(detail: str) -> str:
    """The cause in a toolchain's output; empty if it states none."""
    if not (line := first_reason(detail)):
        return ending[0] if (ending := _ENDING.search(detail)) else ""

    cause = _normalised(_PLACE.sub("", line))
    notes = detail.partition(line)[2].partition("error:")[0]  # up to the next error
    if cause == "cannot find symbol" and (symbol := _JAVA_SYMBOL.search(notes)):
        return _normalised(f"cannot find {symbol[1]} '{symbol[2]}'")
    if "note: " in notes and (header := _HEADER_NOTE.search(notes)):
        name = _QUOTED.search(cause)
        return f"{name[0] if name else '…'} needs #include {header[1]}"
    return cause


def _in_single_quotes(quoted: re.Match[str]) -> str:
    text = quoted[quoted.lastindex or 0].replace("'", "")  # as in Rust's lifetimes
    return f"'{text}'"


@lru_cache(_CACHE_SIZE)
def _normalised(message: str) -> str:
    message = _OTHER_QUOTES.sub(_in_single_quotes, _LABEL.sub("", message))
    for pattern, replacement in _REWRITES:
        message = pattern.sub(replacement, message)
    keeps_names = _NAME_MATTERS.search(message) is not None

    def kept(quoted: re.Match[str]) -> str:
        if _TOKEN.fullmatch(quoted[1]) or (message.startswith(" object", quoted.end()) and quoted[1] in _PYTHON_TYPES):
            return quoted[0]
        name = _NAME.match(quoted[1]) if keeps_names else None
        return f"'{name[0]}'" if name else "…"

    message = _PATH_OR_NUMBER.sub("…", _QUOTED.sub(kept, message))
    printable = " ".join("".join(character if character.isprintable() else " " for character in message).split())
    return printable if len(printable) <= _MAX_CHARS else f"{printable[: _MAX_CHARS - 1]}…"
