"""The types `ProblemSet` and `Format`, and `build_set`, which turns the records of a file into a problem set.

A format lists the keys it reads and converts one record to one `Problem`. `build_set` checks that ids are unique.
Records come from `halo_forge._util.readers.files`.
"""

from __future__ import annotations

import hashlib
from array import array
from collections.abc import Callable, Collection, Iterable, Mapping, Set
from dataclasses import dataclass, field, replace
from datetime import date

from halo_forge._util.counting import counted
from halo_forge._util.readers.files import Record, Source, reject_nan
from halo_forge.advice import say
from halo_forge.errors import ProblemFileError, UnknownProblem, closest, pluralise, quote
from halo_forge.problems.checks.findings import FileFinding, FindingCollector, caveats_of
from halo_forge.problems.ids import IdIndex, WantedIds, positional_id
from halo_forge.problems.records.characters import escape_invalid_characters, may_have_invalid_characters
from halo_forge.problems.records.reading import Reading
from halo_forge.problems.selection import ALL, Selection, Selector
from halo_forge.problems.spill import Spill, size_of_tests
from halo_forge.types import Caveat, JSONObject, Limits, Problem
from halo_forge.types.plan import Download

LARGE_BYTES = 16 * 1024 * 1024  # once this much of a file has been read, only the selected records are converted
_MAX_WAITING_BYTES = 256 * 1024 * 1024  # of the records that a later one may still displace from a shuffled selection


def problems_hash(problems: Iterable[Problem]) -> str:
    """SHA-256 (first 16 hex digits) of the problems' own hashes, in order."""
    text = "\n".join(problem.hash for problem in problems)
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def inferred_languages(problems: Iterable[Problem]) -> tuple[str, ...]:
    """The names of the languages of those problems whose file states none."""
    return tuple(sorted({problem.language.info.title for problem in problems if problem.language_is_inferred}))


@dataclass(frozen=True, slots=True)
class ProblemSet:
    """The problems of one run.

    Attributes:
        name: short and valid in file names: ``demo``, ``humaneval``, or the stem of the path.
        source: the origin: a package and its version, or the path as the user typed it.
        problems: at least one (but see `fitting`), with unique ids.
        notes: one-line remarks for the user, such as which keys of the file were ignored.
        left_out: ids that were read and not chosen, so that samples of them are not reported as unknown.
        limits: the default limits of a program, used where neither the user nor the problem sets one.
        warnings: a plug-in's sentences on anything that may make the score misleading; shown like `caveats`.
        revision: the commit of the hub's data set `source`; ``None`` for other sets.
        caveats: what may make the score of these problems misleading; shown with the score.
        findings: the irregularities found in the file; `caveats` are recomputed from them when problems are left out.
        ids_by_position: maps a second id of a problem, such as ``line-3``, to the id in its record.
        order: the id of each record of the file, or ``None`` if it was skipped; empty if nothing was left out.
        is_read_whole: false if records of a large file were not read, so that `left_out` lacks their ids.
        dates: the day of each problem's contest, by id.
        download: what a run has to fetch, if this is a preview whose problems only stand in for the real ones.
        reading: how a user's file was read; ``None`` for a set with a name of its own.
        has_ambiguous_ids: whether a record that was not chosen has a problem's id, so that the id alone may mean it.
        edits: what the user has changed in each task, by id; see `halo_forge.problems.task_edits`.
        unedited: if there is a file of edits, each chosen problem's hash without them, in order. Dropped ones count.
        unread_keys: every key of the converted records that was not read.
        short_name: a loader's name without its folders, which a stored run may have. Other sets may share it.
    """

    name: str
    source: str
    problems: tuple[Problem, ...]
    notes: tuple[str, ...] = ()
    left_out: frozenset[str] = frozenset()
    limits: Limits = field(default_factory=Limits)
    warnings: tuple[str, ...] = ()
    revision: str | None = None
    caveats: tuple[Caveat, ...] = ()
    findings: tuple[FileFinding, ...] = ()
    ids_by_position: Mapping[str, str] = field(default_factory=dict)
    order: tuple[str | None, ...] = ()
    is_read_whole: bool = True
    dates: Mapping[str, date] = field(default_factory=dict)
    download: Download | None = None
    reading: Reading | None = None
    has_ambiguous_ids: bool = False
    edits: Mapping[str, list[str]] = field(default_factory=dict)
    unedited: Mapping[str, str] = field(default_factory=dict)
    unread_keys: tuple[str, ...] = ()
    short_name: str | None = None

    @property
    def hash(self) -> str:
        return problems_hash(self.problems)

    @property
    def is_own(self) -> bool:
        """Whether the problems were read from a user's file or rows, which are no copy of a published benchmark."""
        return self.reading is not None and not self.reading.is_benchmark

    @property
    def period(self) -> tuple[str, str] | None:
        """The first and the last day of the problems' contests, if they have any."""
        days = [self.dates[problem.id] for problem in self.problems if problem.id in self.dates]
        return (str(min(days)), str(max(days))) if days else None

    def summary(self) -> JSONObject:
        """The hash, count, languages, dates and edits of the problems, as a result file stores them."""
        languages = sorted({problem.language.value for problem in self.problems})
        dates = {} if self.period is None else {"dates": list(self.period)}
        edits = {"edits": dict(self.edits)} if self.edits else {}
        return {"hash": self.hash, "count": len(self.problems), "languages": languages, **dates, **edits}

    def in_training(self) -> ProblemSet:
        """The same set, with `Problem.for_training`."""
        return replace(self, problems=tuple(problem.in_training() for problem in self.problems))

    def limited(self, limit: int | None) -> ProblemSet:
        """The first `limit` problems, which must be at least 1; ``None`` keeps all."""
        return self.selected(Selection(limit))

    def selected(self, selection: Selection) -> ProblemSet:
        """The problems that `selection` chooses. A loaded set has no dates, so a selection by date is an error."""
        if selection == ALL:
            return self
        selector = Selector(selection, Source(self.name, ProblemFileError))
        chosen = [position for position in range(len(self.problems)) if selector.admits(position, None)]
        return self.keeping(tuple(self.problems[position] for position in selector.ordered(chosen)))

    def shard(self, number: int, count: int) -> ProblemSet:
        """One of `count` parts, numbered from 1, which together have every problem once.

        Adjacent problems go to different parts, because sets are often sorted by difficulty. Raises `ProblemFileError`
        if there are fewer problems than parts.
        """
        if count > len(self.problems):
            problem_count = pluralise(len(self.problems), "problem")
            raise ProblemFileError(f"the selection from {self.name} has {problem_count}, too few for {count} parts")

        # Dropping a task moves no other to a part that lacks its episodes, unless a part would be empty.
        parts = {name: position % count + 1 for position, name in enumerate(self.unedited)}
        if parts and len({parts[problem.id] for problem in self.problems}) == count:
            return self.keeping(tuple(problem for problem in self.problems if parts[problem.id] == number))
        return self.keeping(self.problems[number - 1 :: count])

    def only(self, ids: Collection[str]) -> ProblemSet:
        """The problems with these ids, in the set's order. `halo_forge.problems.ids` lists the accepted spellings.

        Raises `ProblemFileError` if an id is unknown or ambiguous, or if `ids` is empty.
        """
        id_index = IdIndex((problem.id for problem in self.problems), self.ids_by_position)
        matches_by_id = {name: id_index.matches(name) for name in ids}
        if unknown := sorted(name for name, matches in matches_by_id.items() if not matches):
            suggestion = closest(unknown[0], (problem.id for problem in self.problems))
            others = f", nor {pluralise(len(unknown) - 1, 'other id')}" if unknown[1:] else ""
            advice = "" if suggestion is None else f"; did you mean {quote(suggestion)}?"
            raise UnknownProblem(f"{self.name} has no problem {quote(unknown[0])}{others}{advice}")
        if ambiguous_id := next((name for name, matches in matches_by_id.items() if len(matches) > 1), None):
            listed = " or ".join(map(quote, matches_by_id[ambiguous_id][:2]))
            raise ProblemFileError(f"{quote(ambiguous_id)} may be {listed} of {self.name}; write the whole id")
        if not matches_by_id:
            raise ProblemFileError(f"no id is given, so no problem of {self.name} is left")
        chosen = {matches[0] for matches in matches_by_id.values()}
        return self.keeping(tuple(problem for problem in self.problems if problem.id in chosen))

    def fitting(self, max_tokens: int) -> ProblemSet:
        """The set without the problems whose `Problem.prompt_tokens` exceed `max_tokens`. It may be empty."""
        return self.keeping(tuple(problem for problem in self.problems if (problem.prompt_tokens or 0) <= max_tokens))

    def keeping(self, problems: tuple[Problem, ...]) -> ProblemSet:
        """The set with only `problems`, and with the caveats that apply to them."""
        ids = tuple(problem.id for problem in self.problems)
        kept_ids = tuple(problem.id for problem in problems)
        finding_caveats = caveats_of(self.findings, self.problems)
        other_caveats = (caveat for caveat in self.caveats if caveat not in finding_caveats)
        return replace(
            self,
            problems=problems,
            left_out=self.left_out | (set(ids) - set(kept_ids)),
            caveats=(*other_caveats, *caveats_of(self.findings, problems)),
            # Record the original order when problems are first dropped or reordered, and keep it from then on.
            order=self.order or (() if kept_ids == ids else ids),
        )


def load_selected(
    load: Callable[[Selection], ProblemSet], selection: Selection, only: Collection[str] | None
) -> ProblemSet:
    """Load a set. With `only`, the selection chooses among the problems with these ids."""
    if only is None:
        return load(selection)
    problems = load(replace(selection, limit=None, needed=frozenset(only)))
    if selection.since or selection.until:
        only = [name for name in only if name not in problems.left_out] or only
    return problems.only(only).limited(selection.limit)


@dataclass(frozen=True, slots=True)
class Format:
    """A file format that stores each problem as a JSON object.

    Attributes:
        keys: the keys that are read, or that can be ignored silently; other keys are ignored with a note.
        recognises: whether a file has this format, given its first object. It is only asked if the object has all
            `required` keys.
        to_problem: converts a record to a problem, or raises the source's error.
        remarks: maps a key to a note that is shown if any record has a value for it, such as that it is unused.
        odd_numbers: accept NaN and Infinity, because the tools that write this format leave them in their JSON.
        limits: see `ProblemSet`.
        tests: the optional keys that decide how an answer is tested.
        other_names: names that other tools use for some of the keys, to suggest the right key.
        renamed: given a record, maps the alternative key names that it uses to the keys that they stand for.
        of_record: for a file that may mix formats, returns the format of each record.
        read_keys: further keys of a record that are not reported as unread.
        without_tests: returns a record's id if it must be left out because it has no tests, otherwise ``None``.
        repeats_ids: whether an id that is used again gets the record's number appended, instead of being refused.
        reading: the keys of a record's parts, if they do not follow from `keys`.
        id_of: the id that a record's problem will have. With it, a large file's other records are not converted.
        unread_keys: those of the `read_keys` that are listed as unread after all, though they get no caveat.
        is_published: whether only ``data check`` lists the `unread_keys`, because the user has not written them.
        is_exact: whether a record leaves nothing open, so that there is no reading to warn about.
    """

    keys: frozenset[str]
    recognises: Callable[[JSONObject], bool]
    to_problem: Callable[[Record, Source], Problem]
    remarks: Mapping[str, str] = field(default_factory=dict)
    odd_numbers: bool = False
    limits: Limits = field(default_factory=Limits)
    tests: frozenset[str] = frozenset()
    other_names: Mapping[str, str] = field(default_factory=dict)
    required: frozenset[str] = frozenset()
    renamed: Callable[[JSONObject], Mapping[str, str]] = lambda data: {}
    of_record: Callable[[JSONObject], Format] | None = None
    read_keys: Callable[[JSONObject], Set[str]] = lambda data: frozenset()
    without_tests: Callable[[Record], str | None] = lambda record: None
    repeats_ids: bool = False
    reading: Callable[[JSONObject], Reading] | None = None
    id_of: Callable[[Record], str] | None = None
    unread_keys: Callable[[JSONObject], Set[str]] = lambda data: frozenset()
    is_published: bool = False
    is_exact: bool = False


class UnreadableRows(ProblemFileError):
    """The records of a file are valid, but make no problems. Other keys may."""


def build_set(
    name: str, origin: str, records: Iterable[Record | None], form: Format, source: Source, selection: Selection = ALL
) -> ProblemSet:
    """The problem set `name`, with one problem per selected record; `origin` becomes `ProblemSet.source`.

    ``None`` takes the place of a record that is known not to be selected, and was not read.

    Raises `ProblemFileError` if a record is invalid, an id is used twice, or there is no problem that can be judged.
    """
    selector = Selector(selection, source)
    builder = _SetBuilder(source, selector, selection, mixes_formats=form.of_record is not None)
    for position, record in enumerate(counted(records, f"reading the rows of {name}")):
        builder.records = position + 1
        if record is None:
            builder.is_read_whole = False
            continue
        builder.offer(position, record, form if form.of_record is None else form.of_record(record.data))
        if builder.is_large and selector.is_complete(builder.places.keys()):
            builder.is_read_whole = False
            break

    full_set = builder.problem_set(name, origin, form.limits)
    if full_set.dates and selection.shuffle is None and len(builder.chosen) == selection.limit:
        note = say(
            "[[--limit]] takes the first problems, which come from only a few contests; [[--shuffle 0]] draws from all"
        )
        full_set = replace(full_set, notes=(*full_set.notes, note))
    by_position = dict(zip(builder.problems, full_set.problems, strict=True))
    return full_set.keeping(tuple(by_position[position] for position in selector.ordered(builder.chosen)))


class _SetBuilder:
    """Collects the problems, notes and findings of a file. Beyond its start, it converts only the chosen records."""

    def __init__(self, source: Source, selector: Selector, selection: Selection, *, mixes_formats: bool) -> None:
        self.records = 0  # the number of records read so far
        self.problems: dict[int, Problem] = {}  # by position
        self.chosen: set[int] = set()  # positions
        self.untested: set[str] = set()  # ids of the records that have no tests
        self.ids_by_position: dict[str, str] = {}
        self.is_read_whole = True
        self.places: dict[str, str] = {}  # maps each id to its location in the file, for error messages
        self._source = replace(source, error=UnreadableRows)
        self._selector = selector
        self._selection = selection
        self._mixes_formats = mixes_formats
        self._wanted = None if selection.needed is None else WantedIds(selection.needed)
        self._bytes_read = 0
        self._waiting: dict[int, tuple[Record, Format, bool]] = {}  # the arguments of `_add`, by position
        self._waiting_bytes = 0
        self._used_ids: set[str] = set()  # also of displaced records, because a repeated id gets a suffix
        self._skipped_ids = array("q")  # their hashes, since there may be millions
        self._dates: dict[str, date] = {}
        self._findings: dict[int, FindingCollector] = {}  # keyed by `id(format)`, because a file may mix formats
        self._spill = Spill()

    @property
    def is_large(self) -> bool:
        return self._bytes_read > LARGE_BYTES

    def offer(self, position: int, record: Record, form: Format) -> None:
        """Convert a record, keep it for later, or skip it. All of a file's start is converted, to report its errors."""
        is_large = self.is_large
        self._bytes_read += record.size
        if (untested_id := form.without_tests(record)) is not None:
            self.untested.add(untested_id)
            return

        name = None if form.id_of is None else form.id_of(record)
        is_wanted = self._wanted is None or name is None or not is_large or self._wanted.may_have(name, record)
        if is_wanted and self._selector.admits(position, record):
            self.chosen.add(position)
            self._drop(self._selector.displaced)
        elif is_large:
            self.is_read_whole = False
            self._skipped_ids.append(hash(name))
            return

        is_repeated = name in self._used_ids
        if name is not None:
            self._used_ids.add(name)
        may_be_displaced = self._selection.shuffle is not None and self._selection.limit is not None
        if is_large and may_be_displaced and self._waiting_bytes + record.size <= _MAX_WAITING_BYTES:
            self._waiting[position] = (record, form, is_repeated)
            self._waiting_bytes += record.size
        else:
            self._add(position, record, form, is_repeated, spills=is_large)

    def _drop(self, position: int | None) -> None:
        if position in self.chosen:
            self.chosen.remove(position)
        if position in self._waiting:
            self._waiting_bytes -= self._waiting.pop(position)[0].size
            self.is_read_whole = False

    def _add(self, position: int, record: Record, form: Format, is_repeated: bool, *, spills: bool = True) -> None:
        """Add the problem of a record. If `spills` is true, its tests are kept on disk."""
        if not form.odd_numbers:
            reject_nan(record, self._source)
        problem = read_problem(record, form, self._source)
        if (is_repeated or problem.id in self.places) and form.repeats_ids:
            problem = replace(problem, id=f"{problem.id}@{record.number}")
        if (other := self.places.get(problem.id)) is not None:
            what = f"the id {quote(problem.id)} is that of {other} too; make it unique"
            other_remedy = "" if form.is_exact else say(", or number the problems with [[--key id=]]")
            raise self._source.invalid(what + other_remedy, record)
        self.places[problem.id] = record.place
        self.problems[position] = self._spill.store(problem) if spills else problem
        self._bytes_read += max(0, size_of_tests(problem) - record.size)  # the tests may have been compressed

        if id(form) not in self._findings:
            self._findings[id(form)] = FindingCollector(form, self._selection.keys.used)
        self._findings[id(form)].add(record, problem)
        if (day := self._selector.contest_day(record)) is not None:
            self._dates[problem.id] = day
        has_id_from_other_key = "id" not in record.data and problem.id != positional_id(record)  # as "task_id"
        if self._mixes_formats and has_id_from_other_key:  # stored samples may name it by its position
            self.ids_by_position[positional_id(record)] = problem.id

    def problem_set(self, name: str, origin: str, limits: Limits) -> ProblemSet:
        from halo_forge.problems.cases.apps_notation import (
            with_habits_of_file,  # imports pydantic, which --help does not need
        )

        for position in counted(list(self._waiting), f"converting the problems of {name}"):
            self._add(position, *self._waiting.pop(position))
        self.problems = dict(sorted(self.problems.items()))

        problems, notes = with_habits_of_file(list(self.problems.values())), list(self._source.notes)
        if not problems and self.untested:
            raise self._source.invalid(
                "no row has tests that can be read; 'halo-forge manual sets' lists the shapes that can"
            )
        if not problems:
            raise self._source.invalid("there is no problem in it; write one JSON object a line, each with a 'prompt'")
        if self.is_read_whole and all(problem.fault is not None for problem in problems):
            raise self._source.error(str(problems[0].fault))
        if self.untested:
            notes.append(f"rows that are left out because they have no tests: {len(self.untested)}")
        findings = tuple(finding for collector in self._findings.values() for finding in collector.findings())
        order = (self.problems[index].id if index in self.problems else None for index in range(self.records))
        return ProblemSet(
            name,
            origin,
            problems,
            notes=(*notes, *(note for collector in self._findings.values() for note in collector.notes())),
            left_out=frozenset(self.untested - self.places.keys()),
            limits=limits,
            caveats=caveats_of(findings, problems),
            findings=findings,
            ids_by_position=self.ids_by_position,
            order=() if self.records == len(problems) else tuple(order),
            is_read_whole=self.is_read_whole,
            dates=self._dates,
            unread_keys=tuple(sorted({key for collector in self._findings.values() for key in collector.unread_keys})),
            has_ambiguous_ids=not set(map(hash, self.places)).isdisjoint(self._skipped_ids),
        )


def read_problem(record: Record, form: Format, source: Source) -> Problem:
    """The problem that a record describes, with its invalid characters replaced. Raises `source`'s error if invalid."""
    if isinstance(suffix := record.data.get("suffix"), str) and suffix and "suffix" not in form.keys:
        what = "'suffix' makes this a fill-in-the-middle problem, which needs halo-forge's own keys or HumanEval's"
        raise source.invalid(f"{what}; if the key means something else, rename it", record)
    if record.is_text and "suffix" in form.keys and "suffix" in record.columns:  # a cell beside a gap may be empty
        before_gap = "prefix" if "prefix" in record.columns and "prompt" not in record.data else "prompt"
        is_at_start = suffix and "prompt" not in form.renamed(record.data).values()  # a `question` is the prompt
        record = replace(record, data={"suffix": ""} | ({before_gap: ""} if is_at_start else {}) | record.data)
    if new_key_by_old := form.renamed(record.data):
        other_fields = {key: value for key, value in record.data.items() if key not in new_key_by_old}
        record = replace(record, data=other_fields | {new: record.data[old] for old, new in new_key_by_old.items()})
    problem = form.to_problem(record, source)
    return escape_invalid_characters(problem, source.at(record)) if may_have_invalid_characters(problem) else problem
