"""Applies to a stored run what has changed in its problems or its judge.

`halo_forge.runs.resuming.staleness` decides what that is. Each step may be interrupted: the run's record changes only
after the work that it no longer describes has been moved.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field, replace

from halo_forge.store import files as disk
from halo_forge.store.files import RunFiles
from halo_forge.store.lines import encode_document
from halo_forge.store.record import ProblemsRecord, RunRecord
from halo_forge.store.resume import StoredProgress, peek, requeue_problems
from halo_forge.store.running import rename_questions
from halo_forge.store.shelf import restore, shelve, shelved_keys
from halo_forge.types import SampleKeys
from halo_forge.types.running import question_of


@dataclass(frozen=True, kw_only=True)
class Changes:
    """The problems of a stored run whose work has to be redone, by id.

    Attributes:
        requested: the digests that the problems have now.
        reworded: those with another prompt, which need new answers.
        retested: those with the same prompt and other tests, which need new verdicts.
        rejudged: those that need new verdicts although the model's view of them is the same. ``None`` leaves the
            verdicts alone, and with a set, all others count as verdicts of this installation's judge.
    """

    requested: ProblemsRecord = field(default_factory=ProblemsRecord)
    reworded: frozenset[str] = frozenset()
    retested: frozenset[str] = frozenset()
    rejudged: frozenset[str] | None = None

    @property
    def changed(self) -> frozenset[str]:
        return self.reworded | self.retested

    @property
    def without_verdicts(self) -> frozenset[str]:
        return self.changed | (self.rejudged or frozenset())

    def applied_to(self, stored: ProblemsRecord) -> ProblemsRecord:
        """The `stored` digests, with the requested ones for the changed problems."""
        if not self.changed:
            return stored

        def updated(old: Mapping[str, str], new: Mapping[str, str], ids: frozenset[str]) -> dict[str, str]:
            kept = {name: value for name, value in old.items() if name not in ids or name in new}
            return kept | {name: new[name] for name in sorted(ids) if name in new}

        now = self.requested
        return replace(
            stored,
            hashes=updated(stored.hashes, now.hashes, self.changed),
            judged=updated(stored.judged, now.judged, self.changed),
            forms=updated(stored.forms, now.forms, self.changed),
            unedited=updated(stored.unedited, now.unedited, self.changed),
            prompts=updated(stored.prompts, now.prompts, self.reworded),
            asked=updated(stored.asked, now.asked, self.reworded),
        )


def apply_changes(files: RunFiles, run: RunRecord, changes: Changes, locks: ExitStack) -> None:
    """Bring the files of a locked run, whose record is `run`, into line with `changes`."""
    tries, stale = (*files.of_all_tries(), files), changes.without_verdicts
    for one in tries if stale else ():
        if any(name in stale for name, _ in peek(one).judged):
            disk.back_up(one, [], copied=[one.samples, one.result])

    if changes.changed:
        shelve(files, run, changes.changed)
        rename_questions(files.running, _new_questions(run.problems, changes))
        run = replace(run, problems=changes.applied_to(run.problems))
        disk.atomic_write(files.run, [encode_document(run.to_json())], locks=locks)
    restore(files, run)

    if changes.rejudged is not None:
        for one in tries:
            requeue_problems(one, changes.rejudged)


def _new_questions(stored: ProblemsRecord, changes: Changes) -> dict[str, str | None]:
    """An unfinished answer is kept under its problem's hash, which covers the tests, but not all of the prompt."""
    now, questions = changes.requested.hashes, dict[str, str | None]()
    for name in changes.changed & stored.hashes.keys():
        if name in changes.retested:
            questions[question_of(stored.hashes[name])] = question_of(now[name])
        elif stored.hashes[name] == now[name]:
            questions[question_of(now[name])] = None
    return questions


def progress_after(files: RunFiles, run: RunRecord, changes: Changes) -> StoredProgress:
    """The samples that a run would have after `apply_changes`. Nothing is written."""
    progress = peek(files)
    restored = shelved_keys(files, replace(run, problems=changes.applied_to(run.problems)))
    if not (stale := changes.without_verdicts) and not restored:
        return progress

    judged = SampleKeys(key for key in progress.judged if key[0] not in stale)
    kept = (key for key in (*progress.judged, *progress.waiting) if key[0] not in changes.reworded)
    return replace(progress, judged=judged, waiting=SampleKeys(key for key in (*kept, *restored) if key not in judged))
