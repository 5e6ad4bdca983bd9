"""Describes the unsolved tasks that are worth a look, and the lines that would edit them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from halo_forge._util.privacy import without_home
from halo_forge.errors import pluralise
from halo_forge.problems.task_edits import EDITS_FILE, SENTENCE_PLACEHOLDER, Action, edits_file
from halo_forge.results.near_misses import NearMiss, near_misses
from halo_forge.results.reading.newer_edits import update_command
from halo_forge.results.schema import Result


@dataclass(frozen=True, slots=True)
class Review:
    """The near misses of some results, the file of their set's edits, and the command that applies those."""

    misses: Sequence[NearMiss]
    file: str
    command: str

    @classmethod
    def of(cls, results: Sequence[Result]) -> Review:
        path, command = results[0].run_record.prompts, without_home(update_command(results))
        return cls(near_misses(results), edits_file(path) if path else f"the set's {EDITS_FILE}", command)

    @property
    def title(self) -> str:
        title = f"{pluralise(len(self.misses), 'unsolved task')} to review"
        untouched = sum(miss.fixed == 0 for miss in self.misses)
        return f"{title} ({untouched} with no test fixed)" if untouched else title

    @property
    def advice(self) -> str:
        return (
            f"If a test asks for something that its prompt does not state, paste a line into {self.file}. Only a "
            "changed prompt needs new episodes. This command then updates the scores:"
        )

    @staticmethod
    def heading(miss: NearMiss) -> str:
        if miss.fixed is None:
            return f"{miss.task.id}: the best patch failed {miss.failed} of {pluralise(miss.total, 'test')}"
        to_fix = pluralise(len(miss.task.tests_to_fix), "test")
        return f"{miss.task.id}: the best patch fixed {miss.fixed} of {to_fix}, and broke {miss.broken or 'none'}"

    @staticmethod
    def sources(miss: NearMiss, tests: Sequence[str]) -> Iterator[tuple[str, str]]:
        """A label and the source of these tests. If one has no new definition, all changes of the tests follow."""
        by_source = {miss.source_of(test): test for test in reversed(tests)}  # the cases of a test share theirs
        yield from ((f"Source of {test}", source) for source, test in reversed(by_source.items()) if source)
        if None in by_source and miss.task.tests:
            yield "The commit's changes of the tests", miss.task.tests

    @staticmethod
    def edits(miss: NearMiss) -> Iterator[tuple[str, str]]:
        """The ways to edit a task: a label, and the lines to choose from."""
        task = miss.task.id
        if miss.can_drop_all:  # otherwise every patch would still fail the test that has to stay
            yield "To drop a test", "\n".join(f"{task} {Action.DROP_TEST.written(test)}" for test in miss.messages)
        lines = f"{task} {Action.ADD_TO_PROMPT} {SENTENCE_PLACEHOLDER}\n{task} {Action.DROP_TASK}"
        yield "To state what is missing, or to drop the task", lines
