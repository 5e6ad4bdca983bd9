"""A problem reaches a judge server whole."""

from __future__ import annotations

import json

import pytest

from halo_forge.problems.wire import WireProblem, to_wire
from halo_forge.types import Language, Problem
from halo_forge.types.project import Instance, Project, Tree

INSTANCE = Instance("a__b-1", "a/b", "0" * 40, "gold", "tests", ("new",), ("old",), "parse_log_pytest")
PROBLEMS = {
    "program": Problem("a", "Do.", Language.PYTHON, tests="assert True"),
    "project": Problem("a", "Do.", Language.C, project=Project(Tree({"a": b"\xff"}, frozenset("a")), ("a",), "make")),
    "instance": Problem("a__b-1", "Do.", Language.PYTHON, instance=INSTANCE),
}


@pytest.mark.parametrize("problem", PROBLEMS.values(), ids=PROBLEMS)
def test_a_problem_is_read_as_it_was_written(problem: Problem) -> None:
    assert WireProblem.model_validate_json(json.dumps(to_wire(problem))).whole_problem() == problem


def test_an_instance_keeps_its_hash() -> None:
    assert PROBLEMS["instance"].hash == "807474b63b36690e"
