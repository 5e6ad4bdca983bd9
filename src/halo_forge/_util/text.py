"""Small text helpers that several packages share."""

import re

NO_NETWORK = re.compile(
    r"[Nn]etwork is unreachable|(?:Temporary )?failure in name resolution|Name or service not known"
    r"|Could(?: not|n't) resolve host|ENOTFOUND|EAI_AGAIN|UnknownHostException"
)
"""The errors that libc, curl, Node.js and Java print without a network. Used for messages, never for verdicts."""


def format_bytes(size: float) -> str:
    """A size with a decimal unit, such as ``98 MB`` or ``4.2 GB``."""
    if size >= 1e9:
        return f"{size / 1e9:,.1f} GB"
    return f"{size / 1e6:.0f} MB" if size >= 1e6 else f"{size / 1e3:.0f} kB"


def without_spaces[Text: (str, bytes)](text: Text) -> Text:
    """The text without any white space, so that code can be found however it is formatted."""
    return text[:0].join(text.split())  # text[:0] is "" or b""


def defines_function(python: str, name: str | None) -> bool:
    """Whether a text has the start of a Python function of that name, with or without type parameters."""
    return f"def {name}(" in python or f"def {name}[" in python


def indent_of(line: str) -> str:
    """The white space with which a line starts."""
    return line[: len(line) - len(line.lstrip())]


def end_of_brackets(code: str, pair: str, start: int = 0, depth: int = 0) -> int | None:
    """The position after the first bracket of `pair` that leaves none open, if `depth` are open at `start`."""
    for bracket in re.compile(f"[{re.escape(pair)}]").finditer(code, start):
        depth += 1 if bracket[0] == pair[0] else -1
        if depth <= 0:
            return bracket.end()
    return None


def natural_sort_key(name: str) -> list[str | tuple[int, str]]:
    """A sort key that puts ``500 tokens`` before ``1000 tokens``."""
    parts = re.split("([0-9]+)", name)  # numbers are at the odd positions
    # A number is compared by its length and its digits, because `int` refuses very long ones.
    return [(len(part.lstrip("0")), part.lstrip("0")) if index % 2 else part for index, part in enumerate(parts)]
