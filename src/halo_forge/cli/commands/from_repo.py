"""The options of ``data from-repo``."""

from __future__ import annotations

from typing import Annotated, ClassVar

import typer

from halo_forge.cli import options
from halo_forge.cli.options import JudgingOptions
from halo_forge.cli.roles import Role


class FromRepoOptions(JudgingOptions):
    """Make a problem set from your own repository.

    With --commits, a commit whose tests fail before it and pass after it becomes a task for an agent. pytest, unittest,
    Django, go test, cargo test, CTest, Maven, vitest, jest, mocha and node --test are recognised. Otherwise, a
    documented Python function that the tests run loses its body. The repository is only read, and its code runs only in
    the sandbox. The same command resumes.

    Exit status: 0 the set has problems, 1 nothing makes one, 2 a mistake in the command or its files, 130 stopped.
    """

    LEFT_OUT: ClassVar = {
        **dict.fromkeys(options.VERDICT_OPTIONS, "a repository's own tests judge its problems"),
        "time_limit": "each problem gets a limit from the time that its original takes",
        "memory_limit": "a problem stores no memory limit; give it to the run",
        "compile_flags": "a repository is built with its own flags",
        "cluster": "the repository and its environment are on this machine",
    }

    repository: Annotated[
        str,
        options.path_argument(role=Role.REPOSITORY, metavar="PATH", help="The directory in which you run the tests."),
    ]
    commits: Annotated[
        bool,
        typer.Option("--commits", help="Make tasks from commits; the default if there is no Python function to use."),
    ] = False
    output: Annotated[str, options.output_option("DIR", "A new directory for the set.")]
    limit: Annotated[
        int | None,
        typer.Option(
            help="Stop at this many problems, from the newest commits or across all files.", show_default="all"
        ),
    ] = None
    since: Annotated[
        str | None, options.text_option(metavar="DATE", help="Only commits or functions from this day or month on.")
    ] = None
    python: Annotated[
        str | None,
        options.path_option(
            "--python",
            metavar="ENV",
            help="The tests' Python environment or requirements file; by default PATH/.venv, the active or a tool's.",
        ),
    ] = None
    test: Annotated[
        str | None,
        options.text_option(
            metavar="COMMAND",
            help="Run the tests with this command, which may write a report to $REPORT; implies --commits.",
        ),
    ] = None
    tests: Annotated[
        list[str] | None,
        options.text_option(metavar="PATH", help="Use only the tests in this file or directory; repeatable."),
    ] = None
    env: Annotated[
        list[str] | None,
        options.text_option(
            role=Role.VARIABLE,
            metavar="NAME[=VALUE]",
            help="Pass this variable to the tests; only its name is stored. Repeatable; implies --commits.",
        ),
    ] = None
    keep_file: Annotated[
        list[str] | None,
        options.text_option(
            metavar="PATH",
            help="Put this tracked file, such as .env.test, into the set. Repeatable; implies --commits.",
        ),
    ] = None
    describe: Annotated[
        str | None,
        options.text_option(
            role=Role.MODEL,
            metavar="MODEL",
            help="Have this model describe each commit. It gets the change and its tests; implies --commits.",
        ),
    ] = None
    show_tests: Annotated[
        bool, typer.Option("--show-tests", help="Give the agent the tests that judge it; implies --commits.")
    ] = False
    all_tests: Annotated[
        bool,
        typer.Option("--all-tests", help="Judge by the whole suite, not the tests near the change; implies --commits."),
    ] = False
    install: Annotated[
        bool,
        typer.Option(
            "--install", help="Download the packages that old commits or the container lack; implies --commits."
        ),
    ] = False
    database: Annotated[
        list[str] | None,
        options.text_option(
            metavar="SERVER",
            help="Start postgresql or redis in each sandbox; also takes its URL. Repeatable; implies --commits.",
        ),
    ] = None
    fill_in: Annotated[
        int | None,
        typer.Option(metavar="TOKENS", help="Make fill-in-the-middle problems with this many tokens of context."),
    ] = None
    fresh: Annotated[bool, typer.Option("--fresh", help="Start over. The stored set is moved aside, not deleted.")] = (
        False
    )
