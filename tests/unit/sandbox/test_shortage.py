"""`MachineWatch` on the kernel's files as they are on machines that the tests can't be run on."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from halo_forge.errors import Shortage
from halo_forge.sandbox import shortage

SOUND = {
    "/proc/vmstat": b"pgfault 12\noom_kill 3\n",
    "/proc/loadavg": b"0.20 0.18 0.12 1/80 11206\n",
    "/proc/sys/kernel/pid_max": b"32768\n",
    "/proc/sys/kernel/threads-max": b"9000\n",
    "/proc/sys/fs/file-nr": b"992\t0\t100000\n",
}
IN_CONTAINER = {
    "/box/memory.events.local": b"max 7\noom 1\noom_kill 1\noom_group_kill 0\n",
    "/box/pids.max": b"512\n",
    "/box/pids.events": b"max 0\n",
}


@pytest.fixture
def files(monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, bytes]]:
    content = dict(SOUND)
    monkeypatch.setattr(shortage, "read_file", lambda path: content.get(path, b""))
    monkeypatch.setattr(shortage, "own_cgroups", lambda name: [] if name else [Path("/box/inner"), Path("/box")])
    shortage._counters.cache_clear()
    yield content
    shortage._counters.cache_clear()


def watched(files: dict[str, bytes], changes: dict[str, bytes]) -> None:
    watch = shortage.MachineWatch(None)
    files |= changes
    watch.sample()
    watch.finish()


@pytest.mark.parametrize(
    ("machine", "changes", "lacking"),
    [
        ({}, {"/proc/vmstat": b"oom_kill 4\n"}, "memory"),
        ({}, {"/proc/loadavg": b"0.20 0.18 0.12 1/8990 11206\n"}, "processes"),
        ({}, {"/proc/sys/fs/file-nr": b"99990\t0\t100000\n"}, "open files"),
        (IN_CONTAINER, {"/box/memory.events.local": b"oom_kill 2\n"}, "memory"),
        (IN_CONTAINER, {"/box/pids.events": b"max 1\n"}, "processes"),
    ],
)
def test_what_has_run_out_is_named(
    files: dict[str, bytes], machine: dict[str, bytes], changes: dict[str, bytes], lacking: str
) -> None:
    files |= machine
    watched(files, {})
    with pytest.raises(Shortage, match=f"ran out of {lacking}"):
        watched(files, changes)


def test_a_kill_in_another_container_and_a_full_page_cache_do_not_count(files: dict[str, bytes]) -> None:
    files |= IN_CONTAINER
    watched(files, {"/proc/vmstat": b"oom_kill 4\n", "/box/memory.events.local": b"max 900\noom_kill 1\n"})
    with pytest.raises(Shortage):
        watched(files, {"/box/memory.events.local": b"max 900\noom_kill 2\n"})
