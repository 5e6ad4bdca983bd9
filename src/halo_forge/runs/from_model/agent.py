"""Builds the solver of a run with ``--agent`` or ``--agent-program`` from its settings. It does not run episodes."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import replace

from halo_forge._util.readers.loader_names import without_function
from halo_forge.advice import offer, say
from halo_forge.errors import UserError
from halo_forge.problems.registry import SET_FILE
from halo_forge.runs.from_model.overlay import read_overlay
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.agent.config import DEFAULT_MAX_STEPS, AgentConfig, default_agent_config
from halo_forge.solvers.agent.solver import AgentSolver
from halo_forge.solvers.base import AgentSettings, Solver
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Problem
from halo_forge.types.episode import AgentFormat
from halo_forge.types.events import Listener, Note
from halo_forge.types.overlay import Overlay


def program_solver(spec: RunSpec, listener: Listener) -> Solver | None:
    """The solver for an external agent program; ``None`` if the run does not ask for one."""
    if spec.agent_program is None:
        return None
    from halo_forge.solvers.program.definition import read_program
    from halo_forge.solvers.program.installation import find_installation
    from halo_forge.solvers.program.solver import ProgramSolver

    program = read_program(str(spec.agent_program))
    output = "results" if spec.output in (None, "-") else spec.output
    # The file of a set's folder may be a link to another place.
    path = without_function(spec.prompts) if isinstance(spec.prompts, str) else None
    problem_files = [] if path is None else [path, os.path.join(path, SET_FILE)]
    installation = find_installation(program, [*filter(os.path.exists, problem_files), str(output)])
    max_steps = DEFAULT_MAX_STEPS if spec.max_steps is None else spec.max_steps
    settings = AgentSettings(
        AgentFormat.TOOLS, max_steps, program.digest, program=program.name, program_version=installation.version
    )
    return ProgramSolver(program, installation, replace(settings, overlay=_overlay(spec)), _instruction)


def _instruction(problem: Problem) -> str:
    return kind_of(problem).instruction


def agent_solver(spec: RunSpec, listener: Listener) -> AgentSolver | None:
    """The solver for halo-forge's own agent loop; ``None`` if the run does not ask for it."""
    if not spec.is_agent:
        return None
    config = _config(spec)
    if "temperature" in spec.chosen_sampling():  # the user's temperature overrides the configuration's
        config = replace(config, temperature=None)
    if spec.max_steps is not None:  # a template may tell the model its limit
        config = replace(config, variables={**config.variables, "step_limit": spec.max_steps})
    settings = _agent_settings(spec, config)
    for note in _notes(spec, config):
        listener(Note(say("note: [[--agent-config]]: ", note)))
    return AgentSolver(config, replace(settings, overlay=_overlay(spec)))


def _overlay(spec: RunSpec) -> Overlay | None:
    return read_overlay(spec.with_files, spec.without_files or ())


def _config(spec: RunSpec) -> AgentConfig:
    chosen_format = None if spec.agent_format is None else AgentFormat(spec.agent_format)
    if spec.agent_config is None:
        return default_agent_config(chosen_format or (AgentFormat.TEXT if callable(spec.model) else AgentFormat.TOOLS))
    from halo_forge.solvers.agent.mini import read_config

    config = read_config(str(spec.agent_config))
    if chosen_format not in (None, config.format):
        raise UserError(
            f"[[--agent-config {spec.agent_config}]] is for the format {config.format}; leave [[--agent-format]] out"
        )
    return config


def _agent_settings(spec: RunSpec, config: AgentConfig) -> AgentSettings:
    max_steps = config.max_steps if spec.max_steps is None else spec.max_steps
    mentions_step_limit = config.mentions_step_limit(max_steps, spec.sampling_settings().system_prompt)
    settings = AgentSettings(config.format, max_steps, config.name, mentions_step_limit=mentions_step_limit)
    if config.max_cost is not None and spec.prices is not None:
        settings = replace(settings, max_cost=config.max_cost, prices=spec.prices)
    if settings.max_steps is None and settings.max_cost is None:
        raise UserError(
            f"[[--agent-config {spec.agent_config}]] has no step limit, so an episode may never end; "
            "add [[--max-steps N]]"
        )
    return settings


def _notes(spec: RunSpec, config: AgentConfig) -> Iterator[str]:
    yield from config.notes
    has_no_temperature = config.temperature is None and "temperature" not in spec.chosen_sampling()
    if spec.agent_config is not None and has_no_temperature and spec.sampling != "model" and not callable(spec.model):
        yield "it sets no temperature; " + offer(
            "add [[--sampling model]] to use the model's own, as mini-swe-agent does",
            otherwise="give one with [[--temperature]]",
        )
    if config.max_cost is None:
        return
    no_effect = f"its cost limit of ${config.max_cost:g} has no effect"
    advice = (
        ""
        if spec.max_steps or config.max_steps
        else say("; an episode may never end, unless you add [[--max-steps N]]")
    )
    if spec.prices is None or spec.prices.is_free:
        yield say(f"{no_effect}, because the run has no prices for tokens", advice)
    elif callable(spec.model):
        yield say(f"{no_effect}, because a function does not count its tokens", advice)
