"""Reward functions for reinforcement learning, with the names and arguments that trainers expect (docs/rewards.md).

- TRL, and what is built on it: `code_reward`, `async_code_reward`
- verl: `compute_score`
- OpenRLHF: `reward_func`
- slime: `custom_rm`

The reward is 1.0 for a correct answer and 0.0 for another one, or the share of passed tests with ``partial_credit``.
An answer without a verdict has no reward. It is never 0, because that would train the model against an answer that may
be right. TRL leaves such an answer out. The other trainers cannot, so it is judged once more, and then raises.

All functions of a process share one `Judge`.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import threading
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any

from halo_forge.errors import JudgeError, UserError, quote
from halo_forge.judge import Judge
from halo_forge.judge.client import default_workers
from halo_forge.problems.jsonl import FORMAT, TEST_KEYS
from halo_forge.problems.tables import without_null
from halo_forge.types import JSONObject, Outcome, Verdict

_log = logging.getLogger(__name__)

Text = str | Sequence[Mapping[str, Any]]
"""A prompt or a completion: plain text, or the messages of a chat."""

MAX_MISSING = 0.05  # share of answers without a verdict, above which a warning says why
_ATTEMPTS = 2
_FOR_SAMPLING = frozenset({"stop", "temperature", "top_p", "max_tokens", "system_prompt", "prompt_is_code"})
_FOR_READERS = frozenset({"id", "prompt", "category", "concept", "difficulty", "solution"})
_KEYS = FORMAT.keys - _FOR_SAMPLING - _FOR_READERS  # other columns of a data set may use those names differently
_lock = threading.Lock()


def code_reward(
    prompts: Sequence[Text],
    completions: Sequence[Text],
    *,
    partial_credit: bool = False,
    log_metric: Callable[[str, float], None] | None = None,
    log_extra: Callable[[str, list[Any]], None] | None = None,
    **columns: Any,
) -> list[float | None]:
    """The rewards of a batch, for TRL's trainers.

    Args:
        partial_credit: reward the share of passed tests.
        log_metric, log_extra: passed by the trainer.
        columns: the data set's columns. Those named like keys of halo-forge's problem format say how to judge. A row
            without tests has no reward, so that a data set can also have tasks for other reward functions.
    """
    batch = _Batch.of(prompts, completions, columns)
    verdicts = _judge().batch(batch.answers, batch.problems)
    return batch.rewards(verdicts, partial_credit, log_metric, log_extra)


async def async_code_reward(
    prompts: Sequence[Text],
    completions: Sequence[Text],
    *,
    partial_credit: bool = False,
    log_metric: Callable[[str, float], None] | None = None,
    log_extra: Callable[[str, list[Any]], None] | None = None,
    **columns: Any,
) -> list[float | None]:
    """`code_reward`, judging while other asynchronous reward functions run."""
    batch = _Batch.of(prompts, completions, columns)
    verdicts = await _judge().abatch(batch.answers, batch.problems)
    return batch.rewards(verdicts, partial_credit, log_metric, log_extra)


def compute_score(
    data_source: str,
    solution_str: str,
    ground_truth: Any,
    extra_info: Mapping[str, Any] | None = None,
    *,
    partial_credit: bool = False,
    **unused: Any,
) -> float:
    """The reward of one answer, for verl.

    Args:
        ground_truth: Python tests, or the keys of halo-forge's problem format as an object or as JSON.
        extra_info: may have more of these keys.
    """
    problem = problem_of(ground_truth, extra_info)
    for _ in range(_ATTEMPTS):
        (verdict,) = _judge().batch([solution_str], [problem])
        if (score := _score(verdict, partial_credit)) is not None:
            return score
    raise _without_verdict(verdict)


def reward_func(
    queries: Sequence[str],
    prompts: Sequence[str],
    labels: Sequence[Any],
    *,
    partial_credit: bool = False,
    **unused: Any,
) -> dict[str, Any]:
    """The rewards of a batch, for OpenRLHF, which calls it with one answer at a time. Labels: see `compute_score`."""
    import torch

    answers = [answer_of(query, prompt) for query, prompt in zip(queries, prompts, strict=True)]
    scores = [
        compute_score("", answer, label, partial_credit=partial_credit)
        for answer, label in zip(answers, labels, strict=True)
    ]
    rewards = torch.tensor(scores)
    return {"rewards": rewards, "scores": rewards, "extra_logs": {}}


async def custom_rm(args: Any, sample: Any, *, partial_credit: bool = False, **unused: Any) -> float | list[float]:
    """The reward of a sample, or the rewards of a list of samples, for slime.

    A sample's label is like `compute_score`'s ``ground_truth``, and its metadata like ``extra_info``.
    """
    if isinstance(sample, list):
        return list(await asyncio.gather(*(_sample_reward(one, partial_credit) for one in sample)))
    return await _sample_reward(sample, partial_credit)


async def _sample_reward(sample: Any, partial_credit: bool) -> float:
    problem = problem_of(sample.label, sample.metadata)
    for _ in range(_ATTEMPTS):
        (verdict,) = await _judge().abatch([sample.response], [problem])
        if (score := _score(verdict, partial_credit)) is not None:
            return score
    raise _without_verdict(verdict)


@dataclass(frozen=True, slots=True)
class _Batch:
    """The rows of a batch that have tests.

    Attributes:
        size: number of all rows.
        rows: positions of those with tests, in the order of `answers` and `problems`.
    """

    size: int
    rows: list[int]
    answers: list[str]
    problems: list[JSONObject]

    @classmethod
    def of(cls, prompts: Sequence[Text], completions: Sequence[Text], columns: Mapping[str, Any]) -> _Batch:
        if not columns.keys() & set(TEST_KEYS):
            raise _no_tests("the data set has no column", columns)
        batch = cls(len(completions), [], [], [])
        for row, (prompt, completion) in enumerate(zip(prompts, completions, strict=True)):
            fields = {key: columns[key][row] for key in columns.keys() & _KEYS}
            if all(fields.get(key) is None for key in TEST_KEYS):
                continue
            continues = "prompt_is_code" in columns and columns["prompt_is_code"][row] and isinstance(prompt, str)
            batch.rows.append(row)
            batch.answers.append(f"{prompt if continues else ''}{_answer(completion)}")
            batch.problems.append(without_null(fields))
        return batch

    def rewards(
        self,
        verdicts: Sequence[Verdict],
        partial_credit: bool,
        log_metric: Callable[[str, float], None] | None,
        log_extra: Callable[[str, list[Any]], None] | None,
    ) -> list[float | None]:
        """The reward of each row, and what the trainer logs about them."""
        by_row = dict(zip(self.rows, verdicts, strict=True))
        counts = Counter(verdict.outcome for verdict in verdicts)
        if counts[Outcome.JUDGE_ERROR] > MAX_MISSING * len(verdicts):
            why = next(verdict.detail for verdict in verdicts if verdict.score is None)
            _log.warning("%d of %d answers have no verdict: %s", counts[Outcome.JUDGE_ERROR], len(verdicts), why)
        if log_metric is not None and verdicts:
            for outcome in Outcome:
                log_metric(f"judge/{outcome}", counts[outcome] / len(verdicts))
        if log_extra is not None:
            log_extra("outcome", [by_row[row].outcome.value if row in by_row else None for row in range(self.size)])
        return [_score(by_row[row], partial_credit) if row in by_row else None for row in range(self.size)]


def _workers() -> int:
    """How many answers this process judges at the same time."""
    given = os.environ.get("HALO_FORGE_WORKERS")
    if given is None:
        ranks = int(os.environ.get("LOCAL_WORLD_SIZE", "1"))  # torchrun and accelerate start as many such processes
        return max(1, default_workers() // ranks)
    if not given.isdecimal() or int(given) == 0:
        raise UserError(f"HALO_FORGE_WORKERS is {quote(given)}; set it to a number of answers, such as 8")
    return int(given)


@cache
def _opened() -> Judge:
    return Judge(_workers(), python=os.environ.get("HALO_FORGE_PYTHON"))


def _judge() -> Judge:
    """The judge of this process."""
    with _lock:
        return _opened()


def answer_of(query: str, prompt: str) -> str:
    """What follows the prompt in a query of OpenRLHF. A special token may stand before the prompt."""
    return query.partition(prompt)[2] if prompt and prompt in query else query


def problem_of(truth: Any, more: Mapping[str, Any] | None = None) -> JSONObject:
    """How to judge an answer, for trainers whose data sets have no columns of their own."""
    if isinstance(truth, str) and truth.lstrip().startswith("{"):
        try:
            truth = json.loads(truth)
        except ValueError as fault:
            raise UserError(f"the ground truth begins with '{{' but is not JSON: {fault}; correct it") from None
    given = {**(more or {}), **(truth if isinstance(truth, Mapping) else {"tests": truth})}
    fields: JSONObject = without_null({key: given[key] for key in given.keys() & _KEYS})
    if not fields.keys() & set(TEST_KEYS):
        raise _no_tests("the ground truth has no key", given)
    return fields


def _no_tests(what: str, given: Mapping[str, Any]) -> UserError:
    """Without tests an answer would only have to compile, and a misspelt name would reward nearly everything."""
    names = ", ".join(map(quote, sorted(given)))
    return UserError(f"{what} {' or '.join(map(repr, TEST_KEYS))}, only {names or 'none'}; add one")


def _answer(completion: Text) -> str:
    """The text of a completion; in a chat, what the model says last."""
    if isinstance(completion, str):
        return completion
    last = completion[-1] if completion else {}
    content = last.get("content") if last.get("role", "assistant") == "assistant" else None  # it may end with a tool
    if isinstance(content, str):
        return content
    return "".join(part.get("text") or "" for part in content or ())


def _score(verdict: Verdict, partial_credit: bool) -> float | None:
    return verdict.partial_score if partial_credit else verdict.score


def _without_verdict(verdict: Verdict) -> JudgeError:
    _log.warning("an answer has no verdict: %s", verdict.detail)  # OpenRLHF hides exceptions
    return JudgeError(f"no verdict, and so no reward: {verdict.detail}")
