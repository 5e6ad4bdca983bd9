"""The search box of `halo-forge view`, which ignores case. ``app/data.js`` does the same in a saved report."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path

from halo_forge.types import Sample, Verdict

_UNESCAPED_ASCII = re.compile(r"[ !#-\[\]-~]+")  # printable ASCII that JSON does not escape
_BUFFER_BYTES = 1 << 20


class SearchTerm:
    """A text to search for."""

    def __init__(self, text: str) -> None:
        self._text = text.lower()
        self._longest_unescaped_part = max(_UNESCAPED_ASCII.findall(self._text), key=len, default="").encode()

    def is_in(self, texts: Iterable[str | None]) -> bool:
        """Whether any of `texts` contains the search term."""
        return any(text and self._text in text.lower() for text in texts)

    def lines_with[Key](
        self, path: Path, offsets: Mapping[Key, int], texts_of: Callable[[bytes], Iterable[str | None]]
    ) -> Iterator[Key]:
        """The keys of the lines at `offsets` that match. A byte search rules out most lines before they are decoded."""
        if not offsets:
            return
        with path.open("rb", _BUFFER_BYTES) as file:
            for key, offset in offsets.items():
                file.seek(offset)
                raw = file.readline()
                try:
                    if self._longest_unescaped_part in raw.lower() and self.is_in(texts_of(raw)):
                        yield key
                except ValueError:  # the file has just been replaced; the page will search again
                    continue


def searched_texts(sample: Sample, verdict: Verdict | None = None) -> Iterator[str | None]:
    """The searchable texts of a sample. The system message and the task are omitted: they match in every sample."""
    yield from (sample.text, sample.reasoning, sample.feedback)
    if verdict is not None:
        yield from (verdict.detail, verdict.stdout)
    for step in () if sample.episode is None else sample.episode.steps:
        yield from (step.text, step.reasoning, step.format_error, step.rejected_calls)
        for call in step.calls:
            yield from (call.shown, call.output)
