"""Shows each unsolved task with its prompt, its failing tests, and the lines that would edit the task."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from rich.console import RenderableType
from rich.padding import Padding
from rich.text import Text

from halo_forge._util.truncate import truncate
from halo_forge._util.verbose import is_verbose
from halo_forge.report.content.review import Review
from halo_forge.results.schema import Result
from halo_forge.verifiers.frameworks.messages import assertion_in

_MAX_TASKS, _MAX_TESTS, _MAX_PROMPT_CHARS, _MAX_MESSAGE_CHARS = 3, 2, 1000, 500  # in a terminal, without --verbose


def review_lines(results: Sequence[Result]) -> Iterator[RenderableType]:
    """The review for a terminal; nothing if there is no near miss. Print it with ``crop=False``."""
    review = Review.of(results)
    if not review.misses:
        return

    yield Text(f"{review.title}.", "bold")
    yield Text(review.advice)
    yield Text(f"  {review.command}", no_wrap=True, overflow="ignore")
    for miss in review.misses if is_verbose() else review.misses[:_MAX_TASKS]:
        yield Text(f"\n{review.heading(miss)}", "bold")
        prompt = miss.task.prompt.replace("\n\n", "\n")
        yield from _block("Prompt", prompt if is_verbose() else truncate(prompt, _MAX_PROMPT_CHARS))
        shown = dict(list(miss.messages.items())[: None if is_verbose() else _MAX_TESTS])
        for test, message in shown.items():
            yield from _block(test, message if is_verbose() else assertion_in(message, _MAX_MESSAGE_CHARS))
        for label, source in review.sources(miss, list(shown)):
            yield from _block(label, source if is_verbose() else truncate(source, _MAX_PROMPT_CHARS))
        for label, lines in review.edits(miss):
            yield Text(f"  {label}:", "cyan")
            yield from (Text(f"    {line}", no_wrap=True, overflow="ignore") for line in lines.split("\n"))
    if not is_verbose():
        yield Text("\n--verbose and the HTML report show all these tasks in full.", "dim")


def _block(label: str, text: str) -> Iterator[RenderableType]:
    yield Padding(Text(f"{label}:", "cyan"), (0, 0, 0, 2), expand=False)
    yield Padding(Text(text), (0, 0, 0, 4), expand=False)
