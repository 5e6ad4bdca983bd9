"""Rewrites a chat teacher's answers for a base model, which continues its prompt.

If the prompt has begun a function, only its body can follow. A rewritten program may therefore lack a helper, and is
judged again.
"""

from __future__ import annotations

import ast
import re
import textwrap
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from halo_forge.answers.extract import extract_program
from halo_forge.errors import stop_if_cancelled
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.prompts.prompting import truncate_at_stop
from halo_forge.problems import ProblemSet
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.runs.session.judging import open_judging
from halo_forge.runs.spec import JudgingSettings
from halo_forge.solvers.prompts import stop_sequences
from halo_forge.training.examples.references import as_answer
from halo_forge.types import Language, Problem, Sample, SampleForm
from halo_forge.types.events import ignore
from halo_forge.verifiers.verdict import judge


def as_continuation(problem: Problem, sample: Sample, tokenizer: PromptTokenizer) -> Sample | None:
    """The program of a chat answer, as the base model would write it; ``None`` if it can't be written so."""
    if not isinstance(code := extract_program(problem, sample), str):
        return None
    answer = as_answer(replace(problem, solution=code, solution_form=SampleForm.SOLUTION), tokenizer)
    if answer is None and problem.prompt_is_code and (body := _body(problem, code)):
        body = body if problem.prompt.endswith("\n") else f"\n{body}"
        answer = as_answer(replace(problem, solution=body, solution_form=SampleForm.COMPLETION), tokenizer)
    if answer is None:
        return None
    cut = truncate_at_stop(answer.text, stop_sequences(problem, tokenizer.settings, tokenizer.style))
    return replace(answer, index=sample.index, text=answer.text if cut is None else cut)


def _body(problem: Problem, code: str) -> str | None:
    """What follows the head of the function that the prompt has begun."""
    if problem.entry_point is None:
        return None
    if problem.language is Language.PYTHON:
        return _python_body(problem, code)
    head = re.search(rf"\b{re.escape(problem.entry_point)}\s*\([^;{{]*\{{[ \t]*\n?", code)
    return None if head is None else code[head.end() :]


def _python_body(problem: Problem, code: str) -> str | None:
    """The body without its docstring. The imports and helpers above the function move into it."""
    if (tree := parse_python(code)) is None:
        return None

    for position, node in enumerate(tree.body):
        if isinstance(node, ast.FunctionDef) and node.name == problem.entry_point:
            above = [text for text in map(ast.unparse, tree.body[:position]) if text not in problem.prompt]
            body = node.body if ast.get_docstring(node) is None else node.body[1:]
            return textwrap.indent("\n".join([*above, *map(ast.unparse, body)]), "    ") + "\n"
    return None


def failing(
    problems: ProblemSet, settings: JudgingSettings, cancel: threading.Event, answers: Sequence[Sample]
) -> set[tuple[str, int]]:
    """The keys of the `answers` that do not pass their tests."""
    with open_judging(problems, settings, ignore, cancel) as judging, ThreadPoolExecutor(judging.workers) as pool:
        by_id = {problem.id: problem for problem in judging.problems.problems}

        def passes(answer: Sample) -> bool:
            stop_if_cancelled(cancel)
            return judge(judging.verifier, by_id[answer.problem_id], answer).passed

        return {answer.key for answer, passed in zip(answers, pool.map(passes, answers), strict=True) if not passed}
