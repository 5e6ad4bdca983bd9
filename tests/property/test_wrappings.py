"""In every language, a right program stays right and a wrong one wrong, however a model wraps it.

A seed draws the wrapping. The function is recursive, so that its body has its name in it.
"""

from __future__ import annotations

import random
import textwrap

import pytest

from halo_forge.types import Language, Limits, Outcome, Problem, Sample
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges
from support.judge.language_tasks import TASKS

pytestmark = pytest.mark.extended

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
