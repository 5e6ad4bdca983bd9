"""Starts a RAFT run in its directory, or resumes the run that is stored there if the new plan allows that.

The base model is identified by its content. A run up to version 1.2 has recorded only its path.
Limits: an agent's configuration is identified by its path, so it must not be changed between the phases of a run.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import StoreError
from halo_forge.models.weights.directories import Checkpoint, has_whole_weights, model_directory
from halo_forge.runs.resuming.reuse import content_of
from halo_forge.store import RunFiles, files
from halo_forge.store.identity import differences, files_with_work, join_differences, stored_record
from halo_forge.store.lines import decode_line, encode_document, encode_line, intact_lines
from halo_forge.store.ownership import Output, set_aside, set_aside_from
from halo_forge.store.reopening import stored_samples
from halo_forge.training.done_marker import NAME as DONE_MARKER
from halo_forge.training.done_marker import is_complete, lock_directory
from halo_forge.training.raft.merged import has_merged_weights
from halo_forge.training.raft.outputs import phase_outputs, raft_outputs, training_outputs
from halo_forge.training.raft.phases import is_complete as is_phase_complete
from halo_forge.training.raft.plan import SPLITS, CyclePaths, Plan, RunPaths
from halo_forge.training.raft.plan_record import PlanRecord, read_plan
from halo_forge.types import JSONObject

_CHANGEABLE_FIELDS = frozenset({"training", "rules", "control", "cycles"})  # until the final test


def claim(paths: RunPaths, plan: Plan, earlier_work: Sequence[Output] = (), started_at: float | None = None) -> int:
    """Start the run in this directory, or resume it. The directory stays locked until this process ends.

    For ``--fresh``, `earlier_work` is set aside first. The session counts from `started_at`, or else from now.
    Returns the number of earlier sessions.

    Raises:
        StoreError: the directory holds a different run, another process uses it, or it is not writable.
    """
    lock_directory(paths.root)
    set_aside_from(paths.root, earlier_work)
    sessions = _end_killed_session(paths)

    stored = read_plan(paths)
    requested = _record_of(plan, stored)
    if stored is None:
        files.atomic_write(paths.plan, [encode_document(requested.to_json())])
    elif _check_changes(paths, stored, requested, plan):
        _discard_outdated_work(paths, stored, requested)
        files.atomic_write(paths.plan, [encode_document(requested.to_json())])
    _discard_orphaned_adapters(paths, plan)
    _set_aside_outdated_scores(paths, max(plan.cycles, stored.cycles if stored else 0))

    for part in SPLITS:  # after the plan, which identifies them as ours
        files.atomic_write(paths.ids(part), (f"{name}\n".encode() for name in getattr(plan, part)))
    _write_sessions(paths, [*sessions, {"started_at": started_at or time.time()}])
    return len(sessions)


def check_resumable(paths: RunPaths, plan: Plan, *, knows_base: bool) -> None:
    """Raise the `StoreError` that `claim` would raise if the directory holds another run. Nothing is written."""
    if (stored := read_plan(paths)) is not None:
        same_base = replace(PlanRecord.of(plan.identity()), base=stored.base, base_content=stored.base_content)
        _check_changes(paths, stored, _record_of(plan, stored) if knows_base else same_base, plan)


def _record_of(plan: Plan, stored: PlanRecord | None) -> PlanRecord:
    """The plan as it is stored. A run that began without a record of its base model's content gets none."""
    content = content_of(plan.base) if stored is None or stored.base_content is not None else None
    return replace(PlanRecord.of(plan.identity()), base_content=content)


def _check_changes(paths: RunPaths, stored: PlanRecord, requested: PlanRecord, plan: Plan) -> bool:
    """Raise `StoreError` if the run cannot be resumed with the `requested` plan. Returns whether the plans differ."""
    changeable = _changeable_fields(paths)
    if requested.cycles > stored.cycles:  # also after the final test, which is then repeated
        changeable |= _CHANGEABLE_FIELDS
    if os.path.realpath(stored.base) != os.path.realpath(requested.base) and _has_moved(stored, requested):
        changeable |= {"base"}
    if _has_corrected_problems(paths, stored, requested):
        changeable |= {*SPLITS, "hashes"}
    elif stored.hashes != requested.hashes and _has_other_readings(paths, stored, plan):
        changeable |= {"hashes"}
    if requested.cycles < sum(is_complete(cycle.root) for cycle in paths.cycles(stored.cycles)):
        changeable -= {"cycles"}

    old, new = (plan.outcome_settings(without=changeable) for plan in (stored, requested))
    if refused := differences(old, new):
        advice = say("choose another [[--output]], or keep it aside with [[--fresh]]")
        raise StoreError(f"{paths.root} holds a run with other settings (", join_differences(refused, 6), "); ", advice)
    return bool(differences(stored.outcome_settings(), requested.outcome_settings()))


def _has_moved(stored: PlanRecord, requested: PlanRecord) -> bool:
    """Whether the requested base model is the stored one at another path."""
    if stored.base_content is not None:
        return stored.base_content == requested.base_content

    # It was typed as a relative path, and has been moved or copied with its project.
    base = Path(requested.base).resolve()
    directory, earlier = model_directory(Path(stored.model)), Path(stored.base)
    if directory is None or directory.resolve() != base:
        return False
    return not has_whole_weights(earlier) or Checkpoint(earlier).sha256() == Checkpoint(base).sha256()


def _changeable_fields(paths: RunPaths) -> frozenset[str]:
    """The fields of the plan that may change now. Each cycle records its own settings.

    A user who is advised to lower the learning rate therefore keeps all finished work.
    """
    if _was_tested(paths):
        return frozenset({"control"})
    if any(_has_answers(RunFiles.of(cycle.samples)) for cycle in paths.cycles(2)):  # cycle 1 may be deleted
        return _CHANGEABLE_FIELDS
    return _CHANGEABLE_FIELDS | {"teacher"}  # so that a wrong address can be corrected


def _was_tested(paths: RunPaths) -> bool:
    return any(test.final.exists() for test in paths.tests())


def _has_answers(phase: RunFiles) -> bool:
    """Whether a phase has more than the errors of failed requests."""
    work = set(files_with_work(phase))
    if {stored.sample.error is not None for stored in stored_samples(phase, lambda _: True)} == {True}:
        work -= {phase.samples, phase.generated}
    return bool(work)


def _has_corrected_problems(paths: RunPaths, stored: PlanRecord, requested: PlanRecord) -> bool:
    """Whether an earlier version started the run, and the same problems are now read differently."""
    if stored.hashes == requested.hashes:
        return False
    if stored.may_have_other_ids:
        return list(map(len, stored.splits)) == list(map(len, requested.splits))

    first_phases = (paths.baseline, paths.cycle(1).samples, paths.cycle(1).dev)  # each may have refused an edited file
    is_earlier = any(stored_record(RunFiles.of(result)).has_other_format for result in first_phases)
    return is_earlier and stored.splits == requested.splits


def _has_other_readings(paths: RunPaths, stored: PlanRecord, plan: Plan) -> bool:
    """Whether all stored samples answer the plan's rows, of which an earlier version may have had another reading."""
    phases = [paths.baseline, *(one for cycle in paths.cycles(stored.cycles) for one in (cycle.samples, cycle.dev))]
    hashes = {digest for one in phases for digest in stored_record(RunFiles.of(one)).problems.hashes.values()}
    return bool(hashes) and hashes <= plan.reading_hashes


def trained_cycles(paths: RunPaths, plan: Plan) -> list[CyclePaths]:
    """The cycles that need no training. With ``--continue``, one that kept only its adapter needs the model below."""
    trained: list[CyclePaths] = []
    for number, cycle in enumerate(paths.cycles(plan.cycles), 1):
        has_parent = not plan.go_on or number == 1 or paths.cycle(number - 1) in trained
        if is_complete(cycle.root) and (has_parent or has_merged_weights(cycle)):
            trained.append(cycle)
    return trained


def _discard_orphaned_adapters(paths: RunPaths, plan: Plan) -> None:
    trained = trained_cycles(paths, plan)
    for cycle in paths.cycles(plan.cycles):
        if is_complete(cycle.root) and cycle not in trained:
            set_aside(cycle.root / DONE_MARKER)
            cycle.selection.unlink(missing_ok=True)


def _set_aside_outdated_scores(paths: RunPaths, cycles: int) -> None:
    """Set aside the scores that depend on a model which is still to be trained, such as one that was deleted."""
    untrained = [cycle for cycle in paths.cycles(cycles) if not is_complete(cycle.root)]
    for cycle in untrained:
        _set_aside_phase(cycle.dev)
        if any(output.path == cycle.gguf for output in training_outputs(cycle, exports=False)):  # our export of it
            set_aside(cycle.gguf)
        set_aside(paths.sham.root)  # it was trained like the chosen cycle, which may be another one now

    suffixes = (folder.name.removeprefix("cycle_") for folder in paths.root.glob("cycle_*"))
    numbers = {*range(1, cycles + 1), *map(int, filter(str.isdecimal, suffixes))}  # --cycles may have been higher
    for cycle in with_outdated_samples(map(paths.cycle, sorted(numbers - {0}))):  # a cycle_0 would be the user's
        _set_aside_phase(cycle.samples)
        cycle.selection.unlink(missing_ok=True)

    for test in paths.tests():
        if untrained:  # another cycle may be chosen now
            _set_aside_phase(test.final)
        if not is_complete(paths.sham.root):
            _set_aside_phase(test.sham_result)


def _set_aside_phase(result: Path) -> None:
    """Rename a phase's files within their folder, which may be a mount point. The run's record goes last."""
    own = [output.path for output in phase_outputs(result) if output.path.parent == result.parent]
    files.back_up(RunFiles.of(result), reversed(own))


def with_outdated_samples(cycles: Iterable[CyclePaths]) -> list[CyclePaths]:
    """The cycles whose sampling can't be resumed, because their model is trained again and may get other weights."""
    orphans = (cycle for parent, cycle in pairwise(cycles) if not is_complete(parent.root))
    return [cycle for cycle in orphans if not (is_complete(cycle.root) or is_phase_complete(cycle.samples))]


def _discard_outdated_work(paths: RunPaths, stored: PlanRecord, requested: PlanRecord) -> None:
    """Make the run repeat the unfinished steps that depend on what has changed."""
    for training in (*paths.cycles(stored.cycles), paths.sham):
        if not is_complete(training.root):
            training.selection.unlink(missing_ok=True)
    if requested.cycles > stored.cycles and _was_tested(paths):
        files.atomic_write(paths.tested_before, [])
        set_aside(paths.summary)
    if stored.teacher != requested.teacher and not _has_answers(RunFiles.of(paths.cycle(1).samples)):
        _set_aside_phase(paths.cycle(1).samples)
    if _has_corrected_problems(paths, stored, requested):
        files.atomic_write(paths.corrected, [])


def _end_killed_session(paths: RunPaths) -> list[JSONObject]:
    """Return the run's sessions (one per start or resume), after recording an end time for one that was killed.

    The end time is that of the run's newest JSON file, such as a sample or checkpoint, so call this before any write.
    Other files don't count, because the user may send the command's output to this directory.
    """
    sessions = _read_sessions(paths)
    if sessions and "ended_at" not in sessions[-1]:
        own = {output.path for output in raft_outputs(paths, exports=False)}
        written = (path for path in paths.root.rglob("*.json*") if path in own or path.name == DONE_MARKER)
        sessions[-1]["ended_at"] = max(path.lstat().st_mtime for path in written)
        _write_sessions(paths, sessions)
    return sessions


def close_session(paths: RunPaths) -> None:
    sessions = _read_sessions(paths)
    sessions[-1]["ended_at"] = time.time()
    _write_sessions(paths, sessions)


def session_seconds(paths: RunPaths) -> float:
    now = time.time()
    return float(sum(session.get("ended_at", now) - session["started_at"] for session in _read_sessions(paths)))


def _read_sessions(paths: RunPaths) -> list[JSONObject]:
    return list(intact_lines(paths.sessions, decode_line))


def _write_sessions(paths: RunPaths, sessions: list[JSONObject]) -> None:
    files.atomic_write(paths.sessions, map(encode_line, sessions))
