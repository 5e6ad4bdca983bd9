"""The program of each form of sample, its language, and the digest that finds equal programs."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest

from halo_forge.answers.extract import (
    MAX_CHARACTERS,
    THINKING_CUT,
    Refusal,
    extract_program,
    program_digest,
    with_answer_language,
)
from halo_forge.answers.extract.completions import has_ended, reclassify_completion
from halo_forge.answers.extract.infilling import with_gap_filled
from halo_forge.types import CustomTest, FinishReason, Language, Outcome, Problem, Sample, SampleForm, Turn
from halo_forge.types.project import Project, Tree

FUNCTION = Problem("p", "def f():\n", Language.PYTHON, tests="assert f()", entry_point="f", prompt_is_code=True)
ANY_LANGUAGE = Problem("p", "Print 1.", Language.CPP, any_language=True, preamble="#include <cstdio>")
GAP = Problem("p", "int f() { return ", Language.CPP, suffix=";", prompt_is_code=True)
BLOCK = "```python\nprint(1)\n```"


def sample(text: str, form: SampleForm = SampleForm.SOLUTION) -> Sample:
    return Sample("p", 0, text, form)


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:32]


@pytest.mark.parametrize(
    ("text", "form", "program"),
    [
        (BLOCK, SampleForm.PROGRAM, BLOCK),
        (" \n", SampleForm.PROGRAM, Refusal(Outcome.NO_CODE, "no code in the answer")),
        ("    return 1\n<|endoftext|>    return 2", SampleForm.COMPLETION, "    return 1\n"),
        ("    return 1\nprint(f())", SampleForm.COMPLETION, "    return 1\n"),
        ("I cannot do that.", SampleForm.SOLUTION, Refusal(Outcome.NO_CODE, "no code in the answer")),
        (f"<think>{BLOCK}", SampleForm.SOLUTION, Refusal(Outcome.NO_CODE, THINKING_CUT)),
    ],
)
def test_each_form_of_sample_is_read_in_its_own_way(text: str, form: SampleForm, program: str | Refusal) -> None:
    assert extract_program(FUNCTION, sample(text, form)) == program


def test_a_sample_is_refused_from_one_character_above_the_limit() -> None:
    longest = "x" * MAX_CHARACTERS
    assert extract_program(FUNCTION, sample(longest, SampleForm.PROGRAM)) is longest
    detail = f"the source has {MAX_CHARACTERS + 1} characters; more than {MAX_CHARACTERS} are not looked at"
    assert extract_program(FUNCTION, sample(longest + "x")) == Refusal(Outcome.COMPILE_ERROR, detail)


def test_an_answer_chooses_its_language_only_where_the_problem_allows_that() -> None:
    assert with_answer_language(ANY_LANGUAGE, sample(BLOCK)) == Problem("p", "Print 1.", Language.PYTHON)
    for text in ("print(1)", "```bash\n./a.out\n```", f"```cpp\nint main() {{}}\n```\n{BLOCK}"):
        assert with_answer_language(ANY_LANGUAGE, sample(text)) is ANY_LANGUAGE
    assert with_answer_language(ANY_LANGUAGE, sample(BLOCK, SampleForm.PROGRAM)) is ANY_LANGUAGE
    assert with_answer_language(replace(ANY_LANGUAGE, any_language=False), sample(BLOCK)).language is Language.CPP


def test_the_digest_covers_the_form_the_problem_and_the_program_but_no_prose() -> None:
    assert program_digest(FUNCTION, sample(f"Here:\n{BLOCK}")) == digest("solution 1 9 pprint(1)\n")
    assert program_digest(FUNCTION, sample(BLOCK, SampleForm.COMPLETION)) == digest("solution 1 9 pprint(1)\n")
    assert program_digest(GAP, sample("1", SampleForm.COMPLETION)) == digest("program 1 19 pint f() { return 1;")
    assert program_digest(FUNCTION, sample("I cannot do that.")) is None
    assert program_digest(FUNCTION, sample("x = '\ud800'")) != program_digest(FUNCTION, sample("x = '\ud801'"))


@pytest.mark.parametrize("problem", [ANY_LANGUAGE, replace(FUNCTION, tests=None, custom=CustomTest("true"))])
def test_the_digest_covers_the_whole_answer_if_more_than_the_program_counts(problem: Problem) -> None:
    assert program_digest(problem, sample(BLOCK)) == digest(f"solution 1 9 pprint(1)\n{BLOCK}")


def test_the_digest_for_a_project_covers_the_earlier_tries() -> None:
    problem = replace(FUNCTION, project=Project(Tree({}), ("a.py",), "true"), history=(Turn("first", "wrong"),))
    assert program_digest(problem, sample("second")) == digest(ascii(("p", SampleForm.SOLUTION, "first", "second")))


@pytest.mark.parametrize(
    ("tests", "answer", "program"),
    [
        (None, sample("1", SampleForm.COMPLETION), "int f() { return 1;"),
        (None, sample("", SampleForm.COMPLETION), "int f() { return ;"),
        (None, sample("whole", SampleForm.PROGRAM), "whole"),
        (None, replace(sample(""), finish_reason=FinishReason.CONTEXT), ""),
        ("int main() { f(); } }", sample("1"), "int f() { return 1;"),
        ('\n}}\nint main() { f("}"); }', sample("1"), "int f() { return 1;\n}\n}"),
    ],
)
def test_a_filled_gap_is_a_whole_program_that_closes_its_blocks(
    tests: str | None, answer: Sample, program: str
) -> None:
    problem, filled = with_gap_filled(replace(GAP, tests=tests), answer)
    assert problem == Problem("p", GAP.prompt, Language.CPP, tests=tests)
    assert filled == replace(answer, text=program, form=SampleForm.PROGRAM)


def test_a_completion_has_ended_if_something_follows_its_function() -> None:
    assert has_ended(FUNCTION, "    return 1\nprint(f())")
    assert not has_ended(FUNCTION, "    return 1\n")
    assert not has_ended(replace(FUNCTION, suffix=""), "    return 1\nprint(f())")


@pytest.mark.parametrize(
    ("text", "whole"),
    [
        ("long f(int n) {\n  if (n) { return '{'; }", "long f(int n) {\n  if (n) { return '{'; }\n}"),
        ("class P {\n  long f(int n) {\n    return 1;", "class P {\n  long f(int n) {\n    return 1;\n}\n}"),
        ("\n  long f(int n) {\n    return 1;", "\n  long f(int n) {\n    return 1;\n}"),
        ("  int x;\n  long f(int n) {\n    return 1;", None),  # a nested function
        ("  return 1;\n}\nlong f(int n, int m) {", None),  # an overload after the body
        ("  if (f(n - 1)) {\n    return 1; }", None),
        ("  return 1;", None),
    ],
)
def test_only_a_completion_that_defines_its_function_again_is_a_whole_program(text: str, whole: str | None) -> None:
    problem = Problem("p", "// Counts.\n// g(1) is 1.\nlong f(int n) {\n", Language.CPP, tests="\n}\nint main() {}")
    completion = sample(text, SampleForm.COMPLETION)
    assert reclassify_completion(problem, completion) == (completion if whole is None else sample(whole))
    assert reclassify_completion(replace(problem, tests="int main() {}"), completion).text == text
