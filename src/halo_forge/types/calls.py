"""`Calls`: the cases of a function or a class, as data, and the text by which they are hashed. Nothing is run here."""

from __future__ import annotations

import builtins
import functools
import json
import re
from dataclasses import dataclass
from pathlib import Path

OWN_SUITE_START = '_helper = {"__name__": "helper"}'  # the first line of each suite that halo-forge writes
_OWN_START = re.compile(
    rf"(?:candidate = .*\n)?{re.escape(OWN_SUITE_START)}"
)  # LeetCode's suites have a line before it
_FINDING = re.compile(r"^try: _function, _is_method = Solution\(\)\.(\w+), True\n.*", re.MULTILINE)
_HELPER = re.compile(r"\nexec\('''(?:[^\\']++|\\.)*+''', _helper\)  # (\w+)")
_STATED_ERROR = re.compile(r'\n_helper\["STATED_ERROR"\] = .*')

StatedError = tuple[float, float]
"""The absolute and the relative error that a statement allows, of which a number has to meet one.

It follows from the prompt, so no hash covers it, and the hashes of named sets do not depend on how prompts are read.
"""


@dataclass(frozen=True, slots=True)
class Call:
    """One case. The values are literals, because text keeps ``1``, ``1.0`` and ``true`` apart wherever it is sent.

    Attributes:
        arguments: the list of arguments. For a class: the list of operations, and the list of their arguments.
        expected: the result. For a class: the list of the operations' results.
        keywords: the dict of keyword arguments, always in Python; empty if there are none.
        tolerance: the largest absolute error of a number in the result, in place of the default.
    """

    arguments: str
    expected: str
    keywords: str = ""
    tolerance: float | None = None

    def shown(self, function: str) -> str:
        arguments = ", ".join(filter(None, [self.arguments[1:-1], self.keywords and f"**{self.keywords}"]))
        remark = "" if self.tolerance is None else f"  # within {self.tolerance}"
        return f"assert {function}({arguments}) == {self.expected}{remark}"

    def as_assert(self) -> str:
        options = f", {self.keywords!r}, {self.tolerance!r}" if self.keywords or self.tolerance is not None else ""
        return f"assert _agrees({self.arguments!r}, {self.expected!r}{options})"


@dataclass(frozen=True, slots=True)
class Calls:
    """The cases of one Python function, method of ``Solution``, or class.

    Attributes:
        methods: the methods that the operations use, if `function` is a class.
        is_python: whether the literals are Python's. In JSON, an argument's keys that are all digits mean integers.
        nodes: ``list``, ``lists``, ``tree``, ``trees`` or nothing, for each parameter and then the result.
        is_in_place: whether the result is what the function has made of its first argument.
        max_error: the allowed error of a number, if it is not the default.
        may_wrap: whether a method of ``Solution`` may return the expected value in a list, as in APPS.
        parameters: not hashed: their names, if the row shows them and the prompt does not.
        longest_list: only hashed: the longest call, if each call's list may also be the arguments.
        stated_error: not hashed: replaces `max_error` and the default for expected floats.
    """

    function: str
    cases: tuple[Call, ...]
    methods: tuple[str, ...] = ()
    is_python: bool = False
    nodes: tuple[str, ...] = ()
    is_in_place: bool = False
    max_error: float | None = None
    may_wrap: bool = False
    parameters: tuple[str, ...] = ()
    longest_list: Call | None = None
    stated_error: StatedError | None = None

    def __str__(self) -> str:
        """The cases as asserts, for people and for finding an answer's code. They are not what the judge runs."""
        return "".join(f"{call.shown(self.function)}\n" for call in self.cases)

    @property
    def helpers(self) -> list[str]:
        """The modules in ``verifiers/python/helpers`` that `setup` needs."""
        return ["calls"] if self.max_error is None else ["calls", "tolerance"]

    def setup(self) -> list[str]:
        """Statements that pass the fields to the helpers, which have all the logic. Hashes fix their spelling."""
        optional = {
            f"_agrees.__self__.use_nodes({list(self.nodes)!r}, ListNode, TreeNode)": bool(self.nodes),
            "_agrees.__self__.is_in_place = True": self.is_in_place,
            "_agrees.__self__.is_python = True": self.is_python,
            f'_helper["allow_error"]({self.max_error!r})': self.max_error is not None,
        }
        return [
            *([f'_function = _helper["operating"]({self.function})'] if self.methods else _finding(self.function)),
            f'_agrees = _helper["Calls"](_function, {"_is_method" if self.may_wrap else False}).agrees',
            *(line for line, applies in optional.items() if applies),
        ]

    def asserts(self) -> list[str]:
        return [call.as_assert() for call in self.cases]

    def identity(self) -> str:
        """The fields as one text, for `Problem.hash`. It is spelt so that stored hashes stay valid."""
        helpers, setup = self.helpers, self.setup()
        if (longest := self.longest_list) is not None:
            helpers.append("arguments")
            setup.append(f'_agrees = _helper["fitted"](_agrees, {longest.arguments!r}, {longest.expected!r})')
        return "\n".join([OWN_SUITE_START, *map(_hashed_helper, helpers), *setup, *self.asserts(), ""])


def stated_error_lines(error: StatedError | None) -> list[str]:
    """The statement that passes a stated error to a suite's helpers. It has to follow them directly."""
    return [] if error is None else [f'_helper["STATED_ERROR"] = {error!r}']


def _finding(function: str) -> list[str]:
    """The statements of a suite that find the answer's method or function."""
    use_bare_function = f"_function, _is_method = {function}, False"
    if function in vars(builtins):  # such as ``sum``: import it, or the tests would call the built-in
        use_bare_function = f"from solution import {function} as _function; _is_method = False"
    return [
        f"try: _function, _is_method = Solution().{function}, True",
        f"except (NameError, AttributeError): {use_bare_function}",
    ]


def called_function(suite: str) -> str | None:
    """The function that a suite for `Calls` tests. Judge servers and exported rows have only that text."""
    found = _FINDING.search(suite)
    return None if found is None else found[1]


def with_called_function(suite: str, function: str) -> str:
    return _FINDING.sub("\n".join(_finding(function)), suite, count=1)


def suite_identity(tests: str | None) -> str | None:
    """The text that is hashed for a suite. In it, a constant stands for the source of each of our helpers."""
    if tests is None or (start := _OWN_START.match(tests)) is None:
        return tests

    head, end = [start[0]], start.end()
    while helper := _HELPER.match(tests, end):
        head.append(_hashed_helper(helper[1]))
        end = helper.end()
    if stated := _STATED_ERROR.match(tests, end):
        end = stated.end()
    return "\n".join(head) + tests[end:]


@functools.cache
def _hashed_helper(name: str) -> str:
    """The constant for a helper: its name, or the source that stored hashes cover. That file must never change."""
    sources = json.loads(Path(__file__).with_name("hashed_helpers.json").read_bytes())
    return str(sources.get(name, name))
