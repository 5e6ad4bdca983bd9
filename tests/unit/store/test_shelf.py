"""An edit of a task loses no episode, finished or not, even if the process is killed."""

from __future__ import annotations

import itertools
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import pytest

from halo_forge.store import RunFiles, RunStore, Times
from halo_forge.store import files as disk
from halo_forge.store.changes import Changes, progress_after
from halo_forge.store.identity import stored_record
from halo_forge.store.record import ProblemsRecord
from halo_forge.store.steps import StepLog
from halo_forge.types import Sample
from halo_forge.types.episode import AgentFormat, Ending, Episode, Step

STEPS = (Step("a reply"),)


def open_run(output: Path, task_hash: str = "first", prompt: str = "first", max_steps: int = 1) -> RunStore:
    problems = {"hashes": {"t": task_hash}, "prompts": {"t": prompt}, "unedited": {"t": "first"}}
    identity = {"problems": problems, "sampling": {"agent": {"max_steps": max_steps}}}
    changes = changes_to(RunFiles.of(output), ProblemsRecord.of(problems))
    return RunStore.open(output, identity, reconcile=lambda files, stored, now: now, find_changes=lambda: changes)


def changes_to(files: RunFiles, requested: ProblemsRecord) -> Changes:
    stored, task = stored_record(files).problems, frozenset("t")
    if stored.prompts != requested.prompts:
        return Changes(requested=requested, reworded=task)
    return Changes() if stored.hashes == requested.hashes else Changes(requested=requested, retested=task)


def work_of(store: RunStore) -> tuple[list[int], list[int]]:
    """The numbers of the finished and of the unfinished episodes."""
    with store:
        unfinished = StepLog(store.files.steps, store.has_answer).episodes(store.record.problems.hashes)
        assert all(steps == STEPS for steps in unfinished.values())
        return [stored.sample.index for stored in store.waiting()], sorted(index for _, index in unfinished)


@pytest.fixture
def output(tmp_path: Path) -> Path:
    with open_run(tmp_path / "x.json") as store, closing(StepLog(store.files.steps, store.has_answer)) as log:
        episode = Episode(AgentFormat.TOOLS, system="", task="", steps=STEPS, ending=Ending.STEP_LIMIT)
        store.add_generated(Sample("t", 0, "a patch \udc80", episode=episode), Times())
        log.restore(("t", 1), "first", STEPS)
    return store.files.result


def test_episodes_stay_for_other_tests_and_wait_for_their_own_prompt(output: Path) -> None:
    files = RunFiles.of(output)
    first = stored_record(files).problems
    assert work_of(open_run(output, "fewer tests")) == ([0], [1])
    assert work_of(open_run(output, "reworded", "other")) == ([], [])
    assert list(progress_after(files, stored_record(files), changes_to(files, first)).waiting) == [("t", 0)]
    assert work_of(open_run(output)) == ([0], [1])
    assert not files.shelf.exists()


def test_an_episode_continues_if_its_limit_was_raised_while_it_waited(output: Path) -> None:
    open_run(output, "reworded", "other", max_steps=2).close()
    assert work_of(open_run(output, max_steps=2)) == ([], [0, 1])


@pytest.mark.parametrize("writes", range(7))
def test_an_interrupted_edit_can_be_undone(output: Path, monkeypatch: pytest.MonkeyPatch, writes: int) -> None:
    write, count = disk.atomic_write, itertools.count()

    def interrupted(*arguments: Any, **keywords: Any) -> None:
        if next(count) >= writes:
            raise KeyboardInterrupt
        write(*arguments, **keywords)

    with monkeypatch.context() as patch, suppress(KeyboardInterrupt):
        patch.setattr(disk, "atomic_write", interrupted)
        open_run(output, "fewer tests").close()
        open_run(output, "reworded", "other").close()
    assert work_of(open_run(output)) == ([0], [1])
