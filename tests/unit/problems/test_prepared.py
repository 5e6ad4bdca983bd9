"""The cache of converted problems changes no problem, whatever happens to the file, the options or the cache itself."""

from __future__ import annotations

import os
import random
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from halo_forge._util.caching.cache import own_entries, part_directory
from halo_forge.errors import ProblemFileError
from halo_forge.problems import base, load_problems, registry
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.problems.rows import read_row
from halo_forge.problems.storage import prepared
from halo_forge.runs.resuming.digests import verdict_digest
from support.runs.running import write_lines

FORMATS = sorted(path for path in (Path(__file__).parents[2] / "golden/formats").rglob("*.jsonl"))


@pytest.fixture(autouse=True)
def everything_is_large(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(prepared, "MIN_FILE_BYTES", 0)
    monkeypatch.setattr(base, "LARGE_BYTES", 500)
    monkeypatch.setattr(registry.metadata, "entry_points", lambda **_: registry.metadata.EntryPoints())


def row(draw: random.Random, name: str) -> dict[str, Any]:
    cases = [{"input": str(draw.randrange(10)) * draw.choice([1, 3000]), "output": "1"}]
    texts = {key: f"Print {draw.choice('abc')}." for key in ("question", "other")}
    return {"id": name, "date": f"2025-0{draw.randint(1, 3)}-01", "tests": cases, "time_limit": 2, **texts}


def write(rows: list[dict[str, Any]]) -> None:
    os.utime(write_lines("p.jsonl", rows), (1, 1))  # as rsync or tar leave it
    time.sleep(0.025)  # a file that has only just changed is not cached


def loaded(file: str = "p.jsonl", **options: Any) -> object:
    try:
        problems = load_problems(file, **options).problems
    except ProblemFileError:
        return None
    return [(problem, problem.cases, verdict_digest(problem), Fingerprint.of(problem)) for problem in problems]


def without_cache(file: str = "p.jsonl", **options: Any) -> object:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HALO_FORGE_SPEEDUPS", "off")
        patch.setattr(base, "_MAX_WAITING_BYTES", 0)
        return loaded(file, **options)


@pytest.mark.nightly(after=6)
@pytest.mark.parametrize("seed", range(200))
def test_any_history_gives_the_problems_of_a_run_without_the_cache(seed: int) -> None:
    draw = random.Random(seed)
    rows = [row(draw, f"p{draw.randrange(draw.choice([10, 1000]))}") for _ in range(12)]  # some ids repeat
    write(rows)
    choices = {"limit": [None, 3, 8], "shuffle": [None, 0], "since": [None, None, "2025-02"]}
    commands = [{name: draw.choice(values) for name, values in choices.items()} for _ in range(2)]
    for _ in range(16):
        files = sorted(part_directory("problems").glob("*/*"))
        match draw.randrange(8):
            case 0:
                rows[draw.randrange(len(rows))] = row(draw, f"p{draw.randrange(10)}")
                write(rows)
            case 1 if files:
                content = bytearray((file := draw.choice(files)).read_bytes() or b"?")
                content[draw.randrange(len(content))] ^= 1
                file.write_bytes(content[: draw.choice([None, len(content) // 2])])
            case 2:  # as if the process had ended
                prepared.save_facts()
                prepared._entries.clear()

        by_id = {"only": [one["id"] for one in draw.sample(rows, 2)], "shuffle": draw.choice([None, 1])}
        options = draw.choice([*commands, by_id]) | draw.choice([{}, {}, {"key": {"prompt": "other"}}])
        assert loaded(**options) == without_cache(**options)


@pytest.mark.parametrize("file", FORMATS, ids=lambda path: path.name)
def test_each_format_is_stored_whole(file: Path) -> None:
    assert loaded(str(file)) == loaded(str(file)) == without_cache(str(file))


def test_only_chosen_rows_are_converted_and_only_once(monkeypatch: pytest.MonkeyPatch) -> None:
    converted: list[object] = []
    convert = base.read_problem
    monkeypatch.setattr(base, "LARGE_BYTES", -1)
    monkeypatch.setattr(base, "read_problem", lambda record, *more: converted.append(record) or convert(record, *more))
    write([row(random.Random(n), f"p{n}") for n in range(100)])
    for _ in range(2):
        chosen = load_problems("p.jsonl", 5, shuffle=0).problems
        load_problems("p.jsonl", only=[chosen[3].id])
    assert (len(converted), len(own_entries(part_directory("problems")))) == (5, 1)

    shutil.rmtree("cache")
    assert all(problem.cases for problem in chosen)
    load_problems("p.jsonl", only=["p7", "P90"])
    assert len(converted) == 7


def test_a_cache_that_is_shared_or_cannot_be_written_only_costs_time() -> None:
    write([row(random.Random(n), f"p{n}") for n in range(20)])
    expected = without_cache()
    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(loaded, ["p.jsonl"] * 3)) == [expected] * 3
    shutil.rmtree("cache")
    Path("cache").touch()
    assert loaded() == expected


def test_a_repeated_row_is_converted_once_and_a_similar_one_again() -> None:
    first, again, other = (read_row({"fn_name": "f", "inputs": [[0]], "outputs": [value]}) for value in (1, 1, True))
    assert first is again
    assert first.tests != other.tests


def test_an_edit_or_another_spelling_replaces_a_files_entries() -> None:
    draw = random.Random(0)
    write_lines("other.jsonl", [row(draw, "kept")])
    for _ in range(3):
        write([row(draw, name) for name in "abc"])
        for file, limit in (("other.jsonl", None), ("p.jsonl", 1), ("p.jsonl", None), ("./p.jsonl", None)):
            assert load_problems(file, limit=limit).source == file
        assert len(own_entries(part_directory("problems"))) == 3
