"""Finds the results that are older than their set's ``task-edits.txt``. `halo_forge.runs.updating` applies it."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from functools import cache

from halo_forge._util.privacy import with_home
from halo_forge._util.readers.loader_names import is_loader
from halo_forge.errors import HaloForgeError
from halo_forge.host import shell_join
from halo_forge.problems import load_problems
from halo_forge.problems.task_edits import dropped_tasks, edits_file
from halo_forge.results.reading.companion_files import files_of_result, stored_problems
from halo_forge.results.schema import Result
from halo_forge.store.identity import stored_record


def update_command(results: Sequence[Result], program: str = "halo-forge") -> str:
    return f"{program} benchmark update {shell_join(result.path for result in results)}"


def tasks_of(result: Result) -> list[str]:
    """The ids of a result's problems, and of those that its run has played and an edit has dropped since."""
    files = files_of_result(result)
    played = stored_record(files).problems.hashes
    dropped = (task for task in dropped_tasks(result.run_record.problems.edits) if task in played)
    return list(dict.fromkeys([*stored_problems(files), *(result.problems or {}), *dropped]))


def with_newer_edits(results: Sequence[Result]) -> list[Result]:
    """The finished results of whose tasks some have other edits now. A set that can't be read shows nothing."""
    load = cache(load_problems)  # the results usually have the same tasks
    outdated = []
    for result in results:
        applied, source = result.run_record.problems.edits, with_home(result.run_record.prompts or "")
        if result.unfinished or is_loader(source) or not os.path.exists(source):  # a loader is someone's code
            continue
        if applied or os.path.exists(edits_file(source)):
            with suppress(HaloForgeError):
                tasks = tuple(tasks_of(result))
                current = load(source, only=tasks).edits
                if any(applied.get(task) != current.get(task) for task in tasks):
                    outdated.append(result)
    return outdated
