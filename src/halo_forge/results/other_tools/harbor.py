"""Reads the job folders of Harbor and Pier. The models below have all keys that are read.

Scores come from each ``TRIAL/result.json``, because the meaning of a job's own mean differs between versions.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from pydantic import AliasPath, BaseModel, Field, FiniteFloat, ValidationError

from halo_forge._util.readers.files import Source, open_file, read_text
from halo_forge._util.readers.text_fields import Label
from halo_forge.errors import ResultFileError, first_few, quote_path
from halo_forge.results.other_tools.trials import ImportedResult, Trial, result_of
from halo_forge.results.result_file import parse_object
from halo_forge.results.schema import Amount, Count, Result
from halo_forge.store.ownership import read_document
from halo_forge.types import JSONObject

_RESULT = "result.json"
_NO_VERSION = (None, "unknown")
# The types of exception for a failure of the model's service, in Harbor and in LiteLLM.
_SERVICE_ERROR = re.compile(r"(Unknown)?(Api|API)\w*Error|(RateLimit|InternalServer|ServiceUnavailable)Error")
_DEFAULT_FOLDER = re.compile(r"jobs|\d{4}-\d\d-\d\d__\d\d-\d\d-\d\d")  # Harbor writes to jobs/TIMESTAMP


def _at(*keys: str) -> Any:
    return Field(default=None, validation_alias=AliasPath(*keys))


class _Job(BaseModel, defer_build=True):
    n_total_trials: Count


class _Usage(BaseModel, defer_build=True):
    tokens_in: Count | None = _at("agent_result", "n_input_tokens")
    tokens_out: Count | None = _at("agent_result", "n_output_tokens")
    cost_usd: Amount | None = _at("agent_result", "cost_usd")


class _StoredTrial(_Usage):
    task_name: Label
    task_checksum: str
    source: str | None = None
    started_at: str | None = None
    agent: str | None = _at("agent_info", "name")
    agent_version: str | None = _at("agent_info", "version")
    model: str | None = _at("agent_info", "model_info", "name")

    provider: str | None = _at("agent_info", "model_info", "provider")
    arguments: Any = _at("config", "agent", "kwargs")  # they only tell runs apart, and may hold credentials
    rewards: dict[str, FiniteFloat | None] | None = _at("verifier_result", "rewards")
    reward_valid: bool | None = None
    exception: str | None = _at("exception_info", "exception_type")
    step_results: list[_Usage] | None = None

    timeout_multiplier: Amount | None = _at("config", "timeout_multiplier")
    agent_timeout_multiplier: Amount | None = _at("config", "agent_timeout_multiplier")
    override_timeout_sec: Amount | None = _at("config", "agent", "override_timeout_sec")


def stored_at(path: str | Path) -> Path:
    """The file or folder behind a result's path. ``JOB#2`` is the second run of a job that has several."""
    return Path(path if os.path.lexists(path) else re.sub(r"#\d+$", "", str(path)))


def job_folder(path: Path) -> Path | None:
    """The job that `path` names, by its folder or by its ``result.json``; ``None`` for anything else."""
    folder = path.parent if path.name == _RESULT else path
    with suppress(OSError, ValueError):
        if "n_total_trials" in read_document(folder / _RESULT):
            return folder
    with suppress(OSError, ValueError):  # a job whose own file is missing or damaged must not go unnoticed
        trial = next(folder.glob(f"*/{_RESULT}"), None)
        if trial is not None and "task_checksum" in read_document(trial):
            return folder
    return None


def jobs_among(files: Iterable[Path], root: Path) -> list[Path]:
    """The jobs under `root` that have one of `files` as their own result, or as that of a trial."""
    folders = {folder for file in files if file.name == _RESULT for folder in file.parents[:2]}
    return [folder for folder in folders if folder.is_relative_to(root) and job_folder(folder)]


def name_from_folder(result: Result) -> str | None:
    """For a job that names no model, the innermost folder of its path that a person has named; otherwise ``None``."""
    if not isinstance(result, ImportedResult) or result.model not in result.run_record.tools:  # only its agent
        return None
    path = stored_at(result.path)
    names = (folder.name for folder in (path, *path.parents) if folder.name not in ("", "..", _RESULT))
    return next((name for name in names if not _DEFAULT_FOLDER.fullmatch(name)), None)


def trial_files(folder: Path) -> list[Path]:
    return sorted(folder.glob(f"*/{_RESULT}"))


def read_job(folder: Path, path: str) -> list[ImportedResult]:
    """A result for each agent, model and set of a job. It gets `path`, with a number if there are several."""
    stored = {file: _read(file, _StoredTrial) for file in trial_files(folder)}
    if not stored:
        raise ResultFileError(f"{quote_path(path)}: the job has no TRIAL/{_RESULT}; let it finish, or copy it whole")
    missing = max(0, _read(folder / _RESULT, _Job).n_total_trials - len(stored))

    # A trial that fails before its agent is installed has no version. It must stay in its run, as a lost one.
    versions = {one.agent: one.agent_version for one in stored.values() if one.agent_version not in _NO_VERSION}
    runs: dict[tuple[str, str], list[Trial]] = {}
    for file, trial in sorted(stored.items(), key=lambda item: (item[1].task_name, item[1].started_at or "")):
        if trial.agent_version in _NO_VERSION:
            trial.agent_version = versions.get(trial.agent, trial.agent_version)
        variant = json.dumps([trial.provider, trial.arguments], sort_keys=True)
        runs.setdefault((json.dumps(_settings(trial)), variant), []).append(_trial(trial, file))
    return [
        result_of(path if len(runs) == 1 else f"{path}#{number}", json.loads(run[0]), runs[run], missing)
        for number, run in enumerate(sorted(runs), 1)
    ]


def join_jobs(results: Sequence[Result], notes: list[str]) -> list[Result]:
    """Join the jobs that are parts of one run: they are in one folder, and have equal settings and different tasks."""
    alike: dict[tuple[str, str], list[ImportedResult]] = {}
    for result in results:
        if isinstance(result, ImportedResult) and (job := job_folder(stored_at(result.path))) is not None:
            alike.setdefault((os.path.dirname(os.path.abspath(job)), json.dumps(result.run)), []).append(result)

    joined = list(results)
    for parts in (parts for parts in alike.values() if len(parts) > 1):
        first, names = parts[0], first_few([quote_path(part.path) for part in parts], 3)
        tasks = [task for part in parts for task in part.problems or ()]
        if len(set(tasks)) < len(tasks):  # retries of failed tasks would bias a pooled rate
            notes.append(f"these jobs repeat tasks, so they are not joined: {names}; to join some, name only those")
            continue
        notes.append(f"these jobs have different tasks and the same agent, so they count as one run: {names}")
        trials = [trial for part in parts for trial in part.trials]
        whole = result_of(first.path, first.run, trials, sum(part.missing for part in parts))
        joined = [whole if result is first else result for result in joined if result not in parts[1:]]
    return joined


def _read[Model: BaseModel](file: Path, model: type[Model]) -> Model:
    source = Source(str(file), ResultFileError)
    with open_file(str(file), source) as stream:
        data = parse_object(read_text(stream, source), source)
    try:
        return model.model_validate(data)
    except ValidationError as error:  # its text would quote the file, which can hold credentials
        key = ".".join(map(str, error.errors()[0]["loc"]))
        raise source.invalid(f"{key!r} is missing or invalid; name the job as Harbor wrote it") from None


def _settings(trial: _StoredTrial) -> JSONObject:
    """The ``run`` section of the result that a trial belongs to."""
    agent = quote_path(trial.agent or "an agent")
    return {
        "model": {"name": f"{quote_path(trial.model)} in {agent}" if trial.model else agent},
        "problems": {"name": trial.source and quote_path(trial.source)},
        "tools": {agent: trial.agent_version},
        "limits": trial.model_dump(include={"timeout_multiplier", "agent_timeout_multiplier", "override_timeout_sec"}),
    }


def _trial(stored: _StoredTrial, file: Path) -> Trial:
    rewards = stored.rewards or {}
    if len(rewards) > 1 and "reward" not in rewards:
        raise ResultFileError(f"{quote_path(str(file))}: none of its rewards is named 'reward'; give one that name")
    reward = rewards.get("reward", next(iter(rewards.values()), None))
    is_lost = stored.reward_valid is False or (reward or 0) < 0  # DeepSWE writes -1 if its verifier has crashed
    if stored.reward_valid is None and (reward or 0) < 1:  # before version 0.26
        is_lost = is_lost or _SERVICE_ERROR.fullmatch(stored.exception or "") is not None

    usage = {}
    for name in _Usage.model_fields:
        amounts = [getattr(step, name) for step in stored.step_results or [stored]]
        usage[name] = getattr(stored, name) if None in amounts else sum(amounts)
    exception = stored.exception and quote_path(stored.exception)
    return Trial(stored.task_name, stored.task_checksum, None if is_lost else reward, exception, **usage)
