"""Finds the run that wrote a file of samples, so that judging them again keeps what it knew about its answers."""

from __future__ import annotations

import contextlib
import os
import re
from dataclasses import dataclass, field
from pathlib import Path

from halo_forge.models.messages import as_object, as_objects
from halo_forge.results.token_limits import MAX_TOKENS_GIVEN
from halo_forge.store.ownership import read_document
from halo_forge.types import Caveat, JSONObject

_SAMPLES_OF_RUN = re.compile(r"(?P<run>.*)\.samples\.jsonl(?P<backup>(\.old-\d+)?)(\.gz)?")
_RESULT_SUFFIXES = (".pending.jsonl", ".json", "")  # the latest first; a result such as v1.5 has no .json
_ABOUT_ANSWERS = ("sampling", MAX_TOKENS_GIVEN)
_ABOUT_MODEL = ("learned", "adapter_unused", "weights_changed")  # the kinds of caveat that the samples do not show


@dataclass(frozen=True, slots=True)
class SampleOrigin:
    """What the files beside the samples say. All is empty for the samples of another tool.

    Attributes:
        settings: those that decided the answers, as a result shows them.
        identity: see `halo_forge.runs.identity`.
    """

    model: JSONObject = field(default_factory=dict)
    settings: JSONObject = field(default_factory=dict)
    caveats: tuple[Caveat, ...] = ()
    identity: JSONObject = field(default_factory=dict)


def origin_of(samples: str) -> SampleOrigin:
    """The run whose files are beside `samples`, or beside the file that it links to."""
    for parts in filter(None, map(_SAMPLES_OF_RUN.fullmatch, (samples, os.path.realpath(samples)))):
        identity, *results = (_read(parts["run"] + end + parts["backup"]) for end in (".run.json", *_RESULT_SUFFIXES))
        for result in (*results, {"run": identity}):
            run = as_object(result.get("run"))
            if isinstance(as_object(run.get("model")).get("name"), str):
                settings = {key: run[key] for key in _ABOUT_ANSWERS if key in run}
                return SampleOrigin(run["model"], settings, _caveats_about_model(result), identity)
    return SampleOrigin()


def _caveats_about_model(result: JSONObject) -> tuple[Caveat, ...]:
    kept = (caveat for caveat in as_objects(result.get("caveats")) if caveat.get("kind") in _ABOUT_MODEL)
    return tuple(
        Caveat(one["kind"], str(one.get("what")), one.get("advice") or "", one.get("problems")) for one in kept
    )


def _read(path: str) -> JSONObject:
    with contextlib.suppress(OSError, ValueError):
        return as_object(read_document(Path(path)))
    return {}
