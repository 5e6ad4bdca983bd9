"""``verification_time`` counts only the time in which a sample was being judged."""

from __future__ import annotations

from halo_forge.results.judging_time import JudgingTime
from halo_forge.store import Times


def seconds(*periods: tuple[int, float, float]) -> float | None:
    time = JudgingTime()
    for session, start, end in periods:
        time.add(Times(judging_started_at=start, judged_at=end, judging_session=session))
    return time.seconds


def test_waiting_for_the_model_does_not_count() -> None:
    assert seconds((0, 0, 1), (0, 800, 802)) == 3


def test_samples_that_are_judged_side_by_side_count_once() -> None:
    assert seconds((0, 1, 2), (0, 3, 4), (0, 0, 5), (0, 4, 6)) == 6


def test_sessions_are_added_even_if_they_ran_at_one_time() -> None:
    assert seconds((0, 0, 2), (1, 1, 3)) == 4


def test_a_long_run_loses_no_time() -> None:
    assert seconds(*((0, 2 * number, 2 * number + 1) for number in range(10_000))) == 10_000


def test_a_slow_sample_counts_whole_beside_many_quick_ones() -> None:
    assert seconds(*((0, 2 * number, 2 * number + 1) for number in range(10_000)), (0, 0, 20_000)) == 20_000


def test_without_times_it_is_unknown() -> None:
    assert seconds() is None
