"""Recognises results of the stages of one training, such as a base model, its SFT model and the RAFT cycles after it.

A model that halo-forge has trained lists the ids of all its stages, and its results copy that list. Models without
such a list, such as those behind a server, are recognised by the names ``sft`` and ``cycle_N`` in the model's path, or
else in the path of the result file. So are another trainer's ``checkpoint-N``, and their ``base``.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import PurePath

from halo_forge.results.schema import Result
from halo_forge.types import problem

BASE = "base"  # the name of the result of the model that another trainer's checkpoints started from
_ID_LENGTH = 16
_RUN = r"^(?P<run>.*)(?<![A-Za-z])"  # the path before a stage's name, which starts a word: "lifecycle_1" is no stage
_CHECKPOINT_PATH = re.compile(rf"{_RUN}checkpoint-(?P<number>\d+)/?$")
# Matches "models/sft", "raft/cycle_3_final" and "raft/cycle_2/adapter".
_STAGE_PATH = re.compile(rf"(?:(?:^|[/:])sft|{_RUN}cycle_(?P<number>\d+)(?:_final)?)(?:/final_model|/adapter)?/?$")


def stage_id(sha256: str) -> str:
    """The id of the stage whose weights have this hash."""
    return sha256[:_ID_LENGTH]


def stage_numbers(results: Sequence[Result], *, named: int = 0) -> list[int | None]:
    """Each result's position in the order of training; ``None`` if it is not a stage.

    Only one training counts, and only if the results have at least two of its stages. It is the one with the most
    stages among the first `named` results, and in a tie among all results. Checkpoints lose a second tie, because any
    `BASE` counts as theirs.
    """
    trainings = (*_numbers_from_stage_ids(results), _numbers_from_names(results), _numbers_from_steps(results))
    chosen = max(trainings, key=lambda numbers: (len(set(numbers[:named]) - {None}), len(set(numbers) - {None})))
    return chosen if len(set(chosen) - {None}) > 1 else [None] * len(results)


def is_greedy(result: Result) -> bool:
    run = result.run_record
    is_applied = "temperature" not in (run.model.omitted_settings or ())
    return problem.is_greedy(run.sampling.temperature if is_applied else None, run.sampling.top_k)


def is_decision(results: Sequence[Result]) -> bool:
    """Whether these are only baselines and candidates of `benchmark decide`."""
    return {result.run_record.looks.role for result in results} == {"baseline", "candidate"}


def in_training_order(results: Sequence[Result]) -> list[Result]:
    """The results with the stages of a training in their order. All other results keep their positions."""
    baselines = {result.model for result in results if result.run_record.looks.role == "baseline"}
    if is_decision(results) and len(baselines) == 1:  # the user chose it
        return list(results)
    numbers = stage_numbers(results)
    stages = sorted((number, position) for position, number in enumerate(numbers) if number is not None)
    in_order = (results[position] for _, position in stages)
    return [result if number is None else next(in_order) for result, number in zip(results, numbers, strict=True)]


def _model_path(result: Result) -> str:
    """The model's path, or its name on a server. The address is left out, as each stage may have its own server."""
    return re.sub(r".*://.*#", "", result.run_record.model.source or "")


def _file_path(result: Result) -> str:
    return result.path.removesuffix(".json")


def _link_target(result: Result) -> str:
    """A folder's result is read once, and perhaps through a link such as ``best.json``."""
    return os.path.realpath(result.path).removesuffix(".json")


def _is_base(result: Result) -> bool:
    paths = (_model_path(result), _file_path(result), _link_target(result))
    return BASE in (result.name, result.model, *(PurePath(path).name for path in paths))


def _numbers_from_steps(results: Sequence[Result]) -> list[int | None]:
    """N for ``checkpoint-N``, and -1 for `BASE`, whose model may be a checkpoint of another run."""
    steps = _numbers_from_paths(results, _CHECKPOINT_PATH, skip=_is_base)
    return [-1 if _is_base(result) else step for result, step in zip(results, steps, strict=True)]


def _numbers_from_stage_ids(results: Sequence[Result]) -> Iterator[list[int | None]]:
    """The numbers in each training that a result records, with the longest training first."""
    histories = [_stage_ids(result) for result in results]  # each ends with the result's own stage
    for training in sorted(histories, key=len, reverse=True):
        yield [training.index(ids[-1]) if ids and ids[-1] in training else None for ids in histories]


def _stage_ids(result: Result) -> list[str]:
    model = result.run_record.model
    if model.stages:
        return list(model.stages)
    return [] if model.sha256 is None else [stage_id(model.sha256)]


def _numbers_from_names(results: Sequence[Result]) -> list[int | None]:
    """0 for ``sft`` and N for ``cycle_N``, for the models that have no recorded stage ids."""
    return _numbers_from_paths(results, _STAGE_PATH, skip=lambda result: bool(result.run_record.model.stages))


def _numbers_from_paths(
    results: Sequence[Result], pattern: re.Pattern[str], skip: Callable[[Result], bool]
) -> list[int | None]:
    """The number in each model's path, or else in its result file's. Paths that name several runs give none."""

    def numbers(path_of: Callable[[Result], str]) -> list[int | None]:
        matches = [None if skip(result) else pattern.search(path_of(result)) for result in results]
        runs = {  # each benchmark may have its own folder of results
            (result.run_record.problems.hash, os.path.abspath(os.path.expanduser(match["run"])))
            for result, match in zip(results, matches, strict=True)
            if match and match["number"]
        }
        if len(dict(runs)) < len(runs):  # a benchmark has several runs
            return [None] * len(results)
        return [None if match is None else int(match["number"] or 0) for match in matches]

    by_each_path = zip(*map(numbers, (_model_path, _file_path, _link_target)), strict=True)
    return [next((number for number in found if number is not None), None) for found in by_each_path]
