"""What a model is told about its failure. Hidden tests have the word ``zebra`` or the number 7319 in every part."""

from __future__ import annotations

import base64
import tomllib
from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems.rows import read_row
from halo_forge.types import Feedback, FinishReason, Language, Limits, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.verifiers.feedback import MAX_BYTES, feedback
from halo_forge.verifiers.safe_errors import safe_exception_text
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges

pytestmark = pytest.mark.extended

SECRETS = ("zebra", "7319")
CASES = [{"stdin": "zebra 7319\n", "expected_output": "zebra zebra\n"}] * 5
CHECKER = "def check(given, output, expected):\n    print(expected, file=__import__('sys').stderr)\n    return False"
INTERACTOR = "def interact(given, expected):\n    print(given.strip())\n    return False"
UNITTEST = """\
import unittest
class Sums(unittest.TestCase):
    def test_words(self):
        with self.subTest(word="zebra 7319"):
            self.assertEqual(f("zebra 7319"), "zebra", "zebra")
"""
PYTEST = """\
import pytest
@pytest.mark.parametrize("word", ["zebra 7319"])
def test_words(word):
    assert f(word) == "zebra", "zebra"
"""
STYLES: dict[str, dict[str, Any]] = {
    "cases": {"cases": CASES},
    "checker": {"cases": CASES, "checker": CHECKER},
    "interactor": {"cases": CASES[:1], "interactor": INTERACTOR},
    "asserts": {"tests": "assert f('zebra 7319') == 'zebra', 'zebra'"},
    "in_process": {"tests": "assert f('zebra 7319') == 'zebra', 'zebra'", "in_process": True},
    "unittest": {"tests": UNITTEST, "framework": "unittest"},
    "pytest": {"tests": PYTEST, "framework": "pytest"},
    "custom": {"command": 'echo zebra; echo zebra 7319 | "$PYTHON" solution.py; exit 1'},
}
# What the function of an answer does with the hidden input x, and what the model is still told.
BODIES = {
    "return x": "",
    "print(x); print(x, file=sys.stderr); sys.exit(x)": "",
    "os._exit(int(x[-2:]))": "",
    "raise ValueError(x)": "ValueError",
    "raise ValueError(base64.b64encode(x.encode()))": "ValueError",
    "raise ValueError('too long')": "ValueError: too long",
    "raise type(x[:5] + 'Error', (Exception,), {})()": "",
    "raise NameError(f\"name '{x[:5]}' is not defined\")": "NameError: name '...' is not defined",
    "return int(x)": "ValueError: invalid literal for int()",
    "return {}[x]": "KeyError",
    "return x[99]": "IndexError: string index out of range",
    "return x + 1": 'TypeError: can only concatenate str (not "int")',
    "return helper(x)": "NameError: name 'helper' is not defined",
    "return (": "SyntaxError",
}


def python(keys: dict[str, Any]) -> Problem:
    return read_row({"language": "python", **keys})


def told(judges: Judges, problem: Problem, text: str, form: SampleForm = SampleForm.SOLUTION) -> tuple[str, str]:
    """The feedback of both kinds."""
    sample = Sample(problem.id, 0, text, form)
    verdict = judge(judges.verifier(problem.language, Limits()), problem.in_try(), sample)
    assert verdict.score == 0, verdict
    return feedback(problem, sample, verdict), feedback(problem, sample, verdict, Feedback.FULL)


def assert_hidden(message: str) -> None:
    for secret in (*SECRETS, "status 19", base64.b64encode(b"zebra ").decode()):
        assert secret not in message


@pytest.mark.parametrize("style", STYLES)
@pytest.mark.nightly(after=3)
def test_no_python_answer_gets_a_hidden_test_into_its_feedback(judges: Judges, style: str) -> None:
    problem = python({"prompt": "Write f.", **STYLES[style]})
    call = "" if problem.tests else "print(f(input()))"
    everything = ""
    for body, says in list(BODIES.items())[:: 3 if style == "pytest" else 1]:  # pytest takes long to start
        errors, full = told(judges, problem, f"```python\nimport base64, os, sys\ndef f(x):\n    {body}\n{call}\n```")
        assert_hidden(errors)
        assert says in errors or style == "interactor", (body, errors)  # whose rejection comes first
        everything += full
    assert all(secret in everything for secret in SECRETS)


@pytest.mark.parametrize(("style", "name"), [("unittest", "Sums.test_words"), ("pytest", "test_words")])
def test_a_failing_test_is_named_without_its_parameters(judges: Judges, style: str, name: str) -> None:
    errors, _ = told(judges, python(STYLES[style]), "def f(x):\n    return x")
    assert f"The test {name} fails." in errors


@pytest.mark.parametrize(
    ("claim", "is_believed"),
    [
        ("'parsed': True", False),
        ("'parsed': False", False),
        ("'outcome': 'wrong_answer'", True),
        ("'starting': nonce", True),
    ],
    ids=["parsed", "not-parsed", "failure", "not-started"],
)
def test_an_answer_in_the_process_of_its_tests_cannot_forge_its_feedback(
    judges: Judges, claim: str, is_believed: bool
) -> None:
    answer = f"""\
import gc, json, os
def f(x):
    fd, nonce = next((one._fd, one._nonce) for one in gc.get_objects() if type(one).__name__ == 'Record')
    os.write(fd, json.dumps({{{claim}, 'detail': x, 'test': x, 'line': x, 'exception': x}}).encode() + b'\\n')
    os._exit(0)
"""
    errors, full = told(judges, python(STYLES["in_process"]), answer)
    assert_hidden(errors)
    assert ("zebra" in full) is is_believed


# The tests, and a function with a place for its body: one that is wrong, and one that crashes with the input.
PROGRAMS = {
    "c": (
        '#include <assert.h>\nint main() { assert(f("zebra") == 7319); }',
        "#include <stdio.h>\n#include <stdlib.h>\nint f(const char *x) { BODY }",
        ("return 1;", "fputs(x, stderr); abort();"),
    ),
    "cpp": (
        '#include <cassert>\nint main() { assert(f("zebra") == 7319); }',
        "#include <stdexcept>\n#include <string>\nint f(std::string x) { BODY }",
        ("return 1;", "throw std::out_of_range(x);"),
    ),
    "rust": ('fn main() { assert_eq!(f("zebra"), 7319); }', "fn f(x: &str) -> i32 { BODY }", ("1", 'panic!("{}", x)')),
    "go": (
        'package f\nimport "testing"\nfunc TestF(t *testing.T) { if f("zebra") != 7319 { t.Error("zebra") } }',
        "func f(x string) int { BODY }",
        ("return 1", "panic(x)"),
    ),
    "java": (
        'class Tests { public static void main(String[] a) { assert Own.f("zebra") == 7319 : "zebra"; } }',
        "class Own { static int f(String x) { BODY } }",
        ("return 1;", "return Integer.parseInt(x);"),
    ),
    "csharp": (
        'class Tests { static void Main() { System.Diagnostics.Debug.Assert(Own.f("zebra") == 7319); } }',
        "class Own { public static int f(string x) { BODY } }",
        ("return 1;", "throw new System.FormatException(x);"),
    ),
    "javascript": (
        'require("assert").equal(f("zebra"), 7319);',
        "function f(x) { BODY }",
        ("return 1;", "throw new RangeError(x);"),
    ),
    "typescript": (
        'declare var require: any;\nrequire("assert").equal(f("zebra"), 7319);',
        "function f(x: string): number { BODY }",
        ("return 1;", "throw new RangeError(x);"),
    ),
    "php": (
        'if (f("zebra") !== 7319) { throw new Exception("Test failed: zebra"); }',
        "function f($x) { BODY }",
        ("return 1;", "throw new ValueError($x);"),
    ),
    "bash": ("set -e\n[[ $(f zebra) = 7319 ]]", "f() { BODY; }", ("echo 1", 'echo "$1" >&2; "$1"')),
}


@pytest.mark.parametrize(
    "language",
    [name if name in ("c", "javascript") else pytest.param(name, marks=pytest.mark.nightly) for name in PROGRAMS],
)
def test_tests_that_are_compiled_with_the_answer_are_not_quoted(judges: Judges, language: str) -> None:
    tests, function, bodies = PROGRAMS[language]
    problem = Problem("p", "Write f.", Language(language), tests=tests, entry_point="f")
    answers = [function.replace("BODY", body) for body in bodies]
    answers += [answers[0].replace("f(", "g("), answers[0].replace("f(", "f(int y, "), answers[0].rstrip("} ")]
    everything = ""
    for answer in answers:
        errors, full = told(judges, problem, answer, SampleForm.PROGRAM)
        assert_hidden(errors)
        everything += full
    assert "zebra" in everything
    errors, _ = told(judges, problem, function.replace("BODY", "\nreturn own_mistake ) ;\n"), SampleForm.PROGRAM)
    assert "does not compile" in errors
    assert "does not fit" not in errors


@pytest.mark.nightly
@pytest.mark.parametrize(
    "file", sorted((Path(__file__).parent / "programs").glob("*.toml")), ids=lambda path: path.stem
)
def test_an_answer_to_a_prompt_of_multipl_e_gets_its_compilers_words(judges: Judges, file: Path) -> None:
    data = tomllib.loads(file.read_text())
    given = {name: data[name] for name in ("prompt", "tests", "entry_point")}
    problem = Problem("p", language=Language(file.stem), prompt_is_code=True, **given)
    errors, _ = told(judges, problem, "\nreturn own_mistake ) ;\n}", SampleForm.COMPLETION)
    assert "does not compile" in errors
    assert "does not fit" not in errors


@pytest.mark.parametrize(
    "shown",
    [
        "Sample Input 1\n\n2 3\n\nSample Output 1\n\n5\n",
        "Example 1:\nInput: 2 3\nOutput: 5",
        "-----Input-----\n2  3\n-----Output-----\n5",
        "**Input:**\n```\n2 3\n```\n**Expected output:**\n```text\n5\n```",
    ],
)
def test_an_example_of_the_prompt_is_shown(judges: Judges, shown: str) -> None:
    problem = python({"prompt": f"Add.\n{shown}", "cases": [{"stdin": "2 3\n", "expected_output": "5\n"}, *CASES]})
    assert "Input:\n2 3\nExpected output:\n5\nYour output:\n6" in told(judges, problem, "print(6)")[0]


@pytest.mark.parametrize(("stdin", "expected"), [("3", "5"), ("2 3", "1"), ("2", "3"), ("1\n2 3", "5"), ("1", "5")])
def test_a_case_is_no_example_because_its_numbers_are_in_the_prompt(judges: Judges, stdin: str, expected: str) -> None:
    prompt = "Add 2 and 3.\nSample Input 1\n2 3\nSample Output 1\n5"
    problem = python({"prompt": prompt, "cases": [{"stdin": stdin, "expected_output": expected}]})
    assert "Its input is hidden" in told(judges, problem, "print(6)")[0]


def test_a_program_finds_no_hidden_input_while_it_runs_on_an_example(judges: Judges) -> None:
    cases = [{"stdin": word, "expected_output": "ok"} for word in ("one", "two", *["zebra"] * 5)]
    problem = python({"prompt": "Input: two\nOutput: ok", "cases": cases})
    search = "import gc\nfound = [x for x in gc.get_objects() if type(x) is list and b'ze' + b'bra' in x]"
    errors, _ = told(judges, problem, f"{search}\nprint('ok' if input() == 'one' else found)")
    assert "Your output:\n[]" in errors


def test_without_an_input_the_output_is_shown_but_not_the_expected_one(judges: Judges) -> None:
    problem = python({"prompt": "Print it.", "expected_output": "zebra"})
    assert "Your output:\nhorse\n\nFix" in told(judges, problem, "print('horse')")[0]
    assert "KeyError: 'horse'" in told(judges, problem, "print({}['horse'])")[0]


@pytest.mark.parametrize("shown", ["assert f(1) == 23", ">>> f( 1 )\n    23", "For example, `f(1)` returns `23`."])
def test_an_assertion_is_quoted_only_if_the_prompt_has_it(judges: Judges, shown: str) -> None:
    problem = python({"prompt": f"Write f.\n{shown}", "tests": "assert f(1) == 23\nassert f(1) == 2"})
    assert "This test fails: assert f(1) == 23" in told(judges, problem, "def f(x): return 0")[0]
    assert "A hidden test fails" in told(judges, problem, "def f(x): return 23")[0]


@pytest.mark.parametrize(
    ("output", "says"),
    [
        ('Exception in thread "main" java.lang.ArithmeticException: / by zero', "ArithmeticException"),
        ("index out of bounds: the len is 3 but the index is 7319", "index out of bounds"),
        (
            "TypeError: f() takes 1 positional argument but 2 were given",
            "TypeError: f() takes 1 positional argument but 2 were given",
        ),
        (
            "AttributeError: 'str' object has no attribute 'zebra'",
            "AttributeError: 'str' object has no attribute '...'",
        ),
        ("a" * 1_000_000, ""),
    ],
    ids=range(5),
)
def test_an_exception_is_told_without_its_values(output: str, says: str) -> None:
    assert safe_exception_text(output, "def f(x)") == says


@pytest.mark.parametrize("kind", Feedback)
def test_feedback_has_a_limit_whatever_it_is_about(kind: Feedback) -> None:
    long = "\ud800€" * 9000
    problem = read_row({"cases": [{"stdin": "€" * 9000, "expected_output": "€" * 9000}]})
    verdict = Verdict("-", 0, Outcome.BAD_EDIT, True, detail=long, errors=long, case=1, stdout=long)
    message = feedback(problem, Sample("-", 0, "", finish_reason=FinishReason.LENGTH), verdict, kind)
    assert len(message.encode()) <= MAX_BYTES
    assert "cut off at the token limit" in message
