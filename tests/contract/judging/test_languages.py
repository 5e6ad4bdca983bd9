"""What every language gets from its record alone. The last test repeats that for a language that a plug-in adds."""

import subprocess
import sys

import pytest

from halo_forge.answers.extract import labelled_language
from halo_forge.data.from_repo.commits.change import LEXERS
from halo_forge.problems.records.code_prompts import requested_unknown_language
from halo_forge.problems.registry import load_rows
from halo_forge.training.exporting.rows import _completed_program
from halo_forge.types import Language, Limits, Outcome, Problem, Sample, SampleForm
from halo_forge.types.languages import Syntax
from halo_forge.verifiers.names import BUILT_IN_NAMES
from halo_forge.verifiers.registry import DEFAULT_JUDGES, TOOLCHAINS, VERIFIERS
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges, read_answer
from support.judge.language_tasks import TASKS

pytestmark = pytest.mark.extended

COMPILED = [language for language in Language if language is not Language.PYTHON]
PARTS = {
    Language.C: "int twice(int x) { return 2 * x; }",
    Language.CPP: "template <class T> struct Box { T x; int twice() { return 2 * x; } };",
    Language.RUST: "fn twice(x: i32) -> i32 { 2 * x }",
    Language.GO: "package numbers\n\nfunc Twice(x int) int { return 2 * x }",
    Language.JAVA: "import java.util.*;\npublic static int twice(int x) { return 2 * x; }",
    Language.CSHARP: "using System;\npublic static int Twice(int x) { return 2 * x; }",
}


def passes(judges: Judges, language: Language, code: str, **keys: str) -> bool:
    case = read_answer(language, {"name": "a", "outcome": "accepted", "text": f"```{language}\n{code}\n```", **keys})
    return bool(judges.verifier(language, case.limits).verify(case.problem, case.sample).passed)


@pytest.mark.quick
@pytest.mark.parametrize("language", Language)
def test_a_language_is_recognised_in_prompts_and_answers(language: Language) -> None:
    prompt = f"Write a {language.info.title} program that greets."
    assert load_rows([{"prompt": prompt}]).problems[0].language is language
    assert requested_unknown_language(prompt) is None
    assert labelled_language(f"```{language.info.extension}\nx\n```") is language


@pytest.mark.quick
@pytest.mark.parametrize("language", [one for one in Language if one.info.syntax is Syntax.BRACES])
def test_exports_and_commits_know_a_languages_comments(language: Language) -> None:
    body = f"    {language.info.comment} }}\n    return 1;\n}}"
    problem = Problem("p", "f() {\n", language, tests="f();", prompt_is_code=True)
    assert _completed_program(problem, f"{body}\nunused() {{").strip() == f"f() {{\n{body}"
    assert LEXERS[language].depth(body) == -1


@pytest.mark.parametrize("language", COMPILED)
def test_a_languages_own_example_passes(language: Language, judges: Judges) -> None:
    example = TOOLCHAINS[DEFAULT_JUDGES[language]][language].self_test
    assert passes(judges, language, example, expected_output="ready")


@pytest.mark.parametrize("language", [one for one in Language if one.info.main])
def test_a_requested_function_needs_no_main(language: Language, judges: Judges) -> None:
    prompt = "Write a function that doubles a number."
    assert passes(judges, language, PARTS[language], prompt=prompt)
    assert not passes(judges, language, PARTS[language].replace("* x", "* y"), prompt=prompt)
    assert not passes(judges, language, "// Nothing {}", prompt=prompt)
    assert not passes(judges, language, PARTS[language], prompt="Write a program that doubles 2, using a function.")


@pytest.mark.quick
def test_every_verifier_has_its_name_listed_for_other_systems() -> None:
    assert sorted(BUILT_IN_NAMES) == sorted(VERIFIERS)


SHAPES = {
    "fenced": "```{tag}\n{code}```",
    "without a tag": "```\n{code}```",
    "bare": "{code}",
    "bare in prose": "Here is the function:\n\n{code}\nIt calls itself until the number is zero.",
    "with an example": "```{tag}\n{code}```\n\nCall it like this:\n\n```{tag}\n{example}```",
    "completion": "{body}",
    "completion that runs on": "{body}\n{example}",
}


@pytest.mark.nightly(after=len(SHAPES))
@pytest.mark.parametrize("shape", SHAPES)
@pytest.mark.parametrize("language", list(reversed(Language)))  # the newest first, so that CI has it
def test_an_answer_of_each_usual_shape_gets_its_verdict(language: Language, shape: str, judges: Judges) -> None:
    task = TASKS[language]
    problem = Problem("p", task.prompt, language, tests=task.tests, entry_point="total", prompt_is_code=True)
    form = SampleForm.COMPLETION if shape.startswith("completion") else SampleForm.SOLUTION

    for base, outcome in (("0", Outcome.ACCEPTED), ("1", Outcome.WRONG_ANSWER)):
        body = task.body.replace("BASE", base)
        text = SHAPES[shape].format(tag=language, code=task.prompt + body, body=body, example=task.example)
        verdict = judge(judges.verifier(language, Limits()), problem, Sample("p", 0, text, form))
        assert verdict.outcome is outcome, verdict.detail


def test_the_recipe_for_a_new_language_is_enough() -> None:
    command = [sys.executable, "-m", "pytest", "-p", "support.judge.new_language", "-k", "perl", __file__]
    assert "10 passed" in subprocess.run(command, capture_output=True, text=True, check=False).stdout
