"""Implements `Result.records`: one flat dict per sample, for pandas and the like."""

from __future__ import annotations

from collections import Counter
from dataclasses import fields
from enum import Enum

from halo_forge.errors import ResultFileError, quote_path
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.results.companion_files import files_of_result, lacks_tries, stored_problems, with_stored_ids
from halo_forge.results.schema import Result
from halo_forge.results.tries import first_try, tries_of
from halo_forge.solvers.conversation import conversation
from halo_forge.store import JudgedSample, Scope, read_samples_file
from halo_forge.types import JSONObject, Outcome
from halo_forge.types.episode import Episode

_OMITTED_FIELDS = ("token_ids", "program", "episode")  # not useful in a table, and token_ids would be most of its size


def records_of(result: Result, *, later_tries: bool = False) -> list[JSONObject]:
    """One dict per sample of `result`, with its verdict; see `Result.records`."""
    result = with_stored_ids(first_try(result))
    files = files_of_result(result)
    if not files.samples.exists() or (later_tries and lacks_tries(result, files)):
        raise ResultFileError(f"the samples of {quote_path(result.path)} are not beside it; copy all files of the run")
    gaps: list[str] = []
    problems = stored_problems(files, gaps)
    if gaps:
        raise ResultFileError(f"{quote_path(result.path)}: {gaps[0]}")
    # A result that was read from the samples' file also counts the problems that the last command has left out.
    positions = {name: position for position, name in enumerate({**problems, **(result.problems or {})})}
    in_scope = Scope(positions, result.setting("samples")).of(read_samples_file(files.samples))
    records = [_record(judged, problems.get(judged.sample.problem_id)) for judged in in_scope]
    if result.problems and result.unfinished is None:  # a running run may have added samples since
        passed = Counter(record["problem_id"] for record in records if record["passed"])
        scored = Counter(record["problem_id"] for record in records if record["passed"] is not None)
        if any((scored[name], passed[name]) != (count.n, count.c) for name, count in result.problems.items()):
            raise ResultFileError(f"a later run has replaced the files of {quote_path(result.path)}; run it again")
        added_later = scored.keys() - result.problems.keys()
        records = [record for record in records if record["problem_id"] not in added_later]
    if later_tries:
        later = ((number, judged) for number, judged in tries_of(result, files) if number > 1)
        records = [{**record, "try": 1} for record in records]
        records += [_record(retry, problems.get(retry.sample.problem_id)) | {"try": number} for number, retry in later]
    return sorted(records, key=lambda record: (positions[record["problem_id"]], record["index"]))


def _record(judged: JudgedSample, problem: StoredProblem | None) -> JSONObject:
    sample, verdict = judged.sample, judged.verdict
    values = {field.name: getattr(part, field.name) for part in (sample, verdict) for field in fields(part)}
    kept = {name: value for name, value in values.items() if name not in _OMITTED_FIELDS}
    return {
        "problem_id": sample.problem_id,
        "index": sample.index,
        "passed": None if verdict.outcome is Outcome.JUDGE_ERROR else verdict.passed,
        "outcome": verdict.outcome.value,
        **{name: getattr(problem, name, None) for name in ("language", "category", "difficulty")},
        **{name: value.value if isinstance(value, Enum) else value for name, value in kept.items()},
        **_episode_fields(sample.episode),
    }


def _episode_fields(episode: Episode | None) -> JSONObject:
    if episode is None:
        return {}
    ending = None if episode.ending is None else episode.ending.value
    return {"steps": len(episode.steps), "ending": ending, "messages": [one.as_dict() for one in conversation(episode)]}
