"""The settings and the result of ``data from-repo``. No file is opened here."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from pydantic import model_validator

from halo_forge.errors import UserError
from halo_forge.problems.selection import Selection
from halo_forge.runs.spec import JudgingSettings
from halo_forge.settings.data import FromRepo
from halo_forge.settings.declaring import Mode, not_for
from halo_forge.settings.values import PathName


class FromRepoSettings(JudgingSettings, FromRepo, frozen=True):
    """The settings of ``data from-repo``."""

    output: PathName

    @model_validator(mode="after")
    def _fits_repositories(self) -> Self:
        for name in sorted(self.given().keys() & not_for(Mode.FROM_REPO, JudgingSettings)):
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
