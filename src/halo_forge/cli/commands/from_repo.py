"""The options of ``data from-repo``."""

from __future__ import annotations

from typing import Annotated

from halo_forge.cli import options
from halo_forge.cli.options import JudgingOptions
from halo_forge.settings.data import FromRepo
from halo_forge.settings.declaring import Mode
from halo_forge.settings.roles import Role


class FromRepoOptions(JudgingOptions, FromRepo):
    """Make a problem set from your own repository.

    With --commits, a commit whose tests fail before it and pass after it becomes a task for an agent. pytest, unittest,
    Django, go test, cargo test, CTest, Maven, vitest, jest, mocha and node --test are recognised. Otherwise, a
    documented Python function that the tests run loses its body. The repository is only read, and its code runs only in
    the sandbox. The same command resumes.

    Exit status: 0 the set has problems, 1 nothing makes one, 2 a mistake in the command or its files, 130 stopped.
    """

    MODE = Mode.FROM_REPO
    FIRST = ("commits",)

    repository: Annotated[
        str,
        options.path_argument(role=Role.REPOSITORY, metavar="PATH", help="The directory in which you run the tests."),
    ]
    output: Annotated[str, options.output_option("DIR", "A new directory for the set.")]
