"""Makes text safe to put into a CSV file, Markdown or LaTeX, so that a name is shown as it is and never interpreted."""

from __future__ import annotations

import re

_FORMULA_STARTS = ("=", "+", "-", "@")
_MARKDOWN_SPECIAL = re.compile(
    r"""[\\`*|~$]
    | (?<![^\W_])_ | _(?![^\W_])   # underscores, except inside a word, where they are literal
    | \](?=[(\[:]) | \[(?=[!^])    # brackets, only where they would form a link or a footnote
    """,
    re.VERBOSE,
)
# Matches up to the position that needs a backslash in a line that starts with "#", ">", "- " or "1. ".
_BLOCK_START = re.compile(r"^(?=[#>]|[+-](?:\s|-|$))|^\d+(?=[.)](?:\s|$))")
_LATEX_ESCAPES = str.maketrans(
    {
        "\\": r"\textbackslash{}",
        "~": r"\textasciitilde{}",
        "^": r"\textasciicircum{}",
        "<": r"\textless{}",
        ">": r"\textgreater{}",
        "|": r"\textbar{}",
        "`": r"\textasciigrave{}",
        # After the \\ that ends a row, these two would be read as its arguments.
        "[": "{[}",
        "*": "{*}",
        **{character: f"\\{character}" for character in "&%$#_{}"},
    }
)


def printable(text: str) -> str:
    """The text with invisible and direction-changing characters escaped, so that it is exactly what it looks like."""
    return text if text.isprintable() else "".join(c if c.isprintable() else f"\\u{ord(c):04x}" for c in text)


def for_csv(text: str) -> str:
    """Escape a CSV cell. Text that starts like a formula gets a leading apostrophe, or a spreadsheet would run it."""
    text = printable(text)
    return f"'{text}" if text.lstrip().startswith(_FORMULA_STARTS) else text


def for_markdown(text: str) -> str:
    """Escape text as one line of GitHub's Markdown, for a table cell or a paragraph."""
    text = _MARKDOWN_SPECIAL.sub(r"\\\g<0>", printable(text).strip())
    text = _BLOCK_START.sub(r"\g<0>\\", text, count=1)
    return text.replace("&", "&amp;").replace("<", "&lt;")


def for_latex(text: str) -> str:
    """Escape text for a LaTeX table cell. Two hyphens stay two hyphens, and do not become a dash."""
    return re.sub("-(?=-)", "-{}", printable(text).translate(_LATEX_ESCAPES))
