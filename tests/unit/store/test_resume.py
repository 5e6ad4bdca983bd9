"""A run goes on from whatever its files hold: cut, damaged and repeated lines, and judge errors."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import SampleFileError, StoreError
from halo_forge.store import (
    GeneratedSample,
    JudgedSample,
    RunStore,
    read_samples_file,
)
from halo_forge.store.lines import encode_generated
from halo_forge.types import Outcome
from support.runs.storing import (
    IDENTITY,
    MADE,
    files_in,
    judge,
    judged_line,
    output,
    quick_folder,
    run_python,
    sample,
    verdict,
)

__all__ = ["output", "quick_folder"]  # fixtures


def timeless(judged: Iterator[JudgedSample]) -> list[JudgedSample]:
    """Without the sessions, which say how often a run was interrupted."""
    return [replace(j, times=replace(j.times, generation_session=None, judging_session=None)) for j in judged]


def test_resuming_goes_on_where_it_stopped(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        for i in range(4):
            store.add_generated(sample(i), MADE)
        judge(store, sample(1))
    with RunStore.open(output, {**IDENTITY, "limits": (1, 2.0)}) as store:
        assert store.session == 1
        assert store.judged_keys == {("p", 1)}
        assert store.waiting_keys == {("p", 0), ("p", 2), ("p", 3)}
        store.add_generated(sample(9), MADE)
        first, *others = store.waiting()
        assert first == GeneratedSample(sample(0), replace(MADE, generation_session=0))
        assert [g.sample.index for g in others] == [2, 3]
        store.add_judged(sample(0), verdict(sample(0)), replace(first.times, judging_started_at=5, judged_at=6))
        assert [g.sample.index for g in store.waiting()] == [2, 3]
        last = list(store.read_judged())[-1]
        assert (last.times.generation_session, last.times.judging_session) == (0, 1)
    with RunStore.open(output, IDENTITY) as store:
        assert store.session == 2
        assert store.waiting_keys == {("p", 2), ("p", 3), ("p", 9)}


def cuts(content: bytes, step: int) -> list[int]:
    """Where to cut the last two of three lines: at each `step`-th byte, and at each byte near the end of a line."""
    ends = [index + 1 for index, byte in enumerate(content) if byte == ord("\n")]
    places = range(ends[0], len(content) + 1)
    return [cut for cut in places if cut % step == 0 or any(abs(cut - end) <= 3 for end in ends)]


at_steps = pytest.mark.parametrize("step", [7, pytest.param(1, marks=pytest.mark.nightly)])


@pytest.mark.extended
@at_steps
@pytest.mark.parametrize("finished", [False, True])
def test_samples_cut_anywhere_in_the_last_two_lines(quick_folder: Path, finished: bool, step: int) -> None:
    output = quick_folder / "x.json"
    with RunStore.open(output, IDENTITY) as store:
        for i in range(3):
            store.add_generated(sample(i), MADE)
            judge(store, sample(i))
        if finished:
            store.finish()
    whole = files_in(quick_folder)
    expected = timeless(read_samples_file(quick_folder / "x.samples.jsonl"))
    content = whole["x.samples.jsonl"]
    first_end = content.index(b"\n") + 1
    second_end = content.index(b"\n", first_end) + 1
    for cut in cuts(content, step):
        for name, data in whole.items():
            (quick_folder / name).write_bytes(data)
        (quick_folder / "x.samples.jsonl").write_bytes(content[:cut])
        with RunStore.open(output, IDENTITY) as store:
            # A line that lacks only its end is whole.
            owed = {("p", i) for i, end in ((1, second_end), (2, len(content))) if cut < end - 1}
            assert store.judged_keys == {("p", 0), ("p", 1), ("p", 2)} - owed
            assert store.waiting_keys == (set() if finished else owed)
            assert {g.sample.key for g in store.waiting()} == store.waiting_keys
            for key in sorted(owed):
                judge(store, sample(key[1]))
            store.finish()
        assert timeless(read_samples_file(quick_folder / "x.samples.jsonl")) == expected
        assert (quick_folder / "x.samples.jsonl").read_bytes().count(b"\n") == 3
        assert not (quick_folder / "x.generated.jsonl").exists()


@pytest.mark.extended
@at_steps
def test_generated_cut_anywhere_in_the_last_two_lines(quick_folder: Path, step: int) -> None:
    output = quick_folder / "x.json"
    with RunStore.open(output, IDENTITY) as store:
        for i in range(3):
            store.add_generated(sample(i), MADE)
    content = (quick_folder / "x.generated.jsonl").read_bytes()
    first_end = content.index(b"\n") + 1
    second_end = content.index(b"\n", first_end) + 1
    for cut in cuts(content, step):
        (quick_folder / "x.generated.jsonl").write_bytes(content[:cut])
        (quick_folder / "x.samples.jsonl").unlink(missing_ok=True)
        with RunStore.open(output, IDENTITY) as store:
            owed = {("p", i) for i, end in ((1, second_end), (2, len(content))) if cut < end - 1}
            assert store.waiting_keys == {("p", 0), ("p", 1), ("p", 2)} - owed
            for key in sorted(owed):
                store.add_generated(sample(key[1]), MADE)
        with RunStore.open(output, IDENTITY) as store:
            texts = [g.sample for g in store.waiting()]
            assert texts == [sample(0), sample(1), sample(2)]
            for of in texts:
                judge(store, of)
            store.finish()
        assert [j.sample for j in read_samples_file(quick_folder / "x.samples.jsonl")] == texts


@pytest.mark.parametrize(
    "tail",
    [
        b"\0" * 4096,
        b"\0" * (3 << 20),
        b"null",
        b"{}",
        b"[" * 100_000,
        b"\xff\xfe",
        b"\n\n",
        b"garbage\n",
        b'{"problem_id": "p"}\n',
    ],
)
def test_rubbish_at_the_end_goes(output: Path, tail: bytes) -> None:
    samples, generated = (output.parent / f"x.{kind}.jsonl" for kind in ("samples", "generated"))
    with RunStore.open(output, IDENTITY) as store:
        judge(store, sample(0))
        store.add_generated(sample(1), MADE)
    good = samples.read_bytes()
    for path in (samples, generated):
        with path.open("ab") as file:
            file.write(tail)
    with RunStore.open(output, IDENTITY) as store:
        assert (store.judged_keys, store.waiting_keys) == ({("p", 0)}, {("p", 1)})
        assert samples.read_bytes() == good
        store.add_generated(sample(2), MADE)
    with RunStore.open(output, IDENTITY) as store:
        assert [g.sample.index for g in store.waiting()] == [1, 2]


def test_damaged_and_repeated_lines_go_and_the_first_stays(output: Path) -> None:
    RunStore.open(output, IDENTITY).close()
    samples = output.parent / "x.samples.jsonl"
    good = [judged_line(0, "first"), judged_line(1), judged_line(2)]
    broken = judged_line(3)[:-9] + b"\n"
    samples.write_bytes(good[0] + b"\0\0\n" + good[1] + judged_line(0, "second") + broken + b"\n" + good[2])
    with RunStore.open(output, IDENTITY) as store:
        assert store.judged_keys == {("p", 0), ("p", 1), ("p", 2)}
        assert samples.read_bytes() == b"".join(good)
        assert [j.sample.text for j in store.read_judged()] == ["first", "t", "t"]


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("index", -1),
        ("index", True),
        ("index", "0"),
        ("problem_id", None),
        ("text", 5),
        ("outcome", "great"),
        ("compiled", 1),
        ("token_ids", [1, "2"]),
        ("token_ids", "12"),
        ("finish_reason", "bored"),
        ("n_tokens", 1.5),
        ("cpu_s", float("nan")),
        ("wall_s", float("inf")),
        ("wall_s", 10**400),
        ("wall_s", True),
        ("times", None),
        ("times", []),
        ("times", {"judged_at": "now"}),
    ],
)
def test_values_are_checked_as_they_are_read(tmp_path: Path, name: str, value: object) -> None:
    path = tmp_path / "x.samples.jsonl"
    path.write_text(json.dumps(json.loads(judged_line(0)) | {name: value}) + "\n")
    says = r"times\.judged_at" if isinstance(value, dict) else name
    with pytest.raises(SampleFileError, match=rf"x\.samples\.jsonl:1: not a judged sample: .* at `\$\.{says}"):
        list(read_samples_file(path))


def test_judge_errors_are_judged_again_and_not_generated_again(output: Path) -> None:
    generated = output.parent / "x.generated.jsonl"
    with RunStore.open(output, IDENTITY) as store:
        for i in range(4):
            store.add_generated(sample(i), MADE)
        judge(store, sample(0))
        judge(store, sample(1), Outcome.JUDGE_ERROR)
        judge(store, sample(2), Outcome.JUDGE_ERROR)
        assert store.judged_keys == {("p", 0), ("p", 1), ("p", 2)}
        judge(store, sample(3))
        store.finish()
    assert not generated.exists()
    with RunStore.open(output, IDENTITY) as store:
        assert store.judged_keys == {("p", 0), ("p", 3)}
        assert list(store.waiting()) == [
            GeneratedSample(sample(i), replace(MADE, generation_session=0, judging_session=0)) for i in (1, 2)
        ]
        judge(store, sample(2))
    for _ in range(2):  # opening once more changes nothing
        with RunStore.open(output, IDENTITY) as store:
            assert store.judged_keys == {("p", 0), ("p", 3), ("p", 2)}
            assert [g.sample.index for g in store.waiting()] == [1]
            assert [j.verdict.outcome for j in store.read_judged()] == [Outcome.ACCEPTED] * 3


def test_all_texts_are_judged_again_and_the_old_verdicts_are_kept_aside(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.add_generated(sample(0), MADE)
        judge(store, sample(0), Outcome.WRONG_ANSWER)
        judge(store, sample(1))
        store.finish()
    with RunStore.open(output, IDENTITY, rejudge=True) as store:
        assert store.session == 1
        assert not store.judged_keys
        assert {waiting.sample for waiting in store.waiting()} == {sample(0), sample(1)}
        judge(store, sample(0))
    old = output.parent / "x.samples.jsonl.old-1"
    assert [one.verdict.outcome for one in read_samples_file(old)] == [Outcome.WRONG_ANSWER, Outcome.ACCEPTED]


def test_another_identity_of_the_same_run_is_kept(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.update_identity({"a": 1})
        with pytest.raises(StoreError, match="another process"):
            RunStore.open(output, {"a": 1})
    RunStore.open(output, {"a": 1}).close()


def test_a_judge_error_whose_text_is_kept_already_adds_no_copy(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.add_generated(sample(0), MADE)
        judge(store, sample(0), Outcome.JUDGE_ERROR)
    before = (output.parent / "x.generated.jsonl").read_bytes()
    with RunStore.open(output, IDENTITY) as store:
        assert [g.sample for g in store.waiting()] == [sample(0)]
    assert (output.parent / "x.generated.jsonl").read_bytes() == before


def test_finishing_is_not_closing(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.add_generated(sample(0), MADE)
        judge(store, sample(0))
        store.finish()
        store.add_generated(sample(1), MADE)
        store.add_generated(sample(2), MADE)
        judge(store, sample(2))
        store.finish()
    with RunStore.open(output, IDENTITY) as store:
        assert store.judged_keys == {("p", 0), ("p", 2)}
        assert [g.sample for g in store.waiting()] == [sample(1)]


def test_a_verdict_is_better_than_a_judge_error(output: Path) -> None:
    RunStore.open(output, IDENTITY).close()
    samples = output.parent / "x.samples.jsonl"
    samples.write_bytes(judged_line(0, outcome=Outcome.JUDGE_ERROR) + judged_line(0) + judged_line(1))
    with RunStore.open(output, IDENTITY) as store:
        assert store.judged_keys == {("p", 0), ("p", 1)}
        assert store.waiting_keys == set()
        assert samples.read_bytes() == judged_line(0) + judged_line(1)


def test_a_damaged_verdict_finds_its_text_again(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        for i in range(2):
            store.add_generated(sample(i), MADE)
            judge(store, sample(i))
    samples = output.parent / "x.samples.jsonl"
    samples.write_bytes(samples.read_bytes().replace(b'"accepted"', b'"xccepted"', 1))
    with RunStore.open(output, IDENTITY) as store:
        assert store.judged_keys == {("p", 1)}
        assert [g.sample for g in store.waiting()] == [sample(0)]


def test_repeated_generated_texts_wait_once(output: Path) -> None:
    RunStore.open(output, IDENTITY).close()
    lines = [encode_generated(GeneratedSample(sample(0, text=text), MADE)) for text in ("one", "two")]
    (output.parent / "x.generated.jsonl").write_bytes(b"".join(lines))
    with RunStore.open(output, IDENTITY) as store:
        assert [g.sample.text for g in store.waiting()] == ["one"]


@pytest.mark.extended
def test_a_large_run_opens_in_little_memory(output: Path) -> None:
    RunStore.open(output, IDENTITY).close()
    with (output.parent / "x.samples.jsonl").open("wb") as file:
        for i in range(20_000):
            file.write(judged_line(i, "x" * 1000))
    code = (
        "import resource, sys, pathlib\n"
        "from halo_forge.store import RunStore\n"
        "before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss\n"
        f"with RunStore.open(pathlib.Path(sys.argv[1]), {IDENTITY!r}) as store:\n"
        "    assert len(store.judged_keys) == sum(1 for _ in store.read_judged()) == 20_000\n"
        "print(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before)\n"
    )
    out, err = run_python(code, output).communicate()
    assert not err
    assert int(out) < 16_000, "KiB more than before, for 26 MB of lines"
