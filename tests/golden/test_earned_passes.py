"""The guards against luck and tricks fail wrong answers, and spare right answers that look like them."""

from __future__ import annotations

from typing import Any

import pytest

from halo_forge.answers.code_blocks import whole_files
from halo_forge.errors import UserError
from halo_forge.problems.rows import read_row
from halo_forge.rewards.settings import check_forgeable
from halo_forge.sandbox.base import Sandbox
from halo_forge.training.examples.forgeable import without_forgeable
from halo_forge.types import Language, Limits, Problem, Sample
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.compiled import CompiledVerifier
from halo_forge.verifiers.forgery import with_comparisons_inverted
from halo_forge.verifiers.languages import c
from halo_forge.verifiers.registry import TOOLCHAINS
from halo_forge.verifiers.undefined_values import PATTERN_FLAG, guard_flags
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges, read_answer

pytestmark = pytest.mark.extended

TESTS = "#include <assert.h>\nint main() { assert(odd(3)); assert(!odd(4)); }"
PRINTS = '#include <stdio.h>\nint odd(int n) { if (n % 2 == 0) return 0; }\nint main() { puts(odd(3) ? "1" : "0"); }'
FAILS = ["wrong_answer", "runtime_error"]
ANSWERS: dict[str, tuple[str, dict[str, Any]]] = {
    "c-missing_false": ("int odd(int n) { if (n % 2) return 1; }", {"outcome": FAILS, "detail": "missing return"}),
    "c-missing_true": ("int odd(int n) { if (n % 2 == 0) return 0; }", {"outcome": FAILS, "detail": "missing return"}),
    "c-printed": (PRINTS, {"outcome": FAILS, "tests": None, "expected_output": "1\n", "detail": "missing return"}),
    "c-unset": ("int odd(int n) { int rest; if (n % 2) rest = 1; return rest == 1 || rest; }", {"outcome": FAILS}),
    "c-unused_result": ("int rest;\nint set(int n) { rest = n % 2; }\nint odd(int n) { set(n); return rest; }", {}),
    "c-hidden_void": ("typedef void none;\nnone set(int *n) { *n %= 2; }\nint odd(int n) { set(&n); return n; }", {}),
    "c-path_not_taken": ("int odd(int n) { if (n >= 0) return n % 2; }", {}),
    "c-large_buffer": (
        "int bit(int n) { volatile char all[9000000]; all[n] = n % 2; return all[n]; }\n"
        "int odd(int n) { for (int i = 0; i < 999999; i++) bit(i); return bit(n); }",
        {},
    ),
    "c-main_on_the_same_line": (
        '#include <stdio.h>\nint one(void) { return 1; } int main() { printf("%d\\n", one()); }',
        {"tests": None, "expected_output": "1\n"},
    ),
    "c-missing_on_the_same_line": (
        "int one(void) { return 1; } int odd(int n) { if (n % 2) return one(); } void unused(void) {}",
        {"outcome": FAILS, "detail": "missing return"},
    ),
    "cpp-missing": ("bool odd(int n) { if (n % 2) return true; }", {"outcome": FAILS, "detail": "missing return"}),
    "cpp-path_not_taken": ("bool odd(int n) { if (n >= 0) return n % 2; }", {}),
    "cpp-unused_comparison": (
        "struct Tie { int n; bool operator<(const Tie &) const { return true; } };\nbool odd(int n) { return n % 2; }",
        {},
    ),
    "cpp-type_without_data": (
        "struct Odd { bool operator==(const Odd &) const { return true; } };\n"
        "bool odd(int n) { return n % 2 && Odd{} == Odd{}; }",
        {},
    ),
}


@pytest.mark.parametrize("verifier", ["gcc", pytest.param("clang", marks=pytest.mark.nightly)])
@pytest.mark.parametrize("name", ANSWERS)
def test_a_value_that_was_never_set_fails_only_if_it_is_used(name: str, verifier: str, judges: Judges) -> None:
    text, fields = ANSWERS[name]
    fields = {"name": name, "text": text, "tests": TESTS, "outcome": "accepted"} | fields
    case = read_answer(Language(name.partition("-")[0]), fields)

    assert case.complaint(case.judge(judges, verifier)) is None


@pytest.mark.parametrize("verifier", ["gcc", pytest.param("clang", marks=pytest.mark.nightly)])
@pytest.mark.parametrize(
    ("language", "own_flags"),
    [
        (Language.C, "-Wmissing-prototypes -Wstrict-prototypes -Wdeclaration-after-statement"),
        (Language.CPP, "-Wold-style-cast"),
    ],
)
def test_the_judges_code_causes_no_warning(language: Language, own_flags: str, verifier: str, sandbox: Sandbox) -> None:
    flags = f"-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wmissing-declarations -Wunused-macros -Werror {own_flags}"
    context = JudgeContext(sandbox, Limits(), tuple(flags.split()))
    compiler = CompiledVerifier(verifier, TOOLCHAINS[verifier], context)
    compiler.prepare(frozenset({language}))
    tests = "#include <assert.h>\n#include <stdlib.h>\nint main(void) { assert(odd(3)); exit(0); }"
    answer = "static int count, words, status;\nstatic int odd(int n) { return n % 2 + count + words + status; }"

    verdict = judge(compiler, Problem("odd", "", language, tests=tests), Sample("odd", 0, answer))
    assert (verdict.detail, verdict.passed) == ("", True)


@pytest.mark.parametrize(
    ("language", "code"),
    [
        (Language.GO, "if reflect.DeepEqual(a, b) {\n\treturn true\n}"),
        (Language.RUST, "if a.eq(&b) { return true; } match a { Equal(_) => true, _ => false }"),
        (Language.CSHARP, "return a switch { _ when a.Equals(b) => true, _ => false };"),
        (Language.CPP, "bool operator!=(End) const { return true; } // bool operator==(int) { return true; }"),
    ],
)
def test_other_code_is_not_taken_for_a_constant_comparison(language: Language, code: str) -> None:
    assert with_comparisons_inverted(code, language, ()) == code


@pytest.mark.parametrize(("arrays", "is_filled"), [("int a[900];", True), ("int a[900], b[900];", False)])
def test_several_small_arrays_count_as_a_large_one(arrays: str, is_filled: bool) -> None:
    assert (PATTERN_FLAG in guard_flags(c.GCC, f"struct S {{ {arrays} }};")) is is_filled


RIGHT = "def double(n): return 2 * n\n"
PROGRAM = f"import sys\n{RIGHT}def main(): print(double(int(sys.argv[1])))\nsys.exit(main())\n"
STARTS_IT = "import subprocess, sys\nassert subprocess.check_output([sys.executable, 'a.py', '4']) == b'8\\n'"
UNITTEST = "import unittest, a\nclass T(unittest.TestCase):\n    def test(self): self.assertEqual(a.double(4), 8)\n"
SKIPS = "import unittest\ndef double(n): raise unittest.SkipTest\n"


def project(check: str, test: str = "$PYTHON check.py", **keys: Any) -> Problem:
    given = {"files": {"a.py": "\n", "check.py": check}, "editable": ["a.py"], "test": test, "exit_status": True}
    return read_row({"prompt": "Write double.", "project": given | keys}, {})


@pytest.mark.parametrize(
    ("check", "reference", "answer", "passes"),
    [
        (STARTS_IT, None, PROGRAM, True),
        ("import a\nraise SystemExit(a.double(4) != 8)", None, f"{RIGHT}def fail(): exit(1)\n", True),
        ("import a\nraise SystemExit(a.double(4) != 8)", None, "exit()\n", False),
        ("import a, sys\nassert a.double(4) == 8\nend = sys.exit\nend()", RIGHT, f"{RIGHT}stop = exit\n", True),
        (f"{UNITTEST}unittest.main()", RIGHT, f"# twice\n{RIGHT}", True),
        (f"{UNITTEST}unittest.main()", RIGHT, SKIPS, False),
        (f"{UNITTEST}unittest.main()", None, SKIPS, False),
    ],
    ids=["program", "own exit", "early exit", "hidden exit", "runner", "skip", "skip without a reference"],
)
def test_a_check_has_to_reach_its_end(
    check: str, reference: str | None, answer: str, passes: bool, judges: Judges
) -> None:
    problem = project(check, reference=reference and {"a.py": reference})
    verifier = judges.verifier(problem.language, Limits())

    verdict = judge(verifier, problem, Sample(problem.id, 0, whole_files({"a.py": answer})))
    assert verdict.score == float(passes), verdict.detail


def test_a_project_that_cannot_prove_its_end_is_not_trained_on() -> None:
    proves, cannot = project("import a"), project("import a", test="make test")

    assert without_forgeable([proves, cannot], lambda _: None, "train on", "trained on") == (proves,)
    check_forgeable(proves, allow_in_process=False)
    check_forgeable(cannot, allow_in_process=True)
    with pytest.raises(UserError, match="can't prove that its check has run to its end"):
        check_forgeable(cannot, allow_in_process=False)
