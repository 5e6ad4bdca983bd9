"""Splits of real sets, what counts as the same task, and the texts of refusals; and sets cut down to some ids."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from halo_forge.runs.session.inputs import choose_problems
from halo_forge.runs.spec import RunSpec
from halo_forge.training.held_out import without_duplicates
from halo_forge.training.split import Split, concept, overlap, split
from halo_forge.types import Problem
from halo_forge.types.events import Note, ignore
from support.results.rafting import asked, problem


@pytest.mark.parametrize("seed", range(6))
def test_composed_meets_its_shares_exactly(seed: int) -> None:
    parts = split(load_problems("composed").problems, seed)
    assert [len(part) for part in (parts.train, parts.dev, parts.test)] == [120, 20, 60]
    assert overlap((*parts.train, *parts.dev), parts.test) == overlap(parts.train, parts.dev) == []


def test_another_seed_is_another_split() -> None:
    problems = load_problems("composed").problems
    assert split(problems, 0) == split(problems, 0)
    assert {p.id for p in split(problems, 0).test} != {p.id for p in split(problems, 1).test}


def test_demo_is_trained_for_by_other_problems() -> None:
    assert overlap(load_problems("demo-train").problems, load_problems("demo").problems) == []


def test_the_tasks_of_humaneval_are_told_apart() -> None:
    """Their prompts are code, whose docstrings are the tasks; two of them are one task with other brackets."""
    groups: dict[str, list[str]] = {}
    for found in load_problems("humaneval").problems:
        groups.setdefault(concept(found), []).append(found.id)
    assert [ids for ids in groups.values() if len(ids) > 1] == [["HumanEval/56", "HumanEval/61"]]


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        ("Print 3 lines.", "Print 3 lines."),
        ("Print 3 lines.", "Print 17 lines."),
        ("Print 3 lines.", "print  3\nlines!"),
        ("Print the word `north`.", "Print the word `south`."),
        ('Print "a" and "b c".', 'Print "d" and "e".'),
        ("Say 'yes' here.", "Say 'no' here."),
        ("`Print`", "`Print`"),
    ],
)
def test_the_same_task_with_other_numbers_or_quoted_words(ours: str, theirs: str) -> None:
    a, b = problem("a", ours), problem("b", theirs)
    assert overlap([a], [b]) == [("a", "b")]


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        ("Print 3 lines.", "Print 3 words."),
        ("Don't print the list's sum.", "Don't sort the list's sum."),  # an apostrophe quotes nothing
        ('def f(n):\n    """Adds one."""', 'def f(n):\n    """Counts primes."""'),
        ("`Print`", "`Sort`"),  # nothing is left of either
        ("Print 5.\n`a\nb` is one.", "Print 5.\n`c\nd` is one."),
    ],
)
def test_other_tasks(ours: str, theirs: str) -> None:
    assert overlap([problem("a", ours)], [problem("b", theirs)]) == []


@pytest.mark.parametrize(("one", "other"), [("f", "g"), ("add_all", "sum_up"), ("f", "print")])
def test_the_same_task_under_another_function_name(one: str, other: str) -> None:
    """The name is taken out as a word: `f` is not every letter f."""
    a, b = (problem(name, f"For all of it, write {name}(x) fast.", entry_point=name) for name in (one, other))
    assert overlap([a], [b]) == [(one, other)]


def test_the_same_concept_whatever_the_words() -> None:
    a, b = problem("a", "Sort it.", concept="sort"), problem("b", "Order these.", concept="sort")
    assert overlap([a], [b]) == [("a", "b")]


def test_an_overlap_is_refused_in_one_line() -> None:
    train = asked("Print 1.", "Print 2.", "Sort it.")
    with pytest.raises(ProblemFileError) as caught:
        without_duplicates(Split(tuple(train), (), (problem("t", "Print 9."),)), ignore, is_one_set=False)
    said = str(caught.value)
    assert "'p/0' has the wording or the concept of 't'" in said
    assert "(2 such problems)" in said
    assert "\n" not in said


def test_one_set_for_training_and_testing_gets_the_advice_to_split_it() -> None:
    problems = tuple(asked("Print it.", "Sort it."))
    with pytest.raises(ProblemFileError, match="leave --train-prompts out"):
        without_duplicates(Split(problems, (), problems), ignore, is_one_set=False)


@pytest.mark.parametrize("found", [asked("Print 1.", "Print 2.", "Print 3."), asked("Print 1.")])
def test_too_few_concepts(found: list[Problem]) -> None:
    with pytest.raises(ProblemFileError, match=r"of 1 concept cannot be split .* --train-prompts"):
        split(found, 0)
    assert split(found, 0, dev=0, test=0).train == tuple(found)


def test_without_a_test_share_the_advice_is_for_raft_train_too() -> None:
    with pytest.raises(ProblemFileError, match=r"^1 problem of 1 concept .* or a lower --dev-share$"):
        split(asked("Print 1."), 0, dev=0.6, test=0)


# Sets that are cut down to some ids


def chosen(tmp_path: Path, content: bytes, limit: int | None = None) -> list[str]:
    (tmp_path / "ids").write_bytes(content)
    spec = RunSpec(model="m", prompts="demo", limit=limit, only=tmp_path / "ids")
    return [p.id for p in choose_problems(spec).problems.problems]


def test_only_these_in_the_sets_order(tmp_path: Path) -> None:
    ids = [p.id for p in load_problems("demo").problems]
    assert chosen(tmp_path, f"{ids[3]}\r\n\n{ids[0]}\n{ids[3]}".encode()) == [ids[0], ids[3]]
    left = load_problems("demo").only(ids[:2])
    assert left.left_out == frozenset(ids[2:])
    assert left.limited(1).left_out == frozenset(ids[1:])
    assert left.hash != load_problems("demo").hash


@pytest.mark.parametrize("content", [b"", b"\n \n", b"nowhere\n", b"\xff"])
def test_ids_that_leave_nothing(tmp_path: Path, content: bytes) -> None:
    with pytest.raises(ProblemFileError) as caught:
        chosen(tmp_path, content)
    assert "\n" not in str(caught.value)


def test_a_limit_counts_only_the_listed_ids(tmp_path: Path) -> None:
    last = load_problems("demo").problems[-1].id
    assert chosen(tmp_path, last.encode(), limit=2) == [last]
    with pytest.raises(ProblemFileError, match=r"--only .*nowhere"):
        choose_problems(RunSpec(model="m", prompts="demo", only=tmp_path / "nowhere"))


def test_a_dev_problem_that_repeats_a_test_problem_is_not_said_to_be_trained_on() -> None:
    train = tuple(problem(word, f"Print {word}.") for word in ("red", "green", "blue", "black", "white"))
    notes: list[Note] = []
    parts = Split(train, (problem("d", "Print 1."),), (problem("t", "Print 9."),))
    assert without_duplicates(parts, notes.append, is_one_set=False) == replace(parts, dev=())
    assert notes[0].text.startswith("note: 1 duplicate is left out: 'd'")


def test_the_advice_for_variants_within_one_set_works() -> None:
    variants = [problem(f"v{n}", f"Print {n}.", concept=f"own {n}") for n in range(6)]
    others = [problem(word, f"Print {word}.") for word in ("apples", "pears")]
    parts = split(variants + others, 0, dev=0.5, test=0.0)
    with pytest.raises(ProblemFileError, match="give such problems the same 'concept' in a file of halo-forge's own"):
        without_duplicates(parts, ignore, is_one_set=True)
    with pytest.raises(ProblemFileError, match="give such problems the same 'concept'"):
        without_duplicates(replace(parts, test=(problem("t", "Sort it."),)), ignore, is_one_set=False)
    parts = split([replace(one, concept="numbers") for one in variants] + others, 0, dev=0.5, test=0.0)
    without_duplicates(parts, ignore, is_one_set=True)
    assert parts.dev
