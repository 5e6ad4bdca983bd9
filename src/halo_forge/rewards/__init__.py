"""Reward functions for RL, with the names and arguments that trainers expect (docs/reference/rewards.md).

- TRL, and what is built on it: `code_reward`, `async_code_reward`
- verl: `compute_score`
- OpenRLHF: `reward_func`
- slime: `custom_rm`

The reward is 1.0 for a correct answer and 0.0 for another one. Each function also takes the keywords of
`RewardSettings`. An answer without a verdict has no reward. It is not 0, because that would train the model against an
answer that may be right. TRL accepts ``None`` as its reward. The other trainers do not, so such an answer is judged
once more, and an error is raised if it still has no verdict. A pass that two processes do not confirm raises no error.

All functions of a process share one `Judge`.
"""

from __future__ import annotations

import asyncio
import logging
import os
import threading
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any

from halo_forge.answers.extract.completions import is_chat_answer, trim_completion
from halo_forge.errors import JudgeError, UserError, quote
from halo_forge.judge.client import default_workers
from halo_forge.judge.interface import Judge
from halo_forge.problems.jsonl import FORMAT, TEST_KEYS
from halo_forge.problems.rows import JUDGING_KEYS, TEST_COLUMNS, has_tests, reference_of, row_of
from halo_forge.rewards.episodes import Text, answer_and_problem
from halo_forge.rewards.opened_thinking import with_opened_thinking
from halo_forge.rewards.queries import answer_of
from halo_forge.rewards.row_warnings import RowWarnings
from halo_forge.rewards.settings import RewardSettings
from halo_forge.rewards.vacuous_rows import VacuousRows
from halo_forge.types import JSONObject, Outcome, Problem, Verdict
from halo_forge.verifiers.python.suites import is_unconfirmed

OFFERED = "episodes settings"

__all__ = ["answer_of", "async_code_reward", "code_reward", "compute_score", "custom_rm", "problem_of", "reward_func"]

_log = logging.getLogger(__name__)

_MAX_UNJUDGED_SHARE = 0.05  # share of answers without a verdict, above which a warning says why
# Columns that do not make the problem. They are dropped, because a data set may use these names for something else.
_IGNORED_COLUMNS = (FORMAT.keys - JUDGING_KEYS) | {"completion_ids", "environments"}
_DROPPED_IF_EMPTY = set(TEST_KEYS) - {"expected_output"}
_VERL_CODE_SOURCES = ("apps", "codecontests", "codeforces", "taco")  # verl would run these without a sandbox
_judge_lock = threading.Lock()
_row_warnings = RowWarnings()
_vacuous_rows = VacuousRows()


def code_reward(
    prompts: Sequence[Text],
    completions: Sequence[Text],
    *,
    log_metric: Callable[[str, float], None] | None = None,
    log_extra: Callable[[str, list[Any]], None] | None = None,
    **keywords: Any,
) -> list[float | None]:
    """The rewards of a batch, for TRL's trainers.

    Args:
        log_metric, log_extra: passed by the trainer.
        keywords: the data set's columns, such as ``tests``, and `RewardSettings`. A row without tests gets ``None``,
            so that a data set can also have tasks for other reward functions.
    """
    batch = _Batch.from_columns(prompts, completions, keywords)
    batch.judge_all()
    return batch.log_and_get_rewards(log_metric, log_extra)


async def async_code_reward(
    prompts: Sequence[Text],
    completions: Sequence[Text],
    *,
    log_metric: Callable[[str, float], None] | None = None,
    log_extra: Callable[[str, list[Any]], None] | None = None,
    **keywords: Any,
) -> list[float | None]:
    """The asynchronous version of `code_reward`, which lets other reward functions run while it judges."""
    batch = _Batch.from_columns(prompts, completions, keywords)
    await batch.ajudge_all()
    return batch.log_and_get_rewards(log_metric, log_extra)


def compute_score(
    data_source: str | None = None,
    solution_str: Text = "",
    ground_truth: Any = None,
    extra_info: Mapping[str, Any] | None = None,
    *,
    data_sources: Sequence[str] | None = None,
    solution_strs: Sequence[Text] | None = None,
    ground_truths: Sequence[Any] = (),
    extra_infos: Sequence[Mapping[str, Any] | None] | None = None,
    **keywords: Any,
) -> Any:
    """The reward of one answer, for verl. Its batch reward manager passes the plural arguments and gets a list.

    Rows that are not code problems, such as maths, get the reward of verl's own scorer.

    Args:
        ground_truth: the tests in the format of a published data set, or a problem's fields as a dict or as JSON.
        extra_info: further fields of the problem.
    """
    settings = RewardSettings.of(keywords)
    if solution_strs is None:
        return _verl_rewards([data_source], [solution_str], [ground_truth], [extra_info], settings)[0]
    all_none = [None] * len(solution_strs)
    sources = all_none if data_sources is None else data_sources
    extras = all_none if extra_infos is None else extra_infos
    return _verl_rewards(sources, solution_strs, ground_truths, extras, settings)


def reward_func(queries: Sequence[str], prompts: Sequence[str], labels: Sequence[Any], **keywords: Any) -> JSONObject:
    """The rewards of a batch, for OpenRLHF. A label is like `compute_score`'s ``ground_truth``."""
    import torch

    answers = [answer_of(query, prompt) for query, prompt in zip(queries, prompts, strict=True)]
    try:
        batch = _Batch.from_labels(answers, [(label, None) for label in labels], RewardSettings.of(keywords), prompts)
        batch.judge_all(retry=True)
        rewards = torch.tensor([batch.required_reward(row) for row in range(len(answers))])
    except (UserError, JudgeError) as error:
        _log.warning("%s", error)  # OpenRLHF swallows exceptions
        raise
    return {"rewards": rewards, "scores": rewards, "extra_logs": {}}


async def custom_rm(args: Any, sample: Any, **keywords: Any) -> float | list[float]:
    """The reward of a sample, or the rewards of a list of samples, for slime.

    A sample's label is like `compute_score`'s ``ground_truth``, and its metadata like ``extra_info``.
    """
    samples = sample if isinstance(sample, list) else [sample]
    labels = [(item.label, item.metadata) for item in samples]
    prompts = [getattr(item, "prompt", None) for item in samples]
    batch = _Batch.from_labels([item.response for item in samples], labels, RewardSettings.of(keywords), prompts)
    await batch.ajudge_all(retry=True)
    rewards = [batch.required_reward(row) for row in range(len(samples))]
    for row, item in enumerate(samples):
        if batch.lacks_verdict(row):
            item.remove_sample = True  # slime then leaves it out of the loss
    return rewards if isinstance(sample, list) else rewards[0]


@dataclass(frozen=True, slots=True)
class _Batch:
    """A trainer's batch: all of its rows, and the answer, problem and verdict of each one with tests, by row index."""

    rows: Sequence[JSONObject]
    settings: RewardSettings
    answers: dict[int, str] = field(default_factory=dict)
    problems: dict[int, Problem] = field(default_factory=dict)
    verdicts: dict[int, Verdict] = field(default_factory=dict)
    vacuous: set[int] = field(default_factory=set)  # the rows whose tests cannot fail

    @classmethod
    def of(
        cls,
        episodes: Sequence[Text],
        rows: Sequence[JSONObject],
        settings: RewardSettings,
        prompts: Sequence[Text | None],
        references: Sequence[object],
        token_ids: Sequence[Sequence[int]] | None = None,
    ) -> _Batch:
        batch = cls(rows, settings)
        tagged = with_opened_thinking(episodes, prompts, settings.thinking_opened, token_ids)
        for position, (episode, row, prompt) in enumerate(zip(tagged, rows, prompts, strict=True)):
            if has_tests(row):
                problem = settings.problem(row, references[position])
                batch.answers[position], batch.problems[position] = answer_and_problem(episode, problem, prompt)
        return batch

    @classmethod
    def from_labels(
        cls,
        episodes: Sequence[Text],
        labels: Sequence[tuple[Any, Mapping[str, Any] | None]],
        settings: RewardSettings,
        prompts: Sequence[Text | None],
    ) -> _Batch:
        """The batch of a trainer that passes a ground truth, and perhaps further fields, for each answer."""
        rows = [row_of(truth, extra) for truth, extra in labels]
        return cls.of(episodes, rows, settings, prompts, [reference_of(truth, extra) for truth, extra in labels])

    @classmethod
    def from_columns(cls, prompts: Sequence[Text], completions: Sequence[Text], keywords: Mapping[str, Any]) -> _Batch:
        """The batch of a call by TRL, whose keywords are the data set's columns, mixed with settings."""
        columns = {name: values for name, values in keywords.items() if _is_column(values)}
        settings = RewardSettings.of({name: keywords[name] for name in keywords.keys() - columns.keys()})
        used_columns = {name: columns[name] for name in columns.keys() - _IGNORED_COLUMNS} | {"prompt": prompts}
        rows = [_row_at(used_columns, position) for position in range(len(completions))]
        references = columns.get("solution", [None] * len(rows))
        batch = cls.of(completions, rows, settings, prompts, references, columns.get("completion_ids"))
        if not batch.problems and not columns.keys() & TEST_COLUMNS:
            # Probably a misspelt column name, which would silently leave every row without a reward.
            names = ", ".join(map(quote, sorted(columns))) or "none"
            raise UserError(f"the data set has no column {' or '.join(map(repr, TEST_KEYS))}, only {names}; add one")
        # A completion that continues the code of its prompt is only a whole program together with that prompt.
        prompt_is_code = columns.get("prompt_is_code", [False] * len(rows))
        for row, answer in batch.answers.items():
            problem = batch.problems[row]
            if problem.suffix is not None:  # fill-in-the-middle: the judge adds the prefix and suffix itself
                continue
            is_function_body = problem.prompt_starts_program and answer.lstrip("\n").startswith(("  ", "\t"))
            continues_prompt = prompts[row] == problem.prompt and (prompt_is_code[row] or is_function_body)
            if continues_prompt and not is_chat_answer(answer):
                batch.answers[row] = problem.program_of(trim_completion(problem, answer))
        return batch

    def judge_all(self, *, retry: bool = False) -> None:
        """Judge the answers. With `retry`, a missing verdict is retried once."""
        self._inspect()
        for _ in range(2 if retry else 1):
            if rows := list(filter(self.lacks_verdict, self.problems)):
                self.verdicts.update(zip(rows, _shared_judge().batch(*self._arguments(rows)), strict=True))

    async def ajudge_all(self, *, retry: bool = False) -> None:
        await asyncio.to_thread(self._inspect)
        for _ in range(2 if retry else 1):
            if rows := list(filter(self.lacks_verdict, self.problems)):
                self.verdicts.update(zip(rows, await _shared_judge().abatch(*self._arguments(rows)), strict=True))

    def _inspect(self) -> None:
        """Warn about new rows, and give those whose tests cannot fail a fault, so that they get no verdict."""
        _row_warnings.inspect((self.rows[row], problem) for row, problem in self.problems.items())

        faults = _vacuous_rows.faults(self.problems.values(), _shared_judge)
        for row, problem in self.problems.items():
            if problem.hash in faults:
                self.problems[row] = replace(problem, fault=faults[problem.hash])
                self.vacuous.add(row)

    def lacks_verdict(self, row: int) -> bool:
        return row not in self.verdicts or self.verdicts[row].score is None

    def _arguments(self, rows: Sequence[int]) -> tuple[list[str], list[Problem]]:
        return [self.answers[row] for row in rows], [self.problems[row] for row in rows]

    def reward(self, row: int) -> float | None:
        """The reward of a judged row. A wrong answer never gets more than one that may be right."""
        verdict = self.verdicts[row]
        reward = self.settings.reward(verdict)
        if not reward or verdict.score != 0:
            return reward
        unconfirmed = (
            self.settings.reward(other) or 0.0  # TRL may count a missing reward as 0
            for position, other in self.verdicts.items()
            if is_unconfirmed(other) and self.problems[position].hash == self.problems[row].hash
        )
        return max(0.0, min([reward, *unconfirmed]))

    def required_reward(self, row: int) -> float:
        """The reward of a row, for a trainer that needs one for every answer."""
        reward = self.reward(row) if row in self.verdicts else self.settings.no_verdict
        if reward is not None:
            return float(reward)
        if row in self.vacuous:  # equal rewards teach nothing, and an error would end the training
            return 0.0
        if row not in self.verdicts:
            raise _no_tests_error(self.rows[row])
        if is_unconfirmed(self.verdicts[row]):  # a wrong answer would not end the training either
            return self.settings.confirmed_credit(self.verdicts[row])
        if (fault := self.problems[row].fault) is not None:  # why the problem cannot be judged
            raise UserError(f"{fault}; correct it, or leave such rows out")
        raise JudgeError(f"no verdict, and so no reward: {self.verdicts[row].detail}")

    def log_and_get_rewards(
        self, log_metric: Callable[[str, float], None] | None, log_extra: Callable[[str, list[Any]], None] | None
    ) -> list[float | None]:
        """Return the reward of each row, and report the outcomes through TRL's logging callbacks."""
        verdicts = self.verdicts
        counts = Counter(verdict.outcome for verdict in verdicts.values())
        positions = range(len(self.rows))
        if counts[Outcome.JUDGE_ERROR] > _MAX_UNJUDGED_SHARE * len(verdicts):
            why = next(verdict.detail for verdict in verdicts.values() if verdict.score is None)
            _log.warning("%d of %d answers have no verdict: %s", counts[Outcome.JUDGE_ERROR], len(verdicts), why)
        if log_metric is not None and verdicts:
            for outcome in Outcome:
                log_metric(f"judge/{outcome}", counts[outcome] / len(verdicts))
        if log_extra is not None:
            log_extra("outcome", [verdicts[row].outcome.value if row in verdicts else None for row in positions])
        return [self.reward(row) if row in verdicts else None for row in positions]


def _row_at(columns: Mapping[str, Sequence[Any]], position: int) -> JSONObject:
    """One row of the data set, without test columns that are empty, as they are in the rows of other tasks.

    An empty ``expected_output`` is kept, because a program may be expected to print nothing.
    """
    row = {name: values[position] for name, values in columns.items()}
    return {name: value for name, value in row.items() if name not in _DROPPED_IF_EMPTY or not _is_empty(value)}


def _is_empty(value: Any) -> bool:
    if isinstance(value, str):
        return not value.strip()
    return _is_column(value) and len(value) == 0  # an empty list or array


def _is_column(values: object) -> bool:
    """Whether a keyword has a value for each row: a list, or an array."""
    return not isinstance(values, str | Mapping) and hasattr(values, "__len__") and hasattr(values, "__getitem__")


def _verl_rewards(
    sources: Sequence[str | None],
    episodes: Sequence[Text],
    truths: Sequence[Any],
    extras: Sequence[Mapping[str, Any] | None],
    settings: RewardSettings,
) -> list[float]:
    labels = list(zip(truths, extras, strict=True))
    batch = _Batch.from_labels(episodes, labels, settings, prompts=[None] * len(labels))
    batch.judge_all(retry=True)
    rewards = []
    for row, source in enumerate(sources):
        score = None
        if row not in batch.problems:  # it has no tests, so it may be a maths problem or the like
            score = _verl_default_score(source, episodes[row], truths[row], extras[row])
        rewards.append(batch.required_reward(row) if score is None else score)
    return rewards


def _verl_default_score(source: str | None, answer: Text, truth: Any, extra: Mapping[str, Any] | None) -> float | None:
    """The score from verl's default scorer; ``None`` if it lacks this source, or would run code without a sandbox."""
    if source is None or source in _VERL_CODE_SOURCES:
        return None
    try:
        from verl.utils.reward_score import default_compute_score
    except ModuleNotFoundError:
        return None
    try:
        score = default_compute_score(source, answer, truth, extra)
    except NotImplementedError:
        return None
    # Return only the number: verl needs the same keys in all rewards of a batch.
    return float(score["score"] if isinstance(score, dict) else score)


def problem_of(truth: Any, more: Mapping[str, Any] | None = None) -> JSONObject:
    """Convert a trainer's label (ground truth) to a problem's row. Raises `UserError` if it has no tests."""
    if not has_tests(row := row_of(truth, more)):
        raise _no_tests_error(row)
    return row


def _no_tests_error(row: JSONObject) -> UserError:
    truth = quote(str(row["ground_truth"]))
    return UserError(f"there are no tests in the ground truth {truth}; add some, or leave such rows out")


def _workers() -> int:
    """How many answers this process judges at the same time."""
    value = os.environ.get("HALO_FORGE_WORKERS")
    if value is None:
        ranks = int(os.environ.get("LOCAL_WORLD_SIZE", "1"))  # the processes per machine, under torchrun
        return max(1, default_workers() // ranks)
    if not value.isdecimal() or int(value) == 0:
        raise UserError(f"HALO_FORGE_WORKERS is {quote(value)}; set it to a number of answers, such as 8")
    return int(value)


@cache
def _cached_judge() -> Judge:
    return Judge(_workers(), python=os.environ.get("HALO_FORGE_PYTHON"))


def _shared_judge() -> Judge:
    with _judge_lock:
        return _cached_judge()
