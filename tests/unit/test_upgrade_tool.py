"""`make test-upgrade` lets only the announced differences pass."""

import pytest
from tools.upgrade.__main__ import ROOT, announced_since, differences

CHANGELOG = (ROOT / "CHANGELOG.md").read_text()


@pytest.mark.parametrize(("score", "expected"), [(0.7, [False]), (1.0, [True]), (0.9, [False]), (None, [False])])
def test_only_the_announced_value_passes(score: float | None, expected: list[bool]) -> None:
    announced = announced_since("0fbd5d7a", CHANGELOG)
    found = differences("chance: one 429", {"pass@1": 0.7}, {"pass@1": score}, announced)
    assert [is_announced for _, is_announced in found] == expected


def test_an_announcement_needs_its_release_and_its_words_in_the_changelog() -> None:
    assert announced_since("21c1076b", CHANGELOG) == {}
    assert announced_since("0fbd5d7a", "# Changelog") == {}
