"""The exact order, counts and reasons of the selection of samples, and the exact parts of a split."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest

from halo_forge.errors import ProblemFileError
from halo_forge.results.raft_run import Dropped
from halo_forge.training.examples.select import (
    DuplicateFilter,
    SelectionRules,
    TrainingCandidate,
    is_solved,
    normalised_program,
    random_key,
    select,
    select_randomly,
)
from halo_forge.training.split import normalised, overlap, split
from halo_forge.types import FinishReason, Language, Problem, Sample, Turn
from support.results.rafting import WRONG, candidate, problem


def text_of(sample: TrainingCandidate) -> str:
    return sample.sample.text


def sha256(text: str) -> bytes:
    return hashlib.sha256(text.encode()).digest()


def test_the_random_key_is_a_hash_of_the_seed_and_the_samples_identity() -> None:
    later = replace(candidate("p", 3, cycle=2), history=(Turn("a", "b"),) * 2)
    assert random_key(later, 7) == sha256("\0".join(["7", "p", "2", "3++"]))


def test_the_samples_with_the_lowest_keys_are_kept_and_trained_on_in_that_order() -> None:
    samples = [candidate("p", index, of_base=False) for index in range(8)]
    in_order = tuple(sorted(samples, key=lambda sample: random_key(sample, 5)))
    selection = select(samples, text_of, SelectionRules(per_problem=5, seed=5))
    assert (selection.kept, selection.dropped, selection.per_problem) == (in_order[:5], {Dropped.OVER_CAP: 3}, {"p": 5})
    assert select_randomly(samples, 5, 5) == selection
    assert select_randomly(samples, 9, 5).dropped == {Dropped.OVER_CAP: 0}


def test_every_cut_off_or_unfit_sample_is_counted() -> None:
    def unfit(sample: TrainingCandidate) -> Dropped | None:
        return Dropped.TOO_LONG if sample.sample.text == "long" else None

    samples = [candidate("p", 0), *(candidate("p", index, text="long") for index in (1, 2))]
    samples += [candidate("p", index, finish=FinishReason.LENGTH) for index in (3, 4, 5)]
    dropped = {Dropped.TOO_LONG: 2, Dropped.CUT_OFF: 3}
    assert select(samples, text_of, SelectionRules(solved_above=1), unfit).dropped == dropped
    assert select_randomly(samples, 1, 0, unfit).dropped == dropped | {Dropped.OVER_CAP: 0}


@pytest.mark.parametrize(("share", "kept"), [(0.75, 3), (0.74, 0)])
def test_a_problem_is_solved_only_above_the_share(share: float, kept: int) -> None:
    samples = [*(candidate("p", index) for index in range(3)), candidate("p", 3, WRONG)]
    assert len(select(samples, text_of, SelectionRules(solved_above=share)).kept) == kept


def test_each_group_has_its_own_cap_but_a_program_passes_once_for_a_problem() -> None:
    duplicates = DuplicateFilter(1)
    samples = [("p", "x", 1), ("p", "y", 2), ("p", "x", 3), ("p", "z", 1), ("q", "x", 1)]
    assert [duplicates.drops(*sample) for sample in samples] == [None, None, Dropped.REPEATED, Dropped.OVER_CAP, None]


@pytest.mark.parametrize(
    ("language", "code", "program"),
    [
        (Language.CPP, "int/* a */f() {  // b\n}", "int f() { }"),
        (Language.CPP, 'void f() { puts("a://b"); }  // it\'s c', 'void f() { puts("a://b"); }'),
        (Language.BASH, "# a\necho  a//b", "echo a//b"),
        (Language.BASH, "#if there is one\necho a", "echo a"),
        (Language.PYTHON, "# a\ndef f(:\n    1 // 2", "def f(:\n    1 // 2"),
    ],
)
def test_code_without_a_syntax_tree_loses_the_comments_of_its_language(
    language: Language, code: str, program: str
) -> None:
    assert normalised_program(Problem("p", "", language), Sample("p", 0, f"```{language}\n{code}\n```")) == program


def test_the_program_of_an_answer_is_the_one_that_is_judged() -> None:
    tested = Problem("p", "", Language.PYTHON, entry_point="f")
    block = "```python\ndef f(): return 1\n```\n"
    programs = [normalised_program(tested, Sample("p", 0, text)) for text in (block, f"{block}```python\ng()\n```")]
    assert programs[0] == programs[1]
    in_cpp = Sample("p", 0, "```cpp\nint f() {}  // a\n```")
    assert normalised_program(replace(tested, any_language=True), in_cpp) == "int f() {}"


def test_a_normalised_prompt_has_only_its_wording() -> None:
    prompt = 'Write Add_2(x): """Add 2 to `x`, it\'s "easy"."""'
    assert normalised(problem("p", prompt, entry_point="Add_2")) == "write x add to it s"
    assert normalised(problem("p", "1 + 2")) == "1 + 2"


def test_concepts_fill_the_test_part_and_then_the_dev_part_in_the_order_of_their_hashes() -> None:
    names = list("abcdefghij")
    drawn = sorted(names, key=lambda name: sha256(f"4\0{name}"))
    parts = split([problem(name, name) for name in names], 4, dev=0.2, test=0.3)
    ids = [[member.id for member in part] for part in (parts.test, parts.dev, parts.train)]
    assert ids == [sorted(drawn[:3]), sorted(drawn[3:5]), sorted(drawn[5:])]


def test_a_split_needs_training_problems_and_test_problems_only_if_it_has_a_share_of_them() -> None:
    variants = [problem(name, name, concept="same") for name in "abc"]
    assert split(variants, 0, test=0).train == tuple(variants)
    for share in (0.3, 1.0):
        with pytest.raises(ProblemFileError, match=r"^3 problems of 1 concept cannot be split"):
            split(variants, 0, test=share)


def test_an_overlap_names_the_first_test_problem_with_the_same_wording() -> None:
    tested = [problem("t1", "Add 1.", concept="a"), problem("t2", "Add 2.", concept="b")]
    assert overlap([problem("other", "Sort."), problem("same", "Add 3.", concept="c")], tested) == [("same", "t1")]


@pytest.mark.parametrize(
    ("language", "code"), [(Language.C, 'int main() { puts("*%s*"); }'), (Language.BASH, "echo '*%s*'")]
)
def test_spaces_in_a_string_are_no_formatting(language: Language, code: str) -> None:
    samples = [Sample("p", 0, f"```{language}\n{code % space}\n```") for space in (" ", "  ", "\t")]
    assert len({normalised_program(Problem("p", "", language), sample) for sample in samples}) == 3


@pytest.mark.parametrize(
    ("language", "code", "count"),
    [
        (Language.JAVASCRIPT, r"const f = s => s.replace(/https:\/\//, '%s');", 2),
        (Language.JAVASCRIPT, r"const f = s => s.replace(/\/*$/, '%s');", 2),
        (Language.CPP, "int main() { int m = 1'000'000'007; // %s\n}", 1),
        (Language.CPP, "int main() { auto m = 0xFFFF'FFFF; // %s\n}", 1),
        (Language.CPP, "int main() { auto c = u8'1'; // %s\n}", 1),
    ],
)
def test_regular_expressions_and_numbers_do_not_move_comments(language: Language, code: str, count: int) -> None:
    samples = [Sample("p", 0, f"```{language}\n{code % word}\n```") for word in "ab"]
    assert len({normalised_program(Problem("p", "", language), sample) for sample in samples}) == count


def test_the_tests_decide_which_block_is_the_program() -> None:
    tested = Problem("p", "", Language.PYTHON, tests="assert f() == 1")
    example = "```python\ndef main():\n    print(input())\n\nmain()\n```"
    samples = [Sample("p", 0, f"```python\ndef f():\n    return {value}\n```\n{example}") for value in (1, 2)]
    assert len({normalised_program(tested, sample) for sample in samples}) == 2


def test_rounding_does_not_put_a_share_above_itself() -> None:
    assert [is_solved(passed, 90, SelectionRules(solved_above=0.7)) for passed in (63, 64)] == [False, True]
