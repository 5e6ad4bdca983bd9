"""What is removed from the user's cache, whatever its kind."""

import os
import time
from pathlib import Path

import pytest

from halo_forge._util.caching.cache import cached_directory, evict


@pytest.fixture(autouse=True)
def empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


def used(hours_ago: float) -> Path:
    directory = cached_directory("unpacked", hours_ago, lambda work: (work / "file").touch(), OSError)
    os.utime(directory, (time.time() - hours_ago * 3600,) * 2)
    return directory


def test_a_new_directory_removes_only_what_was_abandoned_a_day_ago() -> None:
    complete = used(1000)
    running = used(2).rename(complete.with_name("making-0running"))
    killed = used(25).rename(complete.with_name("making-00killed"))
    used(0)
    assert (complete.exists(), running.exists(), killed.exists()) == (True, True, False)


def test_a_recently_used_directory_stays_even_above_the_limit() -> None:
    directories = [used(hours_ago) for hours_ago in (3, 2, 0.5, 0)]
    evict(directories[-1], max_count=1, min_idle_s=3600)
    assert [directory.exists() for directory in directories] == [False, False, True, True]
