"""Continues the running answers that an earlier session has kept.

A kept answer continues as one that a token limit has cut (`runs.resuming.token_limit`). If its engine can't do that,
it is drawn again. Only long answers are ever stopped, so that favours short ones, and the sample is marked like one
that broke off.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from itertools import groupby

from halo_forge.errors import pluralise
from halo_forge.models.base import Engine, GenerationRequest, Sampler, SamplingSettings
from halo_forge.models.spending import spending_of
from halo_forge.runs.resuming.token_limit import can_continue, has_room, is_reproducible
from halo_forge.types import Anomaly, FinishReason, Sample, SampleKey, thinking
from halo_forge.types.events import Listener, Note
from halo_forge.types.running import AnswerSoFar, RunningAnswers, question_of


@dataclass
class StoppedAnswers:
    """Puts the kept answers into the requests of one call of an engine.

    Attributes:
        on_continue: is called before the first answer is continued.
    """

    running: RunningAnswers
    engine: Engine | Sampler
    settings: SamplingSettings
    listener: Listener
    on_continue: Callable[[], None]
    _marks: dict[SampleKey, Anomaly] = field(default_factory=dict, init=False)
    _has_continued: bool = field(default=False, init=False)
    _has_warned: bool = field(default=False, init=False)

    def requests(self, requests: Iterable[GenerationRequest]) -> Iterator[GenerationRequest]:
        """`requests`, in which each answer that continues has its own."""
        for request in requests:
            problem, question = request.problem, question_of(request.problem.hash, request.problem.history)
            indices = range(request.first_index, request.first_index + request.count)
            starts = {index: self._start_of(request, index, question) for index in indices}
            for index, start in starts.items():
                key, tokens = (problem.id, index), 0 if start is None else start.n_tokens or 0
                self.running.admit(key, question, tokens, is_redrawn=self._marks.get(key) is Anomaly.REDRAWN)

            for start, group in groupby(indices, starts.get):
                same = list(group)
                yield GenerationRequest(problem, same[0], len(same), start)

    def marked(self, sample: Sample) -> Sample:
        """A finished sample, which says if it was stopped on the way."""
        mark, anomalies = self._marks.pop(sample.key, None), sample.anomalies or ()
        if mark is None or sample.error is not None or mark in anomalies or Anomaly.REDRAWN in anomalies:
            return sample
        return replace(sample, anomalies=(*anomalies, mark))

    def _start_of(self, request: GenerationRequest, index: int, question: str) -> Sample | None:
        problem, cut = request.problem, request.cut
        stopped = self.running.stopped.get((problem.id, index))
        if stopped is None or stopped.question != question or (cut and (cut.n_tokens or 0) >= stopped.n_tokens):
            return cut

        start, settings = _as_cut(stopped, cut), self.settings.of(problem)
        has_two_forms = bool(stopped.thought) and thinking.has_unfinished_thinking(stopped.text)  # a parser was added
        if not has_two_forms and has_room(start, settings) and can_continue(self.engine, self.settings, problem, start):
            self._announce()
            self._marks[start.key] = Anomaly.CONTINUED
            return start
        if not self._has_warned:
            self._has_warned = True
            what = f"the unfinished answer to '{problem.id}' cannot be continued, so such answers start again"
            self.listener(Note.warning(f"{what}; let the run go on without a stop until they end"))
        if cut is None and not is_reproducible(self.engine, settings):
            self._marks[start.key] = Anomaly.REDRAWN
        return cut

    def _announce(self) -> None:
        if self._has_continued:
            return
        self._has_continued, stopped = True, self.running.stopped.values()
        tokens = sum(answer.n_tokens for answer in stopped)
        self.listener(Note(f"continuing {pluralise(len(stopped), 'unfinished answer')}, with {tokens:,} tokens so far"))
        self.on_continue()

        # A server that continues an answer has shown all of it, so the estimate for hidden tokens was too high.
        if (spending := spending_of(self.engine)) is not None:
            spending.recount({answer.request: answer.request_tokens for answer in stopped if answer.request})


def _as_cut(stopped: AnswerSoFar, cut: Sample | None) -> Sample:
    """A kept answer, as a server or an engine would have returned it at a token limit."""
    text, reasoning, think_tokens = stopped.as_cut()
    return Sample(
        *stopped.key,
        text=text,
        finish_reason=FinishReason.LENGTH,
        n_tokens=len(stopped.token_ids) or stopped.n_tokens,
        prompt_tokens=None if cut is None else cut.prompt_tokens,
        token_ids=stopped.token_ids or None,
        think_tokens=think_tokens,
        reasoning=reasoning,
        anomalies=(Anomaly.CONTINUED,),
    )
