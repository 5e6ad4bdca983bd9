"""Reads results from files of two kinds.

- A result file: one JSON object as halo-forge writes it (docs/reference/results.md), or with its totals only.
- A file with a line for each sample: human-eval's ``NAME_results.jsonl``, or a run's samples.

If the content is invalid, the readers raise the `UserError` subclass that their `Source` argument specifies.
"""

from __future__ import annotations

import json
import math
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TypeGuard

from pydantic import ValidationError

from halo_forge._util.privacy import without_home
from halo_forge._util.readers.decoding import decode
from halo_forge._util.readers.files import ByteStream, Record, Source, read_records, stem
from halo_forge._util.readers.json_errors import describe_json_error, is_trailing_comma
from halo_forge.errors import json_type, quote
from halo_forge.legacy.results import upgraded_result
from halo_forge.problems.records.fields import error_message, number_as_text, whole_number
from halo_forge.problems.samples.formats import ID_KEYS, PATCH_KEY, parse_count
from halo_forge.results.schema import ProblemCount, Result, TokenCount
from halo_forge.types import JSONObject, Outcome
from halo_forge.types.usage import MAX_SAMPLE_TOKENS
from halo_forge.version import UNRECORDED_REVISION

COMPARISON = "halo-forge comparison"  # the value of "kind" in a comparison's JSON
_RESULT_KEY = "pass_at_k"
_HEAD_BYTES = 4096
_RESULT_HEAD = re.compile(r'\s*\{\s*"total":[^{]*"pass_at_k"')  # {"total": 164, …, "pass_at_k"
_MAX_REVISION = 10**9
_RUN_VERDICT_KEYS = ("outcome", "compiled", "judge_revision")


def is_comparison(data: JSONObject) -> bool:
    """Whether `data` is a comparison that `benchmark compare` wrote."""
    return data.get("kind") == COMPARISON


def _is_from_evalplus(data: JSONObject) -> bool:
    """EvalPlus's own file has a "pass_at_k" too, in another format, and its verdicts under "eval"."""
    return isinstance(data.get("eval"), dict)


def is_result(data: JSONObject) -> bool:
    """Whether `data` is meant as a result. It may still be invalid."""
    return _RESULT_KEY in data and not _is_from_evalplus(data) and not is_comparison(data)


def looks_like_result(raw: bytes) -> bool:
    """Whether a file that was found in a folder is a result. Most other files are rejected without parsing them."""
    if f'"{_RESULT_KEY}"' not in decode(raw, "replace"):
        return False
    try:
        data = json.loads(raw)
    except (ValueError, RecursionError):
        return False
    return isinstance(data, dict) and is_result(data)


def starts_like_result(path: Path) -> bool:
    """Whether a file starts like a result that halo-forge wrote. Pipes are not read."""
    try:
        if not path.is_file():
            return False
        with path.open("rb") as file:
            return _RESULT_HEAD.match(decode(file.read(_HEAD_BYTES), "replace")) is not None
    except OSError:
        return False


def parse_object(text: str, source: Source) -> JSONObject:
    """Parse the text of a file, which has to be a JSON object."""
    try:
        data = json.loads(text)
    except (ValueError, RecursionError) as error:
        advice = "name a result file of halo-forge, or a NAME_results.jsonl"
        if isinstance(error, json.JSONDecodeError) and is_trailing_comma(error):
            advice = "remove it"
        raise source.invalid(f"not JSON ({describe_json_error(error)}); {advice}") from None
    if not isinstance(data, dict):
        raise source.invalid(f"{json_type(data)}, where a result (a JSON object) is needed; name a result file")
    return data


def read_result(data: JSONObject, source: Source) -> Result:
    """Validate a JSON object as a result."""
    if _RESULT_KEY not in data or _is_from_evalplus(data):
        why = "it is in EvalPlus's format" if _RESULT_KEY in data else f"it has no {quote(_RESULT_KEY)}"
        raise source.invalid(f"not a result: {why}; name a file that benchmark run or score wrote")
    try:
        result = Result.model_validate({**upgraded_result(data), "path": source.name, "name": source.name})
    except ValidationError as error:
        fault = error_message(error).removesuffix("; add it")
        raise source.invalid(f"{fault}; correct it, or run its command again") from None
    is_empty_shard = result.run_record.shard and not result.missing
    if result.problems == {} and not (
        is_empty_shard or result.beginning
    ):  # a shard may have no sample, or none that can be judged
        raise source.invalid("'problems' is empty: no sample was judged; run its command again")
    return result


@dataclass(slots=True)
class _LineCounts:
    n: int = 0  # judged samples
    c: int = 0  # samples that passed
    compiled: int | None = 0
    first_index: float = math.inf  # of the first sample
    first_passed: bool = False


def read_sample_lines(stream: ByteStream, source: Source) -> Result:
    """Count the verdicts in a file with one line per sample, by problem. The rates and `Result.samples` stay unset."""
    tallies: dict[str, _LineCounts] = {}
    tokens: int | None = 0
    unscored = unscored_with_tokens = 0
    revisions: set[int] = set()
    seen: set[int] = set()
    for record in read_records(stream, source):
        if "outcome" in record.data and "result" in record.data:  # a run's line that was scored again has two verdicts
            record.data = {key: value for key, value in record.data.items() if key not in _RUN_VERDICT_KEYS}
        name, passed = _read_problem_id(record, source), _read_passed(record, source)
        is_ours = "outcome" in record.data and "times" in record.data
        if is_ours and "index" in record.data:
            # Joined files of two runs have the same indices, but other texts or times.
            line = hash(repr((name, record.data["index"], record.data.get("text"), record.data["times"])))
            if line in seen:
                continue
            seen.add(line)

        n_tokens = parse_count(record.data.get("n_tokens"))
        tokens = _add_if_known(tokens, n_tokens, at_most=MAX_SAMPLE_TOKENS)
        if passed is None:
            unscored += 1
            unscored_with_tokens += bool(n_tokens)
            continue
        if is_ours:
            revisions.add(_judge_revision(record, source))

        tally = tallies.setdefault(name, _LineCounts())
        tally.n += 1
        tally.c += passed
        # A run writes samples in the order in which they were judged, so the first sample need not be the first line.
        if (index := _read_index(record)) < tally.first_index:
            tally.first_index, tally.first_passed = index, passed
        tally.compiled = _add_if_known(tally.compiled, record.data.get("compiled"), at_most=1)

    if not tallies:
        raise source.invalid("it has no judged sample; name a NAME_results.jsonl, or a result file")
    return Result(
        path=source.name,
        name=source.name,
        run={"model": {"name": stem(source.name).removesuffix("_results").removesuffix(".samples")}},
        pass_at_k={},
        problems={name: ProblemCount(n=t.n, c=t.c, compiled=t.compiled) for name, t in tallies.items()},
        total=len(tallies),
        passed=sum(tally.first_passed for tally in tallies.values()),
        solved=sum(tally.c > 0 for tally in tallies.values()),
        tokens=TokenCount(completion=tokens, unscored=unscored_with_tokens),
        unscored=unscored,
        judge_revisions=tuple(sorted(revisions)),
    )


def _read_problem_id(record: Record, source: Source) -> str:
    keys = ("instance_id", *ID_KEYS) if PATCH_KEY in record.data else (*ID_KEYS, "instance_id")  # as in scoring
    key = next((key for key in keys if record.data.get(key) is not None), None)
    if key is None:
        advice = "name a NAME_results.jsonl, or a result file"
        raise source.invalid(f"no 'task_id', so this is not a judged sample; {advice}", record)
    name = number_as_text(whole_number(record.data[key]))
    if not is_problem_id(name):
        raise source.invalid(f"'{key}' must be a whole number or one line of text; correct it", record)
    return without_home(name)  # as in a result file, so that the two can be paired


def is_problem_id(name: object) -> TypeGuard[str]:
    """Whether `name` can be a key of `Result.problems`."""
    return isinstance(name, str) and name.isprintable() and name.strip() != ""


def _read_index(record: Record) -> int:
    """The sample's index, or 0 so that the first line counts. As in scoring, that of another tool is ignored."""
    is_foreign = any(record.data.get(key) is not None for key in ("solution", "completion", PATCH_KEY))
    return 0 if is_foreign else parse_count(record.data.get("index")) or 0


def _read_passed(record: Record, source: Source) -> bool | None:
    if record.data.get("outcome") == Outcome.JUDGE_ERROR:
        return None
    if "passed" not in record.data:
        raise source.invalid("no 'passed': these samples are not judged; benchmark score does that", record)
    passed = record.data["passed"]
    if passed is None or isinstance(passed, bool):
        return passed
    raise source.invalid(f"'passed' must be true, false or null, not {json_type(passed)}; correct it", record)


def _judge_revision(record: Record, source: Source) -> int:
    revision = record.data.get("judge_revision", UNRECORDED_REVISION)
    if type(revision) is not int or not 0 <= revision < _MAX_REVISION:
        raise source.invalid("'judge_revision' must be a small whole number; correct it", record)
    return revision


def _add_if_known(total: int | None, number: object, at_most: int) -> int | None:
    return total + number if total is not None and isinstance(number, int) and 0 <= number <= at_most else None
