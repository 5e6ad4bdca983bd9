"""The two digests that a run stores for each problem: of what the model was asked, and of what decides a verdict.

`Problem.hash` serves for neither. Seeds derive from it, so it can never cover more than it did in the first release.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Container, Mapping
from dataclasses import MISSING, fields, is_dataclass
from functools import cache
from typing import Any

from halo_forge.models.base import SamplingSettings
from halo_forge.solvers.naming import name_hint
from halo_forge.solvers.prompts import prompt_for
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Problem
from halo_forge.types.problem_fields import Decides, use_of
from halo_forge.types.project import Tree

_NOT_DIGESTED = frozenset(one.name for one in fields(Problem) if use_of(one).decides is not Decides.YES)


def verdict_digest(problem: Problem) -> str:
    """A digest of everything in a problem that may decide the verdict of an answer."""
    return _digest(problem.hash, _given_fields(problem, _NOT_DIGESTED))


def single_reading_digests(problem: Problem) -> set[str]:
    """What `verdict_digest` was in the versions that kept only one reading of a row; empty if it has only one."""
    readings = (None, *problem.other_readings) if problem.other_readings else ()
    hashes = (problem.hash, *problem.other_hashes)
    return {verdict_digest(one) for one in map(problem.read_as, readings) if one.hash in hashes}


def prompt_digest(problem: Problem, settings: SamplingSettings, *, is_agent: bool) -> str:
    """A digest of what a model is asked. It lacks the seed, so answers stay valid when a test is corrected."""
    if is_agent:
        task = kind_of(problem).describe(problem) + name_hint(problem, settings)
        return _digest(task, problem.work and problem.work.visible(), problem.sampling)

    prompt = prompt_for(problem, settings)  # both of its forms count, because a server chooses one only when asked
    messages = [(message.role, message.content) for message in prompt.messages]
    return _digest(messages, prompt.text, prompt.chat_stop, prompt.completion_stop, prompt.sampling)


def _digest(*values: object) -> str:
    return hashlib.sha256(json.dumps(values, sort_keys=True, default=_as_json).encode()).hexdigest()[:16]


def _as_json(value: object) -> object:
    if isinstance(value, Tree):
        return value.digest
    if is_dataclass(value):
        return _given_fields(value)
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, frozenset):
        return sorted(value)
    raise TypeError(f"a {type(value).__name__} has no digest")


def _given_fields(record: Any, left_out: Container[str] = ()) -> dict[str, object]:
    """The fields that differ from their defaults, so that a field of a later version changes no stored digest."""
    defaults = _defaults(record.__class__)
    values = ((name, getattr(record, name)) for name in defaults if name not in left_out)
    return {name: value for name, value in values if value != defaults[name]}


@cache
def _defaults(kind: Any) -> dict[str, object]:
    return {f.name: f.default if f.default_factory is MISSING else f.default_factory() for f in fields(kind)}
