"""The options of ``data from-repo``."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

import typer

from halo_forge.cli import options

HELP = """\
Make a problem set from a Python project with pytest tests.

A documented function that the tests run loses its body. The problem is kept if the original passes twice in the
sandbox, and the blank fails. The repository is only read. The same command resumes.

Exit status: 0 the set has problems, 1 no function makes one, 2 a mistake in the command or its files, 130 stopped.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class FromRepoOptions:
    """The options as given; ``None`` stands for the default."""

    repository: Annotated[
        str, typer.Argument(metavar="PATH", parser=options.typed_path, help="The directory in which you run pytest.")
    ]
    python: Annotated[
        str,
        options.path_option("--python", metavar="ENV", help="A virtual environment in which the project's tests pass."),
    ]
    output: Annotated[str, options.path_option("--output", "-o", metavar="DIR", help="A new directory for the set.")]
    since: Annotated[
        str | None,
        typer.Option(
            metavar="DATE",
            help="Only functions that git says were written from this day or month on.",
            show_default=False,
        ),
    ] = None
    limit: Annotated[
        int | None, typer.Option(help="Stop at this many problems, drawn from all files.", show_default="all")
    ] = None
    tests: Annotated[
        list[str] | None,
        typer.Option(
            metavar="PATH", help="Use only the tests in this file or directory; repeatable.", show_default=False
        ),
    ] = None
    fresh: Annotated[bool, typer.Option("--fresh", help="Replace the set that is in the directory.")] = False
    workers: Annotated[int | None, typer.Option(help="Functions tried at once.", show_default="one a processor")] = None
    sandbox: options.Sandbox = "auto"
    unsafe: options.Unsafe = False
