"""Finds and removes quotes of the commit's code in a task's description, because they would give the answer away."""

from __future__ import annotations

import re

from halo_forge._util.text import without_spaces
from halo_forge.data.from_repo.commits.change import Change
from halo_forge.data.from_repo.commits.fairness.definitions import definitions

_MIN_QUOTE_CHARS = 24  # without whitespace; a shorter line may occur by chance
_NOT_CODE = re.compile(r"""\s*(?:[#*"'`]|/[/*])|[\w\s,.;:'`/-]*$""")  # a comment, a text, a path or prose
_FENCED_BLOCK = re.compile(r"^[ \t]*(`{3,}|~{3,}).*\n(?P<code>(?s:.*?))^[ \t]*\1[ \t]*$\n?", re.MULTILINE)
_INLINE_CODE = re.compile(r"`(?P<code>[^`\n]+)`")


class QuoteFinder:
    """Finds quotes of one change's new code. A description may repeat signatures, strings, old code and test code."""

    def __init__(self, change: Change) -> None:
        self._allowed = [without_spaces("".join(edit.after for edit in change.tests))]
        self._allowed += [without_spaces(edit.before) for edit in change.source]
        for edit in change.source:
            self._allowed += [without_spaces(definition.signature) for definition in definitions(edit.path, edit.after)]
        self._new_lines = [line for edit in change.source for line in edit.added_lines() if not _NOT_CODE.match(line)]
        self._new_code = without_spaces("".join(self._new_lines))

    def first_in(self, text: str) -> str | None:
        """The first quote in a text: a whole line of the change, or a piece of it that the text marks as code."""
        compact = without_spaces(text)
        for line in self._new_lines:
            if (code := without_spaces(line).rstrip("{:;,")) in compact and self._gives_answer_away(code):
                return line.strip()
        for marked in (*_FENCED_BLOCK.finditer(text), *_INLINE_CODE.finditer(text)):
            code = without_spaces(marked["code"]).rstrip("{:;,")
            if not _NOT_CODE.match(marked["code"]) and code in self._new_code and self._gives_answer_away(code):
                return marked["code"].strip().partition("\n")[0]
        return None

    def removed_from(self, text: str) -> str:
        """The text without the code blocks that quote the change, and without such quotes in its prose."""
        text = _FENCED_BLOCK.sub(lambda block: "" if self.first_in(block[0]) else block[0], text)
        text = _INLINE_CODE.sub(lambda span: "[code removed]" if self.first_in(span[0]) else span[0], text)
        lines = "\n".join(line for line in text.split("\n") if not self.first_in(line))
        # A quote may also be wrapped over several lines.
        return "\n\n".join(part for part in lines.split("\n\n") if not self.first_in(part))

    def _gives_answer_away(self, code: str) -> bool:
        return len(code) >= _MIN_QUOTE_CHARS and not any(code in allowed for allowed in self._allowed)
