"""The thread that measures, on this machine: it keeps, it ends, it harms nobody."""

from __future__ import annotations

import json
import threading
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from halo_forge.errors import StoreError
from halo_forge.results.hardware import sampler
from halo_forge.results.hardware.figures import summarize_hardware
from halo_forge.results.hardware.sampler import Collector, find_devices, measure
from halo_forge.results.hardware.session import Reading, Session, encode_session
from halo_forge.runs.session.judging import read_hardware_sessions
from halo_forge.store import PhaseSpans, RunStore, Times
from halo_forge.training.raft.summary import measured_training
from halo_forge.types import Sample
from support.results.measuring import listed, looked_at, quiet_host


def busy_for_looks(kept: list[Session], looks: int) -> None:
    """Use the processor until so many looks were kept."""
    while not kept or len(kept[-1].slices) < looks:
        sum(range(100_000))


@pytest.mark.extended
def test_real_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sampler, "_INTERVAL_S", 0.05)
    monkeypatch.setattr(sampler, "_STORE_INTERVAL_S", 0.0)
    kept: list[Session] = []
    with measure(find_devices, 3, kept.append):
        busy_for_looks(kept, 3)
    assert [session.complete for session in kept[-2:]] == [False, True]
    assert {session.number for session in kept} == {3}
    found = summarize_hardware(kept[-1:], PhaseSpans({}, {}), tokens=None, solved=0)
    assert found is not None
    assert found.seconds > 0
    assert found.peak_memory_gb is not None
    assert 0.01 < found.peak_memory_gb < 64
    assert found.system_peak_memory_gb is not None
    assert found.cpu_utilization_pct is not None
    assert 0 < found.cpu_utilization_pct <= 100
    assert not any(thread.name == "hardware" for thread in threading.enumerate())


def test_run_that_is_over_at_once_is_measured_whole() -> None:
    kept: list[Session] = []
    with measure(lambda: Collector([], quiet_host), 0, kept.append):
        pass
    assert kept[-1].complete
    assert len(kept[-1].slices) == 1


def test_error_of_the_run_comes_through_and_what_was_measured_is_kept() -> None:
    kept: list[Session] = []
    with pytest.raises(KeyError), measure(lambda: Collector([], quiet_host), 0, kept.append):
        raise KeyError("the run's own")
    assert kept[-1].complete


def test_ctrl_c_while_waiting_for_the_first_reading_ends_the_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    class Interrupted(threading.Event):
        def wait(self, timeout: float | None = None) -> bool:
            raise KeyboardInterrupt

    monkeypatch.setattr(sampler, "_Sampler", partial(sampler._Sampler, ready=Interrupted()))
    with pytest.raises(KeyboardInterrupt), measure(lambda: Collector([], quiet_host), 0, lambda _: None):
        pass
    assert not any(thread.name == "hardware" for thread in threading.enumerate())


def test_looking_around_that_fails_harms_nobody() -> None:
    def broken() -> Collector:
        raise SystemError("driver")

    kept: list[Session] = []
    with measure(broken, 0, kept.append):
        pass
    assert kept == []


def test_keeping_that_fails_harms_nobody() -> None:
    calls: list[bool] = []

    def full(session: Session) -> None:
        calls.append(session.complete)
        raise StoreError("no space left")

    with measure(lambda: Collector([], quiet_host), 0, full):
        pass
    assert calls[-1] is True


def test_driver_that_hangs_is_left_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sampler, "_TIMEOUT_S", 0.05)
    answer = threading.Event()
    kept: list[Session] = []

    def hanging() -> Collector:
        answer.wait()
        return Collector([], quiet_host)

    with measure(hanging, 0, kept.append):
        (thread,) = (thread for thread in threading.enumerate() if thread.name == "hardware")
    answer.set()
    thread.join()
    assert kept == [], "the run's files were closed by then"


@pytest.mark.parametrize(("delay_s", "complete"), [(5, True), (15, True), (100, False)])
def test_a_session_whose_devices_were_found_too_late_is_incomplete(
    monkeypatch: pytest.MonkeyPatch, delay_s: float, complete: bool
) -> None:
    clock = SimpleNamespace(now=0.0, time=lambda: clock.now, monotonic=lambda: clock.now, thread_time=lambda: 0.0)
    monkeypatch.setattr(sampler, "time", clock)
    kept: list[Session] = []

    def slow() -> Collector:
        clock.now = delay_s
        return Collector([], quiet_host)

    def keep(session: Session) -> None:
        kept.append(session)
        clock.now = 1000

    with measure(slow, 0, keep):
        pass
    assert kept[-1].complete is complete


def test_sessions_are_kept_with_the_run(tmp_path: Path) -> None:
    output = tmp_path / "x.json"
    sessions = [looked_at([listed([])], (), number) for number in (0, 1)]
    sessions = [Session(one.number, True, (), ()) for one in sessions]
    with RunStore.open(output, {"a": 1}) as store:
        assert read_hardware_sessions(store.files) == []
        store.add_generated(Sample("p", 0, "text"), Times())  # a run without samples keeps no measurements
        store.write_hardware(encode_session(Session(0, False, (), ())))
        store.write_hardware(encode_session(sessions[0]))
        assert read_hardware_sessions(store.files) == sessions[:1]
    with RunStore.open(output, {"a": 1}) as store:
        store.write_hardware(encode_session(sessions[1]))
        assert read_hardware_sessions(store.files) == sessions
    with pytest.raises(ValueError, match="closed"):
        store.write_hardware({})
    with RunStore.open(output, {"a": 2}, fresh=True) as store:
        assert read_hardware_sessions(store.files) == []
    assert (tmp_path / "x.hardware.jsonl.old-1").exists()


def test_a_training_that_was_not_measured_to_its_end_has_no_figures(tmp_path: Path) -> None:
    session, path = looked_at([listed([Reading(power_w=36.0)] * 2)], [0, 1]), tmp_path / "energy.json"
    path.write_text(json.dumps(encode_session(session)))
    assert (measured_training(path) or {})["energy_wh"] == pytest.approx(0.01)
    path.write_text(json.dumps(encode_session(replace(session, complete=False))))
    assert measured_training(path) is None


def test_damaged_lines_count_as_not_measured(tmp_path: Path) -> None:
    good = Session(7, True, (), ())
    with RunStore.open(tmp_path / "x.json", {"a": 1}) as store:
        lines = ["{", "[1]", '{"session": 1}', json.dumps(encode_session(good)), "[" * 100_000]
        store.files.hardware.write_text("\n".join(lines) + "\n")
        assert read_hardware_sessions(store.files) == [good]
        store.files.hardware.write_bytes(b"\xff\xfe")
        assert read_hardware_sessions(store.files) == []
