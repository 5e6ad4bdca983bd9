"""What a user's own compiler accepts or rejects gets the same verdict here."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.problems import load_problems
from halo_forge.results.caveats.missing_libraries import missing_library
from halo_forge.types import Case, Language, LimitOverrides, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges

pytestmark = pytest.mark.extended

CPP20 = "template <class T> concept Any = true;\nint main() {}\n"
NARROWING = "int main() { signed char bytes[] = {0xFF}; }\n"
UNION = "function f(r: { ok: true } | { ok: false; why: string }) { return r.ok ? '' : r.why; }\n"
THREADS = """import threading
barrier = threading.Barrier(101)
for _ in range(100):
    threading.Thread(target=barrier.wait, daemon=True).start()
barrier.wait()
"""
GO_TIMER = """package main
import "time"
func main() {
	for range 1 {
		if cap(time.NewTimer(time.Hour).C) != 0 {
			panic("the timers of Go 1.22")
		}
	}
}
"""


def verdict_of(judges: Judges, problem: Problem, code: str) -> Verdict:
    return judge(judges.verifier(problem.language, Limits()), problem, Sample(problem.id, 0, code))


def silent_program(language: Language, prompt: str = "") -> Problem:
    return Problem("p", prompt, language, cases=(Case("", ""),))


@pytest.mark.parametrize(
    ("prompt", "passes"),
    [("Write it.", True), ("Use C++17 or later.", True), ("Use C++17.", False), ("Do not use C++20.", False)],
)
def test_cpp20_compiles_unless_the_prompt_rules_it_out(judges: Judges, prompt: str, passes: bool) -> None:
    assert verdict_of(judges, silent_program(Language.CPP, prompt), CPP20).passed is passes


@pytest.mark.parametrize(
    ("language", "code", "passes"),
    [(Language.CPP, CPP20, True), (Language.CPP, NARROWING, False), (Language.TYPESCRIPT, UNION, True)],
)
def test_only_named_sets_keep_their_former_flags(judges: Judges, language: Language, code: str, passes: bool) -> None:
    named = replace(load_problems("demo").problems[0], language=language, cases=(Case("", ""),))
    assert verdict_of(judges, silent_program(language), code).passed is passes
    assert verdict_of(judges, named, code).passed is not passes


def test_a_default_warning_does_not_lower_a_reward(judges: Judges) -> None:
    assert verdict_of(judges, silent_program(Language.CPP), "int f() {}\nint main() {}").warned is False


def test_a_large_atomic_type_links(judges: Judges) -> None:
    code = "#include <atomic>\nstruct P { long a, b; };\nstd::atomic<P> p;\nint main() { return p.load().a; }"
    assert verdict_of(judges, silent_program(Language.CPP), code).passed


def test_go_has_the_defaults_of_its_version(judges: Judges) -> None:
    verdict = verdict_of(judges, silent_program(Language.GO), GO_TIMER)
    assert verdict.passed or "cannot range over" in verdict.detail, verdict.detail  # an old Go has no other defaults


@pytest.mark.parametrize(("other_test", "passes"), [("", True), ("t.Fail()", False), ("t.Skip()", False)])
def test_a_skipped_go_test_leaves_the_verdict_to_the_others(judges: Judges, other_test: str, passes: bool) -> None:
    tests = f"func TestA(t *testing.T) {{ {other_test} }}\nfunc TestB(t *testing.T) {{ t.Skip() }}\n"
    assert verdict_of(judges, Problem("p", "", Language.GO, tests=tests), "func f() {}").passed is passes


def test_a_hundred_threads_work_and_a_lower_limit_is_named(judges: Judges) -> None:
    problem = silent_program(Language.PYTHON)
    assert verdict_of(judges, problem, THREADS).passed

    limited = verdict_of(judges, replace(problem, limits=LimitOverrides(processes=20)), THREADS)
    assert limited.outcome is Outcome.RUNTIME_ERROR
    assert "20 processes and threads (process_limit)" in limited.detail


def test_a_loose_java_method_shows_its_own_error(judges: Judges) -> None:
    verdict = verdict_of(judges, Problem("p", "Write a method.", Language.JAVA), "int f() { return x; }")
    assert "cannot find symbol" in verdict.detail


@pytest.mark.parametrize(
    ("language", "code", "library"),
    [
        (Language.C, "#include <absent/lib.h>\nint main() {}", "absent/lib.h"),
        (Language.C, "int mine(void);\nint main() { return mine(); }", None),
        (Language.RUST, "use absent::Thing;\nfn main() {}", "absent"),
        (Language.JAVA, "import org.absent.Thing;\nclass Main {}", "org.absent"),
        (Language.GO, 'package main\nimport _ "example.com/absent"\nfunc main() {}', "example.com/absent"),
        (Language.TYPESCRIPT, 'import { a } from "absent";\na();', "absent"),
        (Language.CSHARP, "using Absent;\nclass P { static void Main() {} }", "Absent"),
    ],
)
def test_a_missing_library_is_recognised(judges: Judges, language: Language, code: str, library: str | None) -> None:
    assert missing_library(verdict_of(judges, silent_program(language), code).detail, code) == library


@pytest.mark.parametrize(("solution", "outcome"), [(None, Outcome.JUDGE_ERROR), ("mod one {}", Outcome.COMPILE_ERROR)])
@pytest.mark.parametrize("line", ["use one::one;", "use one::inner::*;"])
def test_a_crate_that_the_tests_lack_is_not_the_answers_fault(
    judges: Judges, line: str, solution: str | None, outcome: Outcome
) -> None:
    tests = f"{line}\n#[test]\nfn works() {{ assert_eq!(one(), 1); }}\n"
    problem = Problem("p", "Write `fn one() -> u8`.", Language.RUST, tests=tests, solution=solution)
    assert verdict_of(judges, problem, "pub fn one() -> u8 { 1 }").outcome is outcome


def test_a_module_that_the_prompt_asks_for_is_no_missing_crate(judges: Judges) -> None:
    tests = "use shapes::one;\nfn main() { assert_eq!(one(), 1); }"
    problem = Problem("p", "Write a module shapes with `fn one() -> u8`.", Language.RUST, tests=tests)
    assert verdict_of(judges, problem, "pub fn one() -> u8 { 1 }").outcome is Outcome.COMPILE_ERROR


@pytest.mark.nightly
def test_the_quick_check_before_a_second_try_changes_no_verdict(judges: Judges) -> None:
    problem = silent_program(Language.CPP)
    # The header of the whole library is built for the third of these.
    failures = [verdict_of(judges, problem, "int main() { return absent; }") for _ in range(5)]
    assert {(verdict.outcome, verdict.detail) for verdict in failures} == {(Outcome.COMPILE_ERROR, failures[0].detail)}

    # This needs C++20, and its own `count` would be ambiguous beside the whole library.
    code = "namespace std {}\nusing namespace std;\nint count;\nstruct P { int a; };\nint main() { P p(count); }"
    assert verdict_of(judges, problem, code).passed
