"""Finds the run that wrote a file of samples, so that judging them again keeps what it knew about its answers."""

from __future__ import annotations

import contextlib
import os
import re
from dataclasses import dataclass, field, replace
from pathlib import Path

from halo_forge.models.messages import as_object, as_objects
from halo_forge.store.ownership import read_document
from halo_forge.store.record import ProblemsRecord, RunRecord
from halo_forge.types import Caveat, JSONObject
from halo_forge.types.caveat_kinds import caveat_kind

_SAMPLES_OF_RUN = re.compile(r"(?P<run>.*)\.samples\.jsonl(?P<backup>(\.old-\d+)?)(\.gz)?")
_RESULT_SUFFIXES = (".pending.jsonl", ".json", "")  # the latest first; a result such as v1.5 has no .json


@dataclass(frozen=True, slots=True)
class SampleOrigin:
    """What the files beside the samples say. All is empty for the samples of another tool.

    Attributes:
        run: its settings, as its result shows them.
        problems: the hashes that it has stored.
    """

    run: RunRecord = field(default_factory=RunRecord)
    problems: ProblemsRecord = field(default_factory=ProblemsRecord)
    caveats: tuple[Caveat, ...] = ()

    def added_to(self, settings: RunRecord) -> RunRecord:
        """`settings` with those that decided the answers."""
        return replace(
            settings,
            sampling=self.run.sampling,
            max_tokens_given=self.run.max_tokens_given,
            max_tokens_origin=self.run.max_tokens_origin,
        )


def origin_of(samples: str) -> SampleOrigin:
    """The run whose files are beside `samples`, or beside the file that it links to."""
    for parts in filter(None, map(_SAMPLES_OF_RUN.fullmatch, (samples, os.path.realpath(samples)))):
        identity, *results = (_read(parts["run"] + end + parts["backup"]) for end in (".run.json", *_RESULT_SUFFIXES))
        for result in (*results, {"run": identity}):
            run = RunRecord.of_result(result)
            if run.model.name is not None:
                return SampleOrigin(run, RunRecord.of(identity).problems, _caveats_about_model(result))
    return SampleOrigin()


def _caveats_about_model(result: JSONObject) -> tuple[Caveat, ...]:
    kept = (one for one in as_objects(result.get("caveats")) if caveat_kind(str(one.get("kind"))).is_about_model)
    return tuple(map(_caveat, kept))


def _caveat(stored: JSONObject) -> Caveat:
    what, advice = str(stored.get("what")), stored.get("advice") or ""
    return Caveat(stored["kind"], what, advice, stored.get("problems"), example=stored.get("example"))


def _read(path: str) -> JSONObject:
    with contextlib.suppress(OSError, ValueError):
        return as_object(read_document(Path(path)))
    return {}
