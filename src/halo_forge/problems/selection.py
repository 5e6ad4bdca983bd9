"""Chooses problems of a set: by date, at random, and up to a limit, in that order."""

from __future__ import annotations

import calendar
import hashlib
import heapq
import re
from collections.abc import Iterable, Set
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, date, datetime

from halo_forge._util.readers.files import Record, Source
from halo_forge.advice import say
from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems.records.keys import NO_KEYS, Keys

# The date keys of LiveCodeBench, LeetCodeDataset, Codeforces, and the sets that are made from a repository.
_CONTEST_KEYS = ("contest_date", "estimated_date", "contest_start")
DATE_KEYS = (*_CONTEST_KEYS, "date")
_MONTH_OR_DAY = re.compile(r"(?P<year>[0-9]{4})[-./](?P<month>[0-9]{1,2})(?:[-./](?P<day>[0-9]{1,2}))?")
_MAX_TIMESTAMP_S = 1e11  # in the year 5138; a larger timestamp counts milliseconds, as pandas writes them


@dataclass(frozen=True, slots=True)
class Selection:
    """Which problems to keep.

    Attributes:
        limit: at most this many, the first ones.
        since, until: the first and the last day of the contest dates.
        shuffle: the seed of a random order. It does not depend on the limit, so a higher limit extends the sample.
        needed: the only ids that will be used, if known. Reading a large file stops once all of them are found.
        is_preview: whether the problems are only for a plan; see `ProblemSet.download`.
        keys: which keys of a user's file to read. A set with a name of its own ignores them.
    """

    limit: int | None = None
    since: date | None = None
    until: date | None = None
    shuffle: int | None = None
    needed: frozenset[str] | None = None
    is_preview: bool = field(default=False, compare=False)
    keys: Keys = NO_KEYS

    def __post_init__(self) -> None:
        if self.limit is not None and self.limit < 1:
            raise ProblemFileError(f"a limit of {self.limit} leaves no problem; give 1 or more")
        if self.since is not None and self.until is not None and self.since > self.until:
            raise ProblemFileError(f"[[--since {self.since}]] is after [[--until {self.until}]]; exchange them")

    @property
    def reads_all(self) -> bool:
        """Whether this selection probably needs every record of a set to be read, as a shuffle or a date range does."""
        has_dates = self.since is not None or self.until is not None
        can_stop_early = self.limit is not None or self.needed is not None
        return self.shuffle is not None or has_dates or not can_stop_early

    def rank(self, position: int) -> int:
        """The place of a record in the selection's order: its position, or with a shuffle a hash of that."""
        if self.shuffle is None:
            return position
        return int.from_bytes(hashlib.sha256(f"{self.shuffle}\0{position}".encode()).digest())

    def covers(self, day: date) -> bool:
        return (self.since or date.min) <= day <= (self.until or date.max)

    @classmethod
    def of(cls, limit: int | None, since: str | None, until: str | None, shuffle: int | None) -> Selection:
        """Build a selection from the user's options. A date may be a day or a whole month."""
        first = None if since is None else _parse_date_range(say("[[--since]]"), since)[0]
        last = None if until is None else _parse_date_range(say("[[--until]]"), until)[1]
        return cls(limit, first, last, shuffle)


ALL = Selection()


def _parse_date_range(option: str, text: str) -> tuple[date, date]:
    """The first and the last day of ``2025-01`` or ``2025-01-31``."""
    if match := _MONTH_OR_DAY.fullmatch(text.strip()):
        year = int(match["year"])
        month = int(match["month"])
        with suppress(ValueError):  # there is no such month or day
            if match["day"] is not None:
                day = date(year, month, int(match["day"]))
                return day, day
            _, days_in_month = calendar.monthrange(year, month)
            return date(year, month, 1), date(year, month, days_in_month)
    raise ProblemFileError(option, f" {quote(text)} is not a date; write a day such as 2025-01-31, or a month: 2025-01")


class Selector:
    """Applies a selection to a stream of records of unknown length.

    The `limit` lowest ranks are selected. `displaced` is the position of the record that last lost its place.
    """

    def __init__(self, selection: Selection, source: Source) -> None:
        self._selection = selection
        self._source = source
        self.displaced: int | None = None
        # With their positions. They are negated, so that the heap's top is the highest rank that is still selected.
        self._lowest_ranks: list[tuple[int, int]] = []
        self._dates: set[date] = set()

    def admits(self, position: int, record: Record | None) -> bool:
        """Whether the record is among the chosen ones so far. With a shuffle, later ones may displace it."""
        if not self._is_within_dates(record):
            return False
        limit = self._selection.limit
        if limit is None:
            return True
        key = (-self._selection.rank(position), position)
        if len(self._lowest_ranks) < limit:
            heapq.heappush(self._lowest_ranks, key)
            return True
        _, self.displaced = heapq.heappushpop(self._lowest_ranks, key)
        return self.displaced != position

    def _is_within_dates(self, record: Record | None) -> bool:
        if self._selection.since is None and self._selection.until is None:
            return True
        day = self._date(record)
        self._dates.add(day)  # for the message if no record is chosen
        return self._selection.covers(day)

    def contest_day(self, record: Record) -> date | None:
        """The day of a record's contest, if it has a valid one."""
        if not record.data.keys().isdisjoint(_CONTEST_KEYS):
            with suppress(self._source.error):
                return self._date(record)
        return None

    def is_complete(self, seen: Set[str]) -> bool:
        """Whether reading can stop, given the ids that were `seen` so far."""
        if self._selection.shuffle is not None:
            return False  # any later record may have a lower rank
        needed = self._selection.needed
        has_needed = needed is not None and seen >= needed
        return has_needed or len(self._lowest_ranks) == self._selection.limit

    def ordered(self, admitted: Iterable[int]) -> list[int]:
        """The positions of the selected records, by rank. Raises `ProblemFileError` if none is within the dates."""
        chosen = sorted(admitted, key=self._selection.rank)[: self._selection.limit]
        if not chosen:
            first = min(self._dates)
            last = max(self._dates)
            raise self._source.invalid(f"no problem is within these dates; the set goes from {first} to {last}")
        return chosen

    def _date(self, record: Record | None) -> date:
        data = {} if record is None else record.data
        key = next((key for key in DATE_KEYS if data.get(key) is not None), None)
        if key is None:
            what = say(f"no date in {DATE_KEYS[0]!r}; leave [[--since]] and [[--until]] out")
            raise self._source.invalid(what, record)
        value = data[key]
        try:
            if isinstance(value, int | float):
                seconds = value / 1000 if value > _MAX_TIMESTAMP_S else value
                return datetime.fromtimestamp(seconds, UTC).date()
            without_time = str(value).strip()[: len("2025-01-31")]
            return date.fromisoformat(without_time)
        except (ValueError, OverflowError, OSError):
            raise self._source.invalid(
                f"{key!r} is not a date: {quote(str(value))}; write it as 2025-01-31", record
            ) from None
