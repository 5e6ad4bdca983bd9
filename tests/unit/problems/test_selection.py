"""Choosing problems by date and at random."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from support.problems.problem_files import write

DATES = ("2024-07-31T19:30:00", "2024-08-01T00:00:00", "2025-01-31T19:30:00", "2025-02-01T00:00:00")


@pytest.fixture
def contests(tmp_path: Path) -> str:
    row = {"question_content": "Echo.", "public_test_cases": '[{"input": "1", "output": "1"}]'}
    return write(tmp_path / "p.jsonl", *({**row, "question_id": day[:10], "contest_date": day} for day in DATES))


def ids(name: str, limit: int | None = None, **selection: Any) -> list[str]:
    return [problem.id for problem in load_problems(name, limit, **selection).problems]


def test_both_days_are_included_and_the_limit_applies_afterwards(contests: str) -> None:
    assert ids(contests, since="2024-08-01", until="2025-01-31") == ["2024-08-01", "2025-01-31"]
    assert ids(contests, since="2024-08", until="2025-01") == ["2024-08-01", "2025-01-31"]
    assert ids(contests, 1, since="2025-01-01") == ["2025-01-31"]


@pytest.mark.parametrize(
    ("selection", "message"),
    [
        ({"since": "01/02/2025"}, "--since '01/02/2025' is not a date"),
        ({"until": "2025-02-30"}, "--until '2025-02-30' is not a date"),
        ({"since": "2025-02", "until": "2025-01"}, "is after --until"),
        ({"since": "2026-01"}, "the set goes from 2024-07-31 to 2025-02-01"),
    ],
)
def test_dates_that_choose_nothing_are_refused(contests: str, selection: dict[str, str], message: str) -> None:
    with pytest.raises(ProblemFileError, match=message):
        ids(contests, **selection)


def test_a_set_without_dates_is_refused() -> None:
    with pytest.raises(ProblemFileError, match="demo: no date in 'contest_date'"):
        ids("demo", since="2025-01")


def test_a_higher_limit_extends_a_random_sample(tmp_path: Path) -> None:
    path = write(tmp_path / "p.jsonl", *({"id": number, "prompt": "p"} for number in range(16)))
    for name in ("demo", path):
        every = ids(name, shuffle=0)
        assert sorted(every) == sorted(ids(name))
        assert ids(name) != every != ids(name, shuffle=1)
        assert [ids(name, limit, shuffle=0) for limit in (1, 5, 99)] == [every[:1], every[:5], every]
