"""Corrects the verdicts of cut thinking that was judged as an answer.

A server's engine marks such thinking itself, if the template or an earlier reply shows that the chat template opens
it. Sometimes only the run's samples together show that. A file of samples is read as a whole beforehand.
"""

from __future__ import annotations

from dataclasses import replace

from halo_forge.answers.opened_thinking import Opening, OpeningEvidence, may_be_draft, with_marked_thinking
from halo_forge.errors import pluralise
from halo_forge.runs.resuming.identity import add_to_model
from halo_forge.runs.session.judging import Judging
from halo_forge.store import JudgedSample, RunStore, Scope
from halo_forge.store.record import ModelRecord
from halo_forge.types.events import Listener, Note
from halo_forge.verifiers.verdict import judge


def judge_drafts_again(judging: Judging, store: RunStore, scope: Scope, listener: Listener) -> Opening | None:
    """Judge the cut first tries in `scope` as thinking, if the others show that they are. Returns what those show."""
    if not store.record.may_have_opened_thinking:
        return None

    evidence, drafts = OpeningEvidence(), []
    for judged in store.read_judged():
        if scope.has(judged.sample.key) and judged.verdict.score is not None:
            evidence.add_sample(judged.sample)
            if may_be_draft(judged.sample):
                drafts.append(judged)
    if (opening := evidence.opening) is None or not drafts:
        return opening

    problems = {problem.id: problem for problem in judging.problems.problems}

    def as_thinking(draft: JudgedSample) -> JudgedSample:
        sample = with_marked_thinking(draft.sample, opening)
        return replace(
            draft, sample=sample, verdict=judge(judging.answer_verifier, problems[sample.problem_id], sample)
        )

    store.replace_judged({draft.sample.key: as_thinking(draft) for draft in drafts})
    add_to_model(store, ModelRecord(thinking_opened=opening.marks.start))

    cut = pluralise(len(drafts), "cut text is", "cut texts are")
    listener(Note(f"note: the samples show that the chat template wrote {opening.marks.start}, so {cut} only thinking"))
    return opening
