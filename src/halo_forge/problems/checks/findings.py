"""Detects irregularities in a file of problems that may affect the score, and reports them as caveats.

These are keys that look like tests or input and are not read, cells that a spreadsheet may have changed, and problems
that cannot be judged.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass, replace
from itertools import chain
from typing import TYPE_CHECKING

from halo_forge._util.readers.files import Record
from halo_forge._util.text import defines_function
from halo_forge.advice import say, say_all
from halo_forge.errors import closest, pluralise, quote
from halo_forge.host import shell_quote
from halo_forge.problems.records.keys import FUNCTION_KEYS, TEST_FIELDS
from halo_forge.problems.records.reading import REFERENCE_WORDS
from halo_forge.problems.records.unpack import is_source
from halo_forge.types import Caveat, Language, Problem, TestStyle

if TYPE_CHECKING:
    from halo_forge.problems.base import Format

MAX_LISTED_KEYS = 8  # a note lists at most this many ignored keys
_MIN_SIMILARITY = 0.8  # similarity, from 0 to 1, at which a key counts as a misspelling of a known key
_MAX_FAULTS = 3  # a caveat quotes the errors of at most this many unjudgeable problems
_CODE_AFTER_THE_ANSWER = "right_context"  # CrossCodeEval's key
_NO_TESTS_WARNING = ", and no tests"

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")  # splits camelCase and snake_case
_TEST_WORDS = r"(unit|py)?tests?|(test)?cases|testcase|assert(s|ions?)?|expected|checker|interactor"
_INPUT_WORDS = r"inputs?|stdin|args|arguments"
# ``hidden_tests`` and ``test_code`` hold tests, while ``num_tests`` and ``test_type`` describe them.
_PREFIX_WORDS = r"(?!(n|num|number|count|total|is|has|max|min|passed|failed) )(\w+ )*"
_CONTENT_WORDS = r"( (case|code|list|data|suite|script|files?|text|outputs?|results?|answers?|stdout|values?))*"
_LIKE_TESTS = re.compile(f"{_PREFIX_WORDS}({_TEST_WORDS}){_CONTENT_WORDS}")
_LIKE_INPUT = re.compile(f"{_PREFIX_WORDS}({_INPUT_WORDS}){_CONTENT_WORDS}")
_TEST_FILE = re.compile(r"(?i)(?<![a-z])(?:test\w*|check\w*)(?![a-z])[^/]*\.\w+$")  # a key of a folder's row
_LIKE_COMPARISON = re.compile(r"(?i)compar|(?:any|ignore|un)_?order|order_?in")
_REFORMATTED = re.compile(r"-?[0-9]([.,][0-9]+)?E[+-][0-9]{2,3}|TRUE|FALSE")  # 1.2E+12
# Errors that a spreadsheet shows for text starting with "=", "+" or "-", and the ="007" that protects leading zeros.
_FORMULA = re.compile(r'#(NAME\?|VALUE!|REF!|DIV/0!|NUM!|N/A|ERROR!)|Err:5[0-9]{2}|="[^"]*"')
_DECIMAL_COMMA = re.compile(r"-?[0-9]+,[0-9]+")


@dataclass(frozen=True, slots=True)
class FileFinding:
    """An irregularity of the problems `ids`. `what` completes "2 problems have …"; other fields are as in `Caveat`."""

    kind: str
    what: str
    advice: str
    ids: frozenset[str] = frozenset()


def caveats_of(findings: Sequence[FileFinding], problems: Sequence[Problem]) -> tuple[Caveat, ...]:
    """Warnings for a result (caveats): the file's irregularities that affect `problems`, and unjudgeable problems."""
    caveats = []
    for finding in findings:
        if count := sum(problem.id in finding.ids for problem in problems):
            what = say(f"{pluralise(count, 'problem has', 'problems have')} ", finding.what)
            caveats.append(Caveat(finding.kind, what, finding.advice, count))
    if faults := [problem.fault for problem in problems if problem.fault is not None]:
        more = f"; and {len(faults) - _MAX_FAULTS} more" if len(faults) > _MAX_FAULTS else ""
        subject = pluralise(len(faults), "problem is", "problems are")
        what = say(f"{subject} not judged, and in no rate: ", say_all("; ", faults[:_MAX_FAULTS]))
        caveats.append(Caveat("unjudgeable", what + more, problems=len(faults)))
    return tuple(caveats)


def is_test_key_name(key: str) -> bool:
    """Whether the name of a key suggests that it holds tests."""
    return _LIKE_TESTS.fullmatch(_words(key)) is not None


def is_test_file(key: str) -> bool:
    return _TEST_FILE.search(key) is not None


def asserts_in(value: object) -> list[str]:
    """The texts of a value that is an assert or a list of them."""
    items = value if isinstance(value, list) else [value]
    are_asserts = all(isinstance(item, str) and re.match(r"\s*assert[ (]", item) for item in items)
    return [str(item).strip() for item in items] if are_asserts else []


def _inner_tests(value: object) -> str | None:
    """The key under which an object seems to have tests."""
    items = value.items() if isinstance(value, dict) else ()
    named = (key for key, item in items if item and isinstance(item, str | list) and is_test_key_name(str(key)))
    return next(chain((key for key, item in items if asserts_in(item)), named), None)


def _words(key: str) -> str:
    return " ".join(_WORD.findall(key[:100])).lower()


class FindingCollector:
    """Collects the findings and the notes of a file, record by record."""

    def __init__(self, form: Format, named_keys: Set[str] = frozenset()) -> None:
        self._named_keys = named_keys  # which --key reads
        self._form = form
        self._known = form.keys | form.remarks.keys()
        self._suggestions: dict[str, str | None] = {}
        self.unread_keys: set[str] = set()
        self._keys_with_remarks: set[str] = set()
        self._ids_by_finding: defaultdict[FileFinding, set[str]] = defaultdict(set)

    def add(self, record: Record, problem: Problem) -> None:
        """Record the findings and ignored keys of one record, given the problem that was made from it."""
        if self._form.is_exact:
            return

        data = record.data
        for key in self._form.unread_keys(data) - self._named_keys:
            self.unread_keys.add(key)
            if not self._form.is_published and _has_needed_code(key, data.get(key), problem):
                what = f"the key {quote(key)}, which is not read, though it defines a name that the tests use"
                advice = "if that code is needed, write a loader (see halo-forge manual your-own-problems)"
                self._ids_by_finding[FileFinding("unread_key", what, advice)].add(problem.id)

        self._keys_with_remarks.update(key for key in self._form.remarks if data.get(key))
        others = data.keys() - self._known - self._named_keys
        for key in others - self._form.renamed(data).keys() - self._form.read_keys(data):
            self.unread_keys.add(key)
            if data[key] not in (None, "", [], {}) and (finding := self._check_key(key, record, problem)) is not None:
                self._ids_by_finding[finding].add(problem.id)
        if _may_need_a_harness(problem):
            self._ids_by_finding[_PLAIN_CALLS].add(problem.id)
        if _has_values_as_input(record, problem):
            self._ids_by_finding[_VALUES_AS_INPUT].add(problem.id)
        if _has_uncalled_function(record, problem):
            self._ids_by_finding[_UNCALLED_FUNCTION].add(problem.id)
        if key_of_rule := _unread_comparison(record, problem):
            what = f"the key {quote(key_of_rule)}, which is not read: results have to be equal, and in the same order"
            advice = say("if other results are right too, name tests that are code with [[--key tests=KEY]]")
            self._ids_by_finding[FileFinding("unread_key", what, advice)].add(problem.id)
        if record.is_text:
            for finding in _changed_cells(record):
                self._ids_by_finding[finding].add(problem.id)

    def _check_key(self, key: str, record: Record, problem: Problem) -> FileFinding | None:
        """The finding about a key that is not read; ``None`` if the key cannot affect the score."""
        intended_key, untested = self.similar(key), problem.test_style is TestStyle.COMPILE
        what = f"the {'column' if record.is_text else 'key'} {quote(key)}, which is not read"
        if key == _CODE_AFTER_THE_ANSWER:
            what += ": the program ends with the answer, so a right one may not compile"
            return FileFinding("unread_key", what, "halo-forge does not fill gaps in code")
        if intended_key is not None and record.data.get(intended_key) is None:
            advice = f"{quote(intended_key)} was probably meant"
            if intended_key in self._form.tests and untested:
                if intended_key in TEST_FIELDS:
                    is_code = is_source(record.data[key]) and "(" in record.data[key]
                    field = "tests" if intended_key == "cases" and is_code else intended_key
                    advice = say(f"{quote(field)} was probably meant; add [[--key {shell_quote(f'{field}={key}')}]]")
                return FileFinding("unread_key", what + _NO_TESTS_WARNING, advice)
            is_other_tools_test_key = intended_key in self._form.tests and key in self._form.other_names
            if not is_other_tools_test_key:  # "answer" next to working tests may mean something else
                return FileFinding("unread_key", what, advice)
        if isinstance(record.data[key], bool):  # a flag holds neither tests nor input
            return None
        if record.data[key] == problem.tests:  # a copy of the tests that are read
            return None
        inner = _inner_tests(record.data[key]) if untested else None
        has_more = any(test not in (problem.tests or "") for test in asserts_in(record.data[key]))
        if is_test_key_name(key) or is_test_file(key) or has_more or inner:
            path = key if inner is None else f"{key}.{inner}"
            advice = say(
                f"if it holds tests, add [[--key {shell_quote(f'tests={path}')}]] (see halo-forge manual formats)"
            )
            return FileFinding("unread_key", what + _NO_TESTS_WARNING if untested else what, advice)
        if _LIKE_INPUT.fullmatch(_words(key)):
            advice = "if it is the program's input, call it 'stdin' (see halo-forge manual formats)"
            return FileFinding("unread_key", what, advice)
        return None

    def similar(self, key: str) -> str | None:
        """The known key that `key` probably stands for, or ``None``."""
        if key not in self._suggestions:
            meant = self._form.other_names.get(key)
            self._suggestions[key] = meant or closest(key, sorted(self._known), cutoff=_MIN_SIMILARITY)
        return self._suggestions[key]

    def findings(self) -> tuple[FileFinding, ...]:
        ordered = sorted(self._ids_by_finding.items(), key=lambda item: item[0].what)
        return tuple(replace(finding, ids=frozenset(ids)) for finding, ids in ordered)

    def notes(self) -> tuple[str, ...]:
        """Notes for the user: the format's remarks that apply, and the keys that are not read, with suggestions."""
        remarks = tuple(remark for key, remark in self._form.remarks.items() if key in self._keys_with_remarks)
        if self._form.is_published:
            return remarks

        listed = [
            quote(key) + ("" if (similar := self.similar(key)) is None else f" (did you mean {quote(similar)}?)")
            for key in sorted(self.unread_keys)[:MAX_LISTED_KEYS]
        ]
        if len(self.unread_keys) > MAX_LISTED_KEYS:
            listed.append(f"and {len(self.unread_keys) - MAX_LISTED_KEYS} more")
        return (*remarks, f"keys that are not read: {', '.join(listed)}") if listed else remarks


_NEEDS_HARNESS = re.compile(r"TreeNode|ListNode|(?i:\bin.place\b)")  # it only warns, and changes no reading
_PLAIN_CALLS = FileFinding(
    "plain_calls",
    "cases that pass plain values to one call, though the row shows nodes, a class or a change in place",
    say("right answers may fail, so show the signature's types, or name tests that are code with [[--key tests=KEY]]"),
)
_UNCALLED_FUNCTION = FileFinding(
    "values_as_input",
    "a function's name, but cases that are read as standard input",
    say(
        "to call it, write 'tests' in a loader, or in Python leave the key 'comparison' out with [[--key comparison=]]"
    ),
)
_VALUES_AS_INPUT = FileFinding(
    "values_as_input",
    "inputs that look like arguments, but no function to call, so they are standard input",
    say("name the function with [[--key entry_point=KEY]], or confirm the reading with [[--key cases.stdin=input]]"),
)


def _has_needed_code(key: str, value: object, problem: Problem) -> bool:
    """Whether an unread value may be a signature, a helper of the tests, or the code to repair."""
    if not isinstance(value, str) or not (names := re.findall(r"(?m)^(?:def|class) (\w+)", value)):
        return False
    if value.strip() in problem.prompt or re.search(REFERENCE_WORDS, key):
        return False
    tests = problem.tests or ""
    return any(f"{name}(" in tests and not defines_function(tests, name) for name in names)


def _may_need_a_harness(problem: Problem) -> bool:
    calls = problem.calls
    if problem.solution is not None or calls is None:  # a reference is checked, and shows it
        return False
    if calls.nodes or calls.is_in_place or calls.methods:
        return False
    shows_class = re.search(r"\bclass `?(?!Solution)[A-Z]|\b(?!Solution|The|Your)[A-Z]\w+`? class\b", problem.prompt)
    return bool(shows_class or _NEEDS_HARNESS.search(problem.prompt))


def _unread_comparison(record: Record, problem: Problem) -> str | None:
    """A key of a function's row, or of one of its cases, that seems to say how results are compared."""
    if problem.calls is None or record.data.keys() >= {"comparison", "tolerance"}:  # those two are read together
        return None
    cases = (case for value in record.data.values() if isinstance(value, list) for case in value)
    items = (item for part in (record.data, *cases) if isinstance(part, dict) for item in part.items())
    named = ((str(key), value) for key, value in items if _LIKE_COMPARISON.search(str(key)))
    return next((key for key, value in named if value and value != "exact"), None)


def _has_uncalled_function(record: Record, problem: Problem) -> bool:
    is_unchecked_program = problem.test_style is TestStyle.OUTPUT and problem.solution is None
    cannot_call = "comparison" in record.data or not (problem.language is Language.PYTHON or problem.other_readings)
    names = (record.data.get(key) for key in ("entry_point", *FUNCTION_KEYS))
    return is_unchecked_program and cannot_call and any(name not in (None, "", "main") for name in names)


def _has_values_as_input(record: Record, problem: Problem) -> bool:
    if problem.test_style is not TestStyle.OUTPUT or problem.other_readings or problem.solution is not None:
        return False
    for key, value in record.data.items():
        match value:
            case [{"input": [int() | float() | list(), *_]}, *_] if is_test_key_name(key):
                return True
            case [{"input": str(text)}, *_] if is_test_key_name(key) and not text.endswith("\n"):
                return re.match(r"\[.*,|\w+\(.*\)$|\w+ = ", text) is not None
    return False


def _changed_cells(record: Record) -> Iterator[FileFinding]:
    """Findings about inputs and expected outputs that look as if a spreadsheet had rewritten them."""
    for key in ("stdin", "input", "expected_output"):
        text = record.data.get(key, "")
        if _REFORMATTED.fullmatch(text) or (record.has_decimal_commas and _DECIMAL_COMMA.fullmatch(text)):
            what = f"a value in {key!r} as spreadsheets rewrite them (2,5 for 2.5, 1E+12, TRUE), which is used as it is"
        elif _FORMULA.fullmatch(text):
            what = f'a formula or its error in {key!r} (="007", #NAME?), which is used as text'
        else:
            continue
        yield FileFinding("changed_cell", what, "if that was not meant, format the column as text and type it again")
