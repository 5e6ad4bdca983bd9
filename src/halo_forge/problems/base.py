"""The types `ProblemSet` and `Format`, and `build_set`, which turns the records of a file into a problem set.

A format lists the keys it reads and converts one record to one `Problem`. `build_set` checks that ids are unique.
Records come from `halo_forge.problems.files`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems.characters import escape_invalid_characters, may_have_invalid_characters
from halo_forge.problems.files import Record, Source, reject_nan
from halo_forge.problems.findings import Finding, Findings, caveats_of
from halo_forge.problems.ids import Spellings, positional_id
from halo_forge.problems.selection import ALL, Selection, Selector
from halo_forge.types import Caveat, JSONObject, Limits, Problem


def problems_hash(problems: Iterable[Problem]) -> str:
    """SHA-256 (first 16 hex digits) of the problems' own hashes, in order."""
    text = "\n".join(problem.hash for problem in problems)
    return hashlib.sha256(text.encode()).hexdigest()[:16]


@dataclass(frozen=True, slots=True)
class ProblemSet:
    """The problems of one run.

    Attributes:
        name: short and valid in file names: ``demo``, ``humaneval``, or the stem of the path.
        source: the origin: a package and its version, or the path as the user typed it.
        problems: at least one, with unique ids.
        notes: one-line remarks for the user, such as which keys of the file were ignored.
        left_out: ids that were read and not chosen, so that samples of them are not reported as unknown.
        limits: the default limits of a program, used where neither the user nor the problem sets one.
        warnings: a plug-in's sentences on anything that may make the score misleading; shown like `caveats`.
        revision: the commit of the hub's data set `source`; ``None`` for other sets.
        caveats: what may make the score of these problems misleading; shown beside the score.
        findings: what reading found, from which `caveats` are counted again when problems are left out.
        earlier_ids: by the id that earlier versions gave a problem, such as ``line-3``, the id that its record names.
        order: the id of each record of the file, or ``None`` if it was passed over; empty if nothing was left out.
        is_read_whole: false if records of a large file were not read, so that `left_out` lacks their ids.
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
    findings: tuple[Finding, ...] = ()
    earlier_ids: Mapping[str, str] = field(default_factory=dict)
    order: tuple[str | None, ...] = ()
    is_read_whole: bool = True

    @property
    def hash(self) -> str:
        """The `problems_hash` of the problems."""
        return problems_hash(self.problems)

    def summary(self) -> JSONObject:
        """What a result says about the problems, apart from the set's name."""
        languages = sorted({problem.language.value for problem in self.problems})
        return {"hash": self.hash, "count": len(self.problems), "languages": languages}

    def limited(self, limit: int | None) -> ProblemSet:
        """The first `limit` problems (at least 1); ``None`` keeps all.

        Raises:
            ProblemFileError: a limit below 1.
        """
        return self.selected(Selection(limit))

    def selected(self, selection: Selection) -> ProblemSet:
        """The problems that `selection` chooses, of a set that has no records and so no dates.

        Raises:
            ProblemFileError: the selection is by date.
        """
        if selection == ALL:
            return self
        selector = Selector(selection, Source(self.name, ProblemFileError))
        chosen = [position for position in range(len(self.problems)) if selector.admits(position, None)]
        return self._with(tuple(self.problems[position] for position in selector.ordered(chosen)))

    def shard(self, number: int, count: int) -> ProblemSet:
        """One of `count` parts, numbered from 1, which together have every problem once.

        Neighbours go to different parts, because sets are often sorted by difficulty.

        Raises:
            ProblemFileError: there are fewer problems than parts.
        """
        if count > len(self.problems):
            raise ProblemFileError(f"{self.name} has {len(self.problems)} problems, too few for {count} parts")
        return self._with(self.problems[number - 1 :: count])

    def only(self, ids: Collection[str]) -> ProblemSet:
        """The problems with these ids, however they are spelt (`halo_forge.problems.ids`), in the set's order.

        Raises:
            ProblemFileError: the set has no problem with one of the ids, or several, or `ids` is empty.
        """
        spellings = Spellings((problem.id for problem in self.problems), self.earlier_ids)
        found = {name: spellings.matches(name) for name in ids}
        if unknown := sorted(name for name, matches in found.items() if not matches):
            raise ProblemFileError(f"{self.name} has no problem {quote(unknown[0])} ({len(unknown)} such ids)")
        if several := next((name for name, matches in found.items() if len(matches) > 1), None):
            listed = " or ".join(map(quote, found[several][:2]))
            raise ProblemFileError(f"{quote(several)} may be {listed} of {self.name}; write the whole id")
        if not found:
            raise ProblemFileError(f"no id is given, so no problem of {self.name} is left")
        wanted = {matches[0] for matches in found.values()}
        return self._with(tuple(problem for problem in self.problems if problem.id in wanted))

    def _with(self, problems: tuple[Problem, ...]) -> ProblemSet:
        """A copy of the set that has only `problems`."""
        ids = tuple(problem.id for problem in self.problems)
        counted = caveats_of(self.findings, self.problems)
        others = (caveat for caveat in self.caveats if caveat not in counted)
        return replace(
            self,
            problems=problems,
            left_out=self.left_out | set(ids) - {problem.id for problem in problems},
            caveats=(*others, *caveats_of(self.findings, problems)),
            order=self.order or (() if tuple(problem.id for problem in problems) == ids else ids),
        )


@dataclass(frozen=True, slots=True)
class Format:
    """A file format that stores each problem as a JSON object.

    Attributes:
        keys: the keys that are read, or that can be ignored silently; other keys are ignored with a note.
        recognises: whether a file has this format, given its first object. It is only asked if the object has all
            `required` keys.
        to_problem: converts a record to a problem, or raises the source's error.
        remarks: by key, a note that is shown if any record has a value there, such as tests that are not used.
        odd_numbers: accept NaN and Infinity, because the tools that write this format leave them in their JSON.
        limits: see `ProblemSet`.
        tests: the optional keys that decide how an answer is tested.
        other_names: names that other tools use for some of the keys, to suggest the right key.
        renamed: by another name that is read too, the key that it stands for in a record.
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


def build_set(
    name: str, origin: str, records: Iterable[Record], form: Format, source: Source, selection: Selection = ALL
) -> ProblemSet:
    """The problem set `name`, with one problem per chosen record; `origin` becomes `ProblemSet.source`.

    Raises:
        ProblemFileError: a record is invalid, an id is used twice, there is no record, or no problem can be judged.
    """
    selector, findings = Selector(selection, source), Findings(form)
    problems: dict[int, Problem] = {}  # by position
    places: dict[str, str] = {}
    earlier_ids: dict[str, str] = {}
    admitted = []
    for position, record in enumerate(records):
        if selector.admits(position, record):
            admitted.append(position)
        if not form.odd_numbers:
            reject_nan(record, source)
        problem = read_problem(record, form, source)
        if problem.id in places:
            raise source.bad(f"the id {quote(problem.id)} is that of {places[problem.id]} too; make it unique", record)
        problems[position], places[problem.id] = problem, record.place
        if "id" in form.renamed(record.data).values():
            earlier_ids[positional_id(record)] = problem.id
        findings.add(record, problem)
    if not problems:
        raise source.bad("there is no problem in it; write one JSON object a line, each with a 'prompt'")
    every = tuple(problems.values())
    if all(problem.fault is not None for problem in every):
        raise source.error(str(every[0].fault))
    found = findings.found()
    whole = ProblemSet(
        name,
        origin,
        every,
        notes=(*source.notes, *findings.notes()),
        limits=form.limits,
        caveats=caveats_of(found, every),
        findings=found,
        earlier_ids=earlier_ids,
    )
    return whole if selection == ALL else whole._with(tuple(problems[at] for at in selector.ordered(admitted)))


def read_problem(record: Record, form: Format, source: Source) -> Problem:
    """The problem that a record describes, with its invalid characters replaced.

    Raises:
        UserError: the record is invalid; the type is that of `source`.
    """
    if names := form.renamed(record.data):
        kept = {key: value for key, value in record.data.items() if key not in names}
        record = replace(record, data=kept | {new: record.data[old] for old, new in names.items()})
    problem = form.to_problem(record, source)
    return escape_invalid_characters(problem, source.at(record)) if may_have_invalid_characters(problem) else problem
