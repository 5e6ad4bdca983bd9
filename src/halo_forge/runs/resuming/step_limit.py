"""Decides whether a stored run can continue at a higher ``--max-steps``; see `episode_limits`."""

from __future__ import annotations

from halo_forge.advice import say
from halo_forge.errors import StoreError, pluralise, quote_path
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.store.record import RunRecord
from halo_forge.store.reopening import stored_samples
from halo_forge.types import Sample
from halo_forge.types.episode import Ending


def raises_limit(stored: RunRecord, spec: RunSpec) -> bool:
    """Whether `spec` asks for a higher step limit than the stored run has.

    The default does not count, so that a forgotten ``--max-steps`` spends no tokens.
    """
    stored_limit = stored.agent.max_steps
    return not spec.fresh and stored_limit is not None and spec.max_steps is not None and spec.max_steps > stored_limit


def ended_at_limit(sample: Sample) -> bool:
    """Whether a sample is an episode that a higher limit continues."""
    return sample.episode is not None and sample.episode.ending is Ending.STEP_LIMIT


def check_continuable(files: RunFiles, stored: RunRecord, requested: RunRecord) -> None:
    """Raise `StoreError` unless continuing is equivalent to having run with the higher limit from the start."""
    advice = say(f"keep [[--max-steps {stored.agent.max_steps}]], or start a new run with another [[--output]]")
    start = say(f"{quote_path(str(files.result))} cannot continue at [[--max-steps {requested.agent.max_steps}]]")
    if stored.agent.program is not None:
        raise StoreError(start, ": an agent program can't continue an episode; ", advice)
    if stored.prompt_names_step_limit or requested.prompt_names_step_limit:
        raise StoreError(start, ": its prompts name the step limit, so the model has planned for that one; ", advice)
    at_limit = (line.sample for line in stored_samples(files, ended_at_limit))
    if keys := {sample.key for sample in at_limit if sample.episode and not sample.episode.can_continue}:
        raise StoreError(
            start,
            f": an earlier version stored {pluralise(len(keys), 'episode')} without the thinking and the signatures "
            "that the server needs back; ",
            advice,
        )
