"""Tries an agent program with a scripted model before a run, so that a broken set-up does not give a score of 0%."""

from __future__ import annotations

import json
import secrets
from dataclasses import replace

from msgspec import structs

from halo_forge.errors import did_you_mean
from halo_forge.models.messages import Prompt, Reply, Tool, ToolCall
from halo_forge.models.wire.served.base import Incoming
from halo_forge.solvers.episodes.workspaces import LocalWorkspaces
from halo_forge.solvers.program.bridge import CHARACTERS_PER_TOKEN
from halo_forge.solvers.program.controller import EpisodeController, EpisodeRules
from halo_forge.solvers.program.definition import ProgramSettings
from halo_forge.solvers.program.installation import not_installed
from halo_forge.solvers.program.launch import VARIABLES, Launcher, shortened
from halo_forge.solvers.program.relay import VARIABLE
from halo_forge.types import Execution, FinishReason, JSONObject, Language, Problem
from halo_forge.types.episode import Ending

WORKSPACE = "/workspace"
_TEST_PROBLEM = Problem("a test of the agent program", "Write a program that prints its name.", Language.PYTHON)
_TEST_FILE = "solution.py"
_MAX_REQUESTS = 8
_MAX_SILENCE_S = 180.0
_CONTEXT_WARNING_SHARE = 1 / 3  # a first request that takes this share of the context gets a warning
_DUMMY_ARGUMENTS = {"string": "test", "boolean": False, "array": [], "object": {}}  # by JSON type


class _ScriptedModel:
    """Stands in for the model: it calls the shell tool once, and ends the episode when the result comes back.

    Attributes:
        first: the first request that offers the shell tool, or else one that offers tools, or else the largest one.
        result: the tool result that the program has sent back, once it has.
    """

    def __init__(self, settings: ProgramSettings, rules: EpisodeRules) -> None:
        self.nonce = secrets.token_hex(8)
        self.first: Incoming | None = None
        self.result: str | None = None
        self.controller = EpisodeController(rules, self._reply)
        self._settings = settings
        self._has_called = False

    def _reply(self, prompt: Prompt, _number: int, _is_main: bool) -> Reply:
        request = Incoming(prompt.messages, prompt.tools)
        if not self._has_called and (self.first is None or _rank(request) > _rank(self.first)):
            self.first = request
        self.result = next((message.content for message in prompt.messages if message.role == "tool"), self.result)
        # With no shell tool, the first request with tools ends the test. One without tools may only ask for a title.
        if (self._settings.shell_tool is None and prompt.tools) or self.result is not None:
            self.controller.end(Ending.FINISHED)
        reply = Reply(prompt_id="", index=0, text="Done.", finish_reason=FinishReason.STOP)
        shell = next((tool for tool in prompt.tools if tool.name == self._settings.shell_tool), None)
        if shell is None or self._has_called:
            return reply
        self.first = request
        self._has_called = True
        arguments = {**_dummy_arguments(shell), self._settings.shell_argument: f"echo {self.nonce} > {_TEST_FILE}"}
        return replace(reply, text="", tool_calls=(ToolCall("", shell.name, arguments),))


def _rank(request: Incoming) -> tuple[bool, int]:
    return bool(request.tools), request.size


def check_program(launcher: Launcher, workspaces: LocalWorkspaces, max_tokens: int) -> Incoming:
    """Have the program run one command that writes a file. Without a shell tool, it only has to ask the model.

    Returns its first request. Raises `ToolchainError` if it fails, or sends fields that the `Bridge` does not know.
    """
    settings = launcher.program.settings
    test_settings = structs.replace(settings, max_silence_s=min(settings.max_silence_s, _MAX_SILENCE_S))
    model = _ScriptedModel(settings, EpisodeRules(test_settings, _MAX_REQUESTS, launcher.context))
    with workspaces.open(_TEST_PROBLEM, WORKSPACE, env={}, cpu_s=_MAX_SILENCE_S) as shell:
        execution = launcher.run(shell.workspace, workspaces.describe(_TEST_PROBLEM), max_tokens, model.controller)
        has_written = model.nonce in shell.answer().text
    program, missing = launcher.program, launcher.installation.missing
    if unknown := model.controller.unknown:
        names = json.dumps([*dict.fromkeys([*settings.ignore, *(field.name for field in unknown)])])
        raise program.error(
            f" sends {', '.join(map(str, unknown))}, which the bridge can't pass on to the model; "
            f"use another version of the program, or add ignore = {names} to its file if the model can do without"
        )
    if model.first is not None and (has_written or settings.shell_tool is None):
        return model.first
    if model.first is None and missing is not None and _is_not_found(missing, execution):
        raise not_installed(program, missing)
    raise program.error(f" does not work in the sandbox: {_failure(model, settings, execution)}")


def _is_not_found(name: str, execution: Execution) -> bool:
    """Whether bash has said that there is no such program."""
    bash_errors = ("command not found", "not found", "No such file or directory")
    return any(f": {name}: {bash_error}".encode() in execution.stdout for bash_error in bash_errors)


def _dummy_arguments(tool: Tool) -> JSONObject:
    """Any values for a tool's required arguments, such as a description of the command."""
    schemas = tool.parameters.get("properties", {})
    kinds = {name: str(schemas.get(name, {}).get("type")) for name in tool.parameters.get("required", ())}
    return {name: _DUMMY_ARGUMENTS.get(kind, 60_000) for name, kind in kinds.items()}  # a number may be a timeout in ms


def _failure(model: _ScriptedModel, settings: ProgramSettings, execution: Execution) -> str:
    output_line = _one_line(execution.stdout.decode(errors="replace"))
    how = f"exit status {execution.exit_code}" if execution.killed_by is None else "it had to be stopped"
    details = f"it printed: {output_line}" if output_line else "it printed nothing"
    if model.controller.faults:
        return f"the bridge refused its request ({model.controller.faults[0]}); {details}"
    if model.first is None:
        if "No such file" in output_line or "not found" in output_line:
            details += "; the sandbox shows only the programs in its key `needs` and the files in `read`"
            if settings.read:
                details += ", whose relative paths the command has to start with $HALO_FORGE_PROGRAM_DIR/"
            if settings.install is not None:
                details += f"; to install it: {settings.install}"
        return f"it sent no valid request to the model ({how}); {details}{_misspelt_variable_hint(settings)}"
    if model.result is not None:
        return f"a command did not write its file; the model was told: {_one_line(model.result)}"
    names = [tool.name for tool in model.first.tools]
    if settings.shell_tool not in names:
        offered = ", ".join(names) or "none"
        return f"it offers no tool {settings.shell_tool}; set shell_tool to one of its tools ({offered})"
    return f"it did not run the model's command ({how}); {details}"


def _misspelt_variable_hint(settings: ProgramSettings) -> str:
    """A hint if a ``${NAME}`` resembles one of our variables. That alone is no error, as a file may be a script."""
    for name in VARIABLE.findall("\n".join([*settings.env.values(), *settings.files.values()])):
        if name not in (*VARIABLES, *settings.env) and (hint := did_you_mean(name, VARIABLES)):
            return f"; there is no variable {name}{hint}"
    return ""


def _one_line(output: str) -> str:
    return shortened(" ".join(output.split()))


def context_warning(name: str, first: Incoming, context: int | None) -> str | None:
    """A warning if a program's first request takes much of the context."""
    tokens = first.size // CHARACTERS_PER_TOKEN
    if context is None or tokens < _CONTEXT_WARNING_SHARE * context:
        return None
    return (
        f"the first request of {name} takes about {tokens:,} of the context's {context:,} tokens without the task; "
        "give the model a longer context, or choose a program with a shorter prompt"
    )
