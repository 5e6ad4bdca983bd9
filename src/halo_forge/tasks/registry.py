"""Lists the kinds of task, and passes each problem to the kind that accepts it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from halo_forge.errors import UserError, quote
from halo_forge.tasks import single_file
from halo_forge.tasks.base import Kind, NeedsSetUp, SetUp, Task, TaskContext
from halo_forge.tasks.commit import task as commit
from halo_forge.tasks.dependencies.store import Dependency
from halo_forge.tasks.function import task as function
from halo_forge.tasks.project import task as project
from halo_forge.tasks.project.used_tools import naming_commands, versions_used
from halo_forge.tasks.swe_bench import task as swe_bench
from halo_forge.types import Language, Problem, Sample, Verdict
from halo_forge.types.events import Listener
from halo_forge.types.plan import Download
from halo_forge.verifiers.base import JudgeContext, Verifier
from halo_forge.verifiers.registry import AUTO, AutoVerifier, open_program_verifier

KINDS: Mapping[str, Kind] = {
    "swe-bench": swe_bench.KIND,
    "repository": function.KIND,
    "commit": commit.KIND,
    "project": project.KIND,
    "single file": single_file.KIND,
}
"""A problem belongs to the first kind that accepts it."""


def kind_of(problem: Problem) -> Kind:
    """The kind of task that a problem is. Raises `UserError` if there is none."""
    for kind in KINDS.values():
        if kind.accepts(problem):
            return kind
    raise UserError(f"no kind of task accepts the {type(problem.work).__name__} of problem {quote(problem.id)}")


class Tasks:
    """One task of each kind. It is also the verifier ``auto``, which judges every problem as its task does."""

    name = AUTO

    def __init__(self, context: JudgeContext, verifier_name: str = AUTO) -> None:
        """The named verifier judges ordinary programs. `open_program_verifier` may raise `ToolchainError` for it."""
        programs = open_program_verifier(verifier_name, context)
        versions = programs.versions if isinstance(programs, AutoVerifier) else {}
        self.programs = programs
        self.languages = programs.languages
        self.context = TaskContext(context, programs, versions)
        self._tasks = {kind: kind.open(self.context) for kind in KINDS.values()}
        self._tasks_with_set_up = [task for task in self._tasks.values() if isinstance(task, NeedsSetUp)]

    @property
    def named_verifier(self) -> Verifier:
        """The verifier that was asked for. Only ``auto`` judges more than ordinary programs."""
        return self if isinstance(self.programs, AutoVerifier) else self.programs

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        return self.programs.prepare(languages)

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        return self.of(problem).verify(problem, sample)

    def of(self, problem: Problem) -> Task:
        """The task that handles a problem."""
        return self._tasks[kind_of(problem)]

    def tool_versions(self, problems: Iterable[Problem]) -> dict[str, str]:
        """The versions of the tools that the problems' own commands name."""
        context = self.context.judge
        commands = dict.fromkeys(naming_commands(context, problem) for problem in problems if problem.fault is None)
        return versions_used(context, "\n".join(commands))

    def dependencies(self, problems: Sequence[Problem]) -> Iterator[Dependency]:
        """See `NeedsSetUp.dependencies`. Duplicates are skipped."""
        seen: set[Dependency] = set()
        for task, task_problems in self._needing_set_up(problems):
            for dependency in task.dependencies(task_problems):
                if dependency not in seen:
                    seen.add(dependency)
                    yield dependency

    def set_up(
        self, problems: Sequence[Problem], listener: Listener, *, builds: bool = True, dry_run: bool = False
    ) -> SetUp:
        """See `NeedsSetUp.set_up`."""
        faults: dict[str, str] = {}
        versions: dict[str, str] = {}
        installed_by_check: list[str] = []
        for task, task_problems in self._needing_set_up(problems):
            task_set_up = task.set_up(task_problems, listener, builds=builds, dry_run=dry_run)
            faults |= task_set_up.faults
            versions |= task_set_up.versions
            installed_by_check += task_set_up.installed_by_check
        return SetUp(faults, versions, tuple(installed_by_check))

    def downloads(self, problems: Sequence[Problem]) -> list[Download]:
        """See `NeedsSetUp.downloads`."""
        return [download for task, subset in self._needing_set_up(problems) for download in task.downloads(subset)]

    def activities(self) -> tuple[str, ...]:
        """See `NeedsSetUp.activities`."""
        return tuple(activity for task in self._tasks_with_set_up for activity in task.activities())

    def ignore_stored_checks(self) -> None:
        """See `NeedsSetUp.ignore_stored_checks`."""
        for task in self._tasks_with_set_up:
            task.ignore_stored_checks()

    def _needing_set_up(self, problems: Sequence[Problem]) -> Iterator[tuple[NeedsSetUp, list[Problem]]]:
        """Each task that needs a set-up, with those of its problems that can be judged, if there are any."""
        judgeable = [problem for problem in problems if problem.fault is None]
        for task in self._tasks_with_set_up:
            if task_problems := [problem for problem in judgeable if self.of(problem) is task]:
                yield task, task_problems


def open_verifier(name: str, context: JudgeContext) -> Verifier:
    """The verifier of this name. Raises `ToolchainError` if there is none, or it is a plug-in that can't be loaded."""
    return Tasks(context, name).named_verifier
