"""The command ``serve``."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from halo_forge.cli.options import JudgingOptions

HELP = """\
Judge answers and run programs for others, over HTTP.

It speaks SandboxFusion's /run_code, for verl and others, and has /judge, /get_reward, /health and /metrics
(docs/reference/serve.md).

\b
Examples:
  halo-forge serve
  halo-forge serve --port 8080 --workers 16 --python ENV

Exit status: 2 a mistake in the command, 130 stopped.
"""


@dataclass(frozen=True, kw_only=True)
class ServeOptions(JudgingOptions):
    """The options of ``serve``."""

    COMMON = ("port", "host", "token", "queue")
    LEFT_OUT: ClassVar = {
        "verifier": "each request names its language",
        "cluster": "a server is itself a machine of a cluster",
        "unsafe": "a server runs other people's programs, so it always has a sandbox",
    }

    port: Annotated[int, typer.Option(help="0 takes a free port.")] = 8080
    host: Annotated[
        str, typer.Option(metavar="ADDRESS", help="Where to listen. Any address but loopback needs a token.")
    ] = "127.0.0.1"
    token: Annotated[
        str | None,
        typer.Option(envvar="HALO_FORGE_TOKEN", help="The secret that every request must carry.", show_default=False),
    ] = None
    queue: Annotated[int, typer.Option(help="Requests that may wait; further ones are refused.")] = 1024
