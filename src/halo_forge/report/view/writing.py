"""The data with which a served page shows the answers that a model is still writing (``app/writing.js``)."""

from __future__ import annotations

from collections.abc import Sequence

from halo_forge.errors import pluralise
from halo_forge.report.content.running_text import answer_state, pace_text, writing_title
from halo_forge.results.reading.unjudged import Writing
from halo_forge.types import JSONObject
from halo_forge.types.running import AnswerSoFar

# Each poll carries these texts. A GPU writes hundreds of answers at once.
_MAX_ANSWERS, _MAX_CHARS = 16, 20_000


def writing_content(runs: Sequence[tuple[str, Writing]]) -> JSONObject:
    """`runs` has the name of each run on the page. Answers that are being written come before those that are kept."""
    paces = [writing.pace for _, writing in runs if writing.pace is not None]
    shown = [(name, writing) for name, writing in runs if (writing.pace is not None) == bool(paces)]
    answers = [(f"{name}: " if len(runs) > 1 else "", answer) for name, writing in shown for answer in writing.answers]
    return {
        "title": writing_title(len(answers), is_running=bool(paces)),
        "pace": "; ".join(map(pace_text, paces)),
        "answers": [_answer_content(prefix, answer) for prefix, answer in answers[:_MAX_ANSWERS]],
    }


def _answer_content(prefix: str, answer: AnswerSoFar) -> JSONObject:
    text = "\n\n".join(filter(None, (answer.thought, answer.text)))
    return {
        "name": f"{prefix}{answer.problem_id} #{answer.index}",
        "state": f"{pluralise(answer.n_tokens, 'token')}, {answer_state(answer.progress)}",
        "text": text if len(text) <= _MAX_CHARS else f"[…] {text[-_MAX_CHARS:]}",
    }
