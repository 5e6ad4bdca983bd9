"""Estimates from the names of the changed files alone which commits may become tasks, before any test is run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from halo_forge.data.from_repo.commits.change import is_source
from halo_forge.data.from_repo.commits.log import Log, LogEntry
from halo_forge.errors import pluralise
from halo_forge.types.project import Roles, is_test_file

_MAX_COMMITS_READ = 2000  # git needs a second or two for this many
_TASK_YIELD_RANGE = (0.2, 0.5)  # the share of candidates that become tasks; see benchmarks/RESULTS.md
_RUNS_PER_TASK = (2, 8)  # runs of the whole suite per task, including those for rejected candidates


class Candidates(NamedTuple):
    """The commits and merged branches that change both source and tests."""

    test_files: list[list[str]]  # the changed test files of each candidate, newest first
    examined_count: int  # a number of commits
    is_complete: bool  # whether all commits were examined

    @property
    def expected_tasks(self) -> tuple[int, int]:
        low, high = (share * len(self.test_files) for share in _TASK_YIELD_RANGE)
        return int(low), max(1, round(high))

    def note(self) -> str:
        commits = f"{'' if self.is_complete else 'the newest '}{pluralise(self.examined_count, 'commit')}"
        if not self.test_files:
            return f"by the names of their files, none of {commits} changes both source and tests"
        low, high = self.expected_tasks
        summary = f"{len(self.test_files)} of {commits} change both source and tests"
        return f"{summary}; expect roughly {low} to {pluralise(high, 'task')}, and fewer from an old history"

    def time_note(self, run_cpu_s: float, limit: int | None) -> str:
        """A note for the user on how long making the tasks takes, if one run of the whole suite takes `run_cpu_s`."""
        _, most_tasks = self.expected_tasks
        tasks = min(most_tasks, limit) if limit else most_tasks
        low, high = (max(1, round(tasks * runs * run_cpu_s / 60)) for runs in _RUNS_PER_TASK)
        minutes = pluralise(high, "CPU minute") if low == high else f"{low} to {high} CPU minutes"
        return f"{pluralise(tasks, 'task')} may take roughly {minutes}; Ctrl-C keeps those that are made"


def find_candidates(log: Log, entries: Sequence[LogEntry]) -> Candidates:
    """The candidates among `entries`. A merge stands for the commits of its branch."""
    in_branches = {commit.hash for branch in log.branches.values() for commit in branch}
    examined = entries[:_MAX_COMMITS_READ]
    on_main_line = [entry for entry in examined if entry.hash not in in_branches]
    eligible = [entry for entry in on_main_line if len(entry.parents) == 1 or entry.hash in log.branches]
    test_files = []
    for paths in log.changed_paths(eligible).values():
        # Rust has its tests in the source files.
        tests = [path for path in paths if is_test_file(path) or path.endswith(".rs")]
        if tests and any(is_source(path, Roles()) for path in paths):
            test_files.append(tests)
    return Candidates(test_files, len(examined), is_complete=len(examined) == len(entries))
