"""Shows what tasks are building or installing, in the commands that have no progress view of a run."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from rich.console import Console
from rich.progress import ProgressColumn, Task
from rich.text import Text

from halo_forge._util.periodic import periodically

Activities = Callable[[], Sequence[str]]

_LINE_EVERY_S = 30.0


class ActivityColumn(ProgressColumn):
    """The activities beside a progress bar."""

    def __init__(self, activities: Activities) -> None:
        super().__init__()
        self._activities = activities

    def render(self, task: Task) -> Text:
        return Text(", ".join(self._activities()))


@contextmanager
def activity_lines(console: Console, activities: Activities) -> Iterator[None]:
    """Print the activities now and then, unless the console is a terminal, which shows them live."""

    def print_line() -> None:
        if not console.is_terminal and (under_way := activities()):
            console.print(Text(", ".join(under_way)), soft_wrap=True)

    with periodically(_LINE_EVERY_S, print_line):
        yield
