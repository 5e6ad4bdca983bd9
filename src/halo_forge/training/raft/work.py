"""Estimates how many tokens a RAFT run will generate and learn.

That depends on the answers' length and on how many pass, which are not known yet. So each figure is a range.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from statistics import fmean

from halo_forge._util.counting import counted
from halo_forge.models.base import SamplingSettings
from halo_forge.models.hardware.layout import EngineChoice
from halo_forge.models.prompts.prompting import max_sequence_length
from halo_forge.models.registry import AUTO, TORCH_ENGINES, missing_packages_for
from halo_forge.models.token_limit import USUAL_ANSWER_TOKENS
from halo_forge.runs.estimates.planning import BYTES_PER_TOKEN, TEMPLATE_TOKENS, estimated_tokens
from halo_forge.runs.spec import RunSettings
from halo_forge.settings.enums import References
from halo_forge.solvers.prompts import longest_answer, longest_prompt
from halo_forge.training.machine.estimates import Work
from halo_forge.training.machine.resources import DiskNeeds
from halo_forge.training.raft.agent import student_sampling
from halo_forge.training.raft.plan import Plan
from halo_forge.training.raft.trial import most_examples
from halo_forge.types import Problem
from halo_forge.types.plan import DryRun, Expected, PlannedTraining
from halo_forge.verifiers import feedback

TEACHER_PHASE = "cycle 1: the teacher's samples"
_USED_SHARES = (0.2, 0.8)  # of `_usual_answer`, and of the samples that selection may keep, in a short and a long run
_PROMPT_READS = 2  # for its first sample, and for all the others
_USUAL_THINKING = 3072  # tokens; about the median of current models on single functions


def planned_training(plan: Plan, problems: Sequence[Problem], title: str, cycle: int, after: str) -> PlannedTraining:
    examples = most_examples(plan, problems, cycle)
    return PlannedTraining(f"{title}: training", examples, plan.training.total_steps(examples), after)


def gpu_engine(settings: RunSettings) -> EngineChoice | None:
    """What samples a model's directory on a machine with a GPU; ``None`` if that does not use torch's GPUs."""
    name = settings.engine
    if name == AUTO:
        name = "transformers" if missing_packages_for("vllm") else "vllm"
    tokens = max_sequence_length(0, settings.sampling_settings(), None)
    return EngineChoice(name, settings.gpus, settings.engine_option, tokens) if name in TORCH_ENGINES else None


def expected_work(
    plan: Plan, problems: Sequence[Problem], planned: DryRun, disk: DiskNeeds, context: int, *, thinks: bool
) -> Work:
    """The work of the `planned` phases. `thinks` says whether the trained model does."""
    assert planned.training is not None
    trainings, settings, sampling = planned.training.trainings, plan.training, student_sampling(plan)
    runs = [run for run in planned.runs if run.title != TEACHER_PHASE and run.completion_tokens != 0]
    length = min(long_example(plan, problems, thinks=thinks), context)
    work = Work(trainings, settings, plan.processes, disk, length, samplings=len(runs), gpus=plan.settings.gpus)
    if runs and not sampling.offers_tools:  # llama.cpp samples such a model, with layers on the CPU if need be
        work = replace(work, engine=gpu_engine(plan.settings))
    if plan.settings.is_agent:  # its time goes into its commands
        return work

    prompt_bytes = fmean(longest_prompt([problem], sampling) for problem in counted(problems, "measuring prompts"))
    prompt = prompt_bytes / BYTES_PER_TOKEN + TEMPLATE_TOKENS
    answer = fmean(_usual_answer([problem], sampling, thinks=thinks) for problem in problems)
    samples = sum((run.samples - run.generated) * run.tries for run in runs)

    def trained(share: float) -> int:
        counts = (math.ceil(share * training.examples) for training in trainings)
        examples = sum(settings.total_steps(count) * settings.fitted_to(count).batch for count in counts)
        return round(examples * (prompt + share * answer))

    few, many = _USED_SHARES
    short, long = round(few * answer), round(many * answer)
    answers = f"if an answer has {short:,} to {long:,} tokens{', with its thinking' if thinks else ''}"
    return replace(
        work,
        generated=Expected(samples * short, samples * long, answers) if samples else None,
        trained=Expected(trained(few), trained(many), f"if {few:.0%} to {many:.0%} of the examples are found"),
        prompt_tokens=sum(min(run.samples - run.generated, _PROMPT_READS * run.problems) for run in runs) * prompt,
        answer_tokens=Expected(short, long, answers),
        not_timed="judging" if plan.teacher is None else "judging and the teacher",
    )


def _usual_answer(problems: Sequence[Problem], sampling: SamplingSettings, *, thinks: bool) -> int:
    """The tokens of a fairly long answer, or of an agent's episode. Few reach a high limit."""
    is_long = thinks or sampling.reuses_prompts
    return min(longest_answer(problems, sampling), USUAL_ANSWER_TOKENS + (_USUAL_THINKING if is_long else 0))


def long_example(plan: Plan, problems: Sequence[Problem], *, thinks: bool) -> int:
    """The tokens of the longest prompt with a `_usual_answer`. A later try includes the earlier ones, with feedback."""
    sampling, tries = student_sampling(plan), plan.settings.max_tries
    answer = _usual_answer(problems, sampling, thinks=thinks)
    if plan.teacher is not None:  # its thinking is learned only if the student thinks
        answer = max(answer, _usual_answer(problems, plan.teacher.settings.sampling_settings(), thinks=thinks))
    if plan.rules.references is not References.NONE:  # --max-tokens does not limit those
        answer = max(answer, *(estimated_tokens(problem.reference_program or "") for problem in problems))
    prompt_bytes = longest_prompt(problems, sampling) + (tries - 1) * feedback.MAX_BYTES
    return TEMPLATE_TOKENS + prompt_bytes // BYTES_PER_TOKEN + tries * answer
