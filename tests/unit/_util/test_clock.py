"""What `RunningClock` leaves out."""

from __future__ import annotations

import pytest

from halo_forge._util.processes.clock import RunningClock


@pytest.mark.parametrize(
    ("passed_s", "cpu_s", "counted_s"),
    [(0.5, 0, 0.5), (0.7, 0, 0.7), (25, 0, 0.5), (25, 2, 2.5), (25, 25, 25)],
    ids=["on time", "a little late", "suspended", "suspended while it worked", "only worked"],
)
def test_a_gap_does_not_count(monkeypatch: pytest.MonkeyPatch, passed_s: float, cpu_s: float, counted_s: float) -> None:
    times = {"monotonic": 100.0, "thread_time": 1.0}
    for name in times:
        monkeypatch.setattr(f"halo_forge._util.processes.clock.time.{name}", lambda name=name: times[name])
    clock = RunningClock(0.5)
    times.update(monotonic=100 + passed_s, thread_time=1 + cpu_s)
    assert (clock.read(), clock.suspended_s) == pytest.approx((counted_s, passed_s - counted_s))
