"""Words for the answers that a model is still writing, which the progress, `benchmark report` and `view` share."""

from __future__ import annotations

import time
from collections.abc import Sequence

from halo_forge.errors import pluralise
from halo_forge.report.content.numbers import format_seconds
from halo_forge.store.running import Pace
from halo_forge.types.events import with_elapsed_time
from halo_forge.types.running import AnswerProgress

STALL_S = 10.0  # without a new token, after which the last speed no longer holds


def format_clock(seconds: float) -> str:
    """An elapsed time, such as ``0:07`` or ``2:05:40``."""
    minutes, rest = divmod(max(0, int(seconds)), 60)
    return f"{minutes}:{rest:02}" if minutes < 60 else f"{minutes // 60}:{minutes % 60:02}:{rest:02}"


def format_speed(tokens_per_second: float) -> str:
    return f"{tokens_per_second:.{1 if tokens_per_second < 10 else 0}f} tokens/s"


def format_time_left(seconds: float) -> str:
    return f"about {format_seconds(seconds)} left"


def answer_state(answer: AnswerProgress) -> str:
    return "thinking" if answer.is_thinking else "answering"


def writing_title(count: int, *, is_running: bool) -> str:
    if is_running:
        return f"{pluralise(count, 'answer')} being written"
    return f"{pluralise(count, 'unfinished answer is', 'unfinished answers are')} kept"


def writing_summary(answers: Sequence[AnswerProgress]) -> str:
    """Such as ``4 running (3 thinking), 5,210 tokens so far``."""
    thinking = sum(answer.is_thinking for answer in answers)
    states = f" ({thinking} thinking)" if thinking else ""
    return f"{len(answers)} running{states}, {sum(answer.tokens for answer in answers):,} tokens so far"


def pace_text(pace: Pace) -> str:
    """A running session's time, speed and time left, as its last stored line has them. They end with its progress."""
    started, stored_at = pace.times.generation_started_at or 0.0, pace.times.generated_at or 0.0
    silent_s = time.time() - stored_at if stored_at else 0.0
    parts = [f"{format_clock(stored_at + silent_s - started)} elapsed"]
    if pace.outage_s is not None:
        parts.append(with_elapsed_time("waiting for the server", pace.outage_s))
    elif silent_s > STALL_S:
        parts.append(f"no new token for {format_clock(silent_s)}")
    else:
        parts += [] if pace.tokens_per_second is None else [format_speed(pace.tokens_per_second)]
        parts += [] if pace.seconds_left is None else [format_time_left(pace.seconds_left)]
    return " · ".join(parts)
