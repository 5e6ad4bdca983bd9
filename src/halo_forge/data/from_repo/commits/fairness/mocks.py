"""Finds the tests that mock, or spy on, a function call that the commit introduces.

Such a test passes only if an answer makes the same call, so it rejects a fix that reaches the same result in another
way. Nothing is run here: calls and mocks are found with regular expressions for the common mocking libraries.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence, Set

from halo_forge._util.text import end_of_brackets, indent_of, without_spaces
from halo_forge.data.from_repo.commits.change import LEXERS, Change, Edit, language_of
from halo_forge.tasks.project.own_tests import is_defined_as, split_tests

_TARGET = r"""["'](?:[\w./]*\.)?(\w+)["']"""  # the last part of "app.logs.glob"
_MOCK = re.compile(
    "|".join(
        (
            rf"\b(?:patch|setattr|should_receive|should_call|On)\(\s*{_TARGET}",  # patch("a.b"), .On("B")
            rf"\b(?:patch\.object|setattr|spy|spyOn|stub|mock\.method)\(\s*[\w.]+\s*,\s*{_TARGET}",  # spyOn(a, "b")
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
# A description can have these words without meaning a call.
_COMMON_WORDS = frozenset(
    {"add", "call", "create", "delete", "exists", "get", "list", "load", "log", "now", "open", "parse", "post", "put"}
    | {"read", "remove", "request", "run", "save", "send", "set", "start", "time", "update", "write"}
)


def mocking_tests(change: Change, tests: Iterable[str], description: str) -> dict[str, str]:
    """Map each of `tests` that mocks a new call to that call's name. Calls that `description` names are ignored."""
    changed, added = _introduced_calls(change.source, description)
    call_by_test: dict[str, str] = {}
    helper_file_call: str | None = None
    for edit in change.tests:
        old_tests, old_rest = split_tests(edit.before)
        new_tests, new_rest = split_tests(edit.after)
        fixture_call = _mocked_call(old_rest, new_rest, changed, added)  # in a fixture, or in setUp
        # A mock in a file that defines no tests, such as conftest.py, may affect every test.
        if not new_tests:
            helper_file_call = helper_file_call or fixture_call
        for name, source in new_tests.items():
            own_call = _mocked_call(old_tests.get(name, ""), source, changed, added)
            if call := own_call or fixture_call:
                call_by_test[name] = call
    mocking = {}
    for test in tests:
        own_calls = (call for name, call in call_by_test.items() if is_defined_as(test, name))
        if call := next(own_calls, helper_file_call):
            mocking[test] = call
    return mocking


def _mocked_call(before: str, after: str, changed: Set[str], added: Set[str]) -> str | None:
    """The name of a new or changed call that the test code now mocks, or whose new arguments it checks."""
    newly_mocked = added & set(_mocked_names(after) - _mocked_names(before))
    newly_checked = changed & _names_with_new_expectation(before, after)
    return min(newly_mocked | newly_checked, default=None)


def _mocked_names(source: str) -> Counter[str]:
    return Counter(mock[mock.lastindex or 0] for mock in _MOCK.finditer(source))  # each alternative has one group


def _names_with_new_expectation(before: str, after: str) -> set[str]:
    """The mocked names whose expected arguments are new. Each argument check belongs to the mock before it."""
    old, mocks = without_spaces(before), list(_MOCK.finditer(after))
    names = set()
    ends = [mock.start() for mock in mocks[1:]] + [len(after)]
    for mock, end in zip(mocks, ends, strict=False):
        for check in _CHECKS_ARGUMENTS.finditer(after, mock.start(), end):
            if without_spaces(after[check.start() : end_of_brackets(after, "()", check.end())]) not in old:
                names.add(mock[mock.lastindex or 0])
    return names


def _introduced_calls(edits: Sequence[Edit], description: str) -> tuple[set[str], set[str]]:
    """The names whose calls are new, altered or moved, and those of them that are called more often than before."""
    before = Counter(call for edit in edits for call in _calls(edit.path, edit.before))
    after = Counter(call for edit in edits for call in _calls(edit.path, edit.after))
    new, removed = (Counter(name for name, _ in calls.elements()) for calls in (after - before, before - after))
    changed = {name for name in new if not _is_mentioned(name, description)}
    added = {name for name in changed if new[name] > removed[name]}
    return changed, added


def _calls(path: str, text: str) -> Iterator[tuple[str, str]]:
    """Yield (name, call) for each part of each dotted callee, since a test may mock ``os.path`` or its ``exists``."""
    if (lexer := LEXERS.get(language_of(path))) is None:
        return
    code = lexer.mask_literals(text)
    for callee in _CALLEE.finditer(code):
        if not callee["keyword"]:
            end = end_of_brackets(code, "()", callee.end(), depth=1)
            call = without_spaces(text[callee.start() : end]).replace(",)", ")")
            # Include the indentation: a re-indented call runs under other conditions, so it counts as changed.
            call = indent_of(text[text.rfind("\n", 0, callee.start()) + 1 : callee.end()]) + call
            yield from ((name, call) for name in callee["chain"].split("."))


def _is_mentioned(name: str, description: str) -> bool:
    as_code = re.search(rf"[`.]{name}\b|\b{name}[(`]", description)
    return bool(as_code or (name.lower() not in _COMMON_WORDS and re.search(rf"\b{name}\b", description)))
