"""Reads the key ``repo_commit``, which ``data from-repo --commits`` writes: a commit that an agent has to make again.

The record names three stored trees: `before` the commit, `after` it, and `tested`, the old source with the new tests.
The hidden tests are the difference from `before` to `tested`, and the reference solution that from `tested` to `after`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

from pydantic import Field

from halo_forge.errors import quote
from halo_forge.problems.projects.objects import Objects
from halo_forge.problems.records.fields import ClosedRecord, Text
from halo_forge.tasks.dependencies.installed import ECOSYSTEMS
from halo_forge.types import Problem, SampleForm
from halo_forge.types.project import Commit, Project, Roles, Tree, is_safe_relative_path

SHOWS_TESTS = "shows_tests"
"""The key of `Problem.metadata` that marks a task whose workspace has the tests that judge it."""
_NEW_LEVELS = 4  # an answer may create this many directory levels below the deepest existing one


class CommitRecord(ClosedRecord):
    """A commit and its tests (docs/reference/from-repo.md). `before`, `tested`, `after` and `patch` name objects."""

    repository: Text
    commit: Text
    order: int
    date: Text
    origin: Text
    before: Text
    tested: Text
    after: Text
    patch: Text
    test: Text
    ecosystems: list[Text]
    roots: list[Text]
    tests_to_fix: Annotated[list[str], Field(min_length=1)]
    tests_to_keep: list[str]
    dropped_tests: dict[str, list[str]]
    build: Text | None = None
    sources: list[Text] = Field(default=[])
    supplied: list[Text] = Field(default=[])
    variables: list[Text] = Field(default=[])
    packages: Text | None = None
    databases: list[Text] = Field(default=[])
    shows_tests: bool = False
    described_by: Text | None = None


def with_commit(problem: Problem, fields: CommitRecord, objects: Objects) -> Problem:
    """Attach the commit's project to the problem, with the commit's patch as the reference solution.

    Raises ValueError if the record is invalid, or if a stored object is missing.
    """
    if unknown := sorted(set(fields.ecosystems) - ECOSYSTEMS.keys()):
        raise ValueError(f"{quote(unknown[0])} in 'repo_commit.ecosystems' is not one of: {', '.join(ECOSYSTEMS)}")
    if not all(root == "." or is_safe_relative_path(root) for root in fields.roots):
        raise ValueError("'repo_commit.roots' has a path that is not inside the tree; write one like src")
    before, tested, after = map(objects.tree, (fields.before, fields.tested, fields.after))
    roles = Roles(tuple(fields.sources), tuple(fields.supplied))
    commit = Commit(fields.origin, tuple(fields.ecosystems), tuple(fields.roots), roles=roles)
    commit = replace(commit, variables=tuple(fields.variables), tests_to_fix=len(fields.tests_to_fix))
    commit = replace(commit, packages=fields.packages, databases=tuple(fields.databases))
    start = tested if fields.shows_tests else before  # the tree that the agent gets
    project = commit_project(start, tested, after, fields.test, commit)
    return replace(
        problem,
        project=replace(project, build=fields.build, expected_tests=(*fields.tests_to_fix, *fields.tests_to_keep)),
        solution=objects.read(fields.patch).decode(errors="surrogateescape"),
        solution_form=SampleForm.PATCH,
        metadata={
            "commit": fields.commit,
            "commit_order": fields.order,
            "date": fields.date,
            "repository": fields.repository,
            **({SHOWS_TESTS: True} if fields.shows_tests else {}),
        },
    )


def commit_project(before: Tree, tested: Tree, after: Tree, test: str, commit: Commit) -> Project:
    """The project of a commit, without expected tests. An agent starts in `before`."""
    hidden = differing_paths(before, tested)
    old_test_files = {path: before.files[path] for path in hidden if path in before.files}
    changed = differing_paths(tested, after)
    depth = max(path.count("/") for path in after.files) + 1 + _NEW_LEVELS
    return Project(
        tree=tested,
        editable=tuple("/".join("*" * names) for names in range(1, depth + 1)),  # "*", "*/*", …: every file
        test=test,
        reference={path: after.files.get(path, b"").decode(errors="surrogateescape") for path in changed},
        hidden=tuple(hidden),
        commit=replace(
            commit,
            earlier_tests=Tree(old_test_files, before.executable.intersection(old_test_files)),
            deleted=tuple(path for path in changed if path not in after.files),
        ),
    )


def differing_paths(tree: Tree, other: Tree) -> list[str]:
    """The paths of the files that only one of the trees has, or that have another content in each."""
    return sorted(path for path in {*tree.files, *other.files} if tree.files.get(path) != other.files.get(path))
