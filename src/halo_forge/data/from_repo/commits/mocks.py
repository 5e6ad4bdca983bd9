"""Finds the tests of a commit that replace or count a call which its change introduces.

Such a test passes only with that very call, so it rejects a fix that reaches the same result in another way. Nothing
is run here: the calls and the mocks are found by patterns for the usual libraries.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from halo_forge._util.text import without_spaces
from halo_forge.answers.edits.places import indent_of
from halo_forge.data.from_repo.commits.change import LEXERS, Change, Edit, language_of
from halo_forge.tasks.project.own_tests import is_defined_as, split_tests

_NAME = r"""["'](?:[\w./]*\.)?(\w+)["']"""  # the last part of "app.logs.glob"
_MOCK = re.compile(
    "|".join(
        (
            rf"\b(?:patch|setattr|should_receive|should_call|On)\(\s*{_NAME}",  # patch("a.b"), .On("B")
            rf"\b(?:patch\.object|setattr|spy|spyOn|stub|mock\.method)\(\s*[\w.]+\s*,\s*{_NAME}",  # spyOn(a, "b")
            r"\.(\w+)\.(?:assert_(?:called|any_call|awaited|has_calls)|call_count|call_args|called\b)",
            r"\.(\w+)\.(?:return_value|side_effect)\s*=",
            r"\bexpect\(\s*(?:\w+\.)+(\w+)\s*\)\s*\.to(?:HaveBeen|Be)\w*Called",  # jest and vitest
            r"\b(\w+)\)?\s*\.mock(?:Return|Resolved|Rejected)Value",
            r"\.EXPECT\(\)\s*\.\s*(\w+)\(",  # gomock
            r"\bverify\([\w\s,()]*?\)\s*\.(\w+)\(",  # Mockito
            r"\bwhen\(\s*\w+\.(\w+)\(",
            r"\bEXPECT_CALL\([^,]+,\s*(\w+)",  # GoogleMock
        )
    )
)
_CHECKS_ARGUMENTS = re.compile(r"\bwith_args\b|assert_\w+_with\b|assert_(?:any_call|has_calls)|CalledWith\b")
_CALLEE = re.compile(r"\b(?P<keyword>(?:def|class|func|function|fn) +)?(?P<chain>\w++(?:\.\w++)*+)\(")  # "os.getcwd("
_BRACKET = re.compile(r"[()]")
# A description can have these words without meaning a call.
_PLAIN_WORDS = frozenset(
    {"add", "call", "create", "delete", "exists", "get", "list", "load", "log", "now", "open", "parse", "post", "put"}
    | {"read", "remove", "request", "run", "save", "send", "set", "start", "time", "update", "write"}
)


class _Calls(NamedTuple):
    """The names that a change calls more often than before, and those whose calls it alters or moves."""

    added: set[str]
    changed: set[str]


def mocking_tests(change: Change, tests: Iterable[str], description: str) -> dict[str, str]:
    """Those of the reported `tests` that mock a call which the change introduces, each with the call's name.

    A call that the description names does not count.
    """
    calls = _introduced_calls(change.source, description)
    by_definition: dict[str, str] = {}
    in_shared_file: str | None = None
    for edit in change.tests:
        old_tests, old_rest = split_tests(edit.before)
        new_tests, new_rest = split_tests(edit.after)
        shared = _mocked_call(old_rest, new_rest, calls)  # in a fixture, or in setUp
        in_shared_file = in_shared_file or (None if new_tests else shared)
        for name, source in new_tests.items():
            old = old_tests.get(name, "")
            if call := (_mocked_call(old, source, calls) if source != old else None) or shared:
                by_definition[name] = call
    mocking = {}
    for test in tests:
        own_calls = (call for name, call in by_definition.items() if is_defined_as(test, name))
        if call := next(own_calls, in_shared_file):
            mocking[test] = call
    return mocking


def _mocked_call(before: str, after: str, calls: _Calls) -> str | None:
    """A call of the change that some test code has begun to mock, or whose new arguments it checks."""
    old, new = _mocked_names(before), _mocked_names(after)
    names = calls.added & set(new - old)
    if after != before and _CHECKS_ARGUMENTS.search(after):
        names |= (calls.added | calls.changed) & _with_new_expectation(before, after)
    return min(names, default=None)


def _mocked_names(source: str) -> Counter[str]:
    return Counter(mock[mock.lastindex or 0] for mock in _MOCK.finditer(source))


def _with_new_expectation(before: str, after: str) -> set[str]:
    """The mocked names whose expected arguments are new. An expectation reaches up to the next mock."""
    old, mocks = without_spaces(before), list(_MOCK.finditer(after))
    names = set()
    ends = [mock.start() for mock in mocks[1:]] + [len(after)]
    for mock, end in zip(mocks, ends, strict=False):
        for check in _CHECKS_ARGUMENTS.finditer(after, mock.start(), end):
            if without_spaces(after[check.start() : _end_of_call(after, check.end())]) not in old:
                names.add(mock[mock.lastindex or 0])
    return names


def _introduced_calls(source: Iterable[Edit], description: str) -> _Calls:
    edits = list(source)
    before = Counter(call for edit in edits for call in _calls(edit.path, edit.before))
    after = Counter(call for edit in edits for call in _calls(edit.path, edit.after))
    new, removed = (Counter(name for name, _ in calls.elements()) for calls in (after - before, before - after))
    unnamed = {name for name in new if not _is_mentioned(name, description)}
    added = {name for name in unnamed if new[name] > removed[name]}
    return _Calls(added, unnamed - added)


def _calls(path: str, text: str) -> Iterator[tuple[str, str]]:
    """Each name in the callee of each call, with the whole call. A test may replace ``os.path`` or its ``exists``."""
    if (lexer := LEXERS.get(language_of(path))) is None:
        return
    code = lexer.mask_literals(text)
    for callee in _CALLEE.finditer(code):
        if not callee["keyword"]:
            call = without_spaces(text[callee.start() : _end_of_call(code, callee.end() - 1)]).replace(",)", ")")
            # With another indentation, a call is made under other conditions.
            call = indent_of(text[text.rfind("\n", 0, callee.start()) + 1 : callee.end()]) + call
            yield from ((name, call) for name in callee["chain"].split("."))


def _end_of_call(code: str, start: int) -> int:
    """The position after the parenthesis that closes the first one from `start` on."""
    depth = 0
    for bracket in _BRACKET.finditer(code, start):
        depth += 1 if bracket[0] == "(" else -1
        if depth <= 0:
            return bracket.end()
    return len(code)


def _is_mentioned(name: str, description: str) -> bool:
    as_code = re.search(rf"[`.]{name}\b|\b{name}[(`]", description)
    return bool(as_code or (name.lower() not in _PLAIN_WORDS and re.search(rf"\b{name}\b", description)))
