"""Compares the identity of the run on disk with the identity of the run that was requested.

An identity is a JSON object with every setting that determines the run's samples. Numbers are compared by value (1
equals 1.0), everything else as JSON. Callers that know what the settings mean can pass a `Reconcile` with other rules.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from halo_forge._util.truncate import excerpt
from halo_forge.advice import say, say_all
from halo_forge.errors import StoreError
from halo_forge.host import shell_quote
from halo_forge.store.files import RunFiles, has_content, store_errors
from halo_forge.store.lines import Times, decode_line
from halo_forge.store.record import RunRecord
from halo_forge.store.running import UnfinishedAnswers
from halo_forge.types import JSONObject

_MAX_DIFFERENCES_SHOWN = 12
_MAX_VALUE_CHARS = 80
_EMPTY_RESULT_START = b'{\n  "total": 0,'
_ABSENT = object()

type Reconcile = Callable[[RunFiles, JSONObject, JSONObject], JSONObject]
"""Called as ``(files, stored, requested)``; returns the run's new identity, or raises `StoreError` if runs differ."""


def resumed_identity(files: RunFiles, requested: JSONObject, reconcile: Reconcile) -> JSONObject | None:
    """The identity under which the run in `files` continues; ``None`` if there is no run yet.

    Raises `StoreError` if `files` hold a run with other settings, or files without an identity.
    """
    stored = read_identity(files)
    if stored is not None:
        return reconcile(files, stored, requested)
    if paths := files_with_work(files):
        raise StoreError(
            f"{paths[0]} is a file of an unknown run ({files.run.name} is missing or empty); "
            "keep it aside with [[--fresh]], or choose another [[--output]]"
        )
    return None


def files_with_work(files: RunFiles) -> list[Path]:
    """The files that hold a run's work; none if it ended before its first sample, such as on a refused option."""
    texts = (files.samples, files.generated, files.steps, files.cut, files.shelf)
    paths = filter(has_content, (*texts, files.result, files.trackers))
    running = [files.running] if UnfinishedAnswers.read(files.running).kept else []
    return [path for path in paths if path != files.result or not _counts_nothing(path)] + running


def _counts_nothing(result: Path) -> bool:
    with result.open("rb") as file:
        return file.read(len(_EMPTY_RESULT_START)) == _EMPTY_RESULT_START


def earlier_times(run: RunRecord) -> list[Times]:
    """The times that samples took before they were continued. They count for the run, but no sample records them."""
    return [Times(**times) for times in run.earlier_times]


def with_earlier_times(run: RunRecord, times: Iterable[Times]) -> RunRecord:
    return replace(run, earlier_times=tuple(map(asdict, times)))


def require_equal(files: RunFiles, stored: JSONObject, requested: JSONObject) -> JSONObject:
    """Return the `stored` settings of a run if they equal the `requested` ones; otherwise raise an error."""
    if changes := differences(stored, requested):
        raise different_run(files, changes)
    return stored


def different_run(files: RunFiles, changes: list[str], free_output: Path | None = None) -> StoreError:
    """The error that lists how the run on disk differs from the requested one."""
    example = "" if free_output is None else say(f", such as [[--output {shell_quote(str(free_output))}]]")
    return StoreError(
        f"{files.run} belongs to a run with other settings (",
        join_differences(changes),
        "); start over with [[--fresh]], which keeps a backup of the stored run, or choose another [[--output]]",
        example,
    )


def join_differences(changes: Sequence[str], limit: int = _MAX_DIFFERENCES_SHOWN) -> str:
    """Differences joined for a message. Only the first ones are shown if there are many."""
    shown = list(changes[:limit])
    if len(changes) > len(shown):
        shown.append(f"and {len(changes) - len(shown)} more")
    return say_all("; ", shown)


def differences(stored: Mapping[str, Any], requested: Mapping[str, Any]) -> list[str]:
    """One text for each setting that differs between two identities, both as read from JSON.

    For example ``temperature: 0.7 there, 0.2 now``. The names of nested settings are joined by dots.
    """
    changes = []
    for name in {**stored, **requested}:
        values = stored.get(name, _ABSENT), requested.get(name, _ABSENT)
        old, new = (dict[str, Any]() if value in (None, _ABSENT) else value for value in values)
        if isinstance(old, dict) and isinstance(new, dict) and (old or new):
            changes += [f"{name}.{change}" for change in differences(old, new)]
        elif not _json_equal(*values):
            texts = list(map(_show, values))
            there, now = (excerpt(text, _MAX_VALUE_CHARS, texts) for text in texts)
            changes.append(f"{name}: {there} there, {now} now")
    return changes


def read_identity(files: RunFiles) -> JSONObject | None:
    """The stored identity; ``None`` if the file is missing or empty (only a lock). Raises `StoreError` if damaged."""
    try:
        raw = files.run.read_bytes()
    except FileNotFoundError:
        return None
    if not raw:
        return None
    with suppress(ValueError):
        return decode_line(raw)
    raise StoreError(
        f"{files.run} is damaged or not a run's file; "
        "move it and start over with [[--fresh]], or choose another [[--output]]"
    )


def _show(value: Any) -> str:
    text = "absent" if value is _ABSENT else json.dumps(value, ensure_ascii=False)
    return "".join(char if char.isprintable() else json.dumps(char)[1:-1] for char in text)


def _json_equal(a: Any, b: Any) -> bool:
    if isinstance(a, bool) or isinstance(b, bool):  # in Python, True == 1
        return a is b
    if isinstance(a, list) and isinstance(b, list):
        return len(a) == len(b) and all(map(_json_equal, a, b))
    if isinstance(a, dict) and isinstance(b, dict):
        return not differences(a, b)
    return bool(a == b)


def stored_record(files: RunFiles) -> RunRecord:
    """The record of the stored run; empty if there is none. Raises `StoreError` if it is damaged."""
    return RunRecord.of(read_identity(files))


def started_run(files: RunFiles) -> RunRecord:
    """Like `stored_record`, but also empty if the run ended before its first sample."""
    with store_errors(files.result):
        stored = stored_record(files)
        return stored if stored and files_with_work(files) else RunRecord()
