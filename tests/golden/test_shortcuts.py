"""The quicker ways to compile Java and Go give the verdicts and the messages of javac and the go command."""

from __future__ import annotations

import re

import pytest

from halo_forge._util.speedups import speedups_enabled
from halo_forge.sandbox.base import Command
from halo_forge.types import Case, Execution, Language, Limits, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.verifiers.compiled import CompiledVerifier
from halo_forge.verifiers.toolchain import Toolchain
from support.judge.judging import Judges
from support.system.disturbing import descendant
from support.system.machine import require_versions

pytestmark = pytest.mark.extended

GO = Problem("p", "", Language.GO, cases=(Case("", "1"),))
JAVA = Problem("p", "", Language.JAVA, cases=(Case("", "1"),))
QUICK, USUAL = True, False


def go(body: str, imports: str = '"fmt"', first_line: str = "") -> tuple[Problem, str]:
    return GO, f"{first_line}\n\npackage main\nimport ({imports})\nfunc main() {{\n{body}\n}}\n"


def go_test(body: str, more: str = "", package: str = "one") -> tuple[Problem, str]:
    test = 'func TestOne(t *testing.T) {\n\tif One() != "1" {\n\t\tt.Fatal("not 1")\n\t}\n}'
    problem = Problem("p", "", Language.GO, tests=f'package {package}\nimport "testing"\n{test}\n{more}')
    return problem, f"func One() string {{\n{body}\n}}\n"


def java(body: str, more: str = "") -> tuple[Problem, str]:
    return JAVA, f"public class Main {{ public static void main(String[] a) {{ {body} }} }}\n{more}"


CASES = {
    "go-accepted": (go("fmt.Print(1)", '// "net/http"\n`fmt`; _ "unsafe"'), "accepted", QUICK),
    "go-default-settings": (  # the go command passes GODEBUG's defaults to the linker
        go("defer func() { if recover() != nil { fmt.Print(1) } }(); panic(nil)"),
        "accepted",
        QUICK,
    ),
    "go-unused-import": (go(""), "compile_error", QUICK),
    "go-syntax": (go("fmt.Print(1"), "compile_error", QUICK),
    "go-no-body": (go("fmt.Print(1) }\nfunc f()\nfunc g() {"), "compile_error", QUICK),
    "go-no-main": ((GO, "package main\nfunc f() {}"), "compile_error", USUAL),
    "go-library": ((GO, "package one\nfunc main() {}"), "compile_error", USUAL),
    "go-internal": (go("fmt.Print(1)", '"fmt"; _ "internal/cpu"'), "compile_error", USUAL),
    "go-constraint": (go("fmt.Print(1)", first_line="//go:build linux"), "accepted", USUAL),
    "go-test": (go_test("return fmt.Sprint(1)"), "accepted", QUICK),
    "go-external-test": (go_test('return "2"', package="one_test"), "wrong_answer", QUICK),
    "go-test-types": (go_test("return 1", package="one_test"), "compile_error", QUICK),
    "go-vet": (go_test('log.Printf("%d", "x"); return "1"'), "compile_error", USUAL),
    "go-example": (go_test('return "1"', "func Example() {\n\t// Output: 2\n}"), "wrong_answer", USUAL),
    "java-accepted": (java("System.out.print(Größe.ä);", "class Größe { static int ä = 1; }"), "accepted", QUICK),
    "java-note": (java("new java.util.ArrayList().add(new Integer(1));"), "wrong_answer", QUICK),
    "java-error": (java('int x = "ü";'), "compile_error", QUICK),
    "java-own-class": (java("ResidentJavac x;"), "compile_error", QUICK),
    "java-no-class": ((JAVA, "import java.util.*;"), None, USUAL),
}
NEEDS = {"go-default-settings": "go 1.21"}


def verdict_on(judges: Judges, problem: Problem, source: str) -> Verdict:
    return judges.verifier(problem.language, Limits()).verify(problem, Sample("p", 0, source, SampleForm.PROGRAM))


@pytest.mark.quick(cases=["go-accepted"])
@pytest.mark.parametrize("name", CASES)
def test_a_shortcut_changes_nothing(name: str, judges: Judges, monkeypatch: pytest.MonkeyPatch) -> None:
    (problem, source), outcome, is_quick = CASES[name]
    require_versions(NEEDS.get(name, ""))
    judges.verifier(problem.language, Limits())
    usual_compiles: list[Command] = []
    compile_normally = CompiledVerifier._compile_normally

    def recording(self: CompiledVerifier, toolchain: Toolchain, command: Command) -> Execution:
        usual_compiles.append(command)
        return compile_normally(self, toolchain, command)

    def judged() -> tuple[Outcome, bool | None, str]:
        verdict = verdict_on(judges, problem, source)
        return verdict.outcome, verdict.warned, re.sub(r"\([\d.]+s\)|[0-9a-f]{32}", "", verdict.detail)

    monkeypatch.setattr(CompiledVerifier, "_compile_normally", recording)
    with_shortcut = judged()
    assert outcome in (None, with_shortcut[0]), with_shortcut
    if speedups_enabled():
        assert (not usual_compiles) == is_quick

    monkeypatch.setenv("HALO_FORGE_SPEEDUPS", "no-direct-go,no-resident-javac")
    assert judged() == with_shortcut
    assert usual_compiles


def test_no_answer_sees_the_classes_of_another(judges: Judges) -> None:
    uses_helper = "System.out.print(Helper.one);"
    assert verdict_on(judges, *java(uses_helper, "class Helper { static int one = 1; }")).passed
    assert verdict_on(judges, *java(uses_helper)).outcome is Outcome.COMPILE_ERROR
    assert verdict_on(judges, *java('System.out.print(new java.io.File("made").list().length);')).passed


def test_a_killed_compiler_is_replaced(judges: Judges) -> None:
    assert verdict_on(judges, *java("System.out.print(1);")).passed
    if speedups_enabled():
        descendant(lambda process: process.name() == "java" and "ResidentJavac" in process.cmdline()).kill()
    assert verdict_on(judges, *java("System.out.print(1);")).passed
