"""The command ``serve``."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

import typer

from halo_forge.cli import options

HELP = """\
Judge answers and run programs for others, over HTTP.

It speaks SandboxFusion's /run_code, for verl and others, and has /judge, /get_reward, /health and /metrics
(docs/serve.md).

\b
Examples:
  halo-forge serve
  halo-forge serve --port 8080 --workers 16 --python ENV

Exit status: 2 a mistake in the command, 130 stopped.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServeOptions:
    """The options as given; ``None`` stands for the default."""

    port: Annotated[int, typer.Option(help="0 takes a free one.")] = 8080
    host: Annotated[str, typer.Option(metavar="ADDRESS", help="Where to listen. Others than this need a token.")] = (
        "127.0.0.1"
    )
    token: Annotated[
        str | None,
        typer.Option(envvar="HALO_FORGE_TOKEN", help="What every request has to bring.", show_default=False),
    ] = None
    workers: Annotated[int | None, typer.Option(help="Programs that run at once.", show_default="one a processor")] = (
        None
    )
    queue: Annotated[int, typer.Option(help="Requests that may wait; further ones are refused.")] = 1024
    python: options.Python = None
