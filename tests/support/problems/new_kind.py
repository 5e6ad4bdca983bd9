"""A whole kind of task in one file: its data, its format, its task, and the two lines that register it.

An answer has to put files in order. As a program, this file is halo-forge's command line with that kind.
"""

from __future__ import annotations

import json
from dataclasses import dataclass

from halo_forge._util.readers.files import Record, Source
from halo_forge.cli.main import main
from halo_forge.problems import rows
from halo_forge.problems.base import Format
from halo_forge.sandbox.workspace import Workspace
from halo_forge.tasks import registry
from halo_forge.tasks.base import Kind, TaskContext
from halo_forge.tasks.workspaces import open_tree, with_tools
from halo_forge.types import Answer, Language, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.project import Tree
from halo_forge.types.work import StoredWork, Work
from halo_forge.verifiers.base import VerdictBuilder


@dataclass(frozen=True)
class Tidying(Work):
    """The paths of some files before the answer, and those that they must have after it."""

    untidy: tuple[str, ...]
    tidy: tuple[str, ...]

    def identity(self) -> dict[str, object]:
        return {"untidy": self.untidy, "tidy": self.tidy}

    def stored(self) -> StoredWork:
        return StoredWork(tests=f"the files are: {', '.join(self.tidy)}")

    def described(self) -> dict[str, str | None]:
        return {"tidy paths": "\n".join(self.tidy)}


def read_problem(record: Record, source: Source) -> Problem:
    keys = record.data
    work = Tidying(tuple(keys["untidy"]), tuple(sorted(keys["tidy"])))
    return Problem(keys["id"], keys["prompt"], Language.BASH, own_work=work)


class TidyingTask:
    """Implements `halo_forge.tasks.base.Task`. An answer is the list of the workspace's files."""

    def __init__(self, context: TaskContext) -> None:
        self._context = context.judge

    def check(self, problem: Problem) -> None:
        """There is no reference."""

    def open(self, problem: Problem, path: str) -> Workspace:
        tree = Tree(dict.fromkeys(_tidying(problem).untidy, b""))
        return open_tree(self._context, problem, tree, path, with_tools(self._context.interpreter))

    def answer(self, problem: Problem, workspace: Workspace) -> Answer:
        sizes = dict.fromkeys(_tidying(problem).untidy, 0) | workspace.changed_sizes()
        paths = [path for path, size in sizes.items() if size is not None and not path.startswith(".git/")]
        return Answer(json.dumps(sorted(paths)), SampleForm.PROGRAM)

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        if sample.text == json.dumps(_tidying(problem).tidy):
            return VerdictBuilder(sample).build(Outcome.ACCEPTED, compiled=True)
        return VerdictBuilder(sample).build(Outcome.WRONG_ANSWER, compiled=True, detail="the files are still untidy")


def _tidying(problem: Problem) -> Tidying:
    assert isinstance(problem.work, Tidying)
    return problem.work


FORMAT = Format(frozenset({"id", "prompt", "untidy", "tidy"}), lambda first: "untidy" in first, read_problem)
KIND = Kind(lambda problem: isinstance(problem.work, Tidying), lambda problem: problem.prompt, TidyingTask)

if __name__ == "__main__":
    rows.FORMATS = {"tidying": FORMAT, **rows.FORMATS}
    registry.KINDS = {**registry.KINDS, "tidying": KIND}
    main()
