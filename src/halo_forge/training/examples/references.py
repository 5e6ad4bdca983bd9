"""Turns reference solutions into answers to learn: written as the model would answer, and judged first."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from halo_forge._util.counting import counted
from halo_forge.answers.code_blocks import code_block
from halo_forge.answers.extract import extract_program, normalize, with_answer_language
from halo_forge.answers.extract.completions import reclassify_completion
from halo_forge.errors import pluralise, stop_if_cancelled
from halo_forge.models.base import sample_form
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.prompts.prompting import truncate_at_stop
from halo_forge.problems import ProblemSet
from halo_forge.problems.checks.shown_tests import looks_up_tests
from halo_forge.results.raft_run import REFERENCE_CYCLE
from halo_forge.runs.session.judging import open_judging
from halo_forge.runs.spec import JudgingSettings
from halo_forge.solvers.prompts import stop_sequences
from halo_forge.training.examples.select import TrainingCandidate
from halo_forge.types import FinishReason, Problem, PromptStyle, Sample, SampleForm
from halo_forge.types.events import Listener, Note, ignore, waiting
from halo_forge.verifiers.verdict import judge


def as_answer(problem: Problem, tokenizer: PromptTokenizer) -> Sample | None:
    """A problem's reference in the model's prompt style; ``None`` if it has none that can be written so."""
    program = problem.reference_program
    if program is None or problem.is_tree:
        return None

    program, prompt = normalize(program), normalize(problem.prompt)
    form = sample_form(problem, tokenizer.style, tokenizer.settings)
    is_bare = SampleForm.COMPLETION in (form, problem.solution_form) and program.startswith(prompt)
    code = program if is_bare else _code_in(problem, program)
    if tokenizer.style is PromptStyle.CHAT:
        has_code_block = program.count("```") > code.count("```") or program.lstrip().startswith("~~~")
        text = program if has_code_block else _in_code_block(problem, code)
    elif with_answer_language(problem, Sample(problem.id, 0, program)) is not problem:
        return None  # the prompt has chosen another language
    elif form is SampleForm.COMPLETION and code.startswith(prompt):
        text = code.removeprefix(prompt)
    elif form is SampleForm.COMPLETION and code.lstrip("\n").startswith((" ", "\t")):
        text = _as_continuation(prompt, code)
    elif form is not SampleForm.COMPLETION and "\n```" not in code:  # the prompt has opened a code block
        text = code.rstrip()
    else:
        return None
    return Sample(problem.id, 0, text, form, FinishReason.STOP)


def _code_in(problem: Problem, text: str) -> str:
    """The code that the judge finds in a text. A text that is all code keeps its white space."""
    code = extract_program(problem, Sample(problem.id, 0, text, SampleForm.SOLUTION, FinishReason.STOP))
    return code if isinstance(code, str) and code.split() != text.split() else text


def _as_continuation(prompt: str, body: str) -> str:
    """A function's body. Its prompt may end before the line break, or after the first line's indentation."""
    last_line = prompt.rpartition("\n")[2]
    needs_line_break = last_line.strip() and body.startswith(("  ", "\t"))
    return f"\n{body}" if needs_line_break else body.removeprefix(last_line)


def _in_code_block(problem: Problem, program: str) -> str:
    if str(problem.tests).lstrip().startswith("}"):  # MultiPL-E's tests close the function, but a chat answer is whole
        program = reclassify_completion(problem, Sample(problem.id, 0, program.rstrip(), SampleForm.COMPLETION)).text
    block = f"```{problem.language.value}\n{program.rstrip()}\n```"
    is_read_in_part = "```" in program and _code_in(problem, block).split() != program.split()
    return code_block(program, problem.language.value) if is_read_in_part else block


def passing_references(
    problems: ProblemSet,
    tokenizer: PromptTokenizer,
    settings: JudgingSettings,
    listener: Listener,
    cancel: threading.Event,
) -> list[TrainingCandidate]:
    """The references that pass their tests without looking them up. A note counts the others, if the set has any."""
    if all(problem.solution is None for problem in problems.problems):
        return []

    with open_judging(problems, settings, ignore, cancel) as judging:

        def check(problem: Problem) -> TrainingCandidate | str:
            stop_if_cancelled(cancel)
            if problem.fault is not None:
                return "not judged"
            if (whole := as_answer(problem, tokenizer)) is None:
                return "missing" if problem.solution is None else "not in the form of an answer"
            stops = stop_sequences(problem, tokenizer.settings, tokenizer.style)
            cut = truncate_at_stop(whole.text, stops)  # a sampled answer ends there too, and may then lack a helper
            answer = whole if cut is None else replace(whole, text=cut)
            if looks_up_tests(problem, answer):
                return "with the tests' values"
            verdict = judge(judging.verifier, problem, answer)
            if verdict.score is None:
                return "not judged"
            if not verdict.passed:
                passes_uncut = cut is not None and judge(judging.verifier, problem, whole).passed
                return "cut off by a stop sequence" if passes_uncut else "failing"
            return TrainingCandidate(answer, verdict, REFERENCE_CYCLE, of_base=False)

        with waiting(listener, "judging the references"), ThreadPoolExecutor(judging.workers) as pool:
            outcomes = pool.map(check, judging.problems.problems)
            checked = [next(outcomes) for _ in counted(judging.problems.problems, "judging references")]

    kept = [item for item in checked if isinstance(item, TrainingCandidate)]
    reasons = Counter(item for item in checked if isinstance(item, str))
    left_out = ", ".join(f"{count} {reason}" for reason, count in reasons.items()) or "none"
    listener(Note(f"{pluralise(len(kept), 'reference')} can be learned; left out: {left_out}"))
    return kept


class JudgedReferences:
    """The passing references of a set. Each is judged when it is first needed, and only once."""

    def __init__(self, problems: ProblemSet, passing: Callable[[ProblemSet], list[TrainingCandidate]]) -> None:
        self._problems = problems
        self._passing = passing
        self._judged: dict[str, TrainingCandidate | None] = {}

    def of(self, ids: Collection[str]) -> list[TrainingCandidate]:
        """Those of these problems, in the set's order."""
        wanted = [problem.id for problem in self._problems.problems if problem.id in ids]
        if new := [name for name in wanted if name not in self._judged]:
            passing = {one.sample.problem_id: one for one in self._passing(self._problems.only(new))}
            self._judged |= {name: passing.get(name) for name in new}
        return [one for name in wanted if (one := self._judged[name]) is not None]
