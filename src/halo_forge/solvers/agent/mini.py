"""Reads a YAML configuration of mini-swe-agent, version 1 or 2, as an `AgentConfig`.

The file's templates, limits and submit command are used. Its model, container and wall-time limit are ignored.
"""

from __future__ import annotations

import os
import platform
import re
import shutil
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import Annotated, Any

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from halo_forge._util.readers.files import Source, open_file, read_text
from halo_forge.advice import say
from halo_forge.errors import UserError, first_line, quote_path
from halo_forge.solvers.agent.config import AgentConfig, SubmitRule, name_of, template_variables
from halo_forge.types import CommandResult
from halo_forge.types.episode import AgentFormat

_SUBMIT_LINE = "COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT"
_VERSION_1_SUBMIT_LINE = "MINI_SWE_AGENT_FINAL_OUTPUT"
_FENCE_LANGUAGE = "mswea_bash_command"  # marks a command's code block in version 2's text format
_IGNORED_VARIABLES = ("BASH_ENV",)  # activates conda in the official containers
# What mini-swe-agent 2 uses if the section `model` has no templates.
_DEFAULT_OBSERVATION = (
    "{% if output.exception_info %}<exception>{{output.exception_info}}</exception>\n{% endif %}"
    "<returncode>{{output.returncode}}</returncode>\n<output>\n{{output.output}}</output>"
)
_FORMAT_ERROR = {
    AgentFormat.TOOLS: "{{ error }}",
    AgentFormat.TEXT: "Please always provide EXACTLY ONE action in triple backticks, found {{actions|length}} actions.",
}
_NO_TIME_LIMIT_NOTE = "its limit on elapsed time is left out, because it measures the hardware"
_LEADERBOARD_FILE = "swebench.yaml"
_TEST_TASK = "(the task)"
_Limit = Annotated[int, Field(ge=0)]  # 0 is no limit


class _Section(BaseModel):
    model_config = ConfigDict(extra="ignore", coerce_numbers_to_str=True, protected_namespaces=(), defer_build=True)


class _Agent(_Section):
    system_template: str
    instance_template: str
    step_limit: _Limit = 0
    cost_limit: Annotated[float, Field(ge=0)] = 3.0
    max_consecutive_format_errors: _Limit = 3
    wall_time_limit_seconds: _Limit = 0
    # Version 2 has moved these to the section `model`.
    action_observation_template: str | None = None
    format_error_template: str | None = None
    timeout_template: str | None = None
    action_regex: str | None = None


class _Sampling(_Section):
    temperature: Annotated[float, Field(ge=0, le=10)] | None = None


class _Model(_Section):
    observation_template: str | None = None
    format_error_template: str | None = None
    action_regex: str | None = None
    model_class: str = ""
    model_kwargs: _Sampling = _Sampling()


class _Environment(_Section):
    cwd: str = ""
    timeout: Annotated[float, Field(gt=0, le=86_400)] = 30
    env: dict[str, str] = {}


class _File(_Section):
    agent: _Agent
    model: _Model = _Model()
    environment: _Environment = _Environment()


def read_config(file: str) -> AgentConfig:
    """Read the configuration in a file. Raises `UserError` if the file is unreadable or invalid."""
    source = Source(say(f"[[--agent-config {file}]]"), UserError)
    installed = _installed_file(file)
    with open_file(installed or file, source, wanted="a YAML file of mini-swe-agent", extension=".yaml") as stream:
        text = read_text(stream, source)
    try:
        content = yaml.safe_load(text)
        config = _to_agent_config(_File.model_validate(content), content.get("model", {}))
        re.compile(config.command_pattern)
    except ValidationError as error:
        first_error = error.errors()[0]
        location = ".".join(map(str, first_error["loc"]))
        reason = f"{location}: {first_error['msg']}" if location else "it has no section 'agent'"
        raise UserError(f"{source.name}: {reason}; give a YAML file of mini-swe-agent") from None
    except (yaml.YAMLError, re.error, ValueError, RecursionError) as error:
        raise UserError(f"{source.name}: {' '.join(str(error).split()) or first_line(error)}; correct it") from None
    _try_templates(config, source)
    return replace(config, notes=(f"it is {quote_path(installed)}", *config.notes)) if installed else config


def _installed_file(name: str) -> str | None:
    """The file of this name that comes with mini-swe-agent, unless the user has one. Nothing of it is imported."""
    if os.sep in name or os.path.lexists(name):
        return None
    # pipx and uv link the command to an environment of its own.
    command = shutil.which("mini")
    beside_command = Path(command).resolve().parents[1].glob("lib/python*/site-packages") if command else ()
    for folder in (*beside_command, *sys.path):
        for file in sorted(Path(folder, "minisweagent", "config").rglob("*.yaml")):
            if file.name == name:
                return str(file)
    if name == _LEADERBOARD_FILE:
        raise UserError(
            f"[[--agent-config {name}]]: there is no such file; it comes with `pipx install mini-swe-agent`"
        )
    return None


def _to_agent_config(file: _File, model_keys: Mapping[str, Any]) -> AgentConfig:
    agent, model, environment = file.agent, file.model, file.environment
    is_version_1 = agent.action_observation_template is not None
    prompts = agent.system_template + agent.instance_template
    pattern = agent.action_regex or model.action_regex
    is_text = is_version_1 or pattern or "textbased" in model.model_class or _FENCE_LANGUAGE in prompts
    form = AgentFormat.TEXT if is_text else AgentFormat.TOOLS
    submit_lines = (_SUBMIT_LINE, _VERSION_1_SUBMIT_LINE) if is_version_1 else (_SUBMIT_LINE,)
    has_path = PurePosixPath(environment.cwd).is_absolute() and environment.cwd != "/"
    variables = {**model_keys, **agent.model_dump(), **environment.model_dump(), **platform.uname()._asdict()}
    variables["wall_time_limit_seconds"] = 0  # the model is not warned of a limit that does not apply
    return AgentConfig(
        name=name_of(file.model_dump()),
        content=file.model_dump(),
        format=form,
        system_template=agent.system_template,
        task_template=agent.instance_template,
        observation_template=agent.action_observation_template or model.observation_template or _DEFAULT_OBSERVATION,
        format_error_template=agent.format_error_template or model.format_error_template or _FORMAT_ERROR[form],
        command_pattern=pattern or rf"```{'bash' if is_version_1 else _FENCE_LANGUAGE}\s*\n(.*?)\n```",
        timeout_template=agent.timeout_template,
        submitting=SubmitRule(submit_lines, may_fail=is_version_1, prints_patch=_asks_for_patch(prompts, submit_lines)),
        max_steps=agent.step_limit or None,
        max_cost=agent.cost_limit or None,
        max_format_errors=None if is_version_1 else agent.max_consecutive_format_errors or None,
        drops_bad_replies=not is_version_1,
        temperature=model.model_kwargs.temperature,
        command_cpu_s=environment.timeout,
        path=environment.cwd if has_path else "/workspace",
        env={name: value for name, value in environment.env.items() if name not in _IGNORED_VARIABLES},
        variables=variables,
        notes=(_NO_TIME_LIMIT_NOTE,) if agent.wall_time_limit_seconds else (),
    )


def _asks_for_patch(prompts: str, submit_lines: tuple[str, ...]) -> bool:
    """Whether the prompts tell the model to print a patch after the submit line, as in ``echo LINE && git diff``."""
    # For each mention of a submit line, capture what follows it: "&&", ";", a git or cat line, or nothing.
    continuations = re.findall(rf"(?:{'|'.join(submit_lines)})['\"]?[ \t]*(&&|;|\n\s*(?:git|cat)\b)?", prompts)
    return not continuations or any(continuations)  # prompts that never show the line are assumed to ask for one


def _try_templates(config: AgentConfig, source: Source) -> None:
    """Fill in each template once, so that a broken one is found before the model is loaded."""
    known = template_variables(_TEST_TASK)
    opening = config.render(config.system_template, **known) + config.render(config.task_template, **known)
    config.observation("", CommandResult(b"", 0), **known)
    config.observation("", CommandResult(b"", None, "took too long", timed_out=True), **known)
    config.render(config.format_error_template, **known, error="", actions=[], finish_reason="", has_tool_calls=False)
    if _TEST_TASK not in opening:
        raise UserError(source.name, ": its prompts never show the problem; add {{task}} to instance_template")
