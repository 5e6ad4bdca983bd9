"""The data with which a served page shows the answers that a model is still writing (``app/writing.js``)."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from typing import NamedTuple

from halo_forge.errors import pluralise
from halo_forge.report.content.running_text import answer_state, pace_text, writing_title
from halo_forge.results.reading.unjudged import Writing
from halo_forge.types import JSONObject
from halo_forge.types.running import AnswerSoFar


class WritingRun(NamedTuple):
    """A run of the page: its `name` in the catalogue, and the `label` of its answers, which may be empty."""

    name: str
    label: str
    writing: Writing

    def labelled(self, text: str) -> str:
        return f"{self.label}: {text}" if self.label else text


def writing_content(runs: Sequence[WritingRun], opened: Collection[str]) -> JSONObject:
    """The answers that are being written, or else those that are kept.

    A GPU writes hundreds at once, so only the `opened` ones and the first have their texts.
    """
    paces = [run.labelled(pace_text(run.writing.pace)) for run in runs if run.writing.pace is not None]
    shown = [run for run in runs if (run.writing.pace is not None) == bool(paces)]
    answers = [(run, answer) for run in shown for answer in run.writing.answers]
    return {
        "title": writing_title(len(answers), is_running=bool(paces)),
        "pace": "; ".join(paces),
        "answers": [_answer_content(*one, opened, is_first=one is answers[0]) for one in answers],
    }


def _answer_content(run: WritingRun, answer: AnswerSoFar, opened: Collection[str], *, is_first: bool) -> JSONObject:
    key = json.dumps([run.name, *answer.key])
    return {
        "key": key,
        "run": run.name,
        "problem": answer.problem_id,
        "name": run.labelled(f"{answer.problem_id} #{answer.index}"),
        "state": f"{pluralise(answer.n_tokens, 'token')}, {answer_state(answer.progress)}",
        "text": "\n\n".join(filter(None, (answer.thought, answer.text))) if is_first or key in opened else None,
    }
