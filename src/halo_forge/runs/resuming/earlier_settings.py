"""Keeps what an earlier release has chosen for a stored run, so that the same command still resumes it.

That is the name of its files, its default token limit, its model's hash, and where it was judged. `earlier_versions`
matches its problems.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from halo_forge._util.caching.cache import file_sha256
from halo_forge.errors import StoreError
from halo_forge.problems import ProblemSet
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.store.identity import started_run, stored_record
from halo_forge.store.ownership import read_document
from halo_forge.store.record import RunRecord


def name_for_files(problems: ProblemSet, results_under: Callable[[str], Iterable[Path]]) -> str:
    """The set's name, or its short one if only that has a run of it. `results_under` gives a name's result files.

    Earlier releases knew only the short name.
    """

    def has_run(name: str) -> bool:
        return any(_is_run_of(problems, result) for result in results_under(name))

    former = problems.short_name or problems.name
    return former if former != problems.name and has_run(former) and not has_run(problems.name) else problems.name


def _is_run_of(problems: ProblemSet, result: Path) -> bool:
    """Whether the set has all problems of a stored run, and at least one of them is unchanged."""
    with suppress(StoreError, OSError):
        stored = stored_record(RunFiles.of(result)).problems.hashes
        has_all = stored.keys() <= {problem.id for problem in problems.problems} | problems.left_out
        return has_all and any(stored.get(problem.id) == problem.hash for problem in problems.problems)
    return False


def file_for_samples(typed: str, name: str, file_for: Callable[[str], Path]) -> Path:
    """The result's file for the samples at the path `typed`, whose last part is `name`.

    Earlier releases named it after the typed path, which lacks the name of the folder ".".
    """
    former = file_for(typed)
    with suppress(StoreError):
        if started_run(RunFiles.of(former)).samples_file.name == name:
            return former
    return file_for(name)


def stored_default_limit(spec: RunSpec, outputs: Iterable[Path]) -> int | None:
    """The default token limit of an earlier version, if one of these runs has it and `spec` asks for no other."""
    for output in () if spec.fresh or spec.max_tokens is not None else outputs:
        run = started_run(RunFiles.of(output))
        if run.max_tokens_origin == "former_default" and run.sampling.think_budget == spec.think_budget:
            return run.sampling.max_tokens
    return None


def with_earlier_model_hash(requested: RunRecord, stored: RunRecord, weights: Path) -> RunRecord:
    """Adapt the `requested` run settings so that an earlier version's run of a split GGUF model can be resumed.

    Earlier versions hashed only the first file of the model, `weights`. If the stored run has that hash, it replaces
    the hash in the returned settings. Otherwise `requested` is returned unchanged.
    """
    stored_hash = stored.model.sha256
    if stored_hash in (None, requested.model.sha256) or stored_hash != file_sha256(weights):
        return requested
    return replace(requested, model=replace(requested.model, sha256=stored_hash))


def with_cluster_of_result(files: RunFiles, stored: RunRecord) -> RunRecord:
    """Complete the record of a merge or of an earlier version's run, where only the result may name a cluster."""
    is_current = not files.pending.exists()
    with suppress(OSError, ValueError):
        if is_current and RunRecord.of_result(read_document(files.result)).cluster:
            return replace(stored, sandbox=replace(stored.sandbox, on_cluster=True))
    return stored
