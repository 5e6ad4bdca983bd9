"""What `data prepare` and `data check` show while something is built."""

from __future__ import annotations

import io
import threading

import pytest
from rich.console import Console
from rich.progress import Progress

from halo_forge.report import activities


def test_a_log_gets_a_line_while_something_is_under_way(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(activities, "_LINE_EVERY_S", 0.001)
    log, asked_often = io.StringIO(), threading.Event()
    answers = [["installing a … 0:30", "checking b … 0:02"], [], ["installing a … 1:30"]]

    def under_way() -> list[str]:
        if answers:
            return answers.pop(0)
        asked_often.set()
        return []

    with activities.activity_lines(Console(file=log, force_terminal=False), under_way):
        assert asked_often.wait(60)
    assert log.getvalue() == "installing a … 0:30, checking b … 0:02\ninstalling a … 1:30\n"


def test_a_bar_shows_the_current_activities_without_an_update() -> None:
    screen, under_way = io.StringIO(), list[str]()
    bar = Progress(activities.ActivityColumn(under_way.copy))
    bar.add_task("")
    under_way.append("installing a … 0:01")
    Console(file=screen).print(bar.get_renderable())
    assert "installing a … 0:01" in screen.getvalue()
