"""Finds the thinking in a run's stored answers before they are judged again.

Earlier releases stored a server's text as it came, so cut thinking may lack its start mark there. Judging them
again changes those texts, and keeps the old ones in its backup.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from halo_forge.answers.opened_thinking import Opening, OpeningEvidence, may_be_thinking
from halo_forge.store import RunFiles
from halo_forge.store.record import RunRecord
from halo_forge.store.reopening import stored_samples
from halo_forge.types import Sample, SampleKeys, thinking

type AskServer = Callable[[bool], Opening | None]
"""How the texts of the run's server start, given whether that is worth a question to its model."""


def stored_opening(files: RunFiles, run: RunRecord, ask: AskServer | None) -> Opening | None:
    """Whether the stored texts start inside their thinking, by the run's record, its samples, or else its server."""
    if run.has_completion_prompts or run.samples_file.thinking_given is not None:  # the user's word has been applied
        return None

    evidence, has_doubt, has_cut_doubt = OpeningEvidence(), False, False
    for sample in _each_sample(files):
        evidence.add_sample(sample)
        if may_be_thinking(sample):
            has_doubt, has_cut_doubt = True, has_cut_doubt or not sample.finish_reason.is_complete

    recorded = thinking.marks_of(run.model.thinking_opened or "")
    opening = evidence.opening if recorded is None else Opening(recorded)
    if ask is None or not has_doubt or evidence.has_parser:
        return opening
    shows_nothing = opening is None and not evidence.plain
    return ask(has_cut_doubt and shows_nothing) or opening


def _each_sample(files: RunFiles) -> Iterator[Sample]:
    for one in (files, *files.of_all_tries()):
        seen = SampleKeys()
        yield from (line.sample for line in stored_samples(one, lambda _: True) if seen.add_new(line.sample.key))
