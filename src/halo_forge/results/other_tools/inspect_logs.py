"""Reads Inspect's logs through Inspect, because Python's `zipfile` lacks their compression. An epoch is a trial."""

from __future__ import annotations

import hashlib
import json
import math
import os
import re
from contextlib import suppress
from pathlib import Path
from statistics import fmean
from typing import Any

from halo_forge.errors import ResultFileError, pip_install, quote_path
from halo_forge.results.other_tools.trials import ImportedResult, Trial, result_of
from halo_forge.types import JSONObject

_JSON_HEAD = re.compile(rb'\s*\{\s*"version":\s*\d+,\s*"status":\s*"\w+",\s*"eval":')
_SAMPLE_LIMITS = ("token_limit", "message_limit", "turn_limit", "time_limit", "working_limit", "cost_limit")
_REPLY_LIMITS = ("max_tokens", "reasoning_tokens")
_EXCEPTION = re.compile(r"[\w.]+(?=\()")  # Inspect stores its repr


def is_log(path: Path) -> bool:
    if path.suffix == ".json" and os.path.isfile(path):
        with suppress(OSError), path.open("rb") as file:
            return _JSON_HEAD.match(file.read(200)) is not None
    return path.suffix == ".eval" and os.path.isfile(path)


def read_log(path: str) -> ImportedResult:
    """The result of a log's first scorer. Raises `ResultFileError`."""
    try:
        from inspect_ai.log import read_eval_log, read_eval_log_sample_summaries
    except ImportError:
        advice = f"run: {pip_install('halo-forge[inspect]')}"
        raise ResultFileError(f"{quote_path(path)}: reading this log needs Inspect; {advice}") from None
    try:
        log = read_eval_log(os.path.abspath(path), header_only=True)
        samples = read_eval_log_sample_summaries(os.path.abspath(path))
    except Exception as error:  # each of its formats has other errors, whose texts may quote the log
        raise ResultFileError(f"{quote_path(path)}: Inspect cannot read it ({type(error).__name__})") from None

    scorer = next(iter(max((sample.scores or {} for sample in samples), key=len, default=())), None)
    if scorer is None:
        raise ResultFileError(f"{quote_path(path)} has no scored sample; let its run finish, or use inspect score")
    trials = [_trial(sample, scorer, path) for sample in sorted(samples, key=lambda sample: sample.epoch)]
    planned = len(log.eval.dataset.sample_ids or ()) * (log.eval.config.epochs or 1)
    run = {
        "model": {"name": quote_path(log.eval.model)},
        "problems": {"name": quote_path(log.eval.task)},
        "verifier": quote_path(scorer),
        "limits": _limits(log),
    }
    result = result_of(path, run, trials, max(0, planned - len(trials)))
    return result.model_copy(update={"own_score": _score_with_partial_credit(log, scorer, trials)})


def _limits(log: Any) -> JSONObject:
    """What may end a sample early. Results with different limits are not compared."""
    # The plan has the task's own settings, which take precedence over the model's.
    generation = log.eval.model_generate_config.merge(log.plan.config)
    return {
        **{name: getattr(log.eval.config, name, None) for name in _SAMPLE_LIMITS},
        **{name: getattr(generation, name, None) for name in _REPLY_LIMITS},
    }


def _score_with_partial_credit(log: Any, scorer: str, trials: list[Trial]) -> float | None:
    """The score that the log states, or else the mean that Inspect takes by default; ``None`` without such credit."""
    rewards = [trial.reward for trial in trials if trial.reward is not None]
    if all(reward in (0, 1) for reward in rewards):
        return None
    metrics: Any = next((one.metrics for one in (log.results.scores if log.results else ()) if one.name == scorer), {})
    stated = (float(metrics[name].value) for name in ("accuracy", "mean") if name in metrics)
    return next((value for value in stated if 0 <= value <= 1), fmean(rewards))  # other writers state percentages


def _trial(sample: Any, scorer: str, path: str) -> Trial:
    from inspect_ai.scorer import value_to_float

    score = (sample.scores or {}).get(scorer)
    if score is not None and not isinstance(score.value, str | int | float):
        raise ResultFileError(f"{quote_path(path)}: {scorer!r} gives several values; use a scorer that gives one")
    reward = math.nan if score is None else value_to_float()(score.value)
    if reward < 0 or reward > 1:
        raise ResultFileError(f"{quote_path(path)}: {scorer!r} gives {reward:g}; use a scorer that gives 0 to 1")

    # A log has no checksums, and its ids are often only positions. Messages have random ids, so only their texts count.
    prompt = sample.input if isinstance(sample.input, str) else [message.text for message in sample.input]
    named = _EXCEPTION.match(sample.error or "")
    limit = sample.limit and f"{quote_path(sample.limit)} limit"
    usages = sample.model_usage.values()
    return Trial(
        task=quote_path(str(sample.id).strip()),
        checksum=hashlib.sha256(json.dumps([prompt, sample.target]).encode()).hexdigest(),
        reward=None if math.isnan(reward) else reward,
        exception=named[0] if named else "unnamed" if sample.error else limit,
        tokens_out=sum(usage.output_tokens for usage in usages) if usages else None,
    )
