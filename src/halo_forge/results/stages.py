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
    """The results with the stages sorted among their own places. All other results stay where they are."""
    numbers = stage_numbers(results)
    stages = iter(sorted((number, place) for place, number in enumerate(numbers) if number is not None))
    return [
        result if number is None else results[next(stages)[1]] for result, number in zip(results, numbers, strict=True)
    ]


def _by_record(results: Sequence[Result]) -> list[int | None]:
    histories = [_history(result) for result in results]
    longest = max(histories, key=len, default=[])
    return [longest.index(own[-1]) if own and own[-1] in longest else None for own in histories]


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
    return [of_file if of_model is None else of_model for of_model, of_file in zip(by_model, by_file, strict=True)]


def _numbered(paths: Sequence[str]) -> list[int | None]:
    """0 for a path that ends in ``sft``, and N for ``cycle_N``, unless the cycles are those of several runs."""
    found = [_TRAINED.search(path) for path in paths]
    if len({match["run"] for match in found if match is not None and match["cycle"]}) > 1:
        return [None] * len(paths)
    return [None if match is None else int(match["cycle"] or 0) for match in found]
