"""Every form of a C++ answer is compiled with a precompiled header, and gains nothing from its tests' headers."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge._util.speedups import speedups_enabled
from halo_forge.sandbox.base import Sandbox
from halo_forge.types import Case, Language, Outcome, Problem, Sample, SampleForm
from support.judge.precompiled import Side, sides

pytestmark = [
    pytest.mark.extended,
    pytest.mark.skipif(not speedups_enabled(), reason="precompiled headers are switched off"),
]

INCLUDE = "#include <cstdlib>\n"
START = INCLUDE + "double half(double x) {\n"
BODY = "    return x / 2;\n}\n"
ASSERTS = "#include <cassert>\nint main() { assert(half(1) == 0.5); }\n"
GTEST = "#include <gtest/gtest.h>\nTEST(Half, One) { EXPECT_EQ(half(1), 0.5); }\n"
CHECKS = 'TEST_CASE("one") { CHECK(half(1) == 0.5); }\n'
SOLUTION = '#include "solution.h"\n'


@pytest.fixture(scope="module")
def quick(sandbox: Sandbox) -> Side:
    side, _ = sides(sandbox, Language.CPP)
    cache = side.verifier.header_caches[Language.CPP]
    cache.settings = replace(cache.settings, min_uses=1)
    return side


def outcome_of(side: Side, code: str, tests: str, prompt: str = "Write half.") -> Outcome:
    problem = Problem("p", prompt, Language.CPP, tests=tests)
    return side.verifier.verify(problem, Sample("p", 0, f"```cpp\n{code}```")).outcome


def last_header(side: Side) -> str:
    argv = side.seen.argv
    return Path(argv[argv.index("-include") + 1]).read_text()


def test_a_whole_program_has_a_header(quick: Side) -> None:
    verdict, _ = quick.judged(Problem("p", "", Language.CPP, cases=(Case("", ""),)), INCLUDE + "int main() {}\n")
    assert verdict.passed
    assert last_header(quick) == INCLUDE


def test_a_completion_has_a_header(quick: Side) -> None:
    problem = Problem("p", START, Language.CPP, tests=ASSERTS, prompt_is_code=True)
    assert quick.verifier.verify(problem, Sample("p", 0, BODY, SampleForm.COMPLETION)).passed
    assert last_header(quick) == INCLUDE


@pytest.mark.parametrize("prompt", ["Write half.", ""])
def test_a_chat_answer_has_a_header(prompt: str, quick: Side) -> None:
    assert outcome_of(quick, START + BODY, ASSERTS, prompt) is Outcome.ACCEPTED
    assert last_header(quick) == INCLUDE


def test_includes_after_a_using_directive_are_in_the_header(quick: Side) -> None:
    before = "#include <climits>\nusing namespace std;\n"
    assert outcome_of(quick, before + START + BODY, ASSERTS) is Outcome.ACCEPTED
    assert last_header(quick) == before + INCLUDE


def require(framework: str) -> None:
    if not Path("/usr/include", framework).is_dir():
        pytest.skip(f"{framework} is not installed")


@pytest.mark.nightly(cases=["catch2"])
@pytest.mark.parametrize(
    ("framework", "tests"),
    [
        ("gtest", GTEST),
        ("doctest", f"{SOLUTION}#include <doctest.h>\n{CHECKS}"),
        ("doctest", f"#include <doctest.h>\n{SOLUTION}{CHECKS}"),
        ("catch2", f"#define CATCH_CONFIG_MAIN\n#include <catch.hpp>\n{CHECKS}"),
    ],
    ids=["gtest", "doctest-after-the-answer", "doctest-before-the-answer", "catch2"],
)
def test_a_framework_is_in_the_header(framework: str, tests: str, quick: Side) -> None:
    require(framework)
    assert outcome_of(quick, START + BODY, tests) is Outcome.ACCEPTED
    assert INCLUDE in last_header(quick)
    assert f"<{framework}/" in last_header(quick)


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("body", "outcome"),
    [
        ("std::stringstream forgotten; return x / 2; }\n", Outcome.COMPILE_ERROR),
        ("assert(x > 0); return x / 2; }\n", Outcome.COMPILE_ERROR),
        ("return abs(x / 2); }\n", Outcome.WRONG_ANSWER),
        ("return x / 2; }\nint pause() { return 0; }\n", Outcome.COMPILE_ERROR),
        ("int EOF = 2; return x / EOF; }\n", Outcome.ACCEPTED),
    ],
    ids=["forgotten-type", "forgotten-macro", "abs-of-int", "name-of-libc", "name-of-a-macro"],
)
def test_a_frameworks_includes_change_no_verdict(body: str, outcome: Outcome, quick: Side) -> None:
    require("gtest")
    assert outcome_of(quick, START + body, GTEST) is outcome
