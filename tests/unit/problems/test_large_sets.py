"""Large sets are read as far as they are needed, and their tests are kept on disk."""

from __future__ import annotations

import io
import pickle
import tracemalloc
from dataclasses import replace
from pathlib import Path
from typing import Any

import pyarrow
import pytest
from pyarrow import parquet

from halo_forge._util.caching.lru import LruCache
from halo_forge.errors import ProblemFileError
from halo_forge.problems import base, load_problems, spill
from halo_forge.problems.samples import read_samples
from halo_forge.types import Problem
from support.problems.problem_files import write

SIZE = 100_000
ROWS: list[dict[str, Any]] = [
    {"id": f"p{number}", "prompt": "p", "cases": [{"stdin": str(number % 10) * SIZE, "expected_output": "1"}]}
    for number in range(60)
]
ROWS[-1] = {"id": "suite", "prompt": "p", "tests": "assert f()\n" * 1000}


@pytest.fixture
def path(tmp_path: Path) -> str:
    return write(tmp_path / "p.jsonl", *ROWS)


def make_large(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(base, "LARGE_BYTES", 3 * SIZE)
    monkeypatch.setattr(spill, "_CACHE_BYTES", 3 * SIZE)


def as_plain(problems: tuple[Problem, ...]) -> list[Problem]:
    return [pickle.loads(pickle.dumps(problem)) for problem in problems]


@pytest.mark.parametrize("choice", [{}, {"limit": 9}, {"limit": 9, "shuffle": 3}, {"only": ["p7", "p20"]}])
def test_a_large_file_gives_the_problems_of_a_small_one(
    path: str, monkeypatch: pytest.MonkeyPatch, choice: dict[str, Any]
) -> None:
    small = load_problems(path, **choice)
    make_large(monkeypatch)
    large = load_problems(path, **choice)
    assert (as_plain(large.problems), large.hash) == (list(small.problems), small.hash)
    assert [problem.test_style for problem in large.problems] == [problem.test_style for problem in small.problems]
    assert replace(large.problems[-1], id="x").hash == replace(small.problems[-1], id="x").hash


def test_memory_holds_the_tests_that_were_used_last(path: str, monkeypatch: pytest.MonkeyPatch) -> None:
    make_large(monkeypatch)
    load_problems(path, 1)  # imports
    tracemalloc.start()
    try:
        total = sum(len(case.stdin) for problem in load_problems(path).problems for case in problem.cases)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < total / 3


@pytest.mark.parametrize("choice", [{"limit": 5}, {"only": ["p9"]}])
def test_what_follows_the_chosen_problems_is_not_read(
    path: str, monkeypatch: pytest.MonkeyPatch, choice: dict[str, Any]
) -> None:
    make_large(monkeypatch)
    with open(path, "a") as file:
        file.write("damaged\n")
    chosen = load_problems(path, **choice)
    last = chosen.problems[-1].id
    samples = write(Path(path).with_name("s.jsonl"), *({"id": name, "solution": ""} for name in ("p50", last)))
    assert [sample.problem_id for sample in read_samples(samples, chosen)] == [last]
    with pytest.raises(ProblemFileError, match=":61: not JSON"):
        load_problems(path)


def test_parquet_is_read_in_parts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    make_large(monkeypatch)
    content = io.BytesIO()
    parquet.write_table(pyarrow.Table.from_pylist(ROWS[:-1]), content, row_group_size=7)
    (tmp_path / "p.parquet").write_bytes(content.getvalue())
    assert not load_problems(str(tmp_path / "p.parquet"), 5).is_read_whole
    assert [problem.id for problem in load_problems(str(tmp_path / "p.parquet")).problems] == [
        row["id"] for row in ROWS[:-1]
    ]


def test_results_are_remembered_as_far_as_their_texts_fit() -> None:
    calls: list[str] = []
    remembered = LruCache(lambda text: calls.append(text[0]), max_size=3 * SIZE)
    for letter in "abacab":
        remembered(letter * SIZE)
    assert "".join(calls) == "abcb"
