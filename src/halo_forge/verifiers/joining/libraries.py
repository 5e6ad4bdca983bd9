"""Replacements for libraries that tests import and that no toolchain includes: javatuples and testify.

They are written from scratch, so that nothing has to be downloaded, and cover only what published problems use. They
compare by value and have the same names as the libraries. testify's ``require`` has the same assertions as ``assert``,
but a failure ends the test.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from halo_forge._util.scripts import source_file
from halo_forge.answers.lexer import GO
from halo_forge.errors import JudgeError

_TUPLE_NAMES = ("Unit", "Pair", "Triplet", "Quartet", "Quintet")
_JAVATUPLES_PACKAGE = "org.javatuples"
_TUPLE_MEMBERS_TEMPLATE = """\
    @SuppressWarnings("unchecked") public {type} getValue{at}() {{ return ({type}) values[{at}]; }}
    public <X> {name}<{types}> setAt{at}(X value{at}) {{ return new {name}<>({arguments}); }}
"""
# javac's message about a method or class that the real library has, and the replacement lacks.
_JAVATUPLES_GAP = re.compile(
    r"symbol: +method (add(?:At\d)?|removeFrom\d|containsAll|(?:lastI|i)ndexOf|from(?:Array|Collection|Iterable))\(.*"
    rf"\n +location: (?:variable \w+ of type|class) (?:{'|'.join(_TUPLE_NAMES)})\b"
    r"|symbol: +(?:class|variable) (Sextet|Septet|Octet|Ennead|Decade|KeyValue|LabelValue)\b"
)


def check_javatuples(source: str, compiler_output: str) -> None:
    """Raise `JudgeError` if `source` does not compile because of a gap in our javatuples replacement."""
    if _JAVATUPLES_PACKAGE in source and (gap := _JAVATUPLES_GAP.search(compiler_output)):
        raise JudgeError(f"the program uses {gap[1] or gap[2]}, which halo-forge's replacement for javatuples lacks")


def javatuples(source: str) -> dict[str, str]:
    """The source files of our javatuples replacement, by path; empty if `source` does not use that package."""
    if _JAVATUPLES_PACKAGE not in source:
        return {}
    return {f"org/javatuples/{name}.java": _tuple_source(name, size) for size, name in enumerate(_TUPLE_NAMES, 1)}


def _tuple_source(name: str, size: int) -> str:
    types = "ABCDE"[:size]  # the type parameters, as in Pair<A, B>
    members = ""
    for at, kind in enumerate(types):  # getValue0 and setAt0, then getValue1 and setAt1, …
        result_types = ", ".join("X" if number == at else other for number, other in enumerate(types))
        values = ", ".join(f"value{at}" if number == at else f"getValue{number}()" for number in range(size))
        members += _TUPLE_MEMBERS_TEMPLATE.format(name=name, type=kind, at=at, types=result_types, arguments=values)
    return source_file(
        __package__,
        "Tuple.java",
        name=name,
        types=", ".join(types),
        wild=", ".join("?" * size),
        parameters=", ".join(f"{kind} value{at}" for at, kind in enumerate(types)),
        arguments=", ".join(f"value{at}" for at in range(size)),
        members=members,
    )


_TESTIFY_PATH = "github.com/stretchr/testify"
_GOPATH = "go/src"  # below HOME, where the go command looks for packages without modules
# Each assertion's name, its parameters, and the condition that it checks.
_ASSERTIONS = (
    ("Equal", "expected, actual any", "equal(expected, actual)"),
    ("NotEqual", "expected, actual any", "!equal(expected, actual)"),
    ("EqualValues", "expected, actual any", "equalValues(expected, actual)"),
    ("True", "value bool", "value"),
    ("False", "value bool", "!value"),
    ("Nil", "value any", "isNil(value)"),
    ("NotNil", "value any", "!isNil(value)"),
    ("NoError", "err error", "err == nil"),
    ("Error", "err error", "err != nil"),
    ("Len", "object any, length int", "reflect.ValueOf(object).Len() == length"),
    ("Empty", "object any", "isEmpty(object)"),
    ("NotEmpty", "object any", "!isEmpty(object)"),
    ("InDelta", "expected, actual any, delta float64", "math.Abs(number(expected)-number(actual)) <= delta"),
    ("ElementsMatch", "listA, listB any", "sameElements(listA, listB)"),
)
_ASSERTION_TEMPLATE = """
func {name}(t TestingT, {parameters}, words ...any) bool {{ return check(t, {holds}, "{name}", {names}) }}
func (a *Assertions) {name}({parameters}, words ...any) bool {{ return check(a.t, {holds}, "{name}", {names}) }}
"""


def testify(files: Mapping[str, str], tests: str) -> dict[str, str]:
    """The source files, by path, of the packages of testify that one of `files` imports.

    Raises `JudgeError` if `tests` use an assertion that the replacement lacks.
    """
    if _TESTIFY_PATH in tests:
        objects = "|".join(["assert", "require", *re.findall(r"(\w+) *:?= *(?:assert|require)\.New\(", tests)])
        used = set(re.findall(rf"\b(?:{objects})\.([A-Z]\w*)\(", GO.mask_literals(tests)))
        if missing := used - {"New", *(name for name, _, _ in _ASSERTIONS)}:
            raise JudgeError(f"the tests use {min(missing)}, which halo-forge's replacement for testify lacks")

    source = source_file(__package__, "testify.go")
    for name, parameters, holds in _ASSERTIONS:
        names = ", ".join(part.split()[0] for part in parameters.split(","))
        source += _ASSERTION_TEMPLATE.format(name=name, parameters=parameters, holds=holds, names=names)
    sources = {}
    for package, ends_test in (("assert", "false"), ("require", "true")):
        if any(f'"{_TESTIFY_PATH}/{package}"' in text for text in files.values()):
            path = f"{_GOPATH}/{_TESTIFY_PATH}/{package}/{package}.go"
            sources[path] = source.replace("package assert", f"package {package}") + f"const endsTest = {ends_test}\n"
    return sources
