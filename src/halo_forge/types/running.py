"""The one record of the answers that a model is still writing.

Each engine adds an answer's pieces to a `RunningAnswer`. The progress reads the record, and so does the store, whose
file serves the viewer and the next session. Adding a piece only appends it: whoever reads does the rest.
"""

from __future__ import annotations

import hashlib
import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import NamedTuple

from halo_forge.types.problem import Turn
from halo_forge.types.sample import SampleKey
from halo_forge.types.thinking import THINK, ThinkingWatch

# A shorter start is generated again after a stop. That costs little, and keeps a quick deterministic run's texts.
_KEPT_TOKENS, _KEPT_AFTER_S = 512, 20.0
_CHARS_PER_TOKEN, _MAX_CHARS_PER_TOKEN = 4, 8  # longer pieces show that a service sends several tokens in each
_SHOWN_PIECES, _SHOWN_CHARS = 50, 200  # of an answer's end, which fill a line of a terminal


@dataclass(frozen=True, slots=True)
class AnswerSoFar:
    """What the model has written of one answer, or with `is_addition`, what it has added.

    Attributes:
        thought: thinking that has come apart from `text`.
        n_tokens, think_tokens: always those of the whole answer; `think_tokens` is ``None`` if it is not known exactly.
        question: identifies what was asked, if the answer is worth continuing after a stop; otherwise ``None``.
        request: the id of a server's request in the run's spending, with the `request_tokens` that it has shown.
        is_stopped: whether it is of an earlier session, and has not been continued yet.
    """

    problem_id: str
    index: int
    text: str = ""
    thought: str = ""
    token_ids: tuple[int, ...] = ()
    n_tokens: int = 0
    think_tokens: int | None = None
    is_thinking: bool = False
    question: str | None = None
    request: str | None = None
    request_tokens: int = 0
    is_addition: bool = False
    is_stopped: bool = False

    @property
    def key(self) -> SampleKey:
        return self.problem_id, self.index

    def after(self, earlier: AnswerSoFar | None) -> AnswerSoFar | None:
        """The whole answer, given what was known of it; ``None`` for an addition whose start is lost."""
        if not self.is_addition:
            return self
        if earlier is None:
            return None
        return replace(
            self,
            text=earlier.text + self.text,
            thought=earlier.thought + self.thought,
            token_ids=earlier.token_ids + self.token_ids,
            is_addition=False,
        )

    def as_cut(self) -> tuple[str, str | None, int | None]:
        """Its text, reasoning and thinking tokens, as a server or an engine would have returned them at a limit."""
        # Some servers send cut thinking once more as the text.
        if self.thought and self.thought.lstrip().startswith(self.text.strip()):
            return THINK.opening + self.thought, None, self.think_tokens
        # For thinking in the text, a count would say that it came apart.
        return self.text, self.thought or None, None if self.is_thinking else self.think_tokens

    @property
    def progress(self) -> AnswerProgress:
        return AnswerProgress(*self.key, self.n_tokens, self.is_thinking, (self.text or self.thought)[-_SHOWN_CHARS:])


class AnswerProgress(NamedTuple):
    """A running answer, as the progress shows it."""

    problem_id: str
    number: int  # the sample's index
    tokens: int
    is_thinking: bool
    last_words: str


class Changes(NamedTuple):
    """What has happened to a record since it was last asked."""

    grown: list[AnswerSoFar]
    ended: list[SampleKey]


class RunningAnswer:
    """One attempt at an answer. It enters its record with its first piece, and then replaces any earlier attempt.

    Only the engine's thread may add to it. `opened` is a mark that opens its thinking, and is no part of its text.

    Attributes:
        held_back: the white space that token healing took off the prompt, which is no part of the answer.
        counted_tokens: the engine's own count of this attempt's tokens, if it has one.
    """

    def __init__(
        self, record: RunningAnswers | None, start: AnswerSoFar, held_back: str = "", opened: str = ""
    ) -> None:
        self.start, self.held_back = start, held_back
        self.counted_tokens: int | None = None
        self.started = time.monotonic()
        self.texts: list[str] = []
        self.thoughts: list[str] = []
        self.token_ids: list[int] = []
        self._record = record

        self._watch = ThinkingWatch()
        self._watch.add(opened + start.text)
        self._has_text = bool(start.text.strip())
        self._watched = self._chars = 0  # the pieces that `_catch_up` has seen, and their length
        self._thinking_pieces = 0

    def add(self, text: str, thought: str = "") -> None:
        if self.held_back and text:
            text = self._without_held_back(text)
        self.texts.append(text)
        self.thoughts.append(thought)
        if self._record is not None:
            self._record.enter(self)
            self._record = None

    def _without_held_back(self, text: str) -> str:
        while text and self.held_back.startswith(text[0]):
            text, self.held_back = text[1:], self.held_back[1:]
        if text:
            self.held_back = ""
        return text

    def since(self, pieces: int, ids: int) -> tuple[AnswerSoFar, int, int]:
        """The answer after its first `pieces` and `ids`, and how many of both there are now. It needs the lock."""
        self._catch_up()
        now, token_ids = self._watched, tuple(self.token_ids[ids:])
        added = replace(
            self.start,
            text="".join(self.texts[pieces:now]),
            thought="".join(self.thoughts[pieces:now]),
            token_ids=token_ids,
            n_tokens=self.start.n_tokens + self._new_tokens,
            think_tokens=self._think_tokens,
            is_thinking=self._is_thinking,
            request_tokens=self._new_tokens,
            is_addition=True,
        )
        return added, now, ids + len(token_ids)

    def progress(self) -> AnswerProgress:
        """It needs the record's lock."""
        self._catch_up()
        pieces = zip(self.thoughts[-_SHOWN_PIECES:], self.texts[-_SHOWN_PIECES:], strict=False)
        last_words = "".join(thought or text for thought, text in pieces)
        return AnswerProgress(*self.start.key, self.start.n_tokens + self._new_tokens, self._is_thinking, last_words)

    def _catch_up(self) -> None:
        thoughts = self.thoughts[self._watched :]  # `thoughts` is appended to last
        texts = self.texts[self._watched : self._watched + len(thoughts)]
        is_thinking = self._watch.is_thinking
        for position, (text, thought) in enumerate(zip(texts, thoughts, strict=True), self._watched + 1):
            was_thinking = is_thinking
            if text:
                self._watch.add(text)
                is_thinking = self._watch.is_thinking
            if thought or was_thinking or is_thinking:
                self._thinking_pieces = position
        self._has_text = self._has_text or any(map(str.strip, texts))
        self._chars += sum(map(len, texts)) + sum(map(len, thoughts))
        self._watched += len(thoughts)

    @property
    def _is_thinking(self) -> bool:
        return self._watch.is_thinking if self._has_text else bool(self.start.thought or self._thinking_pieces)

    @property
    def _new_tokens(self) -> int:
        if self.counted_tokens is not None:
            return self.counted_tokens
        has_single_tokens = self._chars <= _MAX_CHARS_PER_TOKEN * self._watched
        return self._watched if has_single_tokens else self._chars // _CHARS_PER_TOKEN

    @property
    def _think_tokens(self) -> int | None:
        if self._is_thinking:
            return self.start.n_tokens + self._new_tokens
        if not self._thinking_pieces:
            return self.start.think_tokens if self.start.n_tokens else 0
        return self.start.n_tokens + self._thinking_pieces if self._new_tokens == self._watched else None


class _Admitted(NamedTuple):
    question: str
    earlier_tokens: int
    is_redrawn: bool


class RunningAnswers:
    """The running answers of a session. It is thread-safe, and has one reader of `changes`.

    Attributes:
        stopped: the answers that earlier sessions have kept.
    """

    def __init__(self) -> None:
        self.stopped: dict[SampleKey, AnswerSoFar] = {}
        self._answers: dict[SampleKey, RunningAnswer] = {}
        self._admitted: dict[SampleKey, _Admitted] = {}
        self._reported: dict[SampleKey, tuple[RunningAnswer, int, int]] = {}  # with its pieces and ids by then
        self._lock = threading.Lock()

    def admit(self, key: SampleKey, question: str, earlier_tokens: int = 0, *, is_redrawn: bool = False) -> None:
        """Say that a stop may keep this answer, and how many of its tokens an earlier session has written.

        An answer that replaces a stopped one is kept however short it is, so that the next session knows of that too.
        """
        self._admitted[key] = _Admitted(question, earlier_tokens, is_redrawn)

    def enter(self, answer: RunningAnswer) -> None:
        with self._lock:
            self._answers[answer.start.key] = answer

    def so_far(self, key: SampleKey) -> AnswerSoFar | None:
        """The whole of a running answer."""
        with self._lock:
            answer = self._answers.get(key)
            return None if answer is None else answer.since(0, 0)[0].after(answer.start)

    def end(self, key: SampleKey) -> int:
        """Remove an answer that is stored elsewhere now. Returns its tokens from earlier sessions."""
        with self._lock:
            self._answers.pop(key, None)
            admitted = self._admitted.pop(key, None)
        return 0 if admitted is None else admitted.earlier_tokens

    def progress(self) -> tuple[tuple[AnswerProgress, ...], int]:
        """The running answers, and how many of their tokens this session has written."""
        with self._lock:
            answers = tuple(answer.progress() for answer in self._answers.values())
            earlier = sum(self._admitted[key].earlier_tokens for key in self._answers if key in self._admitted)
        return answers, max(0, sum(answer.tokens for answer in answers) - earlier)

    def changes(self) -> Changes:
        with self._lock:
            ended = [key for key in self._reported if key not in self._answers]
            for key in ended:
                del self._reported[key]
            grown = [self._growth(key, answer) for key, answer in self._answers.items()]
        return Changes([growth for growth in grown if growth is not None], ended)

    def apply(self, grown: Iterable[AnswerSoFar]) -> None:
        """Add what the record of another process has reported."""
        for growth in grown:
            answer = self._answers.get(growth.key)
            if not growth.is_addition:
                answer = RunningAnswer(self, growth)
                answer.add("")
            elif answer is not None:
                answer.token_ids += growth.token_ids
                answer.add(growth.text, growth.thought)
            if answer is not None:
                answer.counted_tokens = growth.n_tokens - answer.start.n_tokens

    def _growth(self, key: SampleKey, answer: RunningAnswer) -> AnswerSoFar | None:
        reported, pieces, ids = self._reported.get(key, (None, 0, 0))
        is_new = reported is not answer
        added, pieces_now, ids_now = answer.since(0, 0) if is_new else answer.since(pieces, ids)
        if not is_new and pieces_now == pieces:
            return None
        self._reported[key] = answer, pieces_now, ids_now

        admitted = self._admitted.get(key)
        is_long = added.n_tokens >= _KEPT_TOKENS or time.monotonic() - answer.started >= _KEPT_AFTER_S
        if admitted is not None and (is_long or admitted.earlier_tokens or admitted.is_redrawn):
            added = replace(added, question=admitted.question)
        return added.after(answer.start) if is_new else added


def question_of(problem_hash: str, history: Iterable[Turn] = ()) -> str:
    """Identifies a problem with its earlier tries. The run's identity covers the rest of its prompt."""
    turns = (text for turn in history for text in (turn.answer, turn.feedback))
    return hashlib.sha256("\0".join([problem_hash, *turns]).encode(errors="surrogatepass")).hexdigest()[:16]
