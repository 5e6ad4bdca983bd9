"""Prompts that are plainly code, in files that do not say so; and what a problem's hash covers."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems import load_problems
from halo_forge.types import (
    Language,
    Problem,
)
from support.problems.problem_files import fault, write

TESTS = {"tests": "assert f(1) == 1", "entry_point": "f"}
CUT_OFF = "import os\n\nclass A:\n    def f(self):\n        return os.path.join("


def read(tmp_path: Path, **row: Any) -> Problem:
    return load_problems(write(tmp_path / "set.jsonl", row)).problems[0]


@pytest.mark.parametrize(
    ("row", "is_code"),
    [
        ({"prompt": 'import math\n\ndef f(x):\n    """Return x."""\n', **TESTS}, True),
        ({"prompt": "def f(x):", **TESTS}, True),
        ({"prompt": "class A:\n    def f(self):\n        pass\n", **TESTS}, True),
        ({"prompt": "// Return x.\nint f(int x) {\n", "language": "c", "tests": "}\nint main() {}"}, True),
        ({"prompt": "def f(x):\n    return x\n", **TESTS}, False),  # an empty answer must not pass with this
        ({"prompt": "Complete this:\n\ndef f(x):\n", **TESTS}, False),
        ({"prompt": "def g(x):\n", **TESTS}, False),
        ({"prompt": "def f(x):\n", "prompt_is_code": False, **TESTS}, False),
    ],
)
def test_code_that_ends_in_an_empty_function_starts_the_program(
    row: dict[str, Any], is_code: bool, tmp_path: Path
) -> None:
    problem = read(tmp_path, **row)
    assert problem.prompt_starts_program is is_code
    assert problem.hash == read(tmp_path, **row | {"prompt_is_code": False}).hash  # as earlier versions read it


@pytest.mark.parametrize(
    ("row", "language"),
    [
        ({"prompt": CUT_OFF}, Language.PYTHON),
        ({"prompt": '"""A module."""\nfrom a import b\nx = b(', "expected_output": "1"}, Language.PYTHON),
        ({"prompt": "package a;\nclass B {", "metadata": {"file": "a/B.java"}}, Language.JAVA),
        ({"prompt": "def f(x):\n    return x\n\nTranslate this to C++."}, Language.CPP),
        ({"prompt": "Write a program.", "metadata": {"file": "generator.py"}}, Language.CPP),
        ({"prompt": "#include <vector>\nclass A {\n"}, Language.CPP),
    ],
)
def test_code_without_tests_has_its_own_language(row: dict[str, Any], language: Language, tmp_path: Path) -> None:
    assert read(tmp_path, **row).language is language


@pytest.mark.parametrize(
    ("prompt", "tests", "language"),
    [
        ("Write f.", "const { test } = require('node:test');", Language.JAVASCRIPT),
        ("Write f.", 'import test from "node:test";', Language.JAVASCRIPT),
        ("Write f.", "test('f', () => {\n  expect(f(1)).toBe(1);\n});", Language.JAVASCRIPT),
        ("Write f.", "assert.strictEqual(f(1), 1);", Language.JAVASCRIPT),
        ("Write f in TypeScript.", "assert.strictEqual(f(1), 1);", Language.TYPESCRIPT),
        ("Write f.", "assert f('assert.strictEqual(1, 1)')", Language.PYTHON),
        ("Write f.", "for x in", Language.PYTHON),
    ],
)
def test_tests_can_show_that_the_language_is_javascript(
    prompt: str, tests: str, language: Language, tmp_path: Path
) -> None:
    assert read(tmp_path, prompt=prompt, tests=tests).language is language


def test_a_row_of_crosscodeeval_says_what_is_not_judged(tmp_path: Path) -> None:
    row = {"prompt": CUT_OFF, "groundtruth": "a,", "right_context": "\n b)", "metadata": {"file": "a.py"}}
    found = load_problems(write(tmp_path / "set.jsonl", row))
    assert (found.problems[0].language, found.problems[0].prompt_starts_program) == (Language.PYTHON, True)
    assert ["'right_context'" in caveat.what for caveat in found.caveats] == [True]


def test_a_suffix_in_a_format_without_one_is_refused(tmp_path: Path) -> None:
    row = {"name": "a", "language": "py", "prompt": "def f(x):\n", "tests": "assert f(1)", "suffix": "    return y\n"}
    assert "set.jsonl:1: 'suffix' makes this a fill-in-the-middle problem" in fault(write(tmp_path / "set.jsonl", row))
