"""Picks the settings of a reward function out of the many keywords that trainers pass. They apply to all rows."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from functools import cache
from typing import Any

from halo_forge._util.text import defines_function
from halo_forge.errors import UserError, closest, quote
from halo_forge.problems.cases.apps_notation import apps_readings
from halo_forge.problems.jsonl import FORMAT, TEST_KEYS
from halo_forge.problems.rows import JUDGING_KEYS, read_row
from halo_forge.rewards.whole_numbers import with_whole_numbers
from halo_forge.tasks.project.exit_status import UNPROVEN_END, can_prove_end
from halo_forge.types import JSONObject, Problem, Verdict
from halo_forge.verifiers.python.processes import acts_on_process, runs_in_process

_log = logging.getLogger(__name__)
_warn_once = cache(_log.warning)

_PROBLEM_KEYS = JUDGING_KEYS - set(TEST_KEYS)  # such as language; as keywords, they are defaults for all rows
_ALIASES = {**FORMAT.other_names, "timeout": "time_limit", "lang": "language", "continuous": "partial_credit"}
_TRAINER_KEYWORDS = frozenset({"reward_router_address", "sandbox_fusion_url", "memory_limit_mb", "evaluation"})
_MIN_SIMILARITY = 0.8  # for a keyword to count as a misspelt setting


@dataclass(frozen=True, slots=True)
class RewardSettings:
    """The settings of a reward function, which decide how a verdict becomes a reward.

    Attributes:
        partial_credit: use the fraction of passed tests as the reward.
        no_verdict: the reward of an answer that could not be judged; ``None`` means no reward.
        allow_in_process: accept problems whose tests run in the answer's own process, and projects without a warning.
        thinking_opened: whether the chat template ends with a tag like ``<think>``; ``None`` infers that.
        defaults: default values of problem fields, for rows that lack them.
    """

    partial_credit: bool = False
    no_verdict: float | None = None
    allow_in_process: bool = False
    thinking_opened: bool | None = None
    defaults: JSONObject = field(default_factory=dict)

    @classmethod
    def of(cls, keywords: Mapping[str, Any]) -> RewardSettings:
        """Extract the settings from a call's keywords. Raises `UserError` for a misspelt or invalid setting."""
        for name in keywords.keys() - _SETTING_NAMES - _PROBLEM_KEYS - _TRAINER_KEYWORDS:
            if isinstance(keywords[name], str | int | float):  # ignore the objects that trainers pass
                _refuse_or_warn(name)
        settings = {name: keywords[name] for name in keywords.keys() & _SETTING_NAMES}
        if not isinstance(settings.get("no_verdict"), int | float | None):
            raise UserError(f"no_verdict is {settings['no_verdict']!r}; give a number, or leave it out")
        for name in sorted(settings.keys() - {"no_verdict"}):
            if isinstance(settings[name], str):  # "false" would count as true
                raise UserError(f"{name} is the text {quote(settings[name])}; give True or False")
        return cls(**settings, defaults={name: keywords[name] for name in keywords.keys() & _PROBLEM_KEYS})

    def problem(self, row: Mapping[str, Any], reference: object = None) -> Problem:
        """The problem of a row that has tests. Raises `UserError` if it is invalid, or an answer could forge a pass.

        A column ``solution`` may hold anything, so `reference` counts only where the cases may be in APPS's notation.
        """
        problem = with_whole_numbers(read_row(row, self.defaults), row, self.defaults)
        if problem.solution is None and _defines_function(reference, problem) and apps_readings(problem):
            problem = replace(problem, solution=str(reference))

        check_forgeable(problem, allow_in_process=self.allow_in_process)
        if runs_in_process(problem):
            if self.allow_in_process:
                problem = replace(problem, in_process=True)
            elif acts_on_process(problem):
                _warn_once(
                    "a problem's tests capture output or patch a module, so they run in the answer's own process, "
                    "where only obvious forgeries fail; read some rewarded answers, or leave such problems out"
                )
            else:
                _warn_once(
                    "a problem's tests may need the answer's own process, where a pass can be forged; so an answer "
                    "that passes only there gets no verdict, unless you pass allow_in_process=True"
                )

        stops = problem.stop_at_first_failure or not self.partial_credit
        return replace(problem, stop_at_first_failure=stops, for_training=True)

    def reward(self, verdict: Verdict) -> float | None:
        score = verdict.partial_score if self.partial_credit else verdict.score
        if score is not None or self.no_verdict is None:
            return score
        credit = self.confirmed_credit(verdict)
        return max(float(self.no_verdict), credit) if credit else float(self.no_verdict)

    def confirmed_credit(self, verdict: Verdict) -> float:
        """What a wrong answer would get for the same passed tests. One that may be right must not get less."""
        if self.partial_credit and verdict.tests_passed and verdict.tests_total:
            return verdict.tests_passed / verdict.tests_total
        return 0.0


_SETTING_NAMES = frozenset(setting.name for setting in fields(RewardSettings)) - {"defaults"}


def _defines_function(reference: object, problem: Problem) -> bool:
    return (
        isinstance(reference, str) and problem.calls is not None and defines_function(reference, problem.calls.function)
    )


def check_forgeable(problem: Problem, *, allow_in_process: bool) -> None:
    """Guard against tests that share the answer's process: reject in-process problems, and warn about projects."""
    if problem.in_process and not allow_in_process:
        raise UserError(
            "a problem's tests run in the answer's own process, where training can learn to forge the verdict; "
            "leave such problems out, or pass allow_in_process=True (or --allow-in-process)"
        )
    if not allow_in_process and not can_prove_end(problem):
        raise UserError(
            f"{UNPROVEN_END}, so training can learn to end it early; "
            "let its tests write a report, or pass allow_in_process=True (or --allow-in-process)"
        )
    if problem.shares_process and not allow_in_process:  # only projects get here
        _warn_once(
            "a project's tests run in the answer's own process, where training can learn to forge a pass; "
            "read some rewarded answers, and pass allow_in_process=True (or --allow-in-process) to hide this warning"
        )


def _refuse_or_warn(name: str) -> None:
    suggestion = _ALIASES.get(name) or closest(name, sorted(_SETTING_NAMES | _PROBLEM_KEYS), cutoff=_MIN_SIMILARITY)
    if suggestion in _SETTING_NAMES | _PROBLEM_KEYS:
        raise UserError(f"{quote(name)} is not a setting of the reward; did you mean {quote(str(suggestion))}?")
    _warn_once("%s is not a setting of halo-forge's reward, and is ignored", quote(name))
