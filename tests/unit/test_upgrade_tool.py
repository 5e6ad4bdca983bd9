"""`make test-upgrade` lets only the announced differences pass."""

import pytest
from tools.upgrade.__main__ import announced_in, differences

CHANGES = [{"changelog": "A 429 is retried", "now": {"chance: one 429: pass@1": 1.0}}]


@pytest.mark.parametrize(("score", "expected"), [(0.7, [False]), (1.0, [True]), (0.9, [False]), (None, [False])])
def test_only_the_announced_value_passes(score: float | None, expected: list[bool]) -> None:
    announced = announced_in("- A 429 is\n  retried.", CHANGES)
    found = differences("chance: one 429", {"pass@1": 0.7}, {"pass@1": score}, announced)
    assert [is_announced for _, is_announced in found] == expected


def test_an_announcement_needs_its_words_in_the_changelog() -> None:
    assert announced_in("# Changelog", CHANGES) == {}
