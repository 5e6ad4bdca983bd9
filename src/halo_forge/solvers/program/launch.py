"""Starts an agent program in a workspace, serves its model requests (`Bridge`), and waits until it ends or is stopped.

In the sandbox, the script `relay` starts the program and forwards its requests to the bridge's Unix socket.
"""

from __future__ import annotations

import json
import shlex
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import JudgeError, UserError
from halo_forge.sandbox.base import WORKDIR
from halo_forge.sandbox.workspace import File, Workspace
from halo_forge.solvers.program import relay
from halo_forge.solvers.program.bridge import Bridge
from halo_forge.solvers.program.controller import EpisodeController
from halo_forge.solvers.program.definition import Program
from halo_forge.solvers.program.in_flight import InFlight
from halo_forge.solvers.program.installation import Installation
from halo_forge.types import Execution
from halo_forge.verifiers.tools.interpreter import own_interpreter
from halo_forge.version import PROGRAM_PROMPT_REVISION

VARIABLES = (
    "HALO_FORGE_TASK", "HALO_FORGE_CONTEXT", "HALO_FORGE_MAX_TOKENS", "HALO_FORGE_PROGRAM_DIR",
    "OPENAI_BASE_URL", "OPENAI_API_KEY", "ANTHROPIC_BASE_URL", "ANTHROPIC_API_KEY",
)  # fmt: skip
"""The environment variables that the launcher and the relay add to those of the workspace."""
# The relay's command line avoids the word "python", so that the relay survives a model's `pkill python`.
_RELAY_FOLDER = f"{WORKDIR}/.halo-forge"
_RELAY_COMMAND = f"exec {_RELAY_FOLDER}/relay -I -S {_RELAY_FOLDER}/relay.py {_RELAY_FOLDER}"
_MEMORY_MB, _PROCESSES = 2048, 256  # for the program itself, on top of what the task allows
_ASSUMED_CONTEXT = 128_000  # tokens, if the model's server does not say
_SHOWN_CHARACTERS = 600


@dataclass(frozen=True, slots=True)
class Launcher:
    """Starts the agent program once for each episode of a run."""

    program: Program
    installation: Installation
    context: int | None  # the model's context length in tokens, if known
    in_flight: InFlight = field(default_factory=InFlight)
    prompt_revision: int = PROGRAM_PROMPT_REVISION

    @property
    def is_current(self) -> bool:
        """Whether the program gets today's set-up. A stored run keeps the one that it started with."""
        return self.prompt_revision >= PROGRAM_PROMPT_REVISION

    def run(self, workspace: Workspace, description: str, max_tokens: int, controller: EpisodeController) -> Execution:
        """Run the program until it exits or `controller` ends it. Raises `JudgeError` if the sandbox fails."""
        read_only = (*own_interpreter().read_only, *self.installation.read_only)
        try:
            workspace.write(f"{_RELAY_FOLDER}/{relay.TASK}", description)
            listener = workspace.listen(f"{_RELAY_FOLDER}/{relay.SOCKET}")
            with closing(Bridge(listener, controller.answer, self.in_flight, controller.note_fault)) as bridge:
                self._write_files(workspace, bridge.token, max_tokens)
                return workspace.run_until(
                    _RELAY_COMMAND, controller.is_over, read_only=read_only, memory_mb=_MEMORY_MB, processes=_PROCESSES
                )
        except OSError as error:
            raise JudgeError(f"the agent program could not be set up: {error.strerror}") from error
        except UserError as error:
            raise type(error)(say(self.program.option, ": ", error)) from None

    def _write_files(self, workspace: Workspace, token: str, max_tokens: int) -> None:
        settings = self.program.settings
        if self.is_current:
            max_tokens = max(max_tokens, int(settings.reply_share * (self.context or _ASSUMED_CONTEXT)))
        variables = {
            # These go into a file, because other users could read the token in a sandbox's command line.
            "OPENAI_API_KEY": token,
            "ANTHROPIC_API_KEY": token,
            "HALO_FORGE_CONTEXT": str(self.context or _ASSUMED_CONTEXT),
            "HALO_FORGE_MAX_TOKENS": str(max_tokens),
            "HALO_FORGE_PROGRAM_DIR": str(self.program.folder),
        }
        launch = {
            "command": settings.command,
            "given": variables,
            "env": settings.env,
            "files": settings.files,
            "own_tmpdir": self.is_current,
        }
        workspace.write(f"{_RELAY_FOLDER}/{relay.LAUNCH}", json.dumps(launch))
        workspace.write(f"{_RELAY_FOLDER}/relay.py", Path(relay.__file__).read_bytes())
        workspace.write(f"{_RELAY_FOLDER}/relay", File(b"", link=str(own_interpreter().executable)))
        for name, argv in self.installation.commands.items():
            script = f'#!/bin/sh\nexec {shlex.join(argv)} "$@"\n'
            workspace.write(f"{_RELAY_FOLDER}/{relay.PROGRAMS}/{name}", File(script.encode(), executable=True))


def shortened(output: str) -> str:
    text, half = output.strip(), _SHOWN_CHARACTERS // 2
    return text if len(text) <= _SHOWN_CHARACTERS else f"{text[:half]} … {text[-half:]}"
