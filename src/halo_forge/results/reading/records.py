"""Implements `Result.records`: one flat dict per sample, for pandas and the like."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import fields, replace
from enum import Enum

from halo_forge.errors import ResultFileError, quote_path
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.results.causes.counts import shown_for
from halo_forge.results.reading.companion_files import StoredAnswer, evidence_of, with_stored_ids
from halo_forge.results.schema import Result
from halo_forge.results.tries import first_try
from halo_forge.solvers.conversation import conversation
from halo_forge.types import JSONObject, Outcome
from halo_forge.types.episode import Episode
from halo_forge.types.plan import total

_OMITTED_FIELDS = ("token_ids", "program", "episode")  # not useful in a table, and token_ids would be most of its size


def records_of(result: Result, *, later_tries: bool = False) -> list[JSONObject]:
    """One dict per sample of `result`, with its verdict; see `Result.records`."""
    if (whole := result.run_record.part_of) is not None:  # `benchmark decide` drew these counts from a stored result
        raise ResultFileError(f"{quote_path(result.path)} has only counts; ask for the records of {quote_path(whole)}")
    result = with_stored_ids(first_try(result))
    if not later_tries:  # so their files are not needed
        result = result.with_run(replace(result.run_record, tries=1)).model_copy(update={"later_tries": {}})
    evidence = evidence_of(result, max_chars=sys.maxsize)
    if gap := next(iter(evidence.gaps), None) or _sign_of_later_run(result, evidence.answers):
        if result.unfinished is None and not os.path.exists(result.path):
            raise ResultFileError(f"{quote_path(result.path)} is not found; if you have changed directory, go back")
        advice = "For records, copy all files of the run, or run it again"
        raise ResultFileError(f"{quote_path(result.path)}: {gap} {advice}")

    shown = shown_for((answer.sample.problem_id, answer.cause) for answer in evidence.answers if answer.cause)
    records = []
    for answer in evidence.answers:
        for number, try_ in enumerate((answer, *answer.later), start=1):
            record = _record(try_, evidence.problems.get(answer.sample.problem_id), shown)
            records.append(record | {"try": number} if later_tries else record)

    # A result that was read from the samples' file also counts the problems that the last command has left out.
    positions = {name: position for position, name in enumerate({**evidence.problems, **(result.problems or {})})}
    return sorted(records, key=lambda record: (positions[record["problem_id"]], record["index"]))


def _sign_of_later_run(result: Result, answers: Sequence[StoredAnswer]) -> str | None:
    """A message if the tokens or the later passes differ, as after a run whose first tries have the same counts."""
    if result.unfinished or result.total_unscored or result.total_missing:  # resuming adds to such a result
        return None
    later = [try_ for answer in answers for try_ in answer.later]
    tokens = total(try_.sample.n_tokens for try_ in (*answers, *later) if try_.verdict.score is not None)
    has_same_tokens = total(try_.completion_tokens for try_ in result.all_tries.values()) in (None, tokens)
    later_passes = sum(try_.passed for try_ in result.later_tries.values())
    if has_same_tokens and sum(try_.verdict.passed for try_ in later) == later_passes:
        return None
    return "The samples do not belong to this result: their tokens or their later tries differ."


def _record(answer: StoredAnswer, problem: StoredProblem | None, shown: Mapping[str, str]) -> JSONObject:
    sample, verdict = answer.sample, answer.verdict
    values = {field.name: getattr(part, field.name) for part in (sample, verdict) for field in fields(part)}
    kept = {name: value for name, value in values.items() if name not in _OMITTED_FIELDS}
    return {
        "problem_id": sample.problem_id,
        "index": sample.index,
        "passed": None if verdict.outcome is Outcome.JUDGE_ERROR else verdict.passed,
        "outcome": verdict.outcome.value,
        "failure_cause": answer.cause and shown.get(answer.cause, answer.cause),
        **{name: getattr(problem, name, None) for name in ("language", "category", "difficulty")},
        **{name: value.value if isinstance(value, Enum) else value for name, value in kept.items()},
        **_episode_fields(sample.episode),
    }


def _episode_fields(episode: Episode | None) -> JSONObject:
    if episode is None:
        return {}
    ending = None if episode.ending is None else episode.ending.value
    return {"steps": len(episode.steps), "ending": ending, "messages": [one.as_dict() for one in conversation(episode)]}
