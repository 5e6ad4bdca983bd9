"""Reads exercises in Exercism's layout, such as those of Aider's polyglot benchmark (docs/reference/sets.md).

A directory is one exercise, which has a ``.meta/config.json``, or it has exercises below it. Each becomes a project
whose reference is the exercise's example. `tracks` knows how each language is built and tested, and `polyglot` fetches
Aider's set. Nothing is run while a directory is read.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from halo_forge._util.readers.files import Record, Source
from halo_forge.errors import pluralise
from halo_forge.problems.base import Format, ProblemSet, build_set
from halo_forge.problems.exercism.exercise import CONFIG, Exercise
from halo_forge.problems.exercism.tracks import TRACKS
from halo_forge.problems.projects.keys import with_project
from halo_forge.problems.projects.tree import directories_with
from halo_forge.problems.selection import Selection
from halo_forge.types import Language, LimitOverrides, Problem

_MAX_DEPTH = 4  # LANGUAGE/exercises/practice/NAME
_LESSON_FOLDERS = ("concept", "concepts")  # a track's lessons also have a .meta directory, but are skipped
# These exercises ask for a refactoring or for tests, so an answer that changes nothing would pass.
_PASSES_UNCHANGED = frozenset(
    {"go/counter", "java/tree-building"}
    | {f"{language}/{name}" for language in TRACKS for name in ("ledger", "markdown")}
)
_LIMITS = {"bank-account": LimitOverrides(processes=2048)}  # its tests start 1,000 threads
_PROMPT_RULES = (
    "Hidden tests use the names that the files below declare, so keep them. "
    "Use only the standard library, and the packages that these files use already."
)


def load(name: str, root: Path, source: Source, selection: Selection) -> ProblemSet | None:
    """The exercises in a directory, with ids such as ``go/bowling``; ``None`` if there is none."""
    problems = [_read_exercise(directory) for directory in directories_with(CONFIG, root, _MAX_DEPTH, _LESSON_FOLDERS)]
    if not problems:
        return None
    left_out = [problem.id for problem in problems if problem.id in _PASSES_UNCHANGED]
    note = f"{pluralise(len(left_out), 'exercise is', 'exercises are')} left out, because the untouched files pass"
    note = f"{note}: {', '.join(left_out)}"
    kept = [problem for problem in problems if problem.id not in left_out]
    if not kept:
        raise source.invalid(f"{note}; choose another one")
    # `build_set` applies the selection. The problems exist already, so its records are only their numbers.
    records = (Record(number, {}, "exercise") for number in range(1, len(kept) + 1))
    form = Format(keys=frozenset(), recognises=lambda _: False, to_problem=lambda record, _: kept[record.number - 1])
    problem_set = build_set(name, source.name, records, form, source, selection)
    notes = (*problem_set.notes, note) if left_out else problem_set.notes
    return replace(problem_set, notes=notes, left_out=problem_set.left_out | set(left_out))


def _read_exercise(directory: Path) -> Problem:
    name = directory.resolve().name
    try:
        exercise = Exercise.read(directory)
        language = exercise.language
        if language is None or language not in TRACKS:
            raise ValueError(f"only exercises in {', '.join(TRACKS)} can be judged")
        project = TRACKS[language](exercise)
    except ValueError as error:
        problem_id = "/".join(directory.resolve().parts[-_MAX_DEPTH:]).replace("/exercises/practice/", "/")
        return Problem(problem_id, name, Language.PYTHON, fault=f"{directory}: {error}")
    problem = Problem(
        id=f"{language}/{name}",
        prompt=f"{exercise.task}\n\n{_PROMPT_RULES}",
        language=language,
        category=language.value,
        limits=_LIMITS.get(name, LimitOverrides()),
    )
    framework_files = project.dependencies.setup_files  # such as test/catch.hpp, which only looks like a test
    visible_paths = tuple(path for path in project.paths() if path in framework_files or not exercise.is_test(path))
    return with_project(problem, replace(project, shown=visible_paths), exercise.helpers)
