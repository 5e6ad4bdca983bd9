"""Reads the calls in C++ tests, and writes more of them. Only literals are parsed; the compiler knows the types."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from halo_forge._util import python_syntax
from halo_forge._util.scripts import source_file
from halo_forge.answers.extract.code import Code
from halo_forge.answers.lexer import C_FAMILY
from halo_forge.data.strengthen.calls import NO_CALLS, Unsuitable, allowed_error
from halo_forge.data.strengthen.inputs import MAX_LITERAL_CHARS
from halo_forge.data.strengthen.shapes import Arguments, items_of
from halo_forge.types import Language, Problem
from halo_forge.verifiers.languages.c import MAIN

PROBE_FLAGS = (
    "-w",
    "-O0",
    "-fsanitize=address,undefined,float-cast-overflow",
    "-fsanitize-undefined-trap-on-error",
    "-D_GLIBCXX_ASSERTIONS",
)
_FLOAT_TOLERANCE = 1e-4  # an answer may compute with `float`
_TOKEN = re.compile(
    r"""\s*(?:(?P<text>"(?:\\.|[^"\\])*")|(?P<character>'(?:\\.|[^'\\])')
    |(?P<number>-?\d*\.?\d+(?:[eE][-+]?\d+)?)[fFlLuU]*|(?P<truth>true|false)\b
    |(?P<type>(?:std::)?(?:string|\w+<[\w\s:,<>]*>))(?=\s*[({])|(?P<mark>[(){},]))""",
    re.VERBOSE,
)
_SAME_VALUE = """\
#include <cassert>
#include <cmath>
#include <type_traits>
template <class T> bool same_value(const T &a, const typename std::decay<T>::type &b) { return a == b; }

"""


class CppCalls:
    """Implements `halo_forge.data.strengthen.calls.Calls` for the function that is tested most often."""

    tolerance = None

    def __init__(self, problem: Problem) -> None:
        self._problem, self._tests = problem, str(problem.tests)
        if re.search(r"\b(?:sort|is_permutation|\w*Unordered\w*)\(", C_FAMILY.mask_literals(self._tests)):
            raise Unsuitable("its C++ tests seem to accept any order")

        names = Code(str(problem.reference_program), Language.CPP).defined
        calls = list(_calls_in(self._tests, {problem.entry_point} if problem.entry_point else names - {"main"}))
        if not calls:
            raise Unsuitable(NO_CALLS)
        ((signature, _),) = Counter((name, len(arguments)) for name, arguments, _ in calls).most_common(1)
        calls = [call for call in calls if (call[0], len(call[1])) == signature]
        self._name, _, self._types = calls[0]
        self.inputs = [arguments for _, arguments, _ in calls]

    def call(self, arguments: Arguments) -> str:
        return f"{self._name}({', '.join(map(_typed, self._types, arguments))})"

    def probe(self, program: str, inputs: Sequence[Arguments]) -> str:
        calls = "\n".join(f"halo_forge::probe([] {{ return halo_forge::literal({self.call(x)}); }});" for x in inputs)
        using = "using namespace std;" if "using namespace std" in self._problem.prompt + self._tests else ""
        values = {"using": using, "program": program, "calls": calls, "max_chars": MAX_LITERAL_CHARS}
        return source_file(__package__, "probe.cpp", **values)

    def tests_with(self, cases: Sequence[tuple[Arguments, Any]]) -> str:
        tests = self._tests
        if re.search(r"\bTEST(_F)?\(", tests):
            return f"{tests}\n{self.test_function(cases, 'TEST(Generated, Values)', 'EXPECT_TRUE')}"
        if "TEST_CASE(" in tests:
            return f"{tests}\n" + self.test_function(cases, 'TEST_CASE("generated values")', "CHECK")
        if (main := C_FAMILY.find_function(tests, MAIN)) is None:
            raise Unsuitable("its C++ tests have no main function")

        start, body = max(0, tests.rfind("int", 0, main[0])), main[1] + 1
        return (
            f"{tests[:start]}\n{self.test_function(cases)}\n{tests[start:body]}\n    generated_tests();{tests[body:]}"
        )

    def test_function(
        self, cases: Sequence[tuple[Arguments, Any]], head: str = "void generated_tests()", macro: str = "assert"
    ) -> str:
        checks = "".join(f"    {macro}({self._comparison(*case)});\n" for case in cases)
        return f"{_SAME_VALUE}{head} {{\n{checks}}}\n"

    def _comparison(self, arguments: Arguments, value: Any) -> str:
        call = self.call(arguments)
        if isinstance(value, float):
            stated = map(float, re.findall(r"(?:<=?|NEAR\(.*,)\s*(0?\.\d+|\de-\d+)", self._tests))
            return f"std::fabs({call} - {value:.9g}) <= {allowed_error(value, max([_FLOAT_TOLERANCE, *stated])):g}"
        return f"same_value({call}, {_literal(value)})" if isinstance(value, list) else f"{call} == {_literal(value)}"


def _calls_in(tests: str, names: set[str] | frozenset[str]) -> Iterator[tuple[str, Arguments, list[str]]]:
    """The name, the arguments and their written types for each call that has only literals, and expects no error."""
    code = C_FAMILY.mask_literals(tests)
    for call in re.finditer(r"(?<![\w.>:])(\w+)\s*\(", code):
        expects_error = re.search(r"THROW|\btry\b", code[code.rfind(";", 0, call.start()) + 1 : call.start()])
        if call[1] in names and not expects_error:
            with suppress(ValueError, SyntaxError, TypeError):
                yield call[1], *_arguments(tests, call.end())


def _arguments(tests: str, position: int) -> tuple[Arguments, list[str]]:
    """Translate the arguments that start at `position` into Python. Raises `ValueError` if one is no literal."""
    python, types, depth = "[", [""], 0
    while token := _TOKEN.match(tests, position):
        kind, position = str(token.lastgroup), token.end()
        text = token[kind]
        if depth == 0 and text == ")":
            values = python_syntax.literal_eval(python + "]")
            return tuple(_with_type(name, value) for name, value in zip(types, values, strict=True)), types
        if depth == 0 and text == ",":
            types.append("")
        if depth == 0 and kind == "type":
            types[-1] = text

        depth += (text in ("(", "{")) - (text in (")", "}"))
        translated = {"type": "", "character": f"b{text}", "truth": text.title()}
        python += translated.get(kind, {"{": "[", "}": "]"}.get(text, text))
    raise ValueError("not a literal")


def _with_type(name: str, value: Any) -> Any:
    if name and not isinstance(value, list if "<" in name else str):
        raise ValueError("a constructor, such as vector<int>(3, 0)")
    return dict(value) if "map" in name.partition("<")[0] else value


def _typed(name: str, value: Any) -> str:
    return f"{name}({_literal(value)})" if name and isinstance(value, str) else name + _literal(value)


def _literal(value: Any) -> str:
    if isinstance(value, list | tuple | dict):
        return "{" + ", ".join(map(_literal, items_of(value))) + "}"
    if isinstance(value, bytes):
        return "'\\''" if value == b"'" else repr(value)[1:]
    return json.dumps(value, ensure_ascii=False)
