"""Finds the whole statement around a line of a test file, so that `record` can quote a failed test in full.

A traceback names one line, and the expected value is often on another. The suite is not parsed again, because that
would count against the solution's time limit: only the lines around the failure are read.
"""

from __future__ import annotations

_MAX_LINES_BACK = 50
_MAX_READ_CHARS = 20_000
_MAX_CHARS = 1200  # leaves room in a detail for the exception and the returned value
_ASSERT_PREFIXES = ("assert ", "assert(")


def source_lines(source: str) -> list[str]:
    """The lines as Python counts them. `str.splitlines` also splits at characters that a string may contain."""
    return source.replace("\r\n", "\n").replace("\r", "\n").split("\n")


def statement_at(lines: list[str], number: int) -> str:
    """The statement at line `number` (1-based), dedented. The middle of a long statement is cut out."""
    position = number - 1
    if not 0 <= position < len(lines):
        return ""
    # Since Python 3.11, a failed assert reports the line of its condition, which may be below the keyword.
    earlier_indexes = range(position, max(-1, position - _MAX_LINES_BACK), -1)
    start = next((index for index in earlier_indexes if lines[index].lstrip().startswith(_ASSERT_PREFIXES)), position)
    end = _end_of_statement(lines, start)
    if end <= position:  # that assert is an earlier statement
        start, end = position, _end_of_statement(lines, position)
    indentation = lines[start][: len(lines[start]) - len(lines[start].lstrip())]
    text = "\n".join(line.removeprefix(indentation) for line in lines[start:end]).strip()
    half = _MAX_CHARS // 2
    return text if len(text) <= _MAX_CHARS else f"{text[:half]} […] {text[-half:]}"


def _end_of_statement(lines: list[str], start: int) -> int:
    """The index after the last line of the statement at `start`, or after as much of it as is worth reading."""
    depth, quote, chars_read = 0, "", 0
    for position in range(start, len(lines)):
        chars_read += len(lines[position])
        if chars_read > _MAX_READ_CHARS:
            return position + 1
        depth, quote, has_backslash = _scan_line(lines[position], depth, quote)
        if depth <= 0 and not quote and not has_backslash:
            return position + 1
    return start + 1  # the statement never ends, so quote only its first line


def _scan_line(line: str, depth: int, quote: str) -> tuple[int, str, bool]:
    """The open brackets and the open quote after a line, and whether a backslash continues it."""
    position = 0
    while position < len(line):
        character, length = line[position], 1
        if character == "\\":
            length = 2
        elif quote:
            if line.startswith(quote, position):
                length, quote = len(quote), ""
        elif character == "#":
            break
        elif character in "'\"":
            quote = character * 3 if line.startswith(character * 3, position) else character
            length = len(quote)
        else:
            depth += (character in "([{") - (character in ")]}")
        position += length
    return depth, quote, position > len(line)  # only a final backslash skips past the end
