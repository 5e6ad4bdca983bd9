"""In every language, a right program stays right and a wrong one wrong, however a model wraps it.

A seed draws the wrapping. The function is recursive, so that its body has its name in it.
"""

from __future__ import annotations

import random
import textwrap
from typing import NamedTuple

import pytest

from halo_forge.types import Language, Limits, Outcome, Problem, Sample
from halo_forge.verifiers.verdict import judge
from support.judging import Judges


class Task(NamedTuple):
    """``total(n)`` adds 1 to n, if ``BASE`` in its body is 0. The model's own `example` fails."""

    prompt: str
    tests: str
    example: str
    body: str = "    return n == 0 ? BASE : n + total(n - 1);\n}\n"


C = Task("int total(int n) {\n", "int main() { assert(total(3) == 6); }", "int main() { return total(1); }\n")
SCRIPT = Task("function total(n) {\n", "console.assert(total(3) === 6);", "if (total(1)) throw new Error();\n")
METHOD = Task("class Sums {\npublic static int total(int n) {\n", "", "", C.body + "}\n")
TASKS = {
    Language.PYTHON: Task(
        'def total(n):\n    """The sum."""\n',
        "assert total(3) == 6",
        "found = total(1)\nassert found == 9\n",
        "    if n == 0:\n        return BASE\n    return n + total(n - 1)\n",
    ),
    Language.C: C,
    Language.CPP: C,
    Language.JAVASCRIPT: SCRIPT,
    Language.TYPESCRIPT: SCRIPT._replace(prompt="function total(n: number): number {\n"),
    Language.JAVA: METHOD._replace(
        tests="class Main { public static void main(String[] a) { assert Sums.total(3) == 6; } }",
        example="class Demo {\npublic static void main(String[] a) { System.exit(Sums.total(1)); }\n}\n",
    ),
    Language.CSHARP: METHOD._replace(
        tests="using System.Diagnostics;\nclass T { static void Main() { Debug.Assert(Sums.total(3) == 6); } }",
        example="class Demo {\nstatic void Main() { System.Environment.Exit(Sums.total(1)); }\n}\n",
    ),
    Language.GO: Task(
        "package main\n\nfunc total(n int) int {\n",
        "func TestTotal(t *testing.T) { if total(3) != 6 { t.Fail() } }",
        "func main() { panic(total(1)) }\n",
        "\tif n == 0 {\n\t\treturn BASE\n\t}\n\treturn n + total(n-1)\n}\n",
    ),
    Language.RUST: Task(
        "fn total(n: i32) -> i32 {\n",
        "fn main() { assert_eq!(total(3), 6); }",
        "fn main() { assert_eq!(total(1), 9); }\n",
        "    if n == 0 { BASE } else { n + total(n - 1) }\n}\n",
    ),
    Language.PHP: Task(
        "<?php\nfunction total($n) {\n",
        "assert(total(3) == 6);",
        "assert(total(1) == 9);\n",
        "    return $n == 0 ? BASE : $n + total($n - 1);\n}\n",
    ),
    Language.BASH: Task(
        "total() {\n",
        "[[ $(total 3) = 6 ]]",
        "[[ $(total 1) = 9 ]]\n",
        "    if (($1 == 0)); then echo BASE; else echo $(($1 + $(total $(($1 - 1))))); fi\n}\n",
    ),
}
FENCES = ("```{tag}\n{code}```", "```\n{code}```", "```\n{tag}\n{code}```", "~~~{tag}\n{code}~~~")
BEFORE = ("", " ", "Here is the function:\n\n", "### Solution\n", "<think>\n```\n{other}```\nNo.\n</think>\n\n")
AFTER = (
    "",
    "\n\nThis function calls `total` again.",
    "\n\nThe output is:\n```text\n6\n```",
    "\n\nCall it like this:\n```{tag}\n{example}```",
    "<|im_end|>\n```{tag}\n{other}```",
)
SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(2, 12))]


def wrapped(language: Language, seed: int, *, is_right: bool) -> str:
    """An answer with a body for an even seed, and else a whole function. Its discarded parts have the other verdict."""
    task, draw = TASKS[language], random.Random(f"{language} {seed}")
    body, other = (task.body.replace("BASE", base) for base in ("01" if is_right else "10"))
    code = (task.prompt if seed % 2 else "") + body + draw.choice(["", f"\n{task.example}"])
    tag = draw.choice([language.value, language.info.extension])

    block = draw.choice(FENCES).format(tag=tag, code=code)
    in_list = f"1. The code:\n{textwrap.indent(block, '   ')}"
    block = draw.choice([block, block, in_list, code if seed % 2 else block])
    parts = {"tag": tag, "other": task.prompt + other, "example": task.example}
    answer = draw.choice(BEFORE).format(**parts) + block + draw.choice(AFTER).format(**parts)
    return answer.replace("\n", draw.choice(["\n", "\n", "\r\n"]))


@pytest.mark.parametrize("outcome", [Outcome.ACCEPTED, Outcome.WRONG_ANSWER])
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("language", Language)
def test_a_wrapping_keeps_the_verdict(judges: Judges, language: Language, seed: int, outcome: Outcome) -> None:
    task, answer = TASKS[language], wrapped(language, seed, is_right=outcome is Outcome.ACCEPTED)
    problem = Problem("p", task.prompt, language, tests=task.tests, entry_point="total", prompt_is_code=True)

    verdict = judge(judges.verifier(language, Limits()), problem, Sample("p", 0, answer))
    assert verdict.outcome is outcome, f"{answer}\n{verdict.detail}"
