"""Loads a release of LiveCodeBench from only those files that the chosen dates need.

The files take 4.5 GB. They are pinned, so ``data/livecodebench-days.json`` can say how many problems of each day each
one has. `halo_forge.problems.sets.livecodebench` reads their records.
"""

from __future__ import annotations

import functools
import itertools
import json
import random
import string
from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import date
from importlib import resources

from halo_forge._util.readers.files import Record, Source
from halo_forge.advice import say, say_all
from halo_forge.problems.base import ProblemSet, build_set
from halo_forge.problems.selection import Selection
from halo_forge.problems.sets import livecodebench
from halo_forge.problems.sets.benchmarks import BENCHMARKS, UPDATES
from halo_forge.problems.storage.hub import HubSet
from halo_forge.types.plan import Download

NAME = "livecodebench"
_MEAN_QUESTION_CHARS = 1400


def load(name: str, source: Source, selection: Selection) -> ProblemSet:
    """The chosen problems of ``livecodebench:…``. A preview has stand-ins for them if a file is not cached."""
    release = BENCHMARKS[name]
    needed, wider = _needed_files(release, selection), _wider_release(name, selection)
    if not needed:
        days = _days_of(release.files)
        advice = "" if wider is None else "; " + wider
        raise source.invalid(f"no problem is within these dates; the set goes from {min(days)} to {max(days)}" + advice)

    download = _download(release, needed, selection) if selection.is_preview else None
    records = _records(release, needed, source, selection) if download is None else _stand_ins(needed, selection)
    problems = build_set(name.replace(":", "-"), release.repository, records, livecodebench.FORMAT, source, selection)
    notes = problems.notes if wider is None else (*problems.notes, wider)
    is_part = len(problems.problems) < _count(needed, selection)
    dates = {} if download is not None and is_part else problems.dates  # the order within a file is not known
    return replace(problems, revision=release.revision, notes=notes, download=download, dates=dates)


@functools.cache
def _calendar() -> dict[str, list[date]]:
    """For each file, the day of each of its problems."""
    counts = json.loads((resources.files("halo_forge.problems") / "data/livecodebench-days.json").read_bytes())
    return {
        file: [date.fromisoformat(day) for day, n in days.items() for _ in range(n)] for file, days in counts.items()
    }


def _days_of(files: Iterable[str]) -> list[date]:
    return [day for file in files for day in _calendar()[file]]


def _count(files: Iterable[str], selection: Selection) -> int:
    return sum(map(selection.covers, _days_of(files)))


def _needed_files(release: HubSet, selection: Selection) -> list[str]:
    return [file for file in release.files if _count([file], selection)]


def _wider_release(name: str, selection: Selection) -> str | None:
    """A line with the options for the whole period, if the dates reach beyond the files of `name`."""
    own, every = BENCHMARKS[name].files, list(_calendar())
    first, last = every.index(own[0]), every.index(own[-1]) + 1
    count = _count(own, selection)
    lacks_earlier = (selection.since or not count) and _count(every[:first], selection)
    lacks_later = (selection.until or not count) and _count(every[last:], selection)
    if not (lacks_earlier or lacks_later):
        return None

    number = last if lacks_earlier else len(every)  # a card's "v5" means the whole fifth release, and no later one
    dates = {"since": selection.since, "until": selection.until}
    options = say_all(" ", (say(f"[[--{option} {day}]]") for option, day in dates.items() if day is not None))
    counts = (
        f"{name} has {count} problems of these dates, and release_v{number} has {_count(every[:number], selection)}"
    )
    unless = f"unless your card says v{last}" if count and not lacks_earlier else "for those"
    return say(f"{counts}; {unless}, give [[--prompts {NAME}:release_v{number}]] ", options)


def _records(release: HubSet, needed: list[str], source: Source, selection: Selection) -> Iterator[Record | None]:
    """The records, with ``None`` for each of a skipped file: ``--shuffle`` goes by a record's position."""
    for is_needed, files in itertools.groupby(release.files, needed.__contains__):
        if is_needed:
            yield from replace(release, files=tuple(files)).records(source.columns, reads_all=selection.reads_all)
        else:
            yield from (None for _ in _days_of(files))


def _download(release: HubSet, needed: list[str], selection: Selection) -> Download | None:
    from huggingface_hub.constants import HF_HUB_CACHE

    if selection.limit is not None and selection.shuffle is None:  # reading stops at the limit
        needed = [file for number, file in enumerate(needed) if _count(needed[:number], selection) < selection.limit]
    missing = {file: size_mb for file, _, size_mb in UPDATES if file in needed and release.cached_path(file) is None}
    what = f"{', '.join(missing)} of data set {release.repository}"
    return Download(what, int(1e6 * sum(missing.values())), HF_HUB_CACHE) if missing else None


def _stand_ins(needed: list[str], selection: Selection) -> Iterator[Record]:
    """Records with the real dates and a question of the mean length, which is all that a plan needs."""
    named = ((f"{file}-{number}", day) for file in needed for number, day in enumerate(_calendar()[file]))
    days = {name: day for name, day in named if selection.covers(day)}
    for number, (name, day) in enumerate(
        zip(sorted(selection.needed or ()) or days, itertools.cycle(days.values())), 1
    ):
        # A training would take questions that differ only in their numbers for variants of one problem.
        text = "".join(random.Random(name).choices(f"{string.ascii_lowercase} ", k=_MEAN_QUESTION_CHARS))
        question = {"question_id": name, "question_content": text, "contest_date": str(day)}
        yield Record(number, question | {"public_test_cases": [{"input": "", "output": "?"}]})
