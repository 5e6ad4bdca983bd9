"""The set ``long-context``, and intervals in which a group of problems is one observation."""

from __future__ import annotations

from collections import Counter

import pytest

from halo_forge.errors import ProblemFileError
from halo_forge.metrics import mean_pass_at_k, mean_rate
from halo_forge.problems import load_problems
from halo_forge.problems.sets import long_context


def test_the_set_never_changes_and_a_shorter_one_is_its_start() -> None:
    whole, short = load_problems("long-context"), load_problems("long-context:3000")
    assert (whole.hash, short.name) == ("767a4eb5d2e77377", "long-context-2000")
    assert short.problems == whole.problems[:96]
    assert Counter(one.category for one in whole.problems) == {f"{n} tokens": 32 for n in long_context.LENGTHS}


def test_the_problems_of_a_group_share_a_module_that_has_each_answer_once_and_far_from_its_end() -> None:
    starts = {}
    for problem in load_problems("long-context:4000").problems:
        start, line = problem.prompt[: problem.shared_characters], str(problem.solution).splitlines()[1]
        assert starts.setdefault(problem.group, start) == start
        assert start.count(line.split()[0]) == 1
        assert start.index(line) < 0.7 * len(start)
    assert len(set(starts.values())) == 32


@pytest.mark.parametrize("number", ["", "499", "8k", "-1", "9" * 30])
def test_a_wrong_length_is_refused(number: str) -> None:
    with pytest.raises(ProblemFileError, match="takes a number of tokens, 500 or more"):
        load_problems(f"long-context:{number}")


def test_copies_of_a_problem_in_one_group_do_not_narrow_an_interval() -> None:
    counts = [(1, 1)] * 5 + [(1, 0)] * 3
    groups = [number for number in range(8) for _ in range(4)]
    copies = [counts[number] for number in groups]
    alone = pytest.approx(mean_pass_at_k(counts, 1).bounds)
    assert mean_pass_at_k(copies, 1, groups).bounds == alone
    assert mean_rate(copies, groups).bounds == alone
    assert mean_pass_at_k(copies, 1).bounds != alone
    assert mean_pass_at_k(copies, 1, [0] * 32).bounds is None


def test_groups_of_one_problem_change_nothing() -> None:
    counts = [(5, 0), (5, 2), (5, 5), (5, 1), (5, 4)]
    assert mean_pass_at_k(counts, 2, range(5)).bounds == pytest.approx(mean_pass_at_k(counts, 2).bounds)
    assert mean_rate(counts, range(5)).bounds == pytest.approx(mean_rate(counts).bounds)
