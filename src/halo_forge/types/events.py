"""The events that a run sends to its listener while it works.

Events are plain data, so they can come from another process. Nothing is displayed here.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import TYPE_CHECKING

from halo_forge.advice import Wording, say
from halo_forge.types import Estimate, Outcome
from halo_forge.types.episode import Ending, EpisodeProgress
from halo_forge.types.plan import DryRun
from halo_forge.types.running import AnswerProgress

if TYPE_CHECKING:
    from halo_forge.results.schema import Result

WARNING_LABEL = "WARNING"
REDRAW_S = 0.2  # how often a `Counted` is repeated if its detail changes by itself


class NoteKind(Enum):
    """The notes that a command with several runs passes on in its own way."""

    READING = auto()
    PARTIAL_RUN = auto()
    RESUMING = auto()
    STOPPED_EARLY = auto()
    NEEDS_NEW_RUN = auto()  # it stopped early, and resuming would not help
    SERVER_FAILS = auto()  # and the run keeps trying


@dataclass(frozen=True, slots=True)
class Note:
    """A one-line message for the user. `alarming` marks a warning that must not be overlooked.

    If the note says that generating has stopped early, `cause` is the error.
    """

    text: str
    alarming: bool = False
    kind: NoteKind | None = field(default=None, compare=False, repr=False)
    cause: Exception | None = field(default=None, compare=False, repr=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "text", say(self.text))

    @classmethod
    def warning(cls, sentence: str) -> Note:
        return cls(as_warning(sentence), alarming=True)


class WarningText(str):
    """A warning among a comparison's remarks, which are promised to be strings. `sentence` lacks the label."""

    sentence: str

    @classmethod
    def of(cls, sentence: str) -> WarningText:
        text = cls(as_warning(sentence))
        text.sentence = sentence
        return text

    def about(self, subject: str) -> WarningText:
        text = WarningText(f"{subject}: {self}")
        text.sentence = f"{subject}: {self.sentence}"
        return text


def as_warning(sentence: str) -> str:
    """A sentence with the label that every warning has."""
    return say(f"{WARNING_LABEL}: ", sentence)


@dataclass(frozen=True, slots=True)
class Planned:
    """The work that is about to start."""

    plan: DryRun


@dataclass(frozen=True, slots=True)
class Phase:
    """A new phase of a training run starts."""

    title: str


@dataclass(frozen=True, slots=True)
class Counted:
    """How many items of a step are finished. It is repeated until `Done`; `total` is 0 while it is unknown."""

    title: str
    done: int
    total: int
    detail: str = ""  # such as what is being installed; unlike `title`, it may change during the step


@dataclass(frozen=True, slots=True)
class Waiting:
    """Something slow is under way, until `Done`. A download repeats the event with its bytes so far."""

    title: str
    done_bytes: int = 0
    total_bytes: int | None = None


@dataclass(frozen=True, slots=True)
class InterimResults:
    """Interim results of a run, including the samples of earlier sessions.

    Attributes:
        pass_at_1: over the problems that have a verdict.
        outcomes: the outcomes that occurred, with their counts, always in the same order.
        slowest: the slowest problems with their mean seconds of judging a sample, the slowest first.
    """

    pass_at_1: Estimate
    outcomes: tuple[tuple[Outcome, int], ...]
    slowest: tuple[tuple[str, float], ...]


@dataclass(frozen=True, slots=True)
class Progress:
    """The progress of a run. This event is sent several times a second, until `Done`.

    Attributes:
        total: samples that the run will have when it is complete.
        generated: ``None`` if this session generates nothing.
        is_busy: whether judging waits for other work on the machine.
        activities: what is being cloned, built, installed or checked, so that a problem can be judged.
        try_number: the current try. In a later try, all counts cover only the samples that get that try.
        steps: the replies that an agent has got in this session.
        playing: the episodes that are running, in the order in which they started.
        endings: how the episodes so far ended, with their counts, including those of earlier sessions.
        outage_s: for how long the model's server has been down. Meanwhile the speed and the time left are ``None``.
        spent, projected_cost: the US dollars that the run has spent at a server, and an estimate for its end.
        spent_estimated: the part of `spent` for requests without counts.
        is_slowed_by_limit: whether requests wait because of the spending limit.
        elapsed_s: since this step started.
        running: the answers that the model is writing, or an agent's replies.
    """

    total: int
    generated: int | None
    judged: int
    unscored: int
    standing: InterimResults  # the scores so far
    tokens_per_second: float | None
    seconds_left: float | None
    is_busy: bool
    try_number: int = 1
    steps: int = 0
    activities: tuple[str, ...] = ()
    playing: tuple[EpisodeProgress, ...] = ()
    endings: tuple[tuple[Ending, int], ...] = ()
    outage_s: float | None = None
    spent: float | None = None
    projected_cost: float | None = None
    spent_estimated: float = 0.0
    is_slowed_by_limit: bool = False
    elapsed_s: float | None = None
    running: tuple[AnswerProgress, ...] = ()


@dataclass(frozen=True, slots=True)
class Done:
    """The work that the last `Counted`, `Waiting` or `Progress` described has ended."""


@dataclass(frozen=True, slots=True)
class Finished:
    """The result has been written to ``result.path``. Notes about missing samples, reports and trackers may follow."""

    result: Result


Event = Note | Planned | Phase | Counted | Waiting | Progress | Done | Finished
Listener = Callable[[Event], None]
"""Receives the events of a run. It is called from several threads."""


@contextmanager
def waiting(listener: Listener, title: str, total_bytes: int | None = None) -> Iterator[None]:
    """Tell `listener` that something slow is under way until the context ends."""
    listener(Waiting(title, 0, total_bytes))
    try:
        yield
    finally:
        listener(Done())


def with_elapsed_time(activity: str, seconds: float) -> str:
    """An activity with how long it has taken, such as ``installing shapes … 2:05``."""
    minutes, rest = divmod(int(seconds), 60)
    return f"{activity} … {minutes}:{rest:02}"


def without_events(listener: Listener, *kinds: type[Event]) -> Listener:
    """Wrap `listener` to drop these events, for a command that shows the plan or the results of all its runs itself."""
    return lambda event: None if isinstance(event, kinds) else listener(event)


def with_wording(listener: Listener, wording: Wording) -> Listener:
    """Wrap `listener` to get notes and caveats in this wording."""

    def listen(event: Event) -> None:
        if isinstance(event, Note):
            event = replace(event, text=wording.of(event.text))
        elif isinstance(event, Finished) and event.result.caveats:
            event = Finished(event.result.with_caveats(caveat.worded(wording) for caveat in event.result.caveats))
        listener(event)

    return listen


def ignore(event: Event) -> None:
    """A listener that drops all events. Checks use it, because the run itself repeats their notes."""
