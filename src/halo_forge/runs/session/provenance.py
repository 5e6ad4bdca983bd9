"""What a result says of its own making: the date of its answers, the user's note, and the command that repeats it.

None of these is part of a run's identity, so they never decide whether it is resumed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from halo_forge._util.privacy import without_home
from halo_forge.errors import StoreError
from halo_forge.results.revisions import outdated_prompt_revision
from halo_forge.runs.command import as_options, without_options
from halo_forge.runs.resuming.reuse import judging_differences
from halo_forge.runs.spec import JudgingSettings, RunSpec
from halo_forge.store import JudgedSample, RunFiles
from halo_forge.store.ownership import read_document
from halo_forge.store.pending import read_pending
from halo_forge.store.record import RunRecord


@dataclass(slots=True)
class Dating:
    """Finds the date of a run while its samples are counted. The times are Unix seconds, or 0 if there is none."""

    generated_at: float = 0.0
    judged_at: float = 0.0

    def watching(self, samples: Iterable[JudgedSample]) -> Iterator[JudgedSample]:
        for sample in samples:
            self.generated_at = max(self.generated_at, sample.times.generated_at or 0.0)
            self.judged_at = max(self.judged_at, sample.times.judged_at or 0.0)
            yield sample

    def dated(self, run: RunRecord) -> RunRecord:
        """`run` with the time of its latest answer. Samples from a file have none, so their first scoring counts."""
        seconds = self.generated_at or (0.0 if run.date else self.judged_at)
        date = datetime.fromtimestamp(seconds, UTC).isoformat(timespec="seconds") if seconds else run.date
        return replace(run, date=date)


def with_provenance(run: RunRecord, spec: RunSpec, files: RunFiles) -> RunRecord:
    """`run` with its note and its command. The stored date stays until `Dating` finds a newer one."""
    stored = _stored_run(files)
    note = stored.note if spec.note is None else spec.note or None
    options = _options(run, spec) if spec.policy.asks_model else _updated_options(run, spec, stored)
    run = replace(run, has_borrowed_samples=spec.borrows_samples or stored.has_borrowed_samples)
    return replace(run, date=stored.date, note=note, options=None if options is None else tuple(options))


def merged_provenance(run: RunRecord, shards: Sequence[RunRecord]) -> RunRecord:
    """`run` with the latest date and all notes of its `shards`, and with the command for all of them at once."""
    options = run.options and tuple(without_options(run.options, ["shard"]))
    note = "; ".join(dict.fromkeys(shard.note for shard in shards if shard.note)) or None
    date = max((shard.date for shard in shards if shard.date), default=None)
    has_borrowed = any(shard.has_borrowed_samples for shard in shards)
    return replace(run, date=date, note=note, options=options, has_borrowed_samples=has_borrowed)


def _stored_run(files: RunFiles) -> RunRecord:
    """The settings that the latest session has left, even if it was stopped."""
    with suppress(OSError, ValueError, StoreError):
        pending = read_pending(files.pending)
        return RunRecord.of_result(read_document(files.result)) if pending is None else RunRecord.of(pending.run)
    return RunRecord()


def _options(run: RunRecord, spec: RunSpec) -> list[str] | None:
    """A resumed run keeps its prompts and its token limit, which a new run would not get by default."""
    if not run.is_generated:
        return spec.command_line()
    limit = run.sampling.max_tokens if run.max_tokens_origin == "former_default" else None
    kept = {"prompt_revision": outdated_prompt_revision(run), "max_tokens": limit}
    return spec.model_copy(update={name: getattr(spec, name) or value for name, value in kept.items()}).command_line()


def _updated_options(run: RunRecord, spec: RunSpec, stored: RunRecord) -> Sequence[str] | None:
    """An update knows nothing of the model. It changes only where the problems are, and how answers are judged."""
    if stored.options is None:
        return None
    names = [*JudgingSettings.model_fields] if judging_differences(stored, run) else []
    names += ["prompts"] if without_home(run.prompts) != stored.prompts else []
    changes = {name: value for name, value in spec.given().items() if name in names}
    return without_options(stored.options, names) + as_options(changes, RunSpec)
