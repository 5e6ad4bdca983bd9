"""GoogleTest, Catch2 and doctest. The tests are joined with the answer as any others, with a ``main`` that runs them.

Most of Catch2 version 2 and of doctest is in a header that takes many seconds to compile, so that is done only once.
"""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial
from pathlib import Path

from halo_forge._util.scripts import source_file
from halo_forge.answers.declarations import is_main, remove_declarations
from halo_forge.answers.lexer import C_FAMILY
from halo_forge.verifiers.frameworks.base import Prebuild, TestFramework
from halo_forge.verifiers.joining import REPORT, Program, ProgramParts
from halo_forge.verifiers.languages import c, cpp
from halo_forge.verifiers.toolchain import CompiledLanguage, PrecompileSpec, literal

_INCLUDE = r'^[ \t]*#[ \t]*include[ \t]*[<"](?:[^>"\n]*/)?(?:%s)[>"]'  # with any path
_GTEST, _GMOCK, _DOCTEST = _INCLUDE % r"g(?:test|mock)\.h", _INCLUDE % r"gmock\.h", _INCLUDE % r"doctest\.h"
_CATCH_2, _CATCH_3 = _INCLUDE % r"catch2?\.hpp", _INCLUDE % r"catch2/(?:\w+/)*catch_\w+\.hpp|catch_amalgamated\.hpp"
_DIFFERS_IN_CATCH_3 = re.compile(r"Matchers|_THAT\b|\b(?:Contains\w*|SKIP|STATIC_CHECK)\(")
_ASKS_FOR_MAIN = r"^[ \t]*#[ \t]*define[ \t]+(?:CATCH_CONFIG_(?:MAIN|RUNNER)|DOCTEST_CONFIG_IMPLEMENT\w*)\b.*"
_ANY_FRAMEWORK = re.compile("|".join((_GTEST, _DOCTEST, _CATCH_2, _CATCH_3, _ASKS_FOR_MAIN)), re.M)
_TEST = re.compile(r"\b(?:(?:TYPED_)?TEST(?:_[FP])?|\w*TEST_CASE\w*|TEST_SUITE|SCENARIO\w*)\s*\(")
_MAIN = "\nint main(int halo_forge_count, char **halo_forge_words)"  # these names shadow none of the answer's
_START_GTEST = "testing::InitGoogleTest(&halo_forge_count, halo_forge_words)"
_RUNNER = "-DHALO_FORGE_RUNNER"


def _includes(pattern: str, tests: str) -> bool:
    return re.search(pattern, tests, re.M) is not None and _TEST.search(tests) is not None


def _is_for_catch(version: str, tests: str) -> bool:
    """Whether a version can run the tests: it is theirs, or they use only what both versions have."""
    return _includes(version if _DIFFERS_IN_CATCH_3.search(tests) else f"{_CATCH_2}|{_CATCH_3}", tests)


def _join(header: str, parts: ProgramParts) -> Program:
    """`header` is our file that replaces the tests' includes of their framework; empty for GoogleTest."""
    if not parts.is_completion:
        answer = remove_declarations(parts.answer, C_FAMILY, lambda item: _TEST.match(item.head.lstrip()) is not None)
        if answer != parts.answer:  # it has tests of its own, which its main runs
            answer = _ANY_FRAMEWORK.sub("", remove_declarations(answer, C_FAMILY, is_main))
        parts = replace(parts, answer=answer)

    tests = parts.tests
    if header:  # their own main could leave out the report, or ignore the result
        tests = remove_declarations(tests, C_FAMILY, is_main)
        tests = re.sub(_ASKS_FOR_MAIN, "", tests, flags=re.M)
        tests = _ANY_FRAMEWORK.sub(lambda _: source_file(__package__, header), tests)
        tests += f"{_MAIN} {{ return halo_forge_run(halo_forge_count, halo_forge_words); }}\n"
    else:
        tests = re.sub(_INCLUDE % r"(gtest|gmock)\.h", r"#include <\1/\1.h>", tests, flags=re.M)
        if C_FAMILY.find_function(tests, c.MAIN) is None:
            tests += f"{_MAIN} {{ {_START_GTEST}; return RUN_ALL_TESTS(); }}\n"

    return cpp.GCC.tests.join(replace(parts, tests=tests))


def _adapt(
    spec: CompiledLanguage, _: Prebuild, *, header: str = "", libraries: tuple[str, ...], options: tuple[str, ...] = ()
) -> CompiledLanguage:
    return replace(
        spec,
        libraries=(*spec.libraries, *libraries),
        run_env={**spec.run_env, "GTEST_OUTPUT": f"xml:{REPORT}"},
        tests=replace(spec.tests, join=partial(_join, header), run=(*spec.run, *options), writes_report=True),
    )


def _adapt_with_runner(header: str, installed: str, spec: CompiledLanguage, prebuild: Prebuild) -> CompiledLanguage:
    """For a framework whose implementation is in the header `installed`."""
    roots = (*spec.compile_directories, Path("/usr/local/include"), Path("/usr/include"))
    found = (root / name for root in roots for name in (installed, Path(installed).name))
    versions = [(path, path.stat().st_mtime_ns) for path in found if path.is_file()]
    source = f"// {versions}\n{source_file(__package__, header)}"  # so that an update gets a new runner
    call = (f"{{{spec.compiler}}}", *map(literal, spec.flags), "-O0", _RUNNER, "-c", "{source}", "-o", "made/runner.o")
    build = PrecompileSpec(source, ("/bin/sh", "-c", 'mkdir made && exec "$@"', "build", *call), product="made/")

    runner = _RUNNER  # compile the implementation with each answer
    if versions and (directory := prebuild(build)) is not None:
        runner = str(directory / "runner.o")
    return _adapt(spec, prebuild, header=header, libraries=(runner,), options=_JUNIT_REPORT[header])


_CATCH_REPORT = ("--reporter", "junit", "--out", REPORT)
_JUNIT_REPORT = {"catch2.hpp": _CATCH_REPORT, "doctest.hpp": ("--reporters=junit", f"--out={REPORT}")}
_CATCH_SELF_TEST = '#include <catch.hpp>\nTEST_CASE("works") { CHECK(true); }'

FRAMEWORKS = (
    TestFramework(
        "GoogleTest with GoogleMock",
        "apt install libgmock-dev",
        partial(_includes, _GMOCK),
        partial(_adapt, libraries=("-lgmock", "-lgtest")),
        "#include <gmock/gmock.h>\nTEST(Self, Works) {}",
    ),
    TestFramework(
        "GoogleTest",
        "apt install libgtest-dev",
        lambda tests: _includes(_GTEST, tests) and not _includes(_GMOCK, tests),
        partial(_adapt, libraries=("-lgtest",)),
        "#include <gtest/gtest.h>\nTEST(Self, Works) {}",
    ),
    TestFramework(
        "doctest",
        "apt install doctest-dev",
        partial(_includes, _DOCTEST),
        partial(_adapt_with_runner, "doctest.hpp", "doctest/doctest.h"),
        '#include <doctest.h>\nTEST_CASE("works") { CHECK(true); }',
    ),
    TestFramework(
        "Catch2 version 2",
        "apt install catch2, on Debian 12 or Ubuntu 22.04",
        partial(_is_for_catch, _CATCH_2),
        partial(_adapt_with_runner, "catch2.hpp", "catch2/catch.hpp"),
        _CATCH_SELF_TEST,
    ),
    TestFramework(
        "Catch2 version 3",
        "apt install catch2, since Debian 13 and Ubuntu 24.04",
        partial(_is_for_catch, _CATCH_3),
        partial(_adapt, header="catch3.hpp", libraries=("-lCatch2",), options=_CATCH_REPORT),
        _CATCH_SELF_TEST,
    ),
)
