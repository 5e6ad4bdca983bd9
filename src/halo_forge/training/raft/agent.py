"""Supports ``--agent`` in RAFT: decides its default, checks the engines, and lets the trained model call tools.

The engines that load Hugging Face checkpoints cannot parse tool calls. So if the student (the model being trained)
calls tools, it is converted to a GGUF file for each phase, and llama.cpp runs it.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from halo_forge.advice import Wording, say
from halo_forge.errors import JudgeError, ModelError, ToolchainError, UserError, convert_errors
from halo_forge.models.base import GGUF_ENGINES, SamplingSettings
from halo_forge.models.gguf_export.tools import LlamaCppTools
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.prompts import OWN_TEMPLATE
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.registry import AUTO, ENGINES, EXTRAS, ModelSource, engine_names, find_model
from halo_forge.models.token_limit import ANSWER_TOKENS
from halo_forge.models.weights.directories import resolve, short_name
from halo_forge.runs.from_model.agent import program_solver
from halo_forge.runs.from_model.solvers import choose_solver
from halo_forge.runs.session.judging import Judging
from halo_forge.runs.spec import RunSettings, RunSpec
from halo_forge.solvers.base import Solver
from halo_forge.solvers.conversation import BASH
from halo_forge.solvers.program.check import check_program
from halo_forge.solvers.program.launch import Launcher
from halo_forge.solvers.program.solver import ProgramSolver
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.training.examples.conversations import shows_tools
from halo_forge.training.raft.gguf_export import Exporter
from halo_forge.training.raft.plan import Plan
from halo_forge.training.raft.plan_record import PlanRecord
from halo_forge.training.spec import RaftSettings
from halo_forge.training.split import Split
from halo_forge.types.events import ignore

_GGUF_FILE_TYPE = "f16"


def with_default_agent[Spec: RaftSettings](spec: Spec, split: Split, stored: PlanRecord | None) -> Spec:
    """Turn on ``--agent`` if the problems need an agent, unless a stored run without an agent is being resumed."""
    if spec.agent is not None or not any(problem.needs_agent for problem in (*split.train, *split.dev, *split.test)):
        return spec
    return spec.as_agent() if stored is None or stored.settings.agent else spec


def solver_of(plan: Plan) -> Solver:
    """The solver that samples the student. Raises `UserError` if the agent's settings cannot be used."""
    spec = RunSpec(**plan.settings.given(), model=plan.model, prompts=plan.prompts, output=os.devnull)
    return choose_solver(spec, ignore)  # each phase shows the solver's notes, and checks its own output


def check_agent_program(spec: RaftSettings, judging: Judging, output: Path, *, start: bool) -> None:
    """Raise `ToolchainError` if ``--agent-program`` could read these problems or the run, or does not `start`."""
    run = RunSpec(agent_program=spec.agent_program, model="student", prompts=judging.problems.source, output=output)
    solver = program_solver(run, ignore)
    if start and isinstance(solver, ProgramSolver):
        launcher = Launcher(solver.program, solver.installation, context=None)
        with convert_errors(JudgeError, to=ToolchainError, prefix=say(solver.program.option, " could not be tried")):
            check_program(launcher, AgentWorkspaces(judging.tasks), ANSWER_TOKENS)


def student_sampling(plan: Plan) -> SamplingSettings:
    return solver_of(plan).sampling(plan.settings.sampling_settings())


def _advice_without_tools(plan: Plan) -> str:
    if plan.settings.agent_program is not None:
        return say("give an [[--agent-program]] that calls no tools")
    if plan.settings.agent_config:
        return say("give an [[--agent-config]] for the format text")
    return say("add [[--agent-format text]]")


def check_engines(plan: Plan) -> None:
    """Raise `UserError` if the student's engine or the teacher's does not suit the run, with or without tool calls."""
    settings, teacher, alternative = plan.settings, plan.teacher, _advice_without_tools(plan)
    teachers_engine = None if teacher is None else find_model(teacher.model, teacher.settings.engine).engine
    if settings.is_agent and teachers_engine == "scripted":
        raise ModelError("[[--teacher]]: a scripted model can't be an agent; give a model or a server")
    if not student_sampling(plan).offers_tools:
        usable = [name for name in engine_names() if name in EXTRAS or name not in ENGINES]  # also plug-ins
        if settings.engine not in (AUTO, *usable):
            why = f"a model in training needs {' or '.join(usable)}"
            raise UserError(f"[[--engine {settings.engine}]]: {why}; leave it out")
        return
    if settings.engine not in (AUTO, *GGUF_ENGINES):
        why = "llama.cpp runs a model that calls tools"
        raise UserError(f"[[--engine {settings.engine}]]: {why}; leave it out, or ", alternative)
    if LlamaOptions.parse(settings.engine_option).chat_template is not None:
        why = "the model is trained with its own template"
        raise UserError(f"[[--engine-option chat_template]]: {why}; save it {OWN_TEMPLATE}")
    if teachers_engine in EXTRAS:  # the engines that load Hugging Face checkpoints
        why = f"engine {teachers_engine} has no tool calls"
        raise ModelError(f"[[--teacher]]: {why}; give a GGUF file or a server, or ", alternative)


def check_tool_calling(plan: Plan, tokenizer: PromptTokenizer) -> None:
    """Raise `ModelError` if the model cannot be sampled or trained with tool calls."""
    if not shows_tools(tokenizer, [BASH.as_dict()], [{"role": "user", "content": "?"}], "a prompt with tools"):
        raise ModelError("the model's chat template ignores tools; ", _advice_without_tools(plan))
    from halo_forge.models.gguf_export.write import why_unsupported
    from halo_forge.models.transformers.describe import read_config

    if (reason := why_unsupported(read_config(resolve(plan.base)))) is not None:
        what = f"llama.cpp runs a model that calls tools, and {plan.base} cannot be written as GGUF here"
        raise ModelError(f"{what}: {reason}; ", _advice_without_tools(plan))


@contextlib.contextmanager
def as_gguf(source: ModelSource, tools: LlamaCppTools, folder: Path, model: Path) -> Iterator[Path]:
    """Convert a checkpoint or an adapter to a GGUF file in the temporary `folder`. `source` is the base model."""
    file = folder / f"{short_name(model)}.gguf"
    folder.mkdir(exist_ok=True)
    try:
        with Wording(RunSettings.model_fields.keys() - {"engine_option"}).errors():  # see `check_engines`
            Exporter(_GGUF_FILE_TYPE, source, tools).write(model, file)
            yield file
    finally:
        shutil.rmtree(folder, ignore_errors=True)
