"""Reads the tests of a data set's row, in the forms of the published sets (docs/reference/sets.md).

Each may be JSON text or a compressed pickle (`halo_forge.problems.records.unpack`), and may be nested in an object
under a key such as ``test_cases``. `halo_forge.problems.datasets.convert` adds the checker, if there is one.
"""

from __future__ import annotations

import re
import textwrap
from dataclasses import dataclass, field, replace
from typing import Any

from halo_forge.errors import json_type
from halo_forge.problems.cases import operations
from halo_forge.problems.checks.findings import is_test_key_name
from halo_forge.problems.jsonl import TEST_KEYS
from halo_forge.problems.records.unpack import Unreadable, decode_value, is_encoded, is_source
from halo_forge.types import JSONObject
from halo_forge.types.calls import Calls

_NESTING_KEYS = ("test_cases", "unit_tests", "tests", "assert_case", "functional", "pytest", "test_code", "test")
_PARALLEL_LIST_KEYS = (("inputs", "outputs"), ("input", "output"), ("stdin", "stdout"))
_INPUT_KEYS = ("input", "stdin", "inputs", "args")
_OUTPUT_KEYS = ("output", "expected_output", "outputs", "stdout", "expected")
CASE_KEYS = frozenset({*_INPUT_KEYS, *_OUTPUT_KEYS, "kwargs", "tolerance", "fn_name", "type", "testtype", "metadata"})
_CALL_TYPES = ("functional", "function_call")
_PROGRAM_TYPES = ("stdin", "stdin_stdout")
_TEST_CODE = re.compile(  # signs of test code: assert, def test, import, t.Fatal
    r"""(^|[;:{"']|\\n)[ \t]*assert\b|[Aa]ssert\w*([(!]|\.\w)|\braise \w*(Error|Exception)|\bdef (test|check)"""
    r"|^import \w|^from \S+ import |\bt\.(Error|Fatal)",
    re.MULTILINE,
)
_JSON_KEY = re.compile(r"""["'](\w{1,40})\\*["']\s*:""")  # a key in JSON text, even in an escaped one
# Tests without a case: {"inputs": [], "outputs": []}
_EMPTY_TESTS = re.compile(r"""\s*\{(\s*["'](fn_name["']: ["']\w*["']|(in|out)puts["']: \[\s*\]),?)*\s*\}\s*""")


@dataclass(frozen=True, slots=True)
class RowTests:
    """The tests of a row, independent of how the data set encodes them.

    Attributes:
        pairs: inputs and expected outputs, unchanged from the row, for a program or for calls of `function`.
        are_calls: whether the row says that the pairs are calls, with or without naming the function.
        are_exact: whether each input is the arguments and each output the result, without a data set's wrapping.
        are_stdin: whether the inputs are under the key ``stdin``.
        statements: source code such as asserts, one item per test.
        keys: keys of halo-forge's own format, such as ``tests`` for a file of tests, or ``language``.
        calls: the `pairs` as `halo_forge.problems.cases` has read them.
        are_typed: whether each case states its type, as those of training sets do.
        options: the ``kwargs`` and the ``tolerance`` of each pair, if the cases are objects.
    """

    pairs: tuple[tuple[Any, Any], ...] = ()
    function: str | None = None
    are_calls: bool = False
    are_exact: bool = False
    are_stdin: bool = field(default=False, compare=False)
    statements: tuple[str, ...] = ()
    keys: JSONObject = field(default_factory=dict)
    calls: Calls | None = None
    are_typed: bool = field(default=False, compare=False)
    options: tuple[tuple[Any, Any], ...] = field(default=(), compare=False)

    def __bool__(self) -> bool:
        return bool(self.pairs or self.statements or self.keys.keys() & set(TEST_KEYS))


def holds_tests(value: Any) -> bool:
    """Whether a value seems to hold tests, and not for example the answer to a maths problem. Nothing is unpacked."""
    if isinstance(value, str):
        if not is_encoded(value):
            return _TEST_CODE.search(value) is not None
        keys = (match[1] for match in _JSON_KEY.finditer(value))
        has_key = any(key in _INPUT_KEYS or _is_test_key(key) for key in keys) and not _EMPTY_TESTS.fullmatch(value)
        return value.startswith("e") or has_key or _TEST_CODE.search(value) is not None  # "e" starts zlib's Base64
    if isinstance(value, dict):
        has_input = any(value.get(key) not in (None, [], "[]") for key in _INPUT_KEYS)
        has_pairs = has_input and any(value.get(key) not in (None, [], "[]") for key in _OUTPUT_KEYS)
        return has_pairs or any(_is_test_key(key) and item not in (None, [], {}) for key, item in value.items())
    return isinstance(value, list) and any(map(holds_tests, value[:20]))


def _is_test_key(key: object) -> bool:
    return isinstance(key, str) and (
        key in (*_NESTING_KEYS, *TEST_KEYS) or key.startswith("expected_") or is_test_key_name(key)
    )


def read_tests(value: Any) -> RowTests:
    """Parse a value in any of the module's encodings. Raises `Unreadable` if it has none of them."""
    if is_source(value):
        return RowTests(keys={"tests": value})
    value = decode_value(value)
    if isinstance(value, dict):
        return _from_object(value)
    if not isinstance(value, list | tuple):
        raise Unreadable(f"are {json_type(value)}")
    if len(value) == 1 and isinstance(value[0], str) and is_encoded(value[0]):
        return read_tests(value[0])
    items = list(map(decode_value, value))
    if all(isinstance(item, dict) for item in items):
        return _from_objects(list(map(with_operations_as_input, items)))
    if not all(isinstance(item, str) for item in items) or not any(map(_TEST_CODE.search, items)):
        raise Unreadable("are a list, but not of asserts or of objects with 'input' and 'output'")
    return RowTests(statements=tuple(textwrap.dedent(item).strip() for item in items if item.strip()))


def _from_object(value: JSONObject) -> RowTests:
    if value.get("remote"):
        raise Unreadable("are not in the row, which has only their addresses")
    keys = {key: item for key, item in value.items() if item not in (None, "") or key == "expected_output"}
    if "import_prefix" in keys:
        keys["preamble"] = keys.pop("import_prefix")
    function = keys.get("fn_name") or keys.get("func_name")
    if keys.keys() & (set(TEST_KEYS) - {"tests"}):  # halo-forge's own keys, such as "cases"
        return RowTests(keys=keys)
    for names in _PARALLEL_LIST_KEYS:  # {"inputs": […], "outputs": […]}
        if all(name in keys for name in names):
            inputs, outputs = (decode_value(keys.pop(name)) for name in names)
            if not isinstance(inputs, list) or not isinstance(outputs, list):
                raise Unreadable(f"need lists in {names[0]!r} and {names[1]!r}")
            if len(inputs) != len(outputs):
                raise Unreadable(f"have {len(inputs)} inputs and {len(outputs)} outputs")
            return RowTests(tuple(zip(inputs, outputs, strict=True)), function, keys=keys)
    nesting_key = next((key for key in (*_NESTING_KEYS, "test_list", "testcases") if key in keys), None)
    if nesting_key is None:
        raise Unreadable(f"are an object with unknown keys: {', '.join(map(str, list(value)[:8]))}")
    tests = read_tests(keys.pop(nesting_key))  # {"test_cases": …}
    keys = {key: item for key, item in keys.items() if key not in _NESTING_KEYS}
    framework = {"framework": "pytest"} if nesting_key == "pytest" else {}
    return replace(tests, function=tests.function or function, keys=keys | framework | tests.keys)


def _from_objects(items: list[JSONObject]) -> RowTests:
    pairs, functions, is_call_values = [], set(), set()
    if any(_unwrapped(item).get("kwargs") for item in items):
        items = list(map(_unwrapped, items))
    for item in items:
        input_key = next((key for key in _INPUT_KEYS if key in item), None)
        output_key = next((key for key in _OUTPUT_KEYS if key in item), None)
        if input_key is None or output_key is None:
            needed = "'args' and 'expected'" if "args" in item else "'input' and 'output'"
            raise Unreadable(f"need {needed} in each, and one has: {', '.join(map(str, list(item)[:8]))}")
        pairs.append((item[input_key], item[output_key]))
        metadata = item.get("metadata")
        function = item.get("fn_name") or (metadata.get("func_name") if isinstance(metadata, dict) else None)
        kind = item.get("type") or item.get("testtype")
        is_call_values.add(kind in _CALL_TYPES if kind else bool(function))
        functions.add(str(function) if function else None)
    if len(is_call_values) > 1 or len(functions) > 1:
        raise Unreadable("call several functions, or mix calls with standard input")
    are_exact = bool(items) and all(item.keys() & _INPUT_KEYS == {"args"} for item in items)
    are_stdin = all("stdin" in item for item in items)
    options = tuple((item.get("kwargs"), item.get("tolerance")) for item in items)
    are_calls = are_exact or any(is_call_values) or any(keywords for keywords, _ in options)
    are_typed = all((item.get("type") or item.get("testtype")) in (*_CALL_TYPES, *_PROGRAM_TYPES) for item in items)
    function = next(iter(functions), None)
    return RowTests(tuple(pairs), function, are_calls, are_exact, are_stdin, are_typed=are_typed, options=options)


def _unwrapped(case: JSONObject) -> JSONObject:
    """A case with ``args``, if it has only ``kwargs``, or has both within its ``input``."""
    if isinstance(given := case.get("input"), dict) and given.keys() <= {"args", "kwargs"}:
        case = {key: value for key, value in case.items() if key != "input"} | given
    return {"args": []} | case if case.keys().isdisjoint(_INPUT_KEYS) else case


def with_operations_as_input(case: JSONObject) -> JSONObject:
    """A case whose operations on a class, and their arguments, are under keys of their own, with both as its input."""
    lists = {key: value for key, value in case.items() if key not in _OUTPUT_KEYS and isinstance(value, list)}
    if lists.keys() <= set(_INPUT_KEYS) or not operations.steps_of(lists):
        return case
    result = next((case[key] for key in _OUTPUT_KEYS if key in case), None)
    if not isinstance(result, list) or (case.keys() & _INPUT_KEYS and result[:1] != [None]):
        return case  # the names are labels, such as tags; a constructor would return nothing
    return {"input": lists, "expected": result}
