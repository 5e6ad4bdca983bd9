"""Groups the stored samples of one problem by their code."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from halo_forge.answers.extract import extract_program
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.results.reading.inspecting import ProblemSamples
from halo_forge.store import JudgedSample
from halo_forge.types import Language, Outcome, Problem, Sample, SampleForm


class Program(NamedTuple):
    """Some code, and the samples that have it with one outcome."""

    code: str
    samples: list[JudgedSample]


def distinct_programs(problem: ProblemSamples) -> list[Program]:
    """The programs of a problem's first tries, the most frequent first. In a tie, one that passed is first."""
    programs: dict[tuple[str, Outcome], Program] = {}
    for try_number, judged in problem.judged:
        if try_number == 1:
            code = _code_of(judged.sample, problem.stored).strip("\n").rstrip()
            key = judged.verdict.program or code, judged.verdict.outcome
            programs.setdefault(key, Program(code, [])).samples.append(judged)
    return sorted(programs.values(), key=lambda one: (-len(one.samples), not one.samples[0].verdict.passed))


def _code_of(sample: Sample, stored: StoredProblem | None) -> str:
    """The code in an answer, or else all of it. A run stores only a part of a problem, so the judge may differ."""
    if stored is None or sample.form is SampleForm.PATCH:
        return sample.text
    with suppress(ValueError):  # a language that this installation does not have
        code = extract_program(Problem(stored.id, stored.prompt, Language(stored.language), tests=stored.tests), sample)
        return code if isinstance(code, str) else sample.text
    return sample.text
