"""The help and the options of ``view``."""

from __future__ import annotations

from typing import Annotated

import typer

from halo_forge.cli.typer_adapter import Options

DEFAULT_PORT = 8766


class ViewOptions(Options):
    """Watch runs and read their samples or episodes in a browser.

    It serves the page of --html for a result, a running run, or a folder of them, and prints its address. It only
    reads, and listens only on this machine (docs/reference/view.md).

    \b
    Examples:
      halo-forge view
      halo-forge view results/agent.json --port 9000

    Exit status: 2 a mistake in the command, 130 stopped.
    """

    path: Annotated[
        str | None,
        typer.Argument(metavar="[PATH]", help="A result, a run, or a folder.", show_default="results, or else ."),
    ] = None
    port: Annotated[
        int | None,
        typer.Option(min=0, max=65535, help="0 takes a free port.", show_default=f"{DEFAULT_PORT}, or else a free one"),
    ] = None
