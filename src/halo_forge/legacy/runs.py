"""Converts the record and the sample lines of a run that an earlier release has stored.

Hashes can't be converted without the problems or the model that they stand for.
`halo_forge.runs.resuming.stored_run` does that when a run is opened.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from itertools import takewhile
from typing import Any

from halo_forge.types import JSONObject, Limits, Outcome, Verdict
from halo_forge.types.verdict import ErrorCause
from halo_forge.version import FIRST_PROMPT_REVISION, UNRECORDED_REVISION

FIRST_FORMAT = 1  # it has no number in its files, and one hash for all problems
FORMATS_WITH_MISREAD_SAMPLES = (FIRST_FORMAT, 2)  # they read files of samples in another way
_TOKENS_IN_1_2 = 512
_AGENT_TOKENS_IN_1_2 = 4096
_FORMER_PROCESSES = 64
_VERSION = re.compile(r"(?!config\.ini )(\S+ )?v?\d\S*")  # such as "4.57" or "torch 2.8", but no hash
# LM Studio was recorded as "unknown", and so was Ollama if its model came from another registry.
_IGNORED_SERVER_LABELS = ("server: Ollama", "server: LM Studio", "server: unknown")
# Up to 1.5, only the start of a judge error's detail showed its cause.
_CAUSES_IN_DETAIL = {
    "the tests can't be used: ": ErrorCause.UNUSABLE_TESTS,
    "the answer passes only in the process of its tests": ErrorCause.NEEDS_ONE_PROCESS,
}
_NO_OUTPUT_IN_DETAIL = re.compile(r"got no output|bytes, got 0\b")  # the first releases stored no `stdout`


def upgraded_run(run: JSONObject) -> JSONObject:
    is_of_result = "halo_forge" in run  # only ``x.run.json`` has a format
    return {"format": None if is_of_result else FIRST_FORMAT, "max_tokens_origin": _limit_origin(run), **run}


def upgraded_sampling(sampling: JSONObject) -> JSONObject:
    return {"prompt_revision": FIRST_PROMPT_REVISION, **sampling}


def upgraded_limits(limits: Mapping[str, Any]) -> JSONObject:
    """A run's limits, with the current default for processes in place of the former one.

    No option sets that limit, so such a run could never be resumed or compared. The judge's revision shows the change.
    """
    has_former_default = limits.get("processes") == _FORMER_PROCESSES
    return {**limits, "processes": Limits().processes} if has_former_default else dict(limits)


def upgraded_verdict(verdict: Verdict, judge_revision: int) -> Verdict:
    """A stored verdict, with a field for each fact that its release has put only into the detail."""
    if verdict.outcome is Outcome.JUDGE_ERROR and verdict.cause is None:
        causes = (cause for start, cause in _CAUSES_IN_DETAIL.items() if verdict.detail.startswith(start))
        return replace(verdict, cause=next(causes, None))

    may_lack_output = judge_revision == UNRECORDED_REVISION and verdict.stdout is None
    if may_lack_output and verdict.outcome is Outcome.WRONG_ANSWER and _NO_OUTPUT_IN_DETAIL.search(verdict.detail):
        return replace(verdict, stdout="")
    return verdict


def settings_in_version(engine_version: str) -> list[str]:
    """`ModelInfo.runs_as` of a run or a plug-in that predates it: "cpu float32" in "4.57, torch 2.8, cpu float32"."""
    parts = engine_version.split(", ")
    software = list(takewhile(lambda part: "=" not in part, parts))
    runtime = [part for part in software if not _VERSION.fullmatch(part) and part not in _IGNORED_SERVER_LABELS]
    return runtime + parts[len(software) :]  # the engine's options, whose values may look like versions


def _limit_origin(run: JSONObject) -> str | None:
    """Who chose the token limit of a run up to version 1.4. Up to 1.2, a given 512 looks like the default."""
    sampling = run.get("sampling")
    if not isinstance(sampling, dict) or type(sampling.get("max_tokens")) is not int:
        return None
    if sampling.get("think_room"):
        return "default" if sampling.get("think_budget") is None else "chosen"
    if run.get("max_tokens_given") or run.get("protocol") or sampling.get("fim_template"):
        return "chosen"

    if "agent" in sampling and sampling.get("think_budget") is not None:  # its limit is the same today
        return "chosen"
    former_default = _AGENT_TOKENS_IN_1_2 if "agent" in sampling else _TOKENS_IN_1_2
    return "former_default" if sampling["max_tokens"] == former_default else "chosen"
