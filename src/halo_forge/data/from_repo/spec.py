"""The settings and the result of ``data from-repo``. No file is opened here."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Self

from pydantic import Field, model_validator

from halo_forge.errors import UserError
from halo_forge.problems.selection import Selection
from halo_forge.runs.fields import PathName, between, parsed_by, several
from halo_forge.runs.spec import JudgingSettings
from halo_forge.verifiers.config import VERDICT_SETTINGS

NOT_FOR_FROM_REPO = (*VERDICT_SETTINGS, "time_limit", "memory_limit", "cluster")
"""The judging settings that making a set does not take. `halo_forge.cli.commands.from_repo` has the reason for each."""


class FromRepoSettings(JudgingSettings, frozen=True):
    """The settings of ``data from-repo``.

    Attributes:
        commits: whether to make tasks from commits, even if there are Python functions to use.
        test: a shell command that runs the tests. It implies `commits`.
        tests: the files or directories of the tests to use; if empty, those that the test runner finds.
        env: the variables that the tests get, as ``NAME`` or ``NAME=VALUE``. It implies `commits`.
        keep_file: tracked files such as ``.env.test`` to include although they may be secret. It implies `commits`.
        describe: the model that writes the description of each task. It implies `commits`.
        show_tests: whether an agent gets the tests that judge it. It implies `commits`.
        all_tests: whether a large suite judges each task whole. It implies `commits`.
        install: whether a commit whose tests fail gets the packages that it declares. It implies `commits`.
        database: the servers that run in each sandbox, each as a name or a URL. It implies `commits`.
        fill_in: makes fill-in-the-middle problems, which show this many tokens of the file around the function's body.
        fresh: whether to replace a set that is in `output`.
    """

    output: PathName
    commits: bool = False
    test: str | None = None
    since: str | None = None
    limit: int | None = None
    tests: Annotated[Sequence[PathName], parsed_by(several)] = ()
    env: Annotated[Sequence[str], parsed_by(several), Field(repr=False)] = ()
    keep_file: Annotated[Sequence[PathName], parsed_by(several)] = ()
    describe: PathName | None = None
    show_tests: bool = False
    all_tests: bool = False
    install: bool = False
    database: Annotated[Sequence[str], parsed_by(several), Field(repr=False)] = ()
    fill_in: Annotated[int | None, between(64, 1_000_000, "tokens")] = None
    fresh: bool = False

    @model_validator(mode="after")
    def _fits_repositories(self) -> Self:
        for name in sorted(self.given().keys() & NOT_FOR_FROM_REPO):
            raise UserError(f"[[--{name}]] is for judging answers, not for making a set; leave it out")
        if self.test is not None and not self.test.strip():
            raise UserError("[[--test]] is empty; give a command that runs the tests")
        if self.fill_in is not None and self.asks_for_commits:
            raise UserError("[[--fill-in]] makes gaps in Python functions; leave out the options for commits")
        self.selection()
        return self

    @property
    def asks_for_commits(self) -> bool:
        """Whether a setting is given that is only for tasks from commits."""
        has_settings = bool(self.env or self.keep_file or self.all_tests or self.install or self.database)
        return self.commits or self.show_tests or self.test is not None or self.describe is not None or has_settings

    def selection(self) -> Selection:
        """The `limit` and `since` settings as a validated `Selection`."""
        return Selection.of(self.limit, self.since, None, None)


class FromRepoSpec(FromRepoSettings, frozen=True):
    """A set to be made from `repository`, the directory in which its tests are run."""

    repository: PathName


@dataclass(frozen=True, slots=True)
class RepositorySet:
    """A set that was made from a repository. It can be passed wherever the path of a set can.

    Attributes:
        problems: the ids of its problems.
        in_process: the ids of the functions whose tests run in the answer's process.
        left_out: the ids of the functions or commits that made no problem, by reason.
        untried: how many functions or commits were not tried, because the limit was reached.
        from_commits: whether the problems are commits, and not functions.
    """

    path: Path
    problems: tuple[str, ...] = field(repr=False)
    in_process: tuple[str, ...] = field(repr=False)
    left_out: Mapping[str, tuple[str, ...]] = field(repr=False)
    untried: int = 0
    from_commits: bool = False

    def __fspath__(self) -> str:
        return os.path.abspath(self.path)  # a bare name could be that of a built-in set
