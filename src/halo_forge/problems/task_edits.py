"""Applies ``task-edits.txt``, in which a user corrects the tasks that were made from commits.

halo-forge never writes the file. docs/reference/from-repo.md has its rules, and `halo_forge.store.shelf` says
what an edit does to a stored run.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum

from halo_forge._util.readers.files import Record, Source, open_file, read_text
from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems.base import ProblemSet
from halo_forge.types import Problem
from halo_forge.types.project import Project

EDITS_FILE = "task-edits.txt"
SENTENCE_PLACEHOLDER = "YOUR SENTENCE"
_FORMS = "TASK drop-test NAME, TASK drop-task, or TASK add-to-prompt SENTENCE"


class Action(StrEnum):
    DROP_TEST = "drop-test"
    DROP_TASK = "drop-task"
    ADD_TO_PROMPT = "add-to-prompt"

    def written(self, text: str = "") -> str:
        """The part of a line that follows the task's id. A text that would not survive pasting is written as JSON."""
        is_plain = text.isprintable() and text == text.strip() and not text.startswith('"')
        return f"{self} {text if is_plain else json.dumps(text)}".strip()


@dataclass(frozen=True, slots=True)
class _Edit:
    task: str
    action: Action
    text: str
    line: Record

    def drops(self, test: str) -> bool:
        """A name without parameters stands for all cases of a test."""
        return self.action is Action.DROP_TEST and self.text in (test, test.partition("[")[0])


def edits_file(set_path: str) -> str:
    """The path of the edits of a set, given its folder or its file of problems."""
    return os.path.join(os.path.dirname(set_path) if os.path.isfile(set_path) else set_path, EDITS_FILE)


def dropped_tasks(edits: Mapping[str, Sequence[str]]) -> list[str]:
    """The ids that `ProblemSet.edits` drops."""
    return [task for task, lines in edits.items() if Action.DROP_TASK in lines]


def with_edits(chosen: ProblemSet) -> ProblemSet:
    """The chosen problems after the user's edits. No other task takes the place of a dropped one.

    Raises `ProblemFileError` for an invalid line. One that fits nothing only gets a note, as tasks may be made again.
    """
    path = edits_file(chosen.source)
    if not os.path.lexists(path):
        return chosen
    tests = {p.id: p.work.expected_tests for p in chosen.problems if isinstance(p.work, Project) and p.work.commit}
    if not tests:
        return chosen

    source = Source(path, ProblemFileError)
    edits = list(_read(source))
    known = {*tests, *chosen.left_out}
    unknown = {edit.task for edit in edits} - known if chosen.is_read_whole else set()
    notes = []
    for edit in edits:
        unused = f"{path}:{edit.line.number} has no effect"
        if edit.task in unknown:
            notes.append(f"{unused}: the set has no task {quote(edit.task)}")
        elif edit.task in tests and edit.action is Action.DROP_TEST and not any(map(edit.drops, tests[edit.task])):
            notes.append(f"{unused}: task {edit.task} has no test with the full name {quote(edit.text)}")

    dropped = {edit.task for edit in edits if edit.action is Action.DROP_TASK} - unknown
    applied: dict[str, list[str]] = {task: [Action.DROP_TASK.written()] for task in sorted(dropped)}
    problems = []
    for problem in (problem for problem in chosen.problems if problem.id not in dropped):
        if problem.id in tests:
            problem, applied[problem.id] = _edited(problem, [edit for edit in edits if edit.task == problem.id], source)
        problems.append(problem)
    if not problems:
        raise source.invalid("it drops all the chosen tasks; remove a line, or choose other tasks")

    return replace(
        chosen.keeping(tuple(problems)),
        notes=(*chosen.notes, *notes),
        edits={task: lines for task, lines in applied.items() if lines},
        unedited={problem.id: problem.hash for problem in chosen.problems},
    )


def _read(source: Source) -> Iterator[_Edit]:
    with open_file(source.name, source, wanted="a file with an edit a line", extension=".txt") as stream:
        lines = read_text(stream, source).splitlines()

    for number, line in enumerate(map(str.strip, lines), 1):
        if not line or line.startswith("#"):
            continue
        task, action, text, *_ = *line.split(maxsplit=2), "", ""
        if action not in list(Action) or not (text or action == Action.DROP_TASK):
            raise source.invalid(f"{quote(line)} is not an edit; write {_FORMS}", Record(number, {}))
        if text and action == Action.DROP_TASK:
            raise source.invalid("nothing may follow drop-task; give a # comment its own line", Record(number, {}))
        if text == SENTENCE_PLACEHOLDER:  # it would cost new episodes
            raise source.invalid(f"write what the prompt lacks in place of {text}", Record(number, {}))

        with suppress(ValueError):  # a sentence may start with a quotation
            text = json.loads(text) if text.startswith('"') else text
        yield _Edit(task, Action(action), text, Record(number, {}))


def _edited(problem: Problem, edits: Sequence[_Edit], source: Source) -> tuple[Problem, list[str]]:
    """A task after its edits, and what they did. That does not depend on how the lines name the tests."""
    project = problem.work
    assert isinstance(project, Project)
    assert project.commit is not None

    to_fix = project.tests_to_fix
    for edit in edits:
        if not (to_fix := tuple(test for test in to_fix if not edit.drops(test))):
            advice = f"add to its prompt instead, or write: {problem.id} {Action.DROP_TASK}"
            raise source.invalid(f"this leaves {problem.id} no test that fails without the fix; {advice}", edit.line)

    dropped = {test for edit in edits for test in filter(edit.drops, project.expected_tests)}
    kept = tuple(test for test in project.expected_tests if test not in dropped)
    project = replace(project, expected_tests=kept, commit=replace(project.commit, tests_to_fix=len(to_fix)))

    sentences = dict.fromkeys(edit.text for edit in edits if edit.action is Action.ADD_TO_PROMPT)
    applied = [*map(Action.DROP_TEST.written, sorted(dropped)), *map(Action.ADD_TO_PROMPT.written, sentences)]
    return replace(problem, prompt="\n\n".join([problem.prompt, *sentences]), project=project), applied
