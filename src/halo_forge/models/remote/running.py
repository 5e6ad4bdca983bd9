"""Reports the answers of a server's stream to the record of running answers, in the form in which they are stored."""

from __future__ import annotations

from dataclasses import replace

from halo_forge.models.messages import Reply, Request
from halo_forge.types import Anomaly, FinishReason
from halo_forge.types.running import AnswerSoFar, RunningAnswer

MIN_KEPT_TOKENS = 32  # fewer of a broken stream are written again, which costs less than the test of the server


class StreamReport:
    """The running answers of one request.

    Args:
        booking: the request's id in the run's spending.
        opening: the mark with which the chat template opens the thinking, which a server's text then lacks.
        held_back: the white space that token healing took off the prompt.
    """

    def __init__(self, request: Request, booking: str, opening: str, held_back: str) -> None:
        self._request = request
        self._booking, self._opening, self._held_back = booking, opening, held_back
        self._answers: dict[int, RunningAnswer] = {}
        self._may_repeat_prefill = bool(request.prompt.answer_start)

    def add(self, offset: int, thought: str, text: str, token_ids: list[int] | None) -> None:
        """Add a piece to one of the request's answers. `token_ids` are those of its whole stream so far."""
        answer = self._answers.get(offset)
        if answer is None:
            if not (thought or text) or offset >= self._request.count:
                return
            answer = self._answers[offset] = self._begin(offset, has_parser=bool(thought))
            thought = thought.removeprefix(answer.start.thought)  # some servers repeat what they continue
        if self._may_repeat_prefill and text:
            text, self._may_repeat_prefill = text.removeprefix(self._request.prompt.answer_start), False

        if token_ids is not None:
            answer.counted_tokens = len(token_ids)
        answer.add(text, thought)

    def so_far(self) -> list[AnswerSoFar]:
        """The answers to which this stream has added, each from its very start."""
        record = self._request.prompt.running
        answers = (record and record.so_far(answer.start.key) for answer in self._answers.values())
        return [answer for answer in answers if answer]

    def _begin(self, offset: int, *, has_parser: bool) -> RunningAnswer:
        prompt = self._request.prompt
        start = prompt.answer_so_far(self._request.first_index + offset)
        if self._request.count == 1:
            start = replace(start, request=self._booking)
        is_opened = not (has_parser or start.thought or (prompt.answer_start and prompt.written is None))
        return RunningAnswer(prompt.running, start, self._held_back, self._opening if is_opened else "")


def as_written(stopped: AnswerSoFar) -> Reply:
    """A running answer as the `Prompt.written` that continues it."""
    text, reasoning, think_tokens = stopped.as_cut()
    return Reply(
        *stopped.key,
        text,
        finish_reason=FinishReason.LENGTH,
        n_tokens=stopped.n_tokens,
        think_tokens=think_tokens,
        reasoning=reasoning,
        anomalies=(Anomaly.CONTINUED,),
    )
