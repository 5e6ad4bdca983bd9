"""How `TaskSetBuilder` keeps its workers busy."""

from __future__ import annotations

import threading
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.data.from_repo.commits import build
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.types.events import Event, Note


def test_a_slow_commit_is_named_and_holds_up_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    names = [f"{number:010}" for number in range(20)]
    entries: list[Any] = [SimpleNamespace(hash=name) for name in names]
    is_named, has_reached_last = threading.Event(), threading.Event()
    stored: list[LeftOut] = []

    def screen(draft: Any) -> LeftOut:
        if draft.entry is entries[-1]:
            has_reached_last.set()
        elif draft.entry is entries[0]:
            assert has_reached_last.wait(60)
            assert is_named.wait(60)
        return LeftOut(id=draft.entry.hash, reason=Reason.NO_TEST_FAILS)

    def listen(event: Event) -> None:
        if isinstance(event, Note) and names[0] in event.text:
            is_named.set()

    folder: Any = SimpleNamespace(problems={}, left_out={}, add=stored.append)
    maker: Any = SimpleNamespace(
        log=SimpleNamespace(entries=entries, branches={}),
        request=SimpleNamespace(spec=SimpleNamespace(limit=None, worker_count=2, install=False)),
        draft=lambda entry: SimpleNamespace(entry=entry, runner=SimpleNamespace(cpu_s=0)),
        screen=screen,
    )
    monkeypatch.setattr(build, "_SLOW_S", 0)
    build.TaskSetBuilder(folder, maker, entries).fill(listen, threading.Event())
    assert [commit.id for commit in stored] == names
