"""The set ``easy-go``, with invented problems in place of MBXP's file."""

from __future__ import annotations

import hashlib
import json
import re
from pathlib import Path

import pytest
from tools.easy_go import own_problems

from halo_forge.errors import ProblemFileError
from halo_forge.problems import jsonl, load_problems
from halo_forge.problems.sets import easy_go
from halo_forge.training.split import overlap

ROW = {
    "language": "go",
    "prompt": "package main\n// >>> triple(7)\n// >>> 21\nfunc triple (n int) int {\n",
    "description": "Write a golang function to triple a number.",
    "test": "func main() {}",
    "entry_point": "triple",
}
FILES = (easy_go.TEST_FILE, easy_go.TRAINING_FILE)


def test_every_other_test_problem_is_public_and_shows_no_test(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = "".join(json.dumps(ROW | {"task_id": f"MBGP/{number}"}) + "\n" for number in range(1000)).encode()
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr("halo_forge._util.caching.download.download", lambda url: file)
    monkeypatch.setattr(easy_go, "MBXP_SHA256", hashlib.sha256(file).hexdigest())
    problems = load_problems("easy-go").problems
    assert [problem.category for problem in problems] == ["mbxp", "composed"] * 100
    assert problems[0].prompt == "Write a Go function `func triple(n int) int` to triple a number."
    with pytest.raises(ProblemFileError, match="there are: easy-go, easy-go:train"):
        load_problems("easy-go:test")


def test_no_constant_passes_and_no_concept_is_both_trained_and_tested() -> None:
    test, train = (jsonl.shipped_set("part", file).problems for file in FILES)
    assert all(len(set(re.findall(r"got != (.*) \{", str(problem.tests)))) > 1 for problem in (*test, *train))
    assert overlap(train, test) == []


@pytest.mark.nightly
def test_the_shipped_problems_are_those_of_the_generator() -> None:
    for file, generated in zip(FILES, own_problems(), strict=True):
        shipped = [(problem.id, problem.prompt, problem.tests) for problem in jsonl.shipped_set("part", file).problems]
        assert shipped == [(row["id"], row["prompt"], row["tests"]) for row in generated]
