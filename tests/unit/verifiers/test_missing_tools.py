"""An answer that lacks a real package or a newer compiler has no verdict, and any other failure stays."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.sandbox.base import Sandbox
from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.episode import AgentFormat, Episode
from halo_forge.types.verdict import ErrorCause
from halo_forge.verifiers.base import JudgeContext, Verifier
from halo_forge.verifiers.compiled import CompiledVerifier
from halo_forge.verifiers.languages.csharp import MONO
from halo_forge.verifiers.missing_tools import excused

PYTHON = Problem("p", "import shapely", Language.PYTHON, tests="from solution import f")
CSHARP = Problem("p", "", Language.CSHARP, cases=(Case("", "3"),))
SAMPLE = Sample("p", 0, "")


def lacks(module: str) -> Verdict:
    return Verdict("p", 0, Outcome.RUNTIME_ERROR, True, detail=f"ModuleNotFoundError: No module named '{module}'")


@pytest.mark.parametrize("module", ["scipy", "shapely"])
def test_a_well_known_package_or_one_of_the_problem_is_missing(module: str) -> None:
    verdict = excused(PYTHON, SAMPLE, lacks(module))
    assert (verdict.score, verdict.cause) == (None, ErrorCause.MISSING_PACKAGE)
    assert verdict.detail.startswith(f"the module {module} is not installed; ")


@pytest.mark.parametrize("module", ["quick_sorter", "scipy.typo", "solution"])
def test_an_invented_module_is_a_failure(module: str) -> None:
    assert excused(PYTHON, SAMPLE, lacks(module)) == lacks(module)


def test_an_agent_could_have_seen_what_is_installed() -> None:
    episode = Episode(AgentFormat.TEXT, "", "")
    assert excused(PYTHON, replace(SAMPLE, episode=episode), lacks("scipy")) == lacks("scipy")


@pytest.fixture(scope="module")
def mcs(sandbox: Sandbox) -> Verifier:
    spec = replace(MONO, preferred=None)
    verifier = CompiledVerifier("mono", {Language.CSHARP: spec}, JudgeContext(sandbox, Limits()))
    verifier.prepare(frozenset({Language.CSHARP}))
    return verifier


@pytest.mark.extended
def test_top_level_statements_have_no_verdict(mcs: Verifier) -> None:
    sample = Sample("p", 0, "using System;\nvar sum = 1 + 2;\nConsole.WriteLine(sum);", SampleForm.PROGRAM)
    assert excused(CSHARP, sample, mcs.verify(CSHARP, sample)).cause is ErrorCause.OLD_COMPILER


def cause_of(mcs: Verifier, statement: str) -> ErrorCause | None:
    main = f"static void Main() {{\nint a = 1; object o = a; var l = new[] {{1, 2}};\n{statement}\n}}"
    sample = Sample("p", 0, f"using System.Collections.Generic;\nclass P {{\n{main}\nstatic void G() {{ }}\n}}")
    verdict = mcs.verify(CSHARP, sample)
    assert verdict.outcome is Outcome.COMPILE_ERROR
    return excused(CSHARP, sample, verdict).cause


@pytest.mark.extended
@pytest.mark.nightly(after=2)
@pytest.mark.parametrize(
    "statement",
    [
        "int Add(int x, int y) { return x + y; }",
        "(l[0], l[1]) = (l[1], l[0]);",
        "void Nothing() { }",
        "static int Same(int x) => x;",
        "foreach (var (x, y) in new[] {(1, 2)}) { }",
        "var r = (a, a) == (1, 2);",
        "switch (o) { case int i: break; }",
        "var r = a switch { 1 => 2, _ => 3 };",
        "var r = o is not null;",
        "var r = l[^1];",
        'var r = "abc"[1..];',
        "o ??= 1;",
        'using var r = new System.IO.StringReader("");',
        "string? r = null;",
        "var r = o.ToString()!.Length;",
        "List<int> r = new();",
    ],
)
def test_valid_csharp_that_mcs_refuses_has_no_verdict(mcs: Verifier, statement: str) -> None:
    assert cause_of(mcs, statement) is ErrorCause.OLD_COMPILER


@pytest.mark.extended
@pytest.mark.nightly(after=2)
@pytest.mark.parametrize(
    "statement",
    ["int b = 1", "List<int> r(5);", "x = 1;", "if (a > 0) {", "a + 1 = 2;", "var r = a ^^ 2;", "static int b = 1;"],
)
def test_an_ordinary_compile_error_is_a_failure(mcs: Verifier, statement: str) -> None:
    assert cause_of(mcs, statement) is None


def test_a_published_set_provides_only_the_packages_of_its_problems() -> None:
    assert excused(PYTHON, SAMPLE, lacks("scipy"), is_published=True) == lacks("scipy")
    assert excused(PYTHON, SAMPLE, lacks("shapely"), is_published=True).cause is ErrorCause.MISSING_PACKAGE
