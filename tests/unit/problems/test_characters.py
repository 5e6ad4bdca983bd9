"""Characters that no source can hold: in the tests, in prompts, in outputs."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems import load_problems
from halo_forge.problems.records.characters import escape_invalid_characters
from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample, SampleForm
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges, missing_tools

GOOD: dict[str, Any] = {"id": "good", "prompt": "p", "language": "python", "tests": "assert f() == 1\n"}


def load(folder: Path, *records: dict[str, Any]) -> Any:
    path = folder / "p.jsonl"
    path.write_text("".join(json.dumps(record) + "\n" for record in records), encoding="utf-8")
    return load_problems(str(path))


@pytest.mark.parametrize(
    ("language", "tests", "escaped"),
    [
        (Language.PYTHON, "assert f() == '\0'", r"assert f() == '\000'"),
        (Language.PYTHON, "assert f() == b'\0' '1'", r"assert f() == b'\000' '1'"),
        (Language.PYTHON, "assert f() == 'it\\'s \ud83d'", r"assert f() == 'it\'s \ud83d'"),
        (Language.PYTHON, 'assert f("""a\0""")', r'assert f("""a\000""")'),
        (Language.PYTHON, "assert f() == 'a\rb'", r"assert f() == 'a\rb'"),
        (Language.GO, 'want := "\0"', r'want := "\000"'),
        (Language.GO, 'want := "\ud800"', r'want := "\355\240\200"'),
        (Language.CPP, 'assert(f() == string("\0001"));', r'assert(f() == string("\0001"));'),
        (Language.CSHARP, 'var want = "\0";', r'var want = "\u0000";'),
        (Language.TYPESCRIPT, 'let want = "\0";', r'let want = "\u0000";'),
        (Language.JAVASCRIPT, "let want = '\ud800\\'';", r"let want = '\ud800\'';"),
        (Language.RUST, 'assert_eq!(f(), "\0");', r'assert_eq!(f(), "\u{0}");'),
    ],
)
def test_in_a_string_of_the_tests_it_is_an_escape(language: Language, tests: str, escaped: str) -> None:
    found = escape_invalid_characters(Problem("p", "p", language, tests=tests), "here")
    assert (found.tests, found.fault) == (escaped, None)


@pytest.mark.parametrize(
    ("language", "tests"),
    [
        (Language.PYTHON, "assert f()\0"),
        (Language.PYTHON, "assert f() == r'\0'"),
        (Language.PYTHON, "assert f() == 'a' + \ud800 + 'b'"),
        (Language.CSHARP, 'var want = @"\0";'),
        (Language.RUST, 'assert_eq!(f(), "\ud800");'),
        (Language.BASH, "[ \"$(f)\" = '\0' ]"),
    ],
)
def test_elsewhere_the_problem_can_not_be_judged(language: Language, tests: str) -> None:
    found = escape_invalid_characters(Problem("p", "p", language, tests=tests), "p.jsonl:7")
    assert str(found.fault).startswith(
        "p.jsonl:7: the tests hold a NUL character, or half of a surrogate pair, outside"
    )


@pytest.mark.parametrize(
    "tests", ["a = 1\r\nassert f(a)\r\n", "a = 1\rassert f(a)", '"""a\rb"""', "assert f('größe')", None]
)
def test_other_texts_stay_as_they_are(tests: str | None) -> None:
    problem = Problem("p", "Größe\r\n", Language.PYTHON, tests=tests, cases=(Case("\0", "\r"),))
    assert escape_invalid_characters(problem, "here") == problem


def test_a_prompt_keeps_its_words(tmp_path: Path) -> None:
    words, code = load(
        tmp_path,
        {"prompt": "Print \ud83d or \0.", "language": "c", "needs_main": True},
        {**GOOD, "prompt": "def f():\n    # \ud83d\n    return '\0'\n", "prompt_is_code": True},
    ).problems
    assert words.prompt == "Print \ufffd or \ufffd."
    assert code.prompt == "def f():\n    # \ufffd\n    return '\\000'\n"
    assert (words.fault, code.fault) == (None, None)


def test_one_problem_that_can_not_be_judged_does_not_keep_the_others_from_it(judges: Judges, tmp_path: Path) -> None:
    loaded = load(
        tmp_path,
        GOOD,
        {**GOOD, "id": "string", "tests": "assert f() != '\0'"},
        {**GOOD, "id": "outside", "tests": "assert f() == 1 \0"},
        {"id": "input", "prompt": "p", "language": "python", "stdin": "\ud800", "expected_output": "1"},
    )
    verifier = judges.verifier(Language.PYTHON, Limits(), "auto")
    found = {one.id: judge(verifier, one, Sample(one.id, 0, "def f():\n    return 1")) for one in loaded.problems}
    assert {name: verdict.outcome for name, verdict in found.items()} == {
        "good": Outcome.ACCEPTED, "string": Outcome.ACCEPTED, "outside": Outcome.JUDGE_ERROR,
        "input": Outcome.JUDGE_ERROR,
    }  # fmt: skip
    assert "p.jsonl:3: the tests hold a NUL character" in found["outside"].detail
    (warning,) = map(str, loaded.caveats)
    assert warning.startswith("2 problems are not judged, and in no rate: ")
    assert "p.jsonl:3: the tests hold" in warning
    assert "p.jsonl:4: an input or an expected output holds" in warning
    assert loaded.limited(2).caveats == ()
    assert loaded.only(["good", "input"]).caveats[0].what.startswith("1 problem is not judged, and in no rate: ")


@pytest.mark.extended
@pytest.mark.parametrize(
    ("language", "prompt", "tests", "right", "wrong"),
    [
        ("go", 'package main\nimport "testing"\nfunc F() string {\n',
         'func TestF(t *testing.T) { if F() != "\0" { t.Error() } }', r'"\x00"', '"0"'),
        ("javascript", "function F() {\n", "require('node:assert').equal(F(), '\0')", r"'\0'", "''"),
        ("cpp", "#include <cassert>\nchar F() {\n", "int main() { assert(F() == '\0'); }", "0;", "'0';"),
    ],
)  # fmt: skip
def test_a_nul_is_compared(
    judges: Judges, tmp_path: Path, language: str, prompt: str, tests: str, right: str, wrong: str
) -> None:
    if missing := missing_tools(Language(language)):
        pytest.skip(f"{missing} is not installed")
    record = {"prompt": prompt, "prompt_is_code": True, "language": language, "tests": tests}
    problem = load(tmp_path, record).problems[0]
    verifier = judges.verifier(problem.language, Limits(), "auto")
    answers = (Sample(problem.id, 0, f"    return {one}\n}}\n", SampleForm.COMPLETION) for one in (right, wrong))
    assert [judge(verifier, problem, answer).outcome for answer in answers] == [Outcome.ACCEPTED, Outcome.WRONG_ANSWER]
