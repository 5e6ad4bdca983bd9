"""The library's `compare` makes the checks of the command."""

from __future__ import annotations

from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.comparison import compare
from halo_forge.errors import UserError
from halo_forge.results.schema import Result
from support.results.comparing import RUN, changed, discordant, result, write_result

GOOD, BAD = discordant(30, 10, 60)


def unsaved(pairs: list[tuple[int, int]], **settings: object) -> Result:
    return changed(result("", pairs, RUN | settings), path="")


def test_files_and_results_are_compared(tmp_path: Path) -> None:
    tuned = unsaved(GOOD, model={"name": "tuned"})
    found = compare([write_result(tmp_path / "base.json", BAD), tuned])
    assert found.headline == "tuned is better than base: +20.0 pts at pass@1."
    assert compare([tmp_path, tuned], baseline=tuned).baseline == "tuned"


def test_results_without_files_are_told_apart_and_checked() -> None:
    assert compare([unsaved(BAD), unsaved(GOOD)]).headline.startswith("result 2 is better than result 1")
    results = [unsaved(BAD), unsaved(GOOD, verifier="gcc", tools={})]
    with pytest.raises(UserError, match="not comparable: verifier: auto in result 1, gcc in result 2"):
        compare(results)
    assert compare(results, force=True).forced


def test_a_position_is_no_baseline() -> None:
    with pytest.raises(UserError, match="int is not a result"):
        hf.compare(unsaved(BAD), unsaved(GOOD), baseline=1)  # type: ignore[arg-type]


def test_mistakes_are_refused() -> None:
    both = [unsaved(BAD), unsaved(GOOD)]
    with pytest.raises(UserError, match="only result 1 to compare"):
        compare(both[:1])
    with pytest.raises(UserError, match="pass@2 needs 2 samples"):
        compare(both, ks=[2])
    with pytest.raises(UserError, match="k starts at 1"):
        compare(both, ks=[0])
    with pytest.raises(UserError, match="not one of the results"):
        compare(both, baseline=unsaved(BAD))
