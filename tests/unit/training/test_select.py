"""Which samples are kept, one rule at a time. What holds for all candidates: tests/property/test_raft_properties.py."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.results.raft_run import Dropped
from halo_forge.settings.enums import Keep
from halo_forge.training.examples.select import (
    SelectionRules,
    TrainingCandidate,
    normalised_program,
    select,
    select_randomly,
)
from halo_forge.types import FinishReason, Language, Outcome, Problem, Sample, SampleForm, Turn
from support.results.rafting import WRONG, candidate

PYTHON = Problem("p", "", Language.PYTHON)
BASE = "def f(x):\n    return x + 1\n"
RULES = SelectionRules(solved_above=1)


def text(one: TrainingCandidate) -> str:
    return one.sample.text


def kept(candidates: list[TrainingCandidate], rules: SelectionRules = RULES) -> set[tuple[str, int, int]]:
    return {(c.sample.problem_id, c.cycle, c.sample.index) for c in select(candidates, text, rules).kept}


def bare(code: str, language: Language = Language.PYTHON) -> str | None:
    return normalised_program(Problem("p", "", language), Sample("p", 0, f"```{language}\n{code}\n```"))


@pytest.mark.parametrize(
    "other",
    [
        "def f(x):\n    # adds one\n    return x + 1  # here\n",
        'def f(x):\n    """Adds one."""\n    return x + 1\n',
        '"""A module."""\n\n\ndef f( x ):\n\n    return (x+1)\n',
    ],
)
def test_comments_docstrings_and_blanks_make_no_other_program(other: str) -> None:
    assert bare(other) == bare(BASE)


@pytest.mark.parametrize(
    "other",
    [
        "def f(y):\n    return y + 1\n",
        "def g(x):\n    return x + 1\n",
        "def f(x):\n    return x + 2\n",
        "def f(x):\n    return 1 + x\n",
        'def f(x):\n    s = "# no comment"\n    return x + 1\n',
    ],
)
def test_names_numbers_and_order_do(other: str) -> None:
    assert bare(other) != bare(BASE)


def test_the_indentation_counts_in_a_body_without_its_function() -> None:
    body = "    for x in xs:\n        total += x%s\n    %sreturn total"
    assert bare(body % ("  # adds", "")) == bare(body % ("", "")) != bare(body % ("", "    "))


def test_a_body_that_is_a_docstring_alone() -> None:
    assert bare('def f():\n    "says"') == bare("def f():\n    pass") != bare("def f():\n    return")


@pytest.mark.parametrize("language", [Language.C, Language.CPP])
def test_only_the_quotes_in_a_number_are_digit_separators(language: Language) -> None:
    assert bare("int n = 1'0; // ten", language) == bare("int n = 10;", language)
    assert bare('puts("we\'ed");', language) != bare('puts("weed");', language)


def test_a_comment_inside_a_line_separates_only_words() -> None:
    assert bare("sort(v, /*stable=*/true);", Language.CPP) == bare("sort(v, true);", Language.CPP)
    assert bare("solve(/*verbose=*/false);", Language.CPP) == bare("solve(false);", Language.CPP)
    assert bare("int/**/x;", Language.CPP) == bare("int x;", Language.CPP)


@pytest.mark.parametrize(
    ("language", "code"), [(Language.BASH, "read a%secho $a"), (Language.C, "#include <stdio.h>%sint main() {}")]
)
def test_a_line_break_counts_after_a_command_or_a_directive(language: Language, code: str) -> None:
    assert bare(code % " \n\n  ", language) == bare(code % "\n", language) != bare(code % " ", language)


def test_the_space_before_a_comment_at_the_end_of_an_argument_does_not_count() -> None:
    assert bare("f(a /* one */, b /* two */);", Language.C) == bare("f(a, b);", Language.C)
    assert bare("f(a /* one */ + b);", Language.C) == bare("f(a + b);", Language.C)


def test_other_languages_go_by_their_text() -> None:
    first = "int main() {\n  // one\n  return 1; /* two\n lines */\n}"
    assert bare(first, Language.C) == bare("int main() { return 1; }", Language.C)
    assert bare(first, Language.C) != bare("int main() { return 2; }", Language.C)
    assert bare("#include <a>\nint main() {}", Language.C) != bare("int main() {}", Language.C)
    assert bare("# says\necho 1", Language.BASH) == bare("echo   1", Language.BASH)


@pytest.mark.parametrize(
    ("language", "code", "is_comment"),
    [
        (Language.BASH, "echo 1 # WORD", True),
        (Language.RUST, "fn f<'a>() { // it's WORD\n}", True),
        (Language.BASH, "cat <<END\n# WORD\nEND", False),
        (Language.BASH, 'bc <<< "scale=2; 1/3"\n# WORD', True),
        (Language.BASH, "echo $((1 << n | (m & 1)))\n# WORD", True),
        (Language.JAVASCRIPT, "console.log(`http://WORD`)", False),
        (Language.JAVASCRIPT, "const terms = text.split(/[/*]/);\nWORD(terms);", False),
        (Language.JAVASCRIPT, "const terms = text.split(/[+/*-]/);\nWORD(terms); /* done */", False),
        (Language.PHP, "<?php\necho <<<END\nhttp://WORD\nEND;", False),
        (Language.BASH, 'echo "$(printf "%s #%s" a WORD)"', False),
        (Language.PHP, "<?php # reads logs/*.txt\nWORD();", False),
    ],
)
def test_each_language_has_its_own_comments_and_strings(language: Language, code: str, is_comment: bool) -> None:
    assert (bare(code, language) == bare(code.replace("WORD", "other"), language)) == is_comment


@pytest.mark.parametrize("depth", [1200, 2500, 4000])
@pytest.mark.parametrize("code", ["x = 1" + "+1" * 9, "x = -" + "-" * 9, "x = a" + ".b" * 9])
def test_what_is_too_deep_for_a_tree_goes_by_its_text(code: str, depth: int) -> None:
    deep = code[:5] + code[5:] * (depth // 9) + "1"
    assert bare(deep) == bare(f"# says\n{deep}") is not None


def test_a_program_with_odd_backslashes_warns_of_nothing() -> None:
    assert bare('x = "\\d"') == bare('x = "\\d"  # says')  # a warning is an error in these tests


def test_a_completion_is_judged_with_its_prompt() -> None:
    code = Problem("p", 'def f(x):\n    """Adds one."""\n', Language.PYTHON, prompt_is_code=True)
    sample = Sample("p", 0, "    return x + 1\n", SampleForm.COMPLETION)
    assert normalised_program(code, sample) == bare(BASE)


def test_an_answer_without_code_has_no_program() -> None:
    assert normalised_program(PYTHON, Sample("p", 0, "I cannot do that.")) is None


def test_the_same_program_counts_once_in_a_problem_and_over_all_cycles() -> None:
    same = [candidate("p", 0, text="a"), candidate("p", 0, text="a", cycle=2), candidate("q", 0, text="a")]
    found = select(same, text, RULES)
    assert found.per_problem == {"p": 1, "q": 1}
    assert found.dropped == {Dropped.REPEATED: 1}


def test_a_cap_for_each_problem() -> None:
    found = select(
        [candidate(p, i) for p in "pq" for i in range(6)], text, SelectionRules(per_problem=4, solved_above=1)
    )
    assert found.per_problem == {"p": 4, "q": 4}
    assert found.dropped == {Dropped.OVER_CAP: 4}


def test_repeated_programs_do_not_use_up_the_cap() -> None:
    many = [candidate("p", i, text="a") for i in range(9)] + [candidate("p", 9, text="b")]
    for seed in range(20):
        assert {text(c) for c in select(many, text, SelectionRules(per_problem=2, solved_above=1, seed=seed)).kept} == {
            "a",
            "b",
        }


@pytest.mark.parametrize(
    ("right", "share", "stays"),
    [(9, 0.9, True), (10, 0.9, False), (10, 1, True), (5, 0.5, True), (6, 0.5, False), (0, 0.5, False)],
)
def test_problems_that_are_solved_anyway(right: int, share: float, stays: bool) -> None:
    """More often than the share; at the share itself a problem stays."""
    ten = [candidate("p", i, WRONG if i >= right else Outcome.ACCEPTED) for i in range(10)]
    found = select(ten, text, SelectionRules(per_problem=99, solved_above=share))
    assert len(found.kept) == (right if stays else 0)
    assert found.dropped.get(Dropped.SOLVED, 0) == (0 if stays else right)


def test_whether_a_problem_is_solved_anyway_is_told_by_the_model_to_be_trained_alone() -> None:
    """What a later model solves always is what the base is to learn."""
    base = [candidate("p", i, WRONG) for i in range(4)] + [candidate("p", 4)]
    later = [candidate("p", i, cycle=2, of_base=False) for i in range(8)]
    assert kept(base + later, SelectionRules(per_problem=99)) == {("p", 1, 4), *(("p", 2, i) for i in range(8))}
    assert kept(later, SelectionRules(per_problem=99)) == {("p", 2, i) for i in range(8)}
    always = [candidate("p", i) for i in range(8)]
    assert kept([*always, candidate("p", 0, WRONG, cycle=2, of_base=False)], SelectionRules()) == set()


def test_what_was_not_judged_counts_for_nothing() -> None:
    """It would turn 1 of 2 into 1 of 3."""
    three = [candidate("p", 0), candidate("p", 1, WRONG), candidate("p", 2, Outcome.JUDGE_ERROR)]
    found = select(three, text, SelectionRules(solved_above=0.4))
    assert found.dropped == {Dropped.NOT_JUDGED: 1, Dropped.NOT_GOOD_ENOUGH: 1, Dropped.SOLVED: 1}


LADDER = [Outcome.COMPILE_ERROR, Outcome.RUNTIME_ERROR, WRONG, Outcome.ACCEPTED]


@pytest.mark.parametrize(
    ("outcomes", "accepted", "best"),
    [
        (LADDER, {3}, {3}),
        (LADDER[:3], set(), {2}),
        (LADDER[:2], set(), {1}),
        (LADDER[:1], set(), set()),
        ([WRONG, WRONG, Outcome.RUNTIME_ERROR], set(), {0, 1}),
        ([Outcome.JUDGE_ERROR], set(), set()),
        ([Outcome.NO_CODE, Outcome.JUDGE_ERROR], set(), set()),
    ],
)
def test_what_a_sample_must_have_earned(outcomes: list[Outcome], accepted: set[int], best: set[int]) -> None:
    found = [candidate("p", i, outcome) for i, outcome in enumerate(outcomes)]
    for keep, expected in ((Keep.ACCEPTED, accepted), (Keep.BEST, best)):
        assert kept(found, SelectionRules(keep, solved_above=1)) == {("p", 1, i) for i in expected}


@pytest.mark.parametrize("finish", sorted(set(FinishReason) - {FinishReason.STOP, FinishReason.CODE}))
def test_only_what_ended_by_itself_is_kept(finish: FinishReason) -> None:
    cut = candidate("p", 0, finish=finish)
    assert select([cut], text, RULES).dropped == {Dropped.CUT_OFF: 1}
    assert select_randomly([cut], 1, 0).kept == ()


def test_the_seed_decides_which_of_equals_stay_and_not_how_many() -> None:
    many = [candidate(p, i) for p in "pq" for i in range(12)]
    found = [select(many, text, SelectionRules(solved_above=1, seed=seed)) for seed in range(8)]
    assert len({frozenset(c.sample.key for c in one.kept) for one in found}) > 4
    assert len({(tuple(one.per_problem.items()), tuple(one.dropped.items())) for one in found}) == 1


def test_no_candidate_at_all() -> None:
    assert select([], text, RULES).kept == select_randomly([], 3, 0).kept == ()


def repair(problem: str, index: int, outcome: Outcome = Outcome.ACCEPTED) -> TrainingCandidate:
    return replace(candidate(problem, index, outcome, text=f"y = {index}"), history=(Turn("x", "wrong"),))


def test_repairs_fill_what_first_tries_leave_of_their_problems_cap() -> None:
    first = [candidate("a", index, WRONG if index > 2 else Outcome.ACCEPTED) for index in range(8)]
    selection = select([*first, *(repair("a", index) for index in range(3, 8))], text, RULES)
    assert sorted(len(one.history) for one in selection.kept) == [0, 0, 0, 1]
    assert selection.dropped[Dropped.OVER_CAP] == 4


def test_a_problem_that_is_always_repaired_does_not_count_as_solved() -> None:
    candidates = [candidate("a", 0, WRONG), repair("a", 0)]
    assert select(candidates, text, SelectionRules(solved_above=0.4)).kept == (candidates[1],)


def test_a_later_try_is_kept_only_if_it_is_right() -> None:
    candidates = [candidate("a", 0, Outcome.RUNTIME_ERROR), repair("a", 0, WRONG)]
    assert select(candidates, text, SelectionRules(Keep.BEST)).kept == (candidates[0],)
