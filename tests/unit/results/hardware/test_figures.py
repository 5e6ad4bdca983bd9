"""From sessions to figures: devices that vanish, other users, several sessions, what is null and why."""

from __future__ import annotations

import json
import subprocess
import sys
from dataclasses import replace
from typing import Any

import pytest

from halo_forge.results.hardware.devices import MAX_POINTS
from halo_forge.results.hardware.figures import summarize_hardware
from halo_forge.results.hardware.sampler import Collector, HostReading
from halo_forge.results.hardware.session import DeviceKind, Reading, Session, decode_session, encode_session
from halo_forge.results.schema import Hardware, HardwareFigures
from halo_forge.store import PhaseSpans
from support.results.measuring import BEGAN, GIB, ME, Recording, listed, looked_at, quiet_host

NOWHEN = PhaseSpans({}, {})
INIT = 1  # a process that is there and is never ours


def hardware(*sessions: Session, spans: PhaseSpans = NOWHEN, tokens: int | None = 1000, solved: int = 2) -> Hardware:
    found = summarize_hardware(sessions, spans, tokens=tokens, solved=solved)
    assert found is not None
    return found


def steady(name: str = "some GPU", watts: float = 36.0, looks: int = 101, **more: Any) -> Any:
    """A GPU that takes the same all the time."""
    readings = (
        Reading(energy_j=watts * i, power_w=watts, memory_bytes=GIB, busy_pct=50.0, **more) for i in range(looks)
    )
    return listed(readings, name=name)


def test_nothing_measured() -> None:
    assert summarize_hardware([], NOWHEN, tokens=1, solved=1) is None


def test_the_published_keys_and_what_follows_from_them() -> None:
    session = looked_at([steady()], range(101))
    found = hardware(session, spans=PhaseSpans({0: (BEGAN, BEGAN + 100)}, {}))
    assert found.gpu_energy_wh == pytest.approx(1)
    assert found.gpu_power_avg_w == pytest.approx(36)
    assert (found.gpu_peak_memory_gb, found.gpu_utilization_pct) == (1, 50)
    assert (found.wh_per_solved, found.tokens_per_wh) == (pytest.approx(0.5), pytest.approx(1000))
    assert found.peak_memory_gb == 1
    assert found.system_peak_memory_gb == 2
    scored = hardware(session, spans=PhaseSpans({}, {0: (BEGAN, BEGAN + 100)}))
    assert (scored.wh_per_solved, scored.tokens_per_wh) == (pytest.approx(0.5), None)
    assert scored.reasons["tokens_per_wh"] == "the samples were not generated in this run"
    assert hardware(session, tokens=None).reasons["tokens_per_wh"] == "no tokens were counted in this run"


def test_every_null_has_its_reason() -> None:
    session = Collector([], quiet_host, {DeviceKind.GPU: "no driver", DeviceKind.CPU: "no RAPL"})
    session.collect(BEGAN, 0)
    session.collect(BEGAN + 1, 1)
    found = hardware(session.session(0, complete=True), tokens=None, solved=0)
    figures = {name: getattr(found, name) for name in HardwareFigures.model_fields}
    nulls = {name for name, value in figures.items() if value is None}
    assert "gpu_peak_memory_gb" in nulls
    assert "peak_memory_gb" not in nulls
    assert nulls | {"energy_wh", "wh_per_solved", "tokens_per_wh"} <= set(found.reasons)
    assert found.reasons["gpu_peak_memory_gb"] == "no driver"
    assert found.reasons["cpu_energy_wh"] == "no RAPL"
    assert found.phases == {"generation": None, "verification": None}
    assert {"phases.generation", "phases.verification"} <= set(found.reasons)


def test_energy_that_nobody_knows_is_not_zero() -> None:
    silent: list[Reading | Exception] = [RuntimeError("no answer")] * 3
    found = hardware(looked_at([listed(silent)], range(3)))
    assert [(device["energy_wh"], device["known_s"]) for device in found.devices] == [(None, 0)]
    assert found.devices[0]["energy_source"] is None


def test_gpu_that_vanishes() -> None:
    recording, _ = Recording.of("two_gpus.jsonl")
    for moment in recording.moments[60:]:
        moment["gpus"][1] = {name: {"error": "GPU is lost"} for name in moment["gpus"][1]}
    found = hardware(recording.played())
    assert (found.gpu_energy_wh, found.energy_wh, found.wh_per_solved) == (None, None, None)
    assert found.reasons["gpu_energy_wh"].startswith("NVIDIA RTX B: energy is known for ")
    assert "GPU is lost" in found.reasons["gpu_energy_wh"]
    for name in ("gpu_peak_memory_gb", "gpu_utilization_pct", "gpu_temperature_max_c"):
        assert getattr(found, name) is None
        assert name in found.reasons
    first, second = found.devices
    assert first["energy_wh"] == pytest.approx(2.06, rel=0.01)
    assert 0 < second["known_s"] < first["known_s"] == 120


def test_gpu_that_raises_and_comes_back_is_forgiven_a_short_while() -> None:
    readings: list[Reading | Exception] = [Reading(energy_j=36.0 * i) for i in range(1001)]
    readings[500] = RuntimeError("busy\nnow")
    found = hardware(looked_at([listed(readings)], range(1001)))
    assert found.gpu_energy_wh == pytest.approx(10, rel=0.01)
    assert "some GPU could not be read all the time: busy now" in found.notes


def test_a_value_that_is_not_supported() -> None:
    recording, _ = Recording.of("two_gpus.jsonl")
    for moment in recording.moments:
        for gpu in moment["gpus"]:
            gpu["nvmlDeviceGetMemoryInfo"] = {"error": "Not Supported"}  # as where memory is the system's
    found = hardware(recording.played())
    assert found.gpu_peak_memory_gb is None
    assert found.reasons["gpu_peak_memory_gb"] == "Not Supported"
    assert found.gpu_energy_wh is not None


def test_only_gpus_with_a_process_of_the_run_count() -> None:
    ours, idle = steady("ours", pids=ME), steady("idle", watts=360.0)
    found = hardware(looked_at([ours, idle], range(101)))
    assert found.gpu_energy_wh == pytest.approx(1)
    assert [device["counted"] for device in found.devices] == [True, False]
    assert found.notes == ()


def test_a_session_that_only_judged_counts_the_gpus_that_the_run_used() -> None:
    generated = looked_at([steady("ours", pids=ME), steady("busy", watts=360.0)], range(101))
    judged = looked_at([steady("ours"), steady("busy", watts=360.0)], range(101), 1, BEGAN + 500)
    found = hardware(generated, judged)
    assert (found.gpu_energy_wh, found.gpu_peak_memory_gb) == (pytest.approx(2), 1)
    assert found.notes == ()
    on_another = looked_at([steady("ours"), steady("busy", watts=360.0, pids=ME)], range(101), 1, BEGAN + 500)
    assert hardware(generated, on_another).gpu_energy_wh == pytest.approx(11)


def test_a_process_that_draws_on_it_is_ours_too() -> None:
    found = hardware(looked_at([steady("ours", drawing=ME), steady("idle")], range(101)))
    assert [device["counted"] for device in found.devices] == [True, False]


def test_others_on_the_gpu_are_mentioned() -> None:
    found = hardware(looked_at([steady(pids=ME | {INIT})], range(101)))
    assert found.devices[0]["others"] == [INIT]
    assert found.notes == ("some GPU was used by other processes too (pid 1); its figures include theirs",)


def test_processes_that_cannot_be_told_apart() -> None:
    found = hardware(looked_at([steady(pids=ME | {2**22 + 1})], range(101)))
    assert found.devices[0]["others"] == []
    assert "cannot be told" in found.notes[0]


def test_no_process_on_any_gpu() -> None:
    found = hardware(looked_at([steady("a"), steady("b")], range(101)))
    assert found.gpu_energy_wh == pytest.approx(2)
    assert "all 2 GPUs of the machine, whoever used them" in found.notes[0]


def test_the_note_on_unseen_processes_allows_for_other_shards() -> None:
    seen, unseen = looked_at([steady("a", pids=ME)], range(3)), looked_at([steady("b")], range(3), 1)
    assert hardware(unseen).notes[0].startswith("no process of this run was seen")
    assert hardware(seen, unseen).notes[0].startswith("no process of a part of this run was seen")


def test_sessions_add_up() -> None:
    first, second = (looked_at([steady()], range(101), number, BEGAN + 1000 * number) for number in (0, 1))
    spans = PhaseSpans(
        {0: (BEGAN, BEGAN + 50), 1: (BEGAN + 1000, BEGAN + 1050)},
        {0: (BEGAN, BEGAN + 100), 1: (BEGAN + 1000, BEGAN + 1100)},
    )
    found = hardware(first, second, spans=spans)
    assert found.gpu_energy_wh == pytest.approx(2)
    assert found.seconds == 200
    generation = found.phases["generation"]
    assert generation is not None
    assert generation.gpu_energy_wh == pytest.approx(1)
    assert len(found.devices) == 1
    assert found.devices[0]["energy_wh"] == pytest.approx(2)


def test_a_device_names_the_energy_sources_of_all_its_sessions() -> None:
    without_counter = looked_at([listed([Reading(power_w=36.0)] * 2)], [0, 1])
    (device,) = hardware(without_counter, looked_at([steady()], range(101), 1, BEGAN + 500)).devices
    assert device["energy_source"] == "NVML energy counter; NVML power, integrated"


def test_a_session_in_which_a_device_was_not_read_adds_no_energy_source() -> None:
    unread = looked_at([listed([Reading()] * 2)], [0, 1], 1, BEGAN + 500)
    found = hardware(looked_at([steady(looks=201)], range(201)), unread)
    assert found.devices[0]["energy_source"] == found.energy_source["gpu"] == "NVML energy counter"


def test_different_gpus_at_the_same_address_of_two_machines_stay_apart() -> None:
    first, second = steady("first"), steady("second")
    second = replace(second, info=replace(second.info, id=first.info.id))
    found = hardware(looked_at([first], range(101)), looked_at([second], range(101), 1))
    assert [device["name"] for device in found.devices] == ["first", "second"]


def test_a_lost_reading_is_weighed_against_all_sessions() -> None:
    short = looked_at([listed([Reading(power_w=36.0), OSError("gone")])], [0, 1], 1, BEGAN + 500)
    assert hardware(looked_at([steady(looks=201)], range(201)), short).gpu_energy_wh == pytest.approx(2)
    assert "session 1: " in hardware(looked_at([steady()], range(51)), short).reasons["gpu_energy_wh"]


def test_the_reason_names_the_session_that_lost_the_most() -> None:
    def lost_end(number: int, known_s: int, lost_s: float) -> Session:
        readings = [*[Reading(power_w=36.0)] * (known_s + 1), OSError("gone")]
        return looked_at([listed(readings)], [*range(known_s + 1), known_s + lost_s], number, BEGAN + 500 * number)

    reason = hardware(lost_end(0, 50, 1), lost_end(1, 50, 0.25)).reasons["gpu_energy_wh"]
    assert reason.startswith("session 0: ")
    assert "known for 5 of 5.25 s" in hardware(lost_end(0, 5, 0.25)).reasons["gpu_energy_wh"]


def test_session_that_was_not_measured_leaves_no_total() -> None:
    spans = PhaseSpans({0: (BEGAN, BEGAN + 90), 1: (BEGAN + 900, BEGAN + 990)}, {})
    found = hardware(looked_at([steady()], range(101)), spans=spans)
    assert found.gpu_energy_wh is None
    assert found.peak_memory_gb is None
    assert found.seconds == 100
    assert found.reasons["gpu_energy_wh"] == found.reasons["phases.generation"]
    assert found.reasons["gpu_energy_wh"] == "session 1 of this run was not measured"
    assert found.series["gpu_power_w"]
    without_gpu = hardware(looked_at([], range(101)), spans=spans)
    assert without_gpu.reasons["energy_wh"] == "session 1 of this run was not measured"


def test_session_with_another_gpu_situation() -> None:
    first = looked_at([steady()], range(101))
    second = replace(looked_at([], range(101), 1, BEGAN + 500), missing={DeviceKind.GPU: "the driver is gone"})
    found = hardware(first, second)
    assert (found.gpu_energy_wh, found.energy_wh) == (None, None)
    assert found.reasons["gpu_energy_wh"] == "session 1: the driver is gone"


def test_killed_session_lacks_its_end() -> None:
    session = replace(looked_at([steady()], range(101)), complete=False)
    little = hardware(session, spans=PhaseSpans({}, {0: (BEGAN, BEGAN + 100.5)}))
    assert little.gpu_energy_wh == pytest.approx(1)
    much = hardware(session, spans=PhaseSpans({}, {0: (BEGAN, BEGAN + 110)}))
    assert much.gpu_energy_wh is None
    assert "10.0 of 110.0 s of session 0 were not measured" in much.reasons["gpu_energy_wh"]
    assert "the run was killed" in much.reasons["gpu_energy_wh"]


def test_gap_of_a_short_run_is_not_rounded_to_nothing() -> None:
    short = hardware(looked_at([steady()], range(3)), spans=PhaseSpans({}, {0: (BEGAN, BEGAN + 2.04)}))
    assert "0.04 of 2.04 s of session 0 were not measured" in short.reasons["gpu_energy_wh"]


def test_a_gap_is_weighed_against_all_sessions() -> None:
    killed = replace(looked_at([steady()], range(11)), complete=False)
    resumed = looked_at([steady()], range(101), 1, BEGAN + 500)
    spans = PhaseSpans({}, {0: (BEGAN, BEGAN + 11), 1: (BEGAN + 500, BEGAN + 600)})
    assert hardware(killed, resumed, spans=spans).gpu_energy_wh == pytest.approx(1.1)


def test_a_phase_that_was_not_measured_has_no_figures_though_the_run_has() -> None:
    resumed = looked_at([steady(looks=1001)], range(1001), 1, BEGAN + 100)
    for resumed_generation in ({}, {1: (BEGAN + 100, BEGAN + 101)}):
        spans = PhaseSpans({0: (BEGAN, BEGAN + 4), **resumed_generation}, {1: (BEGAN + 100, BEGAN + 1100)})
        found = hardware(resumed, spans=spans)
        assert (found.gpu_energy_wh, found.phases["generation"]) == (pytest.approx(10), None)
        assert found.reasons["phases.generation"] == "session 0 of this run was not measured"
    scored = hardware(resumed, spans=PhaseSpans({}, {0: (BEGAN, BEGAN + 90)}))
    assert scored.reasons["phases.generation"] == "this run had no such phase"


def test_session_that_began_twice_counts_twice() -> None:
    """A session that left no sample gives its number to the next."""
    gone = replace(looked_at([steady()], range(101)), complete=False)
    done = looked_at([steady()], range(101), began=BEGAN + 500)
    found = hardware(gone, done, spans=PhaseSpans({0: (BEGAN + 500, BEGAN + 600)}, {}))
    assert found.gpu_energy_wh == pytest.approx(2)
    generation = found.phases["generation"]
    assert generation is not None
    assert generation.gpu_energy_wh == pytest.approx(1)


def test_gpu_on_the_processor_counts_once() -> None:
    graphics, card = steady("graphics"), steady("card")
    graphics = replace(graphics, info=replace(graphics.info, in_package=True))
    package = listed((Reading(energy_j=72.0 * i) for i in range(101)), DeviceKind.CPU, 65_000.0, name="package-0")
    found = hardware(looked_at([graphics, card, package], range(101)))
    assert (found.gpu_energy_wh, found.cpu_energy_wh) == (pytest.approx(2), pytest.approx(2))
    assert found.energy_wh == pytest.approx(3)
    assert any("graphics is integrated into a CPU" in note for note in found.notes)
    assert hardware(looked_at([steady("card")], range(101))).energy_wh == pytest.approx(1)


def test_memory_that_cannot_be_read_is_said() -> None:
    def broken() -> HostReading:
        raise OSError(13, "Permission denied", "/proc/meminfo")

    collector = Collector([steady()], broken)
    for i in range(101):
        collector.collect(BEGAN + i, i)
    found = hardware(collector.session(0, complete=True))
    assert found.peak_memory_gb is None
    assert "Permission denied" in found.reasons["peak_memory_gb"]
    assert "Permission denied" in found.reasons["cpu_utilization_pct"]
    assert found.gpu_energy_wh == pytest.approx(1)
    assert "memory of the machine: Permission denied: /proc/meminfo" in found.notes
    half = hardware(collector.session(0, complete=True), looked_at([steady()], range(101), 1, BEGAN + 500))
    assert (half.peak_memory_gb, half.cpu_utilization_pct) == (None, None)


def test_series_is_bounded_and_adds_up() -> None:
    found = hardware(looked_at([steady(looks=3000, watts=50.0)], range(3000)))
    lengths = {len(column) for column in found.series.values() if column is not None}
    assert len(lengths) == 1
    assert MAX_POINTS / 2 <= lengths.pop() <= MAX_POINTS
    assert set(found.series["gpu_power_w"] or ()) == {50.0}
    assert sum(filter(None, found.series["seconds"] or ())) == pytest.approx(2999)
    assert found.series["cpu_power_w"] is None


def test_session_there_and_back() -> None:
    recording, _ = Recording.of("two_gpus.jsonl")
    session = recording.played()
    assert decode_session(json.loads(json.dumps(encode_session(session)))) == session


@pytest.mark.parametrize("change", [
    lambda data: data.pop("slices"), lambda data: data["slices"][0].pop(), lambda data: data.update(slices=[1]),
    lambda data: data["slices"][0].__setitem__(0, "soon"), lambda data: data["slices"][0][3].pop(),
    lambda data: data["slices"][0][3][0].__setitem__(0, float("nan")), lambda data: data.update(devices=None),
    lambda data: data["devices"][0]["info"].update(kind="tpu"), lambda data: data.update(missing=[]),
    lambda data: data["slices"][0].__setitem__(2, None), lambda data: data["slices"][0].append(1),
    lambda data: data["slices"][0][3][0].__setitem__(0, -1), lambda data: data["slices"][0].__setitem__(4, -1),
])  # fmt: skip
def test_damaged_session_is_refused(change: Any) -> None:
    data = json.loads(json.dumps(encode_session(looked_at([steady()], range(5)))))
    change(data)
    with pytest.raises(ValueError):  # noqa: PT011 - whichever
        decode_session(data)


THIS_MACHINE = """
import mmap, os
from halo_forge.results.hardware.sampler import read_host
before = read_host()
with mmap.mmap(-1, 64 * 2**20) as ballast:
    ballast.write(b"x" * len(ballast))
    after = read_host()
assert os.getpid() in before.pids
assert after.memory_bytes - before.memory_bytes > 60 * 2**20
assert after.system_bytes >= after.memory_bytes / 2
assert after.total_s >= before.total_s > 0
assert after.busy_s >= before.busy_s > 0
assert after.busy_s - before.busy_s <= after.total_s - before.total_s + 0.05  # what waited for a disk may be set back
"""


def test_this_machine() -> None:
    """In a process of its own: here the tests before this one may have memory given back at any time."""
    subprocess.run([sys.executable, "-c", THIS_MACHINE], check=True)


def test_a_session_that_was_killed_before_its_first_slice_changes_nothing() -> None:
    killed = replace(looked_at([steady("ours"), steady("idle")], [0]), complete=False)
    done = looked_at([steady("ours", pids=ME), steady("idle")], range(101), began=BEGAN + 500)
    assert hardware(killed, done) == hardware(done)


def test_the_pause_before_a_session_is_no_part_of_its_unmeasured_time() -> None:
    gone = replace(looked_at([steady()], range(101)), complete=False)
    found = hardware(gone, spans=PhaseSpans({0: (BEGAN + 500, BEGAN + 520)}, {}))
    assert found.reasons["gpu_energy_wh"].startswith("20.0 of 20.0 s")


@pytest.mark.parametrize("jump_s", [30_000, -60])
def test_a_jump_of_the_clock_hides_no_unmeasured_session(jump_s: float) -> None:
    collector = Collector([steady(looks=201)], quiet_host)
    for second in range(201):
        collector.collect(BEGAN + second + (jump_s if second > 100 else 0), second)
    spans = PhaseSpans({0: (BEGAN, BEGAN + 200 + jump_s), 1: (BEGAN + 40_000, BEGAN + 40_050)}, {})
    found = hardware(collector.session(0, complete=True), spans=spans)
    assert found.reasons["energy_wh"] == "session 1 of this run was not measured"


def test_a_phase_that_ends_before_it_starts_has_no_figures() -> None:
    found = hardware(looked_at([steady()], range(101)), spans=PhaseSpans({0: (BEGAN + 50, BEGAN - 500)}, {}))
    assert (found.gpu_energy_wh, found.phases["generation"]) == (pytest.approx(1), None)
    assert found.reasons["phases.generation"] == "the clock was set back during this phase"


def test_no_cause_is_guessed_for_an_unmeasured_session_that_has_the_number_of_a_stopped_one() -> None:
    found = hardware(looked_at([steady()], range(3)), spans=PhaseSpans({0: (BEGAN + 500, BEGAN + 520)}, {}))
    assert found.reasons["energy_wh"] == "20.0 of 20.0 s of session 0 were not measured"


def test_negative_cpu_time_of_an_earlier_version_is_read() -> None:
    data = json.loads(json.dumps(encode_session(looked_at([steady()], range(2)))))
    data["slices"][0][-2:] = [-0.01, 4.0]
    assert hardware(decode_session(data)).cpu_utilization_pct == 0


def test_gaps_of_the_session_and_of_a_device_add_up() -> None:
    readings = [Reading() if 500 <= i < 508 else Reading(energy_j=36.0 * i) for i in range(1001)]
    killed = replace(looked_at([listed(readings)], range(1001)), complete=False)
    assert hardware(killed).gpu_energy_wh is not None
    found = hardware(killed, spans=PhaseSpans({0: (BEGAN, BEGAN + 1010)}, {}))
    generation = found.phases["generation"]
    assert generation is not None
    assert (found.gpu_energy_wh, generation.gpu_energy_wh, found.peak_memory_gb) == (None, None, 1)
