"""The help and the options of ``serve``."""

from __future__ import annotations

from typing import Annotated

import typer

from halo_forge.cli.options import JudgingOptions, path_option, text_option
from halo_forge.settings.declaring import Mode, same_as
from halo_forge.settings.problems import Inputs
from halo_forge.settings.roles import Role
from halo_forge.settings.sampling import Agent
from halo_forge.settings.training import Cycles


class ServeOptions(JudgingOptions):
    """Judge answers and run programs for others, over HTTP.

    It speaks SandboxFusion's /run_code, for verl and others, and has /judge, /get_reward, /health and /metrics
    (see halo-forge manual serve). With --prompts, it also offers episodes of an agent through NeMo Gym's routes.

    \b
    Examples:
      halo-forge serve
      halo-forge serve --port 8080 --workers 16 --python ENV
      halo-forge serve --prompts ./tasks --nemo-gym gym

    Exit status: 2 a mistake in the command, 130 stopped.
    """

    COMMON = ("port", "host", "token", "queue")
    MODE = Mode.SERVE

    context: typer.Context = None  # type: ignore[assignment]  # typer fills it in, for `typed_options`
    port: Annotated[int, typer.Option(help="0 takes a free port.")] = 8080
    host: Annotated[
        str, text_option(metavar="ADDRESS", help="Where to listen. Any address but loopback needs a token.")
    ] = "127.0.0.1"
    token: Annotated[
        str | None, text_option(envvar="HALO_FORGE_TOKEN", help="The secret that every request must carry.")
    ] = None
    queue: Annotated[int, typer.Option(help="Queue at most this many requests; refuse the rest.")] = 1024
    prompts: str | None = same_as(Inputs, "prompts", help="Serve these problems as agent episodes.")
    sessions: Annotated[int, typer.Option(metavar="N", help="Keep at most N episodes open at once.")] = 256
    session_timeout: Annotated[
        float, typer.Option(metavar="S", help="Close an episode after this long without a request.")
    ] = 1800
    session_wait: Annotated[
        float, typer.Option(metavar="S", help="How long a new episode waits for a free session.")
    ] = 3600
    nemo_gym: Annotated[
        str | None,
        path_option(
            role=Role.OUTPUT_FOLDER,
            metavar="DIR",
            help="Write NeMo Gym's configuration and data set for this server here.",
        ),
    ] = None
    max_steps: int | None = same_as(Agent, "max_steps", help="Allow at most N commands per episode.")
    agent_config: str | None = same_as(Agent, "agent_config")
    allow_in_process: bool = same_as(Cycles, "allow_in_process")
    no_verdict: Annotated[
        str,
        text_option(metavar="REWARD", help="What /get_reward gives an answer without a verdict: a number, or 'error'."),
    ] = "0"
