"""Judges a stub, an answer that solves nothing. Tests that work give it a verdict, and that verdict is a failure."""

from __future__ import annotations

from dataclasses import replace

from halo_forge.answers.code_blocks import code_block
from halo_forge.problems.checks.set_warnings import python_stub
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Language, Problem, Sample, Verdict
from halo_forge.verifiers.base import Verifier
from halo_forge.verifiers.registry import self_test_in
from halo_forge.verifiers.verdict import judge


def judge_stub(verifier: Verifier, problem: Problem) -> Verdict:
    if problem.is_tree:
        return judge(verifier, problem, Sample(problem.id, 0, kind_of(problem).unchanged_answer(problem)))

    # In other languages, the types of the tested functions are unknown. Any program still reveals broken tests.
    code = python_stub(problem) if problem.language is Language.PYTHON else ""
    answer = code_block(code or self_test_in(problem.language)[1].text, problem.language)
    return judge(verifier, replace(problem, stop_at_first_failure=True), Sample(problem.id, 0, answer))
