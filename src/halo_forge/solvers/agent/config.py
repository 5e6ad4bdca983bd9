"""`AgentConfig` holds the prompts and rules of the agent loop. `default_agent_config` returns halo-forge's own."""

from __future__ import annotations

import functools
import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from halo_forge.errors import UserError, first_line
from halo_forge.models.messages import encodable, without_none
from halo_forge.types import CommandResult
from halo_forge.types.episode import AgentFormat

if TYPE_CHECKING:
    from jinja2 import Template

DEFAULT_MAX_STEPS = 100
_NAME = "halo-forge 1"  # part of a run's identity: raise the number for new prompts or rules, not for corrections

_SYSTEM_PROMPT = """\
You are a software engineer who works on a project through a Linux shell.

{how}

Each command runs in a new shell in {{{{cwd}}}}, so files stay, but `cd` and variables do not. There is no network, \
and no interactive program works. Read the code before you change it, and run it to check your change.

When the task is done, reply without a command. Hidden tests then judge the files as you have left them."""
_HOW = {
    AgentFormat.TOOLS: "To run a command, call the tool `bash`.",
    AgentFormat.TEXT: "To run a command, end your reply with exactly one code block like this, and wait for its "
    "output:\n\n```bash\nls\n```",
}
_OBSERVATION = """\
{% if output.exception_info %}{{output.exception_info}}{% else %}exit status {{output.returncode}}{% endif %}
{% if output.output | length <= 10000 %}{{output.output}}{% else %}{{output.output[:5000]}}
[{{output.output | length - 10000}} characters are left out]
{{output.output[-5000:]}}{% endif %}"""
_FORMAT_ERROR = {
    AgentFormat.TOOLS: "{{error}} Nothing was run. Call the tool `bash` with one argument, `command`.",
    AgentFormat.TEXT: "{{error}} Nothing was run. Reply with exactly one code block that starts with ```bash.",
}
# The words that a prompt may use for "steps" when it states the step limit.
_STEP_WORD = r"(?:steps?|turns?|commands?|actions?|replies|responses|calls|iterations|rounds)\b"
# A ```bash code block. A longer fence may enclose a shorter one, as in Markdown.
_BASH_BLOCK = r"(?m)^ {0,3}(`{3,})(?:bash|sh|shell)[ \t]*\r?\n(.*?)\n {0,3}\1[ \t]*\r?$"


@dataclass(frozen=True, slots=True)
class SubmitRule:
    """How the model ends an episode. By default it replies without a command, and the files are judged.

    Attributes:
        lines: in mini-swe-agent, the model submits with a command whose first line of output is one of these.
        may_fail: whether that command may have an exit status other than 0.
        prints_patch: whether the prompts ask for the patch after that line. Otherwise the work is in the files.
    """

    lines: tuple[str, ...] = ()
    may_fail: bool = False
    prints_patch: bool = False

    @property
    def needs_command(self) -> bool:
        """Whether only a command can end the episode, so that a reply without one is a format error."""
        return bool(self.lines)

    def submission(self, result: CommandResult) -> str | None:
        """What a command with this result has submitted; ``None`` if the episode continues."""
        if not self.lines or result.exit_code is None or (result.exit_code != 0 and not self.may_fail):
            return None
        first, _, rest = result.output.lstrip().partition(b"\n")
        is_submission = first.strip().decode(errors="replace") in self.lines
        return rest.decode(errors="surrogateescape") if is_submission else None

    def patch(self, submission: str | None) -> str | None:
        """The patch to judge after the episode has ended; ``None`` if the workspace's changes are judged."""
        return (submission or "") if self.prints_patch else None


@dataclass(frozen=True, slots=True)
class AgentConfig:
    """Everything that decides how an episode goes, apart from the model. Templates are Jinja.

    Attributes:
        name: identifies the configuration in a run's identity.
        timeout_template: replaces `observation_template` for a command that ran out of time.
        command_pattern: a regex whose last group is a command, for replies in the ``text`` format.
        skips_here_documents: whether code fences inside a shell here-document are hidden from `command_pattern`.
        submitting: how the model ends the episode.
        max_format_errors: this many consecutive format errors end the episode; ``None`` for no limit.
        drops_bad_replies: whether a reply with a format error is left out of the conversation.
        command_cpu_s: the CPU time of one command.
        path: the workspace's directory, unless the problem requires another one.
        variables: further variables for the templates.
        notes: what the user should know about the configuration.
        content: the settings of its file, if it has one.
    """

    name: str
    format: AgentFormat
    system_template: str
    task_template: str
    observation_template: str
    format_error_template: str
    command_pattern: str
    skips_here_documents: bool = False
    timeout_template: str | None = None
    submitting: SubmitRule = field(default_factory=SubmitRule)
    max_steps: int | None = DEFAULT_MAX_STEPS
    max_cost: float | None = None
    max_format_errors: int | None = 3
    drops_bad_replies: bool = False
    temperature: float | None = None
    command_cpu_s: float = 60.0
    path: str = "/workspace"
    env: Mapping[str, str] = field(default_factory=lambda: {"PAGER": "cat"}, hash=False)
    variables: Mapping[str, Any] = field(default_factory=dict, hash=False)
    notes: tuple[str, ...] = ()
    content: Mapping[str, Any] | None = field(default=None, hash=False)

    def name_with(self, max_cost: float | None, max_steps: int | None = None) -> str:
        """The name that the configuration would have with other limits. ``None`` keeps a limit."""
        if self.content is None:
            return self.name
        limits = without_none(cost_limit=max_cost, step_limit=max_steps)
        return name_of({**self.content, "agent": self.content["agent"] | limits})

    @property
    def mentions_cost_limit(self) -> bool:
        return "cost_limit" in self._prompts(self.system_template)

    def _prompts(self, system: str) -> str:
        templates = (self.task_template, self.observation_template, self.format_error_template, self.timeout_template)
        return "\n".join(filter(None, (system, *templates)))

    def render(self, template: str, **variables: object) -> str:
        """Render one of the templates. Raises `UserError` if it is broken, which only a user's template can be."""
        try:
            return _compile_template(template).render({**self.variables, **variables})
        except Exception as error:  # an expression in a template may raise anything
            raise UserError(f"a template of [[--agent-config]] fails: {first_line(error)}; correct it") from error

    def mentions_step_limit(self, max_steps: int | None, system_prompt: str | None = None) -> bool:
        """Whether a template, or the user's `system_prompt`, seems to tell the model its step limit."""
        prompts = self._prompts(self.system_template if system_prompt is None else system_prompt)
        patterns = [r"\bstep_limit\b"]  # the variable of mini-swe-agent
        for limit in {max_steps, self.max_steps} - {None}:
            patterns.append(rf"\b{limit}[ -](?:\w+ )?{_STEP_WORD}")  # at most 40 shell commands
            patterns.append(rf"{_STEP_WORD}(?: limit| budget)[^\d\n]{{0,12}}{limit}\b")  # the step limit is 40
        return re.search("|".join(patterns), prompts, re.IGNORECASE) is not None

    def first_messages(self, description: str, path: str, system_prompt: str | None) -> tuple[str, str]:
        """The system message and the task, for a workspace at `path`. `system_prompt` overrides the template."""
        variables = {**template_variables(description), "cwd": path}
        system = self.render(self.system_template, **variables) if system_prompt is None else system_prompt
        return encodable(system), encodable(self.render(self.task_template, **variables))

    def observation(self, command: str, result: CommandResult, **variables: object) -> str:
        """The message that tells the model the result of a command."""
        text = result.output.decode(errors="replace").replace("\r\n", "\n").replace("\r", "\n")
        if result.timed_out and self.timeout_template is not None:
            return self.render(self.timeout_template, **variables, action={"action": command}, output=text)
        output = {
            "output": text,
            "returncode": -1 if result.exit_code is None else result.exit_code,
            "exception_info": "" if result.limit is None else f"The command was stopped: it {result.limit}.",
        }
        return self.render(self.observation_template, **variables, output=output)


def name_of(content: Mapping[str, Any]) -> str:
    """The name of a configuration of mini-swe-agent with these settings."""
    digest = hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()
    return f"mini-swe-agent {digest[:16]}"


def template_variables(task: str, steps: int = 0, cost: float = 0.0, seconds: float = 0.0) -> dict[str, object]:
    """The variables that every template gets, named as in mini-swe-agent."""
    return {"task": task, "n_model_calls": steps, "model_cost": cost, "elapsed_seconds": int(seconds)}


def default_agent_config(form: AgentFormat) -> AgentConfig:
    """halo-forge's own prompts and rules."""
    return AgentConfig(
        name=_NAME,
        format=form,
        system_template=_SYSTEM_PROMPT.format(how=_HOW[form]),
        task_template="{{task}}",
        observation_template=_OBSERVATION,
        format_error_template=_FORMAT_ERROR[form],
        command_pattern=_BASH_BLOCK,
        skips_here_documents=True,
    )


@functools.cache
def _compile_template(template: str) -> Template:
    from jinja2 import StrictUndefined
    from jinja2.sandbox import ImmutableSandboxedEnvironment  # a configuration may come from anywhere

    return ImmutableSandboxedEnvironment(undefined=StrictUndefined).from_string(template)
