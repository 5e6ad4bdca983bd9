"""The record of the running answers, and its file."""

from __future__ import annotations

from pathlib import Path

import pytest

from halo_forge.store import Times
from halo_forge.store import files as disk
from halo_forge.store.running import Pace, RunningLog, UnfinishedAnswers
from halo_forge.types.running import AnswerSoFar, RunningAnswer, RunningAnswers

PACE = Pace(Times())


def begun(record: RunningAnswers, index: int = 0, **keys: str) -> RunningAnswer:
    record.admit(("p", index), "question")
    return RunningAnswer(record, AnswerSoFar("p", index), **keys)


def write(answer: RunningAnswer, tokens: int) -> None:
    for _ in range(tokens):
        answer.add(" word")


@pytest.mark.parametrize(
    ("pieces", "opened", "states"),
    [
        ([("", "Hm"), ("\n", ""), ("42", "")], "", [True, True, False]),
        ([("<think>", ""), ("\nHm\n", ""), ("</think>", ""), ("\n42", "")], "", [True, True, False, False]),
        ([("Hm\n", ""), ("</think>\n", ""), ("42", "")], "<think>\n", [True, False, False]),
        ([("42", "")], "", [False]),
    ],
)
def test_the_progress_says_whether_an_answer_thinks(
    pieces: list[tuple[str, str]], opened: str, states: list[bool]
) -> None:
    record = RunningAnswers()
    answer, seen = begun(record, opened=opened), []
    for text, thought in pieces:
        answer.add(text, thought)
        (shown,), _ = record.progress()
        seen.append(shown.is_thinking)
    assert seen == states


def test_white_space_of_the_prompt_is_no_part_of_the_answer() -> None:
    record = RunningAnswers()
    answer = begun(record, held_back="\n")
    answer.add("\n   ")
    answer.add(" return")
    assert [grown.text for grown in record.changes().grown] == ["    return"]


def test_a_kill_keeps_each_whole_line(tmp_path: Path) -> None:
    record, path = RunningAnswers(), tmp_path / "x.running.jsonl"
    log, long, short = RunningLog(path, lambda key: False), begun(record), begun(record, 1)
    for _ in range(3):
        write(long, 300)
        write(short, 10)
        log.add(record.changes(), PACE)
    killed = tmp_path / "killed"
    killed.write_bytes(path.read_bytes()[:-20])
    log.close()

    (kept,) = RunningLog(killed, lambda key: False).stopped.values()
    assert (kept.index, kept.text, kept.n_tokens) == (0, " word" * 600, 600)


def test_an_answer_that_is_stored_elsewhere_is_not_kept(tmp_path: Path) -> None:
    record, path = RunningAnswers(), tmp_path / "x.running.jsonl"
    log = RunningLog(path, lambda key: True)
    write(begun(record), 600)
    log.add(record.changes(), PACE)
    assert UnfinishedAnswers.read(path).kept
    log.close()
    assert not path.exists()


def test_a_new_attempt_replaces_the_broken_one(tmp_path: Path) -> None:
    record, path = RunningAnswers(), tmp_path / "x.running.jsonl"
    log = RunningLog(path, lambda key: False)
    for tokens in (900, 600):
        write(begun(record), tokens)
        log.add(record.changes(), PACE)
    log.close()
    assert UnfinishedAnswers.read(path).answers["p", 0].text == " word" * 600


def test_the_written_bytes_grow_linearly(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rewritten, atomic_write = [], disk.atomic_write

    def counting(path: Path, content: list[bytes]) -> None:
        rewritten.append(sum(map(len, content)))
        atomic_write(path, content)

    monkeypatch.setattr(disk, "atomic_write", counting)
    record, path = RunningAnswers(), tmp_path / "x.running.jsonl"
    log, answer = RunningLog(path, lambda key: False), begun(record)
    for _ in range(500):
        answer.add("x" * 10_000)
        log.add(record.changes(), PACE)
    assert path.stat().st_size < 1.1 * 5_000_000
    log.close()
    assert sum(rewritten) < 3 * 5_000_000
