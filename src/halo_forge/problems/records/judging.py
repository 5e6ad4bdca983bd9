"""Converts a data set's tests to halo-forge's own format, with the strictest comparison that accepts right answers.

The sets' original judges import much of the standard library before they run an answer, so that ``List`` and ``deque``
work without an import. The preambles here (code that runs before the answer) do the same.
"""

from __future__ import annotations

import ast
import builtins
import math
import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from halo_forge.problems.records import tolerance
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.problems.records.fields import defines_check
from halo_forge.problems.records.unpack import Unreadable, as_json, as_python, parse_literal
from halo_forge.types import JSONObject, OutputComparison
from halo_forge.types.calls import Call, Calls
from halo_forge.verifiers.inside.names import free_names
from halo_forge.verifiers.python.harness import star_imports, suite_of

Pairs = Sequence[tuple[Any, Any]]  # the input and the expected output of each test

# Each test starts a new program, so list only modules that are already loaded by then and cost nothing to import.
_MODULES = "string re collections heapq bisect copy math itertools functools operator sys json builtins typing"
PROGRAM_PREAMBLE = star_imports(_MODULES, max_digits=0)  # 0 means no limit
_NODE_CLASSES = """\
class ListNode:
    def __init__(self, val=0, next=None):
        self.val, self.next = val, next

class TreeNode:
    def __init__(self, val=0, left=None, right=None):
        self.val, self.left, self.right = val, left, right
"""
_NODE_HELPERS = """
def list_node(values):
    head = None
    for value in reversed(values or []):
        head = ListNode(value, head)
    return head

def tree_node(values):
    nodes = [None if value is None else TreeNode(value) for value in values or [None]]
    children = iter(nodes[1:])
    for node in nodes:
        if node is not None:
            node.left, node.right = next(children, None), next(children, None)
    return nodes[0]

def is_same_list(a, b):
    while a is not None and b is not None and a.val == b.val:
        a, b = a.next, b.next
    return a is None and b is None

def is_same_tree(a, b):
    if a is None or b is None:
        return a is None and b is None
    return a.val == b.val and is_same_tree(a.left, b.left) and is_same_tree(a.right, b.right)
"""
_USES_NODE_HELPERS = re.compile(r"(?<!def )\b(list_node|tree_node)\(")
_ASSERT_HELPER_NAMES = frozenset({"deque", "defaultdict", "Counter", "OrderedDict", "isclose"})
_INSPECTED_CHARS = 10_000  # characters of each expected output that decide how it is compared
_FRACTION = re.compile(r"(?<!\S)-?[0-9]+\.[0-9]+(?:[eE][+-]?[0-9]+)?(?!\S)")  # 0.5, -1.0e3
_MENTIONS_LEADING_ZEROS = re.compile(r"leading (zero|0)|binary (string|representation|notation)", re.IGNORECASE)
_LEADING_ZERO = re.compile(r"(?<!\S)0[0-9]")
_OTHER_WORD = re.compile(r"\b(?!(yes|no)\b)[a-z]", re.IGNORECASE)  # any word but yes and no
_ANY_CASE = re.compile(r"\b(any|arbitrary|either) (letter )?case\b|case[- ]insensitive", re.IGNORECASE)


def _function_preamble(tested: Iterable[str]) -> str:
    """Code that imports the usual modules and all their names, except `tested`, which the answer must define itself."""
    removals = "".join(f"globals().pop({name!r}, None)\n" for name in sorted(tested))
    return star_imports(f"datetime random {_MODULES}", max_digits=0) + removals


def keys_for_program(pairs: Pairs, question: str, *, by_tokens: bool) -> JSONObject:
    """The problem's test keys (cases and comparison) for a program that reads standard input."""
    cases = [{"stdin": _as_text(inputs), "expected_output": _as_text(expected)} for inputs, expected in pairs]
    outputs = "\n".join(case["expected_output"][:_INSPECTED_CHARS] for case in cases)
    keys: JSONObject = {"cases": cases}
    if _FRACTION.search(outputs):
        allowed = tolerance.from_statement(question)
        # A relative tolerance would accept a slightly wrong value for an expected integer with this many digits.
        large_digits = allowed.digits + 1 if allowed.factor == 1 else allowed.digits
        has_large_integer = re.search(rf"(?<!\S)-?[0-9]{{{large_digits},}}(?!\S)", outputs)
        comparison = "floats" if by_tokens else "numeric"
        if has_large_integer:
            comparison = "fractions"
        if allowed != tolerance.DEFAULT:
            keys["tolerance"] = allowed.factor * 10.0**-allowed.digits
    elif by_tokens:
        comparison = "tokens"
    else:
        zeros_matter = _LEADING_ZERO.search(outputs) or _MENTIONS_LEADING_ZEROS.search(question)
        comparison = "lines" if zeros_matter else "decimals"  # as decimals, 007 would equal 7
    # Letter case is ignored only if the outputs have no words besides "yes" and "no".
    any_case = (by_tokens or _ANY_CASE.search(question) is not None) and _OTHER_WORD.search(outputs) is None
    return keys | {"comparison": comparison, "case_sensitive": not any_case}


def with_stated_error(comparison: OutputComparison, question: str) -> OutputComparison:
    """A comparison from `keys_for_program`, with only the kind of error that the statement allows."""
    stated = tolerance.stated_error(question, comparison.tolerance) if comparison.tolerance else None
    return comparison if stated in (None, comparison.allowed_error) else replace(comparison, stated_error=stated)


def _as_text(value: Any) -> str:
    """A test's input or output as one string. The data set may give it as a list of lines."""
    if isinstance(value, list | tuple):
        lines = (" ".join(map(_as_text, line)) if isinstance(line, list) else _as_text(line) for line in value)
        return "".join(line.removesuffix("\n") + "\n" for line in lines)
    if value is None or isinstance(value, dict):
        raise Unreadable("have an input or an output that is no text, and name no function")
    return value.replace("\r\n", "\n") if isinstance(value, str) else as_json(value)


def keys_for_calls(
    pairs: Pairs, function: str, starter: str, origin: str, question: str, *, as_lists: bool
) -> JSONObject:
    """The problem's test keys for calls of a function or a method of ``Solution``, with one assert per call.

    Args:
        origin: lower-case text, such as a URL, that names the site that the problem is from.
        as_lists: whether a call given as text is one JSON list of arguments, instead of one argument per line.
    """
    parameters, _ = head_of(function, starter) or ([], "")
    names = [re.split("[:=]", parameter)[0].strip() for parameter in parameters]
    if all(isinstance(inputs, dict) for inputs, _ in pairs):  # {"a": 1, "b": 2}
        pairs = [(_as_positional(inputs, names), expected) for inputs, expected in pairs]

    if all(isinstance(inputs, str) for inputs, _ in pairs):  # "1\n2" or "[1, 2]"
        pairs, may_wrap = _parse_json_calls(pairs, names, as_lists=as_lists), False
    elif all(isinstance(inputs, list | tuple) for inputs, _ in pairs):  # [1, 2]
        pairs, may_wrap = unwrapped(pairs, function, starter, origin)
    else:
        raise Unreadable("need a list of arguments for each call")

    # These sets have gigabytes of tests, which can be kept on disk as source.
    calls = replace(calls_of(pairs, function, starter, question, origin + starter), may_wrap=may_wrap)
    return {"tests": suite_of(calls), "preamble": preamble_for(calls)}


def calls_of(
    pairs: Pairs, function: str, starter: str, question: str, origin: str, spell: Callable[[Any], str] = as_json
) -> Calls:
    """The calls for pairs of arguments and a result, with the nodes that the signature in `starter` asks for."""
    if not function.isidentifier():
        raise Unreadable(f"call {function!r}, which is not the name of a function")
    parameters, returns = head_of(function, starter) or ([], "")
    nodes = tuple(_node_kind(part) for part in (*parameters, returns))
    results = [expected for _, expected in pairs]

    # A function that returns nothing, but has expected results, changes its first argument.
    is_in_place = re.search(r"-> *None\b", returns) and parameters and any(result is not None for result in results)
    max_error = tolerance.for_expected(results, question, is_leetcode=_is_leetcode(origin))
    return Calls(
        function,
        tuple(Call(spell(arguments), spell(expected)) for arguments, expected in pairs),
        nodes=nodes if any(nodes) else (),
        is_in_place=bool(is_in_place),
        max_error=max_error,
        stated_error=tolerance.stated_for_expected(results, question, max_error),
    )


def with_options(calls: Calls, options: Pairs, row_tolerance: Any) -> Calls:
    """The calls with the ``kwargs`` and the ``tolerance`` that their cases, or their row, state."""
    cases = list(calls.cases)
    for number, (keywords, own) in enumerate(options or [(None, None)] * len(cases)):
        allowed = row_tolerance if own is None else own
        if allowed is not None and not (isinstance(allowed, int | float) and 0 <= allowed < math.inf):
            raise Unreadable("need a number of 0 or more as their 'tolerance'")
        if keywords and not isinstance(keywords, dict):
            raise Unreadable("need an object as their 'kwargs'")
        if keywords or allowed is not None:
            named = cases[number].keywords  # an object under 'args' may have left some
            merged = (parse_literal(named) if named else {}) | (keywords or {})
            cases[number] = replace(cases[number], keywords=as_python(merged) if merged else "", tolerance=allowed)
    return replace(calls, cases=tuple(cases))


def preamble_for(calls: Calls) -> str:
    return _function_preamble([calls.function]) + (_NODE_CLASSES if calls.nodes else "")


def head_of(function: str, starter: str) -> tuple[list[str], str] | None:
    """The source of each parameter, and of the result's annotation; ``None`` if `starter` lacks the function."""
    head = re.search(rf"^[ \t]*def {re.escape(function)}\((.*?)\)(.*?):[ \t]*$", starter, re.MULTILINE | re.DOTALL)
    if head is None:
        return None
    # Split at the commas outside of brackets, so that "a: Dict[str, int]" stays whole.
    return [part for part in re.split(r",(?![^[]*\])", head[1]) if part.strip() not in ("self", "")], head[2]


def unwrapped(pairs: Pairs, function: str, starter: str, origin: str) -> tuple[Pairs, bool]:
    """The calls without the lists and quotes that APPS and TACO put around values, and `Calls.may_wrap`."""
    _, returns = head_of(function, starter) or ([], "")
    is_leetcode = _is_leetcode(origin + starter)
    are_wrapped = _are_wrapped([expected for _, expected in pairs], returns, is_leetcode=is_leetcode)
    calls = [(list(inputs), expected[0] if are_wrapped else expected) for inputs, expected in pairs]
    return _unquoted(calls) if is_leetcode else calls, are_wrapped and not starter


def _is_leetcode(origin: str) -> bool:
    return "codewars" not in origin and re.search("leetcode|hackerrank|class Solution", origin) is not None


def _parse_json_calls(pairs: Pairs, parameters: list[str], *, as_lists: bool) -> list[tuple[list[Any], Any]]:
    """Parse calls whose arguments are JSON: one value per line, one list, or (with `as_lists`) one object."""
    arguments = [[parse_literal(line) for line in inputs.split("\n") if line.strip()] for inputs, _ in pairs]
    if as_lists and all(len(values) == 1 and _is_keyword_dict(values[0], parameters) for values in arguments):
        arguments = [[_as_positional(values[0], parameters)] for values in arguments]
    may_be_lists = as_lists or len(parameters) > 1  # otherwise a lone list is the function's only argument
    are_lists = may_be_lists and all(len(values) == 1 and isinstance(values[0], list) for values in arguments)
    calls = []
    for inputs, (_, expected) in zip(arguments, pairs, strict=True):
        with suppress(Unreadable):  # a string result may lack its quotes
            expected = parse_literal(expected) if isinstance(expected, str) else expected
        calls.append((inputs[0] if are_lists else inputs, expected))
    return calls


def _is_keyword_dict(inputs: Any, parameters: list[str]) -> bool:
    """Whether a test's input is a dict of keyword arguments, and not a dict that is the function's only argument."""
    return isinstance(inputs, dict) and (len(parameters) != 1 or list(inputs) == parameters)


def _as_positional(inputs: JSONObject, parameters: list[str]) -> list[Any]:
    """Convert named arguments to a list, in the order of the function's signature if that is known."""
    names = parameters[: len(inputs)] if parameters else list(inputs)
    if inputs.keys() != set(names):
        raise Unreadable(f"name arguments that the function does not have: {', '.join(map(str, list(inputs)[:8]))}")
    return [inputs[name] for name in names]


def _are_wrapped(results: Sequence[Any], returns: str, *, is_leetcode: bool) -> bool:
    """Whether each expected result is wrapped in a one-element list, as in problems from Codewars."""
    if not all(isinstance(result, list) and len(result) == 1 for result in results):
        return False
    if is_leetcode:
        return re.search(r"-> *(int|float|str|bool)\b", returns) is not None
    depth = len(re.findall(r"\b(?:list|tuple|sequence|listnode|treenode)\b", returns, re.IGNORECASE))
    return max(map(_list_depth, results)) > depth


def _list_depth(value: Any) -> int:
    return 1 + max(map(_list_depth, value), default=0) if isinstance(value, list) else 0


def _unquoted(calls: list[tuple[list[Any], Any]]) -> list[tuple[list[Any], Any]]:
    """The calls without the quotes that APPS has left around all strings of some problems."""
    texts = [value for inputs, expected in calls for value in (*inputs, expected) if isinstance(value, str)]
    if not all(len(text) > 1 and text[0] == text[-1] == '"' for text in texts):
        return calls

    def strip_quotes(value: Any) -> Any:
        return value[1:-1] if isinstance(value, str) else value

    return [(list(map(strip_quotes, inputs)), strip_quotes(expected)) for inputs, expected in calls]


def _node_kind(annotation: str) -> str:
    """``list`` or ``tree`` for a node, ``lists`` or ``trees`` for a list of nodes, and empty for any other type."""
    match = re.search(r"([Ll]ist\[.*)?\b(List|Tree)Node\b", annotation)
    if match is None:
        return ""
    return match[2].lower() + ("s" if match[1] else "")


def keys_for_asserts(statements: Sequence[str], question: str) -> JSONObject:
    """The problem's test keys (suite and preamble) for tests that are a list of asserts."""
    tests = "\n".join(statements) + "\n"
    called = set(re.findall(r"(?<![\w.])([A-Za-z_]\w*)\(", tests)) - _ASSERT_HELPER_NAMES
    preamble = _function_preamble(called) + _node_source_for(tests)
    tolerant = tolerance.tolerant_asserts(list(statements), question, is_leetcode="Solution()" in tests)
    keys = {"tests": "\n".join(tolerant) + "\n", "preamble": preamble}
    return keys if (name := _tested_builtin(tests, question)) is None else keys | {"entry_point": name}


def _tested_builtin(tests: str, question: str) -> str | None:
    """The name of the function under test if it shadows a built-in such as ``sum``, otherwise ``None``.

    Normally a built-in name in the tests means the built-in. It means the answer's function only if the tests use no
    other name from the answer.
    """
    may_call_one = not vars(builtins).keys().isdisjoint(re.findall(r"\b(\w++)\s*\(", tests))  # saves parsing them
    if not may_call_one or (tree := parse_python(tests)) is None:
        return None
    nodes = list(ast.walk(tree))
    if free_names(nodes) - _ASSERT_HELPER_NAMES - {"math"}:
        return None
    functions = (node.func for node in nodes if isinstance(node, ast.Call))
    called = {function.id for function in functions if isinstance(function, ast.Name)} & vars(builtins).keys()
    if len(called) > 1:
        called = {name for name in called if re.search(rf"`{name}\b|\b{name}\(", question)}
    return called.pop() if len(called) == 1 else None


def keys_for_file(tests: str, entry_point: str | None, question: str) -> JSONObject:
    """The problem's test keys for tests that are a whole Python file.

    If LeetCode's ``check(candidate)`` only asserts, each assert becomes a statement of its own.
    """
    if defines_check(tests) and (call := re.search(r"^check\(\s*([\w.()]+?)\s*\)\s*\Z", tests, re.MULTILINE)):
        tests, entry_point = tests[: call.start()], call[1]  # drop a final ``check(f)``: the judge calls it
    if entry_point is None or not entry_point.startswith("Solution()"):
        return {"tests": tests, "entry_point": entry_point}
    preamble = _function_preamble([]) + _node_source_for(tests)
    head, *body = filter(str.strip, tests.split("\n"))
    has_only_one_line_asserts = all(re.fullmatch(r"    assert .*[^\\,([{]", line) for line in body)
    if head.strip() == "def check(candidate):" and has_only_one_line_asserts:
        asserts = tolerance.tolerant_asserts(list(map(str.strip, body)), question, is_leetcode=True)
        tests = "\n".join([f"candidate = {entry_point}", *asserts]) + "\n"
    return {"tests": tests, "entry_point": entry_point, "preamble": preamble}


def _node_source_for(tests: str) -> str:
    """Source of LeetCode's node classes and their helper functions, if the tests use them without defining them."""
    return _NODE_CLASSES + _NODE_HELPERS if _USES_NODE_HELPERS.search(tests) else ""
