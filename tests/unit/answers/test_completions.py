"""Where a completion ends, and when it is a whole answer."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.answers.extract.completions import is_chat_answer, reclassify_completion, trim_completion
from halo_forge.types import Case, Language, Problem, Sample, SampleForm

PYTHON = Problem(
    "p",
    'def total(numbers):\n    """Add them up.\n\nExample:\n```\ntotal([1])\n```\n    """\n',
    Language.PYTHON,
    tests="assert total([1, 2]) == 3",
    entry_point="total",
    prompt_is_code=True,
)
CPP = Problem("c", "long total(std::vector<long> v) {\n", Language.CPP, tests="}\nint main() {}", prompt_is_code=True)
BODY = "    return sum(numbers)\n"


@pytest.mark.parametrize(
    "after",
    [
        "```\n\nIt's linear.\n",
        "    ```\n",
        "The function adds up the numbers (all of them.\n",
        "Explanation\n",
        "numbers = [int(n) for n in input().split()]\nresult = total(numbers)\n",
        "assert total([1]) == 2\n",
        "import unittest\nclass Tests(unittest.TestCase):\n    pass\nunittest.main()\n",
        "def product(numbers):\n    return (\n",
        "```\n\n```python\ndef total(numbers):\n    return 0\n```\n",
        "</code>\n",
        "try:\n    numbers = input()\nexcept EOFError:\n    exit(1)\n",
        "if you like, sum up:\n    numbers\n",
    ],
)
def test_what_follows_the_function_is_dropped(after: str) -> None:
    assert trim_completion(PYTHON, BODY + after).rstrip() == BODY.rstrip()


@pytest.mark.parametrize(
    "completion",
    [
        '    text = """\nnot code\n```\n"""\n    return sum(numbers)\n',
        "    both = [\n1,\n2]\n    return sum(numbers)\n",
        "    result = 0 + \\\nsum(numbers)\n    return result\n",
        "    result = 0\n# a comment at the margin\n    return result\n",
        "result = sum(numbers)\nreturn result\n",
        "def total(numbers):\n    return sum(numbers)\n",
        "    return 0\n\ndef total(numbers):\n    return sum(numbers)\n",  # as in human-eval, the later one counts
        "    return add(numbers)\n\ndef add(n):\n    return np.sum(n) + ZERO\n\nZERO = 0\nimport numpy as np\n",
        "    return TABLE[len(numbers)]\n\nTABLE = {}\nfor i in range(9):\n    TABLE[i] = i\n",
        "    return fsum(numbers)\ntry:\n    from math import fsum\nexcept ImportError:\n    pass\n",
        "    return add(numbers) + Z\nif True:\n    def add(n): return sum(n)\nelse:\n    Z = 0\n",
        "    total.calls += 1\n    return sum(numbers)\n\ntotal.calls = 0\n",
        "    return reduce(add, numbers)\nfrom functools import *\nimport sys\nsys.setrecursionlimit(9999)\n",
    ],
)
def test_the_function_and_what_it_needs_stay(completion: str) -> None:
    assert trim_completion(PYTHON, completion) == completion


def test_a_helper_is_kept_without_the_examples_around_it() -> None:
    helper = "def add(n):\n    return sum(n)\n"
    completion = f"    return add(numbers)\nprint(total([1]))\n{helper}That is all.\n"
    assert trim_completion(PYTHON, completion) == f"    return add(numbers)\n{helper}"


def test_a_function_that_the_tests_call_is_kept() -> None:
    completion = f"{BODY}def mean(numbers):\n    return 1\n"
    assert trim_completion(replace(PYTHON, tests="assert mean([1]) == 1"), completion) == completion


@pytest.mark.parametrize(
    ("language", "code"),
    [
        (Language.PYTHON, f"{BODY}print(total([3]))\n"),
        (Language.JAVASCRIPT, "/*\n```\n*/\n}\nf();\n"),
        (Language.BASH, 'bc <<< "scale=2; 1/3"\n'),
    ],
)
def test_a_whole_program_ends_only_at_a_fence(language: Language, code: str) -> None:
    problem = Problem("p", "f\n", language, cases=(Case("", "3"),), prompt_is_code=True)
    assert trim_completion(problem, f"{code}```\nThat is all.") == code


@pytest.mark.parametrize(
    ("text", "is_chat"),
    [
        ("```python\ndef f(): pass\n```", True),
        ("Here's the function `total(numbers)`:\n\n```python\ndef f(): pass\n```", True),
        ("### Solution\n```\ndef f(): pass\n```", True),
        ("<think>\nHm.\n</think>\ndef f(): pass", True),
        (f"{BODY}```\n\nFor example:\n```python\ntotal([])\n```", False),
        ("return 1\n```\n\nFor example:\n```python\ntotal([])\n```", False),
        ('String text = "";\n```\nOr:\n```java\nint i;\n```', False),
        ("```", False),
    ],
)
def test_a_chat_answer_starts_with_prose_a_code_block_or_thinking(text: str, is_chat: bool) -> None:
    assert is_chat_answer(text) is is_chat


@pytest.mark.parametrize(
    ("text", "whole"),
    [
        ("#include <a>\nlong total(std::vector<long> v) {\n    return 0;", True),
        ("int total(const std::vector<long>& v)\n{\n    return 0;", True),
        ("    if (total(v) > 0) {\n        return 1;\n    }\n    return 0;", False),
        ("    return 0;\n}\n\nlong total(int n) {\n    return n;", False),
    ],
)
def test_a_completion_that_starts_the_function_again_is_closed_and_judged_whole(text: str, whole: bool) -> None:
    sample = Sample("c", 0, text, SampleForm.COMPLETION)
    assert reclassify_completion(CPP, sample) == (Sample("c", 0, f"{text}\n}}") if whole else sample)
