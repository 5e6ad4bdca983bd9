"""A run on disk: what is kept, its identity, and how others read it."""

from __future__ import annotations

import json
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import SampleFileError, StoreError
from halo_forge.store import (
    JudgedSample,
    RunStore,
    Times,
    phase_spans,
    read_samples_file,
)
from halo_forge.store.identity import differences
from halo_forge.store.lines import GeneratedSample, decode_generated, encode_generated
from halo_forge.store.steps import StepLog, decode_step
from halo_forge.types import Outcome, Sample, Verdict
from halo_forge.types.episode import AgentFormat, Episode, Step
from halo_forge.version import JUDGE_REVISION
from support.runs.storing import (
    IDENTITY,
    MADE,
    TIMES,
    files_in,
    judge,
    judged_line,
    output,
    run_python,
    sample,
    verdict,
)

__all__ = ["output"]  # fixtures

WEIRD = (
    "",
    "\n\r\n",
    "a\u2028b\u2029c\x85d\x0b\x0c\x1c",
    "nul \0 and bell \a and del \x7f",
    "lone \ud800 and \udfff, reversed \udc00\ud800",
    "\ufeffmark, \ufffe\uffff, e\u0301, 😀, 𝕏",
    '{"problem_id": "p"}\n{"index": 1}',
    '\\ud800 \\n " \\',
    "x" * 200_000,
)


# --- what is kept ---


def test_a_run_from_beginning_to_end(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        assert json.loads((output.parent / "x.run.json").read_text()) == IDENTITY
        assert store.session == 0
        for i in range(3):
            store.add_generated(sample(i), MADE)
        assert store.waiting_keys == {("p", 0), ("p", 1), ("p", 2)}
        assert list(store.waiting()) == [], "they are in the caller's hands"
        for i in (1, 0):
            judge(store, sample(i))
        store.finish()
        assert (output.parent / "x.generated.jsonl").exists(), "one sample waits"
        judge(store, sample(2), Outcome.WRONG_ANSWER)
        assert store.judged_keys == {("p", 0), ("p", 1), ("p", 2)}
        assert store.waiting_keys == set()
        store.write_result({"pass@1": 0.5})
        store.finish()
    assert sorted(files_in(output.parent)) == ["x.json", "x.run.json", "x.samples.jsonl"]
    assert json.loads(output.read_text()) == {"pass@1": 0.5}
    assert [j.sample.index for j in read_samples_file(output.parent / "x.samples.jsonl")] == [1, 0, 2]


def test_a_line_says_everything(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        judge(store, sample(4))
        assert next(store.read_judged()) == JudgedSample(
            sample(4), verdict(sample(4)), replace(TIMES, generation_session=0, judging_session=0)
        )
    assert json.loads((output.parent / "x.samples.jsonl").read_text()) == {
        "problem_id": "p",
        "index": 4,
        "text": "größe 4 😀\n",
        "form": "completion",
        "finish_reason": "stop",
        "n_tokens": 3,
        "prompt_tokens": 7,
        "seed": 4,
        "token_ids": [1, 2, 3],
        "outcome": "accepted",
        "passed": True,
        "compiled": True,
        "warned": None,
        "tests_passed": 2,
        "tests_total": 3,
        "cpu_s": 0.25,
        "wall_s": 1,
        "detail": "détail\nmore",
        "judge_revision": JUDGE_REVISION,
        "times": {
            "generation_started_at": 100.0,
            "generated_at": 101.5,
            "judging_started_at": 102.0,
            "judged_at": 103.25,
            "generation_session": 0,
            "judging_session": 0,
        },
    }


def test_unknown_values_come_back_as_none(output: Path) -> None:
    bare, nothing = Sample("p", 0, ""), Verdict("p", 0, Outcome.JUDGE_ERROR, None)
    with RunStore.open(output, IDENTITY) as store:
        store.add_judged(bare, nothing, Times())
        assert list(store.read_judged()) == [JudgedSample(bare, nothing, Times())]
    assert "token_ids" not in (output.parent / "x.samples.jsonl").read_text()


def test_weird_texts_come_back(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        for i, text in enumerate(WEIRD):
            store.add_generated(sample(i, text=text), MADE)
    with RunStore.open(output, IDENTITY) as store:
        assert [g.sample.text for g in store.waiting()] == list(WEIRD)
        for generated in store.waiting():
            of = generated.sample
            store.add_judged(of, replace(verdict(of), detail=of.text), generated.times)
        assert [(j.sample.text, j.verdict.detail) for j in store.read_judged()] == [(t, t) for t in WEIRD]
    lines = (output.parent / "x.samples.jsonl").read_bytes().split(b"\n")
    assert len(lines) == len(WEIRD) + 1
    assert all(line.decode("utf-8") for line in lines[:-1])


def test_a_file_that_an_editor_saved_with_a_byte_order_mark_loses_no_sample(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        judge(store, sample(0))
    store.files.samples.write_text(store.files.samples.read_text("utf-8"), "utf-8-sig", newline="\r\n")
    with RunStore.open(output, IDENTITY) as store:
        assert [judged.sample for judged in store.read_judged()] == [sample(0)]


def test_a_line_is_on_disk_when_the_call_returns(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.add_generated(sample(0), MADE)
        assert (output.parent / "x.generated.jsonl").read_bytes().endswith(b"\n")
        judge(store, sample(0))
        assert (output.parent / "x.samples.jsonl").read_bytes().endswith(b"\n")


def test_many_threads_write_whole_lines(output: Path) -> None:
    def work(problem: str) -> None:
        for i in range(50):
            text = f"{problem} {i} " * 500
            store.add_generated(sample(i, problem, text), MADE)
            judge(store, sample(i, problem, text))

    with RunStore.open(output, IDENTITY) as store:
        threads = [threading.Thread(target=work, args=(f"p{n}",)) for n in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        judged = list(store.read_judged())
    assert len(judged) == 400
    assert all(j.sample.text == f"{j.sample.problem_id} {j.sample.index} " * 500 for j in judged)


def test_twice_is_an_error_of_the_caller(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.add_generated(sample(0), MADE)
        with pytest.raises(ValueError, match="added before"):
            store.add_generated(sample(0), MADE)
        judge(store, sample(0))
        with pytest.raises(ValueError, match="added before"):
            store.add_generated(sample(0), MADE)
        with pytest.raises(ValueError, match="verdict already"):
            judge(store, sample(0))
        with pytest.raises(ValueError, match="given for"):
            store.add_judged(sample(1), verdict(sample(2)), TIMES)
    with pytest.raises(ValueError, match="closed"):
        judge(store, sample(1))
    store.close()


def test_not_a_number_is_refused(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        with pytest.raises(ValueError, match="JSON"):
            store.write_result({"pass@1": float("nan")})
        with pytest.raises(ValueError, match="JSON"):
            store.add_judged(sample(0), replace(verdict(sample(0)), cpu_s=float("inf")), TIMES)
    assert not output.exists()


@pytest.mark.parametrize(
    ("name", "stem"), [("y", "y"), ("y.v2", "y.v2"), ("y.json.json", "y.json"), ("y.JSON", "y.JSON")]
)
def test_names(tmp_path: Path, name: str, stem: str) -> None:
    with RunStore.open(tmp_path / "deep" / "er" / name, IDENTITY) as store:
        judge(store, sample(0))
        store.write_result({})
    assert sorted(files_in(tmp_path / "deep" / "er")) == sorted([name, f"{stem}.run.json", f"{stem}.samples.jsonl"])


# --- times ---


def test_phases_leave_out_the_gaps_between_sessions() -> None:
    times = [
        Times(10, 20, 21, 30, 0, 0),
        Times(11, 15, 16, 18, 0, 0),
        Times(12, 25, 1000, 1004, 0, 1),  # generated before the gap, judged after it
        Times(1001, 1002, 1003, 1006, 1, 1),
    ]
    spans = phase_spans(iter(times))
    assert spans.generation == {0: (10, 25), 1: (1001, 1002)}
    assert (spans.generation_s, spans.judging_s) == (15 + 1, 14 + 6)


def test_phases_of_nothing_known() -> None:
    nothing = phase_spans([])
    assert (nothing.generation_s, nothing.judging_s) == (None, None)
    judged_only = phase_spans([Times(judging_started_at=1, judged_at=3, judging_session=0)])
    assert (judged_only.generation_s, judged_only.judging_s) == (None, 2)
    assert phase_spans([Times(5, 4, generation_session=0)]).generation_s is None, "the clock was set back"
    around = [Times(start, end, generation_session=0) for start, end in [(3600, 3601), (3601, 2), (2, 3)]]
    assert phase_spans(around).generation_s is None


# --- identity ---


def test_another_identity_is_refused_with_every_difference(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        judge(store, sample(0))
    before = files_in(output.parent)
    other = {"model": "m", "sampling": {"temperature": 0.2, "top_p": 1}, "limits": [1, 3]}
    with pytest.raises(StoreError) as caught:
        RunStore.open(output, other)
    assert str(caught.value) == (
        f"{output.parent / 'x.run.json'} belongs to a run with other settings "
        "(sampling.temperature: 0.7 there, 0.2 now; sampling.seed: 0 there, absent now; "
        "sampling.top_p: absent there, 1 now; limits: [1, 2] there, [1, 3] now); "
        "start over with --fresh, which keeps a backup of the stored run, or choose another --output"
    )
    assert files_in(output.parent) == before


@pytest.mark.parametrize("empty", [None, {}])
def test_a_setting_with_settings_of_its_own_is_not_called_absent(empty: object) -> None:
    assert differences({"protocol": empty}, {"protocol": {"name": "x"}}) == ['protocol.name: absent there, "x" now']
    assert differences({"a": empty}, {"a": {"b": {"c": 1}}}) == ["a.b.c: absent there, 1 now"]
    assert differences({"a": True}, {"a": {"b": 1}}) == ['a: true there, {"b": 1} now']


@pytest.mark.parametrize(
    ("there", "now", "shown"),
    [
        ("tabs", "spaces", f'…{"x" * 40}tabs" there, …{"x" * 40}spaces" now'),
        ("", "\n", f'…{"x" * 40}" there, …{"x" * 40}\\n" now'),
        ("код", "代码", f'…{"x" * 40}код" there, …{"x" * 40}代码" now'),
        ("\xa0", "\udcff", f'…{"x" * 38}\\u00a0" there, …{"x" * 38}\\udcff" now'),
        ("ö ", "ö\xa0", f'…{"x" * 39}ö " there, …{"x" * 39}ö\\u00a0" now'),
        ("a" * 99, "b" * 99, f"…{'x' * 40}{'a' * 40}… there, …{'x' * 40}{'b' * 40}… now"),
    ],
)
def test_a_long_setting_is_shown_where_it_differs(there: str, now: str, shown: str) -> None:
    assert differences({"prompt": "x" * 200 + there}, {"prompt": "x" * 200 + now}) == [f"prompt: {shown}"]


def test_many_and_long_differences_stay_readable(output: Path) -> None:
    RunStore.open(output, {f"k{i}": "v" * 5000 for i in range(50)}).close()
    with pytest.raises(StoreError, match="and 38 more") as caught:
        RunStore.open(output, {})
    assert len(str(caught.value)) < 3000
    assert "\n" not in str(caught.value)


@pytest.mark.parametrize(
    ("there", "now", "same"),
    [
        ({"a": 1}, {"a": 1.0}, True),
        ({"a": 1}, {"a": True}, False),
        ({"a": [{"b": 1}]}, {"a": [{"b": True}]}, False),
        ({"a": [{"b": 1}]}, {"a": [{"b": 1.0}]}, True),
        ({"a": None}, {}, False),
        ({"a": {}}, {}, False),
        ({"a": {"b": 1}}, {"a.b": 1}, False),
        ({"a": (1, 2)}, {"a": [1, 2]}, True),
        ({"a": "\ud800\u2028"}, {"a": "\ud800\u2028"}, True),
        ({}, {}, True),
    ],
)
def test_what_is_the_same_identity(output: Path, there: dict[str, object], now: dict[str, object], same: bool) -> None:
    RunStore.open(output, there).close()
    if same:
        RunStore.open(output, now).close()
    else:
        with pytest.raises(StoreError, match="other settings"):
            RunStore.open(output, now)


@pytest.mark.parametrize("name", ["x.samples.jsonl", "x.generated.jsonl", "x.json"])
@pytest.mark.parametrize("lock_left", [False, True])
def test_files_without_an_identity_are_of_another_run(output: Path, name: str, lock_left: bool) -> None:
    (output.parent / name).write_text("precious")
    if lock_left:
        (output.parent / "x.run.json").touch()
    before = files_in(output.parent)
    with pytest.raises(StoreError, match=r"of an unknown run .*missing or empty.*--fresh.*--output"):
        RunStore.open(output, IDENTITY)
    assert files_in(output.parent) == before


def test_an_empty_file_as_from_mktemp_is_no_other_run(output: Path) -> None:
    output.touch()
    with RunStore.open(output, IDENTITY) as store:
        store.write_result({"total": 1})
    assert json.loads(output.read_text()) == {"total": 1}
    assert not list(output.parent.glob("*.old-1"))


@pytest.mark.parametrize("has_text", [False, True])
def test_measurements_are_kept_only_with_the_texts_that_they_measured(output: Path, has_text: bool) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.ensure_writable()
        store.write_hardware({"session": 0})
        if has_text:
            store.add_generated(sample(0), MADE)
    with RunStore.open(output, IDENTITY) as store:
        assert store.read_hardware() == ([{"session": 0}] if has_text else [])


@pytest.mark.parametrize("content", ["{", "[]", "\0\0\0", "[" * 100_000])
def test_a_damaged_identity_is_refused(output: Path, content: str) -> None:
    (output.parent / "x.run.json").write_text(content)
    with pytest.raises(StoreError, match=r"damaged.*move it and start over with --fresh"):
        RunStore.open(output, IDENTITY)
    RunStore.open(output, IDENTITY, fresh=True).close()
    assert (output.parent / "x.run.json.old-1").read_text() == content


def test_fresh_keeps_the_old_run_aside(output: Path) -> None:
    for attempt in range(3):
        identity = {"attempt": attempt}
        with RunStore.open(output, identity, fresh=True) as store:
            assert store.judged_keys == store.waiting_keys == set()
            assert store.session == 0
            store.add_generated(sample(0, text=f"generated {attempt}"), MADE)
            judge(store, sample(1, text=f"judged {attempt}"))
            store.write_result(identity)
            with pytest.raises(StoreError, match="another process"):
                RunStore.open(output, identity, fresh=True)
    for attempt in range(2):
        end = f".old-{attempt + 1}"
        assert json.loads((output.parent / f"x.run.json{end}").read_text()) == {"attempt": attempt}
        assert json.loads((output.parent / f"x.json{end}").read_text()) == {"attempt": attempt}
        assert f"generated {attempt}" in (output.parent / f"x.generated.jsonl{end}").read_text()
        assert f"judged {attempt}" in (output.parent / f"x.samples.jsonl{end}").read_text()
    assert len(files_in(output.parent)) == 12
    RunStore.open(output, {"attempt": 2}).close()


def test_a_fresh_run_is_another_one_for_trackers_too(output: Path) -> None:
    RunStore.open(output, IDENTITY).close()
    (output.parent / "x.trackers.jsonl").write_text("of the old run")
    RunStore.open(output, IDENTITY).close()
    assert (output.parent / "x.trackers.jsonl").exists()
    RunStore.open(output, IDENTITY, fresh=True).close()
    assert not (output.parent / "x.trackers.jsonl").exists()
    assert (output.parent / "x.trackers.jsonl.old-1").read_text() == "of the old run"


def test_fresh_takes_a_number_that_is_free_for_all_files(output: Path) -> None:
    (output.parent / "x.json.old-1").write_text("precious")
    (output.parent / "x.samples.jsonl").write_text("of nobody")
    RunStore.open(output, IDENTITY, fresh=True).close()
    assert (output.parent / "x.json.old-1").read_text() == "precious"
    assert (output.parent / "x.samples.jsonl.old-2").read_text() == "of nobody"


# --- reading what another run wrote ---


def test_reading_a_run_that_is_going_on(output: Path) -> None:
    samples = output.parent / "x.samples.jsonl"
    with RunStore.open(output, IDENTITY) as store:
        judge(store, sample(0))
        with samples.open("ab") as file:
            file.write(judged_line(1)[:-10])
        assert [j.sample.index for j in read_samples_file(samples)] == [0]
        assert [j.sample.index for j in store.read_judged()] == [0]


def test_a_line_that_is_completed_while_it_is_read(tmp_path: Path) -> None:
    path = tmp_path / "x.samples.jsonl"
    path.write_bytes(judged_line(0)[:-1])
    reading = read_samples_file(path)
    assert next(reading).sample.index == 0
    with path.open("ab") as file:
        file.write(b"\n" + judged_line(1))
    assert list(reading) == []
    assert [j.sample.index for j in read_samples_file(path)] == [0, 1]


def test_reading_is_strict_and_says_where(tmp_path: Path) -> None:
    path = tmp_path / "x.samples.jsonl"
    path.write_bytes(judged_line(0) + b"\n" + judged_line(0, "second") + b"{}\n" + judged_line(1))
    reading = read_samples_file(path)
    assert next(reading).sample.text == "t"
    with pytest.raises(SampleFileError, match=r"x\.samples\.jsonl:4: not a judged sample: .* field `problem_id`"):
        next(reading)
    with pytest.raises(SampleFileError, match=r"cannot read .*No such file"):
        next(read_samples_file(tmp_path / "none"))
    with pytest.raises(SampleFileError, match=r"cannot read .*Is a directory"):
        next(read_samples_file(tmp_path))


def test_reading_before_anything_is_judged(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        assert not list(store.read_judged())
        assert not list(store.waiting())
        store.finish()


def test_importing_the_store_is_cheap() -> None:
    code = "import sys, halo_forge.store; print(*(n for n in ('numpy', 'scipy') if n in sys.modules))"
    out, err = run_python(code).communicate()
    assert (out.strip(), err) == ("", "")


def test_half_a_surrogate_pair_inside_an_episode_is_read_again(tmp_path: Path) -> None:
    step = Step("a\ud83d")
    episode = Episode(AgentFormat.TEXT, system="", task="\udc00", steps=(step,))
    generated = GeneratedSample(Sample("a", 0, "\ud83d", episode=episode), Times())
    assert decode_generated(encode_generated(generated)) == generated

    log = StepLog(tmp_path / "steps", is_finished=lambda key: False)
    log.restore(("a", 0), "hash", [step])
    log.close()
    assert decode_step((tmp_path / "steps").read_bytes()).step == step
