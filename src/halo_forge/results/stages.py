"""Recognises results of the stages of one training, such as a base model, its SFT model and the RAFT cycles after it.

A model that halo-forge has trained lists the ids of all its stages, and its results repeat that list. Models of version
1.0 and those of a server have no such list. They are recognised by the names ``sft`` and ``cycle_N``, of their
directories or else of their result files.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from halo_forge.results.schema import Result

_ID_LENGTH = 16
# Matches "models/sft", "raft/cycle_3_final" and "raft/cycle_2/adapter".
_TRAINED = re.compile(r"(?:(?:^|[/:])sft|^(?P<run>.*)cycle_(?P<cycle>\d+)(?:_final)?)(?:/final_model|/adapter)?/?$")


def stage_id(sha256: str) -> str:
    """The id of the stage whose weights have this hash."""
    return sha256[:_ID_LENGTH]


def stage_numbers(results: Sequence[Result]) -> list[int | None]:
    """Each result's place in the order of training; ``None`` if it is no stage.

    Only the longest training counts, and only if at least two of its stages are among the results.
    """
    for numbers in (_by_record(results), _by_name(results)):
        if len(set(numbers) - {None}) > 1:
            return numbers
    return [None] * len(results)


def in_training_order(results: Sequence[Result]) -> list[Result]:
    """The results with the stages of a training in their order. All other results keep their positions."""
    numbers = stage_numbers(results)
    stages = {position: number for position, number in enumerate(numbers) if number is not None}
    ordered = list(results)
    for target, source in zip(stages, sorted(stages, key=lambda position: stages[position]), strict=True):
        ordered[target] = results[source]
    return ordered


def _by_record(results: Sequence[Result]) -> list[int | None]:
    histories = [_history(result) for result in results]
    longest = max(histories, key=len, default=[])
    return [longest.index(ids[-1]) if ids and ids[-1] in longest else None for ids in histories]


def _history(result: Result) -> list[str]:
    stages, weights = result.setting("model", "stages"), result.setting("model", "sha256")
    if isinstance(stages, list):
        return list(map(str, stages))
    return [stage_id(weights)] if isinstance(weights, str) else []


def _by_name(results: Sequence[Result]) -> list[int | None]:
    if any(result.setting("model", "stages") for result in results):  # names must not contradict a record
        return []
    by_model = _numbered([str(result.setting("model", "source")) for result in results])
    by_file = _numbered([result.path.removesuffix(".json") for result in results])
    return [file if model is None else model for model, file in zip(by_model, by_file, strict=True)]


def _numbered(paths: Sequence[str]) -> list[int | None]:
    """0 for a path that ends in ``sft``, and N for ``cycle_N``, unless the cycles are those of several runs."""
    matches = [_TRAINED.search(path) for path in paths]
    if len({match["run"] for match in matches if match is not None and match["cycle"]}) > 1:
        return [None] * len(paths)
    return [None if match is None else int(match["cycle"] or 0) for match in matches]
