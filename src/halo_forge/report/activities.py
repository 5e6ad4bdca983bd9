"""Shows slow set-up work, such as installing a project's packages, during `data check` and `data prepare`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from rich.console import Console
from rich.progress import ProgressColumn, Task
from rich.text import Text

from halo_forge._util.periodic import periodically

Activities = Callable[[], Sequence[str]]
"""Returns a short description of each build or installation that is in progress."""

_LINE_EVERY_S = 30.0


class ActivityColumn(ProgressColumn):
    """A column of a rich progress bar that lists the activities in progress."""

    def __init__(self, activities: Activities) -> None:
        super().__init__()
        self._activities = activities

    def render(self, task: Task) -> Text:
        return Text(", ".join(self._activities()))


@contextmanager
def activity_lines(console: Console, activities: Activities) -> Iterator[None]:
    """Print the activities periodically, unless the console is a terminal, where the progress bar shows them."""

    def print_line() -> None:
        if not console.is_terminal and (under_way := activities()):
            console.print(Text(", ".join(under_way)), soft_wrap=True)

    with periodically(_LINE_EVERY_S, print_line):
        yield
