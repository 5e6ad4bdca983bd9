"""SWE-bench's official files: builds a run's predictions and report, and reads published reports as results."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from halo_forge._util.privacy import without_home
from halo_forge._util.readers.files import Source, open_file, read_text, stem
from halo_forge.errors import ResultFileError, pluralise, quote_path
from halo_forge.results.result_file import is_problem_id, parse_object
from halo_forge.results.schema import ProblemCount, Result
from halo_forge.store import JudgedSample, RunFiles
from halo_forge.store.record import ModelRecord, RunRecord
from halo_forge.types import JSONObject, Outcome, Problem
from halo_forge.types.project import SWE_BENCH_REPOSITORIES

PREDICTIONS, REPORT = "predictions.jsonl", "report.json"
MODEL_KEY = "model_name_or_path"
_FOLDER_SUFFIX = ".swe-bench"
# Only a published report has `RunRecord.official_report`, with one of these values:
_LISTS_ALL = "all instances"  # the grader's report of a run, which names every graded instance
_LISTS_RESOLVED = "resolved instances"  # a leaderboard entry or a folder of logs, which may leave out failed instances
# The instances that a report lists under these keys have failed, unless it also lists them as resolved.
_GRADER_ID_KEYS: tuple[str, ...] = ("completed_ids", "unresolved_ids", "empty_patch_ids", "error_ids")
_LEADERBOARD_ID_KEYS = ("generated", "no_generation", "no_logs")
# The id without its number, as in django__django-11099; else up to the repository's first word, or to the last dash.
_ID_START = re.compile(r".+(?=-\d+$)|.+?__[^-.]*|.+(?=-)|.*")
_GENERIC_NAMES = ("logs", "report", "results")  # a published run is named after the folder above these


def instance_ids(problems: Iterable[Problem]) -> list[str]:
    """The ids of the problems that an official report covers."""
    return [problem.id for problem in problems if problem.instance is not None]


def has_official_image(problem: Problem) -> bool:
    """Whether a problem is one of SWE-bench's own instances, and not a record of the user's in that format."""
    instance = problem.instance
    return instance is not None and instance.repository in SWE_BENCH_REPOSITORIES and instance.environment is None


def official_folder(result: Path) -> Path:
    """Where the run with this result file keeps its `official_files`."""
    return RunFiles.of(result).companion(_FOLDER_SUFFIX)


def official_files(
    asked: Sequence[str], judged: Iterable[JudgedSample], model: str, given_names: Mapping[str, str] | None = None
) -> dict[str, bytes]:
    """The content of a run's predictions file and report, by file name, in the format of swebench 5.

    Both use only the first sample of each instance. A sample that could not be judged counts as an error and as an
    infrastructure failure.

    Args:
        given_names: by instance, the model name in the imported prediction, which is used instead of `model`.
    """
    from halo_forge.tasks.swe_bench.predictions import patch_in  # needs Linux, unlike reading a report

    first_samples: dict[str, JudgedSample] = {}
    for item in judged:
        earliest = first_samples.get(item.sample.problem_id)
        if earliest is None or item.sample.index < earliest.sample.index:
            first_samples[item.sample.problem_id] = item
    answered = {name: first_samples[name] for name in asked if name in first_samples}

    def ids_with(outcome: Outcome) -> set[str]:
        return {name for name, item in answered.items() if item.verdict.outcome is outcome}

    resolved, empty, errors = ids_with(Outcome.ACCEPTED), ids_with(Outcome.NO_CODE), ids_with(Outcome.BAD_EDIT)
    not_judged = ids_with(Outcome.JUDGE_ERROR)
    completed = answered.keys() - empty - errors - not_judged
    groups = {
        "submitted": set(answered),
        "completed": completed,
        "resolved": resolved,
        "unresolved": completed - resolved,
        "infra_failure": not_judged,
        "ambiguous_failure": set(),
        "empty_patch": empty,
        "error": errors | not_judged,
    }
    report = {
        "total_instances": len(asked),
        **{f"{group}_instances": len(names) for group, names in groups.items()},
        **{f"{group}_ids": sorted(names) for group, names in groups.items()},
        "incomplete_ids": sorted(set(asked) - answered.keys()),
        "failure_reasons": {
            name: without_home(answered[name].verdict.detail.partition("\n")[0]) for name in sorted(not_judged)
        },
        "schema_version": 2,
    }
    models = given_names or {}
    lines = (
        json.dumps({"instance_id": name, MODEL_KEY: models.get(name, model), "model_patch": patch_in(item.sample)})
        for name, item in answered.items()
    )
    predictions = "".join(f"{line}\n" for line in lines)
    return {PREDICTIONS: predictions.encode(), REPORT: (json.dumps(report, indent=4) + "\n").encode()}


def is_report(data: JSONObject) -> bool:
    """Whether `data` is the official grader's report of a run, or the ``results.json`` of a leaderboard's entry."""
    return "resolved_ids" in data or isinstance(data.get("resolved"), list)


def read_report(data: JSONObject, source: Source) -> Result:
    """The result that a report states. As in the official rate, an instance with an error has failed."""
    if "resolved_ids" in data:  # the grader's report
        kind, failed_keys, resolved_key = _LISTS_ALL, _GRADER_ID_KEYS, "resolved_ids"
        if "empty_patch_ids" not in data:  # otherwise the keys above name every instance that was graded
            failed_keys += ("submitted_ids",)
    else:  # a leaderboard entry
        kind, failed_keys, resolved_key = _LISTS_RESOLVED, _LEADERBOARD_ID_KEYS, "resolved"

    def ids(key: str) -> list[str]:
        names = data.get(key) or []
        if not isinstance(names, list) or not all(map(is_problem_id, names)):
            raise source.invalid(f"'{key}' must be a list of instance ids; name the report as the grader wrote it")
        return names

    verdicts = {name: False for key in failed_keys for name in ids(key)}
    verdicts |= dict.fromkeys(ids(resolved_key), True)
    if not verdicts:
        raise source.invalid("the report names no instance; name another one")
    return _result(source.name, verdicts, kind)


def read_logs(folder: str) -> Result | None:
    """The result of a folder with the grader's ``INSTANCE/report.json`` files; ``None`` if it has none."""
    verdicts, errors = {}, []
    for file in sorted(Path(folder).glob(f"*/{REPORT}")):
        try:
            if (is_resolved := _read_log(file)) is not None:
                verdicts[file.parent.name] = is_resolved
        except ResultFileError as error:
            errors.append(error)
    if verdicts and errors:  # in a folder without any log, the file may be another tool's
        raise errors[0]
    # The grader writes no report for an empty patch, or for one that can't be applied.
    return _result(folder, verdicts, _LISTS_RESOLVED) if verdicts else None


def _read_log(file: Path) -> bool | None:
    """Whether the instance that its folder names is resolved; ``None`` for another kind of report."""
    instance, source = file.parent.name, Source(str(file), ResultFileError)
    with open_file(str(file), source) as stream:
        data = parse_object(read_text(stream, source), source)
    is_inner_object = "resolved" in data and "__" in instance  # of {"INSTANCE": {"resolved": …}}
    if is_report(data) or not (instance in data or is_inner_object):
        return None
    match data.get(instance, data):
        case {"resolved": bool(is_resolved)}:
            return is_resolved
    raise source.invalid("'resolved' must be true or false; name the folder of the grader's logs")


def narrow_reports(results: Sequence[Result], notes: list[str]) -> list[Result]:
    """Narrow each published report to the instances that halo-forge's own results have judged. The others are kept."""
    others = [result.problems for result in results if not result.run_record.official_report and result.problems]
    if not others:  # only reports name instances, so use those of the grader's reports, or else of all
        graded = [result for result in results if result.run_record.official_report == _LISTS_ALL]
        others = [{name: count for result in graded or results for name, count in (result.problems or {}).items()}]
        if others[0] and not graded:
            notes.append("failures may be unlisted, so a rate may be too high; add a run of your own that has verdicts")
    return [_narrowed(result, others, notes) if result.run_record.official_report else result for result in results]


def _narrowed(report: Result, others: Sequence[Mapping[str, ProblemCount]], notes: list[str]) -> Result:
    """`report` for only the problems of the other results. Raises `ResultFileError` if it is about other instances."""
    path, kind = quote_path(report.path), str(report.run_record.official_report)
    is_resolved = {name: count.c > 0 for name, count in (report.problems or {}).items()}  # c counts passed samples
    # A result that shares no repository with the report is of another benchmark.
    related = [problems for problems in others if _repositories(problems) & _repositories(is_resolved)]
    if not related:
        what = f"{path} is a report of SWE-bench that has none of the repositories of the other results"
        raise ResultFileError(f"{what}; name another report, or leave it out")

    category_by_id = {name: count.category for problems in related for name, count in problems.items()}
    verdicts = {name: is_resolved[name] for name in category_by_id if name in is_resolved}
    if kind == _LISTS_RESOLVED and (unlisted := [name for name in category_by_id if name not in is_resolved]):
        notes.append(f"{path} does not list {len(unlisted)} of the instances, which count as not resolved")
        verdicts |= dict.fromkeys(unlisted, False)
    if not verdicts:
        raise ResultFileError(f"{path} has none of the instances of the other results; name another report")
    if dropped := len(is_resolved.keys() - verdicts.keys()):
        notes.append(f"{path}: left out {pluralise(dropped, 'instance')} that the other results have not judged")
    return _result(report.path, verdicts, kind, category_by_id)


def _repositories(instances: Iterable[str]) -> set[str]:
    """The repositories of some instances: ``django__django`` for the id ``django__django-11099``."""
    return {_ID_START.findall(name)[0] for name in instances}


def _result(
    path: str, verdicts: Mapping[str, bool], kind: str, categories: Mapping[str, str | None] | None = None
) -> Result:
    file = Path(os.path.abspath(path))
    candidates = (stem(file.name), *reversed(file.parts[:-1]))  # "my-agent/results.json" is named "my-agent"
    name = next((part for part in candidates if part not in _GENERIC_NAMES), path)
    resolved = sum(verdicts.values())
    return Result(
        path=path,
        run=RunRecord(model=ModelRecord(name=name), official_report=kind).to_json(),
        pass_at_k={},
        problems={
            instance: ProblemCount(n=1, c=int(passed), category=(categories or {}).get(instance))
            for instance, passed in verdicts.items()
        },
        total=len(verdicts),
        passed=resolved,
        solved=resolved,
    )
