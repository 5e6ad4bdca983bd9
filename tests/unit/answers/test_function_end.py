"""A completion ends at its function's closing brace, unless the judge could use what follows."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.answers.extract import extract_program
from halo_forge.answers.extract.function_end import FunctionEnd
from halo_forge.models.base import SamplingSettings
from halo_forge.solvers.prompts import WHOLE_COMPLETIONS, function_end
from halo_forge.types import Language, Problem, Sample, SampleForm

PROMPTS = {
    "c": "int f(int n) {\n",
    "cpp": "int f(int n) {\n",
    "csharp": "class A {\n  public static int f(int n) {\n",
    "go": "package main\nfunc f(n int) int {\n",
    "java": "class A {\n  public static int f(int n) {\n",
    "javascript": "function f(n) {\n",
    "php": "<?php\nfunction f($n) {\n",
    "rust": "fn f(n: i32) -> i32 {\n",
    "typescript": "function f(n: number): number {\n",
}


def problem(language: str) -> Problem:
    return Problem("p", PROMPTS[language], Language(language), tests="f(1);", entry_point="f", prompt_is_code=True)


@pytest.mark.parametrize("language", PROMPTS)
def test_the_end_is_the_same_for_a_stream_and_for_a_whole_text(language: str) -> None:
    function = '  // }\n  if (true) {\n    "}";\n  }\n  return 1;\n}'
    text, end = f"{function}\n\nint main() {{\n}}\n", FunctionEnd.of(problem(language))
    cuts = [end.cut(text[:length]) for length in range(len(text))]
    assert (set(cuts[: len(function) + 1]), set(cuts[len(function) + 1 :])) == ({None}, {function})


@pytest.mark.parametrize(
    ("language", "body", "ends"),
    [
        ("cpp", "vector<int> row(n); return accumulate(row.begin(), row.end(), 0);", True),
        ("cpp", "int helper(int); return helper(n);", False),
        ("c", "return helper(n);", False),
        ("java", "List<Integer> all = new ArrayList<>(); return all.size();", True),
        ("java", "return A.helper(n);", False),
        ("java", "return f(n, 0);", False),
        ("java", "System.out.println(n); return n;", True),
        ("java", "return memo[n];", False),
        ("java", "return n > LIMIT;", False),
        ("javascript", "const all = [n].map((a, b) => a + b); return all;", True),
        ("javascript", "return [n].map(helper);", False),
        ("javascript", "return `${helper(n)}`;", False),
        ("javascript", "if (n) /}/.test(n);", False),
        ("go", "total := 0; return total", True),
        ("go", "return max(n, 1)", False),
        ("rust", "for i in 0..LIMIT {} n", False),
    ],
)
def test_a_function_that_may_need_later_code_goes_on(language: str, body: str, ends: bool) -> None:
    assert (FunctionEnd.of(problem(language)).cut(f"  {body}\n}}\n") is not None) is ends


@pytest.mark.parametrize("indent", ["", "  ", "\t"])
@pytest.mark.parametrize(
    ("language", "opening"),
    [
        ("javascript", "if (/'/.test(n)) {"),
        ("javascript", "if (n) { /}/.test(n);"),
        ("typescript", r"if (/\//.test(n)) {"),
        ("cpp", "if (n > 1'000) {"),
        ("php", "if ($n) { # }"),
    ],
)
def test_a_brace_in_a_literal_does_not_hide_the_end(language: str, opening: str, indent: str) -> None:
    body = "".join(f"{indent}{line}\n" for line in (opening, f"{indent}return 0;", "}", "return 1;"))
    # Without indentation, the layout can't confirm the count.
    assert FunctionEnd.of(problem(language)).cut(f"{body}}}\n") == (f"{body}}}" if indent else None)


@pytest.mark.parametrize("indent", ["", "  ", "\t"])
def test_a_miscounted_inner_block_is_not_the_end(indent: str) -> None:
    body = "".join(f"{indent}{line}\n" for line in ("if (n) /'/.test(n); if (n) {", "return 0;", "}", "return 1;"))
    assert FunctionEnd.of(problem("javascript")).cut(f"{body}}}\n") is None


def test_a_problem_that_needs_more_is_not_cut(monkeypatch: pytest.MonkeyPatch) -> None:
    plain = problem("cpp")
    for start, tests in (("int g(int n);\n", "f(1);"), ("// Also write g.\n", "g(f(1));")):
        assert FunctionEnd.of(replace(plain, prompt=start + plain.prompt, tests=tests)).cut("return 1;\n}\n") is None
    assert FunctionEnd.of(replace(plain, tests=None)) is None
    assert function_end(plain, SamplingSettings()) is not None
    assert function_end(plain, SamplingSettings(whole_completions=True)) is None
    monkeypatch.setenv(WHOLE_COMPLETIONS, "1")
    assert function_end(plain, SamplingSettings()) is None


@pytest.mark.parametrize("rest", ["int f(int n) {\n  return 2;\n}\n", "  return 0;\n}\n"])
def test_the_judge_gets_the_same_program_with_and_without_what_follows(rest: str) -> None:
    texts = ("  return 1;\n}", f"  return 1;\n}}\n{rest}")
    assert len({extract_program(problem("cpp"), Sample("p", 0, text, SampleForm.COMPLETION)) for text in texts}) == 1
