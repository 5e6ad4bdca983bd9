"""Reading the files of a run that another process is writing."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.store import GeneratedSample, RunFiles
from halo_forge.store.files import atomic_write
from halo_forge.store.following import StoreFollower, Tail, line_at
from halo_forge.store.lines import decode_line, encode_generated
from halo_forge.store.steps import StepLog
from halo_forge.types import Language, Problem
from halo_forge.types.episode import Call, EpisodeProgress, Step
from support.runs.storing import MADE, judged_line, sample

PROBLEM = Problem("p", "Do it.", Language.BASH)
ASKED = Step("first", (Call("", "ls"),), n_tokens=3)
RAN, SILENT = replace(ASKED, calls=(Call("", "ls", "output"),)), Step("second")


@pytest.fixture
def files(tmp_path: Path) -> RunFiles:
    return RunFiles.of(tmp_path / "x.json")


def append(path: Path, *lines: bytes) -> None:
    with path.open("ab") as file:
        file.writelines(lines)


def generated_line(index: int, error: str | None = None) -> bytes:
    return encode_generated(GeneratedSample(replace(sample(index), error=error), MADE))


def add_steps(files: RunFiles, *steps: tuple[int, int, Step]) -> None:
    log = StepLog(files.steps, lambda key: False)
    for index, number, step in steps:
        log.add(PROBLEM, index, number, step)
    log.close()


def test_a_tail_gives_each_complete_line_once(tmp_path: Path) -> None:
    path = tmp_path / "lines"
    tail = Tail(path)
    assert (list(tail.new_lines(json.loads)), tail.was_replaced()) == ([], False)
    append(path, b"[1]\n", b"[22]\n", b"[3")
    assert list(tail.new_lines(json.loads)) == [(0, [1]), (4, [22])]
    append(path, b"3]\n")
    assert (list(tail.new_lines(json.loads)), tail.was_replaced()) == ([(9, [33])], False)

    content = path.read_bytes()
    path.write_bytes(b"[1]\n[22]\n[44]\n[5]\n")  # the same inode
    assert (tail.was_replaced(), list(tail.new_lines(json.loads))) == (True, [])
    atomic_write(path, [content])  # the same content
    assert tail.was_replaced()
    path.unlink()
    assert tail.was_replaced()
    assert line_at(path, 0, decode_line) is None


def test_a_whole_last_line_counts_without_its_newline(files: RunFiles) -> None:
    follower = StoreFollower(files)
    append(files.samples, judged_line(0), judged_line(1).rstrip())  # as some editors save a file
    assert [judged.sample.index for judged in follower.read_new()] == [0, 1]
    append(files.samples, b"\n", judged_line(2))
    assert ([judged.sample.index for judged in follower.read_new()], follower.is_outdated()) == ([2], False)


def test_a_sample_moves_from_playing_to_waiting_to_judged(files: RunFiles) -> None:
    follower, key = StoreFollower(files), ("p", 0)
    add_steps(files, (0, 0, ASKED), (0, 0, RAN), (0, 1, SILENT), (0, 3, SILENT), (1, 1, SILENT))
    assert list(follower.read_new()) == []
    assert follower.playing == {key: EpisodeProgress("p", 0, 2, 3, "ls")}  # steps after a gap are of no use
    assert (follower.steps(key), follower.steps(("p", 1))) == ((RAN, SILENT), ())

    append(files.generated, b"damaged\n", generated_line(0), generated_line(1, error="no answer"))
    assert list(follower.read_new()) == []
    assert (follower.waiting, follower.playing) == ({key: 8}, {})
    assert (follower.waiting_sample(key), follower.judged_sample(key)) == (sample(0), None)

    append(files.samples, b"damaged\n", judged_line(0, "first"), judged_line(0, "repeated"))
    (judged,) = follower.read_new()
    assert (judged.sample.text, follower.judged, follower.waiting) == ("first", {key: 8}, {})
    assert (follower.judged_sample(key), follower.waiting_sample(key), follower.is_outdated()) == (judged, None, False)

    atomic_write(files.samples, [b"damaged\n", judged_line(1)])
    assert (follower.is_outdated(), follower.judged_sample(key)) == (True, None)


def test_an_episode_that_starts_again_has_no_command_of_its_earlier_steps(files: RunFiles) -> None:
    add_steps(files, (0, 0, RAN), (0, 1, ASKED), (0, 0, SILENT))
    follower = StoreFollower(files)
    list(follower.read_new())
    assert follower.playing == {("p", 0): EpisodeProgress("p", 0, 1, 0, None)}


def test_only_the_covered_samples_are_followed(files: RunFiles) -> None:
    append(files.samples, *map(judged_line, (1, 0)))
    append(files.generated, *map(generated_line, range(4)))
    add_steps(files, *((index, 0, ASKED) for index in range(7)))
    follower = StoreFollower(files, lambda key: key[1] % 2 == 0)
    assert [judged.sample.index for judged in follower.read_new()] == [0]
    assert (list(follower.waiting), list(follower.playing)) == ([("p", 2)], [("p", 4), ("p", 6)])
    append(files.samples, judged_line(4))
    assert (len(list(follower.read_new())), list(follower.playing)) == (1, [("p", 6)])


def test_rewritten_texts_and_steps_are_read_again(files: RunFiles) -> None:
    append(files.generated, generated_line(0))
    add_steps(files, (0, 0, ASKED))
    follower = StoreFollower(files)
    list(follower.read_new())
    atomic_write(files.generated, [generated_line(1)])  # the episode was reopened
    assert follower.waiting_sample(("p", 0)) is None
    list(follower.read_new())
    assert (list(follower.waiting), list(follower.playing)) == ([("p", 1)], [("p", 0)])

    files.steps.unlink()
    add_steps(files, (2, 0, RAN))
    assert follower.steps(("p", 0)) == ()
    list(follower.read_new())
    assert list(follower.playing) == [("p", 2)]
