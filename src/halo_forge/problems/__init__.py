"""Problem sets: prompts for a model, and the tests that decide whether its answers are right.

`load_problems` takes the name of a built-in set (``demo``, ``demo-train``, ``humaneval``, ``composed``,
``composed:N``), of a plug-in's set, of a benchmark or another data set on the Hugging Face hub, or the path of a file.
A name takes precedence over a file of the same name; write ``./demo`` for the file. All validation happens on loading,
so users of a `ProblemSet` need not repeat it.

Nothing here judges code. The only code that is run is a loader whose path the caller gives.

- `sets` has the named sets, and `datasets` the layouts of training sets. `storage` downloads and caches them.
- `jsonl` is our own format, and `rows` reads a row of any format. `own_files` reads a user's folders and loaders.
- `records` reads the parts of a row, and `cases` infers what its cases mean. `checks` finds what is wrong with a set.
- `projects`, `kattis` and `exercism` read problems that are folders, and `samples` reads existing answers.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from functools import partial

from halo_forge.problems.base import ProblemSet, load_selected
from halo_forge.problems.records.keys import Keys
from halo_forge.problems.selection import Selection

OFFERED = """
    base cases.apps_notation checks.fingerprints checks.screening checks.set_warnings checks.shown_tests
    checks.vacuous_tests exercism.polyglot exercism.tracks ground_truth ids jsonl own_files.loaders projects.commits
    projects.masked_functions projects.objects projects.tree records.code_prompts records.fields records.gaps
    records.judging records.keys records.unpack references registry rows samples samples.formats selection
    sets.benchmarks sets.composed sets.easy_go sets.humaneval sets.infilling sets.long_context sets.mbxp sets.swe_bench
    spill storage.hub storage.prepared task_edits vacuous wire
"""

__all__ = ["ProblemSet", "load_problems", "problem_set_names"]


def load_problems(
    name_or_path: str,
    limit: int | None = None,
    *,
    since: str | None = None,
    until: str | None = None,
    shuffle: int | None = None,
    only: Collection[str] | None = None,
    key: Mapping[str, str] | Keys | None = None,
    is_preview: bool = False,
) -> ProblemSet:
    """The problems of a built-in set, a plug-in's set or a file, in order; with `limit`, only the first `limit`.

    The first 16 MB of a file are checked whatever the limit. Beyond them, only the chosen problems are read, and their
    tests are kept on disk.

    Args:
        since, until: only problems of contests from and up to this day (``2025-01-31``) or month (``2025-01``).
        shuffle: the seed of a random order, in which the limit then applies.
        only: keep only the problems with these ids, before the limit applies (`ProblemSet.only`).
        key: the file's key for each field, such as ``{"tests": "c_test"}``.
        is_preview: whether stand-ins will do for problems that take a large download (`ProblemSet.download`).

    Raises:
        ProblemFileError: the set or file does not exist, or has an error. The message is one line,
            ``FILE:LINE: what is wrong; what to do``.
    """
    from halo_forge.problems.registry import load  # pydantic is slow to import, and --help does not need it
    from halo_forge.problems.task_edits import with_edits

    keys = key if isinstance(key, Keys) else Keys.of(key)
    selection = replace(Selection.of(limit, since, until, shuffle), is_preview=is_preview, keys=keys)
    return with_edits(load_selected(partial(load, name_or_path), selection, only))


def problem_set_names() -> list[str]:
    """The names of the built-in sets, followed by those of plug-ins."""
    from halo_forge.problems.registry import names

    return names()
