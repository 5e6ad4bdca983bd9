"""Searches a result for right answers that the judge has misread.

    python -m tools.readings RESULT.json [--prompts SET] [--outcome compile_error]

Each failed answer is judged in its other plausible readings, and listed if one of them passes. Read the
list: a model may also have replaced a right draft with a wrong one. The readings are naive on purpose,
so that they do not share the faults of `halo_forge.answers.extract`.
"""

from __future__ import annotations

import argparse
import json
import re
import textwrap
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from halo_forge.errors import UserError
from halo_forge.judge.opening import open_judge
from halo_forge.problems import load_problems
from halo_forge.results.reading.find import load_results
from halo_forge.store import RunFiles
from halo_forge.types import Language, Limits, Outcome, Problem, Sample, SampleForm
from halo_forge.verifiers.base import Verifier
from halo_forge.verifiers.config import JudgeConfig, read_record
from halo_forge.verifiers.verdict import judge

_BLOCK = re.compile(r"```[^\n`]*\n(.*?)(?:```|\Z)", re.S)
_AFTER_PYTHON_FUNCTION = re.compile(r"\n(?!def |class |import |from )[^\s)#@]")
_MAX_BLOCKS = 8
_FAILURES = [outcome.value for outcome in Outcome if outcome not in (Outcome.ACCEPTED, Outcome.JUDGE_ERROR)]


def passing_reading(verifier: Verifier, problem: Problem, sample: Sample) -> str | None:
    """The name of the first other reading in which a sample passes."""
    tried = set()
    for name, text, form in _readings(problem, sample.text):
        if text.strip() and (text.rstrip(), form) not in tried:
            tried.add((text.rstrip(), form))
            if judge(verifier, problem, replace(sample, text=text, form=form)).passed:
                return name

    has_suite = problem.language is Language.PYTHON and problem.tests is not None
    if has_suite and judge(verifier, replace(problem, in_process=True), sample).passed:
        return "in one process"
    return None


def _readings(problem: Problem, answer: str) -> Iterator[tuple[str, str, SampleForm]]:
    for piece, text in _pieces(answer).items():
        variants = {piece: text, f"{piece}, without examples": _without_examples(text, problem.language)}
        if problem.language is Language.PYTHON:
            variants |= {f"{name}, dedented": textwrap.dedent(code).lstrip() for name, code in variants.items()}
        for name, code in variants.items():
            yield f"{name}, as a whole", _whole_program(problem, code), SampleForm.PROGRAM
            if problem.prompt_starts_program:
                yield f"{name}, as a body", code, SampleForm.COMPLETION


def _pieces(answer: str) -> dict[str, str]:
    blocks = _BLOCK.findall(answer)[:_MAX_BLOCKS]
    pieces = {f"block {number}": block for number, block in enumerate(blocks, 1)}
    pieces["all blocks"] = "\n".join(blocks)
    unfenced = answer.partition("```")[0]
    if not blocks or re.search(r"(?m)^[ \t]+\S", unfenced):  # prose is not indented
        pieces["unfenced text"] = unfenced
    return pieces


def _without_examples(code: str, language: Language) -> str:
    """The code up to the end of its last function."""
    if language is Language.PYTHON:
        end = _AFTER_PYTHON_FUNCTION.search(code, code.rfind("\ndef ") + 1)
        return code if end is None else code[: end.start() + 1]
    return "".join(code.rpartition("\n}\n")[:2]) or code


def _whole_program(problem: Problem, code: str) -> str:
    if problem.language is Language.PYTHON and problem.prompt_starts_program:
        return f"{problem.prompt}\n    pass\n{code}"  # for its imports and helpers
    return code


def search(path: Path, prompts: str | None, outcomes: list[str]) -> None:
    """Print each failed sample of a result that passes in another reading."""
    result = load_results([str(path)]).results[0]
    samples_file, prompts = RunFiles.of(path).samples, prompts or result.run_record.prompts
    if prompts is None or not samples_file.exists():
        raise UserError(f"this needs {samples_file}, and the problems; --prompts names them")
    problems = {problem.id: problem for problem in load_problems(prompts, None).problems if not problem.is_tree}
    lines = map(json.loads, samples_file.read_bytes().splitlines())
    failed = [line for line in lines if line["outcome"] in outcomes and line["problem_id"] in problems]

    settings, found = read_record(result.run), 0
    config = JudgeConfig(limits=Limits(**settings.pop("limits")), **settings)
    with open_judge(config, threading.Event()) as opened:
        opened.verifier.prepare(frozenset(problem.language for problem in problems.values()))
        for line in failed:
            sample = Sample(line["problem_id"], line["index"], line["text"], SampleForm(line["form"]))
            if reading := passing_reading(opened.verifier, problems[sample.problem_id], sample):
                print(f"{sample.problem_id} #{sample.index}: {line['outcome']}, but passes: {reading}", flush=True)
                found += 1
    print(f"{found} of {len(failed)} failed answers pass in another reading")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("result", type=Path)
    parser.add_argument("--prompts", help="the problems, if they are not where the result says")
    parser.add_argument("--outcome", action="append", choices=_FAILURES, help="look only at such failures")
    arguments = parser.parse_args()
    try:
        search(arguments.result, arguments.prompts, arguments.outcome or _FAILURES)
    except UserError as error:
        parser.exit(2, f"{error}\n")


if __name__ == "__main__":
    main()
