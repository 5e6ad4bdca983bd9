"""Projects, judged in both sandboxes with real test runners."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import UserError
from halo_forge.problems.rows import read_row
from halo_forge.sandbox.base import Tier
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.types import Limits, Outcome, Sample, Verdict
from halo_forge.verifiers.frameworks.messages import compiler_errors
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges
from support.system.machine import require_sandbox

pytestmark = pytest.mark.extended

SECRET = "7391"
TESTS_C = f"""#include <stdio.h>
#include "src/twice.h"
int main(void) {{
    setbuf(stdout, NULL);
    printf("%sok 1 - zero\\n", twice(0) == 0 ? "" : "not ");
    printf("%sok 2 - large\\n", twice({SECRET}) == 2 * {SECRET} ? "" : "not ");
    printf("# expected {SECRET}\\n");
}}
"""
C = {
    "files": {"src/twice.h": "int twice(int);\n", "src/twice.c": "int twice(int n) { return 0; }\n", "t.c": TESTS_C},
    "editable": ["src/twice.h", "src/*.c"],
    "build": "gcc -o t t.c src/twice.c",
    "test": './t > "$REPORT"',
    "expected_tests": ["zero", "large"],
}
RIGHT = "int twice(int n) { return 2 * n; }\n"


@pytest.fixture(scope="module", params=[Tier.STRICT, Tier.CONFINED])
def both(request: pytest.FixtureRequest) -> Iterator[Judges]:
    require_sandbox(request.param)
    sandbox = open_sandbox(tier=request.param)
    with contextlib.closing(sandbox):
        yield Judges(sandbox)


def verdict_of(judges: Judges, project: dict[str, Any], files: dict[str, str], **keys: Any) -> Verdict:
    problem = replace(read_row({"project": project, **keys}), wants_errors=True)
    verifier = judges.verifier(problem.language, Limits())
    for dependency in verifier.dependencies([problem]):
        assert dependency.prepare().version is not None, dependency.state()
    answer = "\n".join(f"{path}\n```\n{text}\n```" for path, text in files.items())
    return judge(verifier, problem, Sample(problem.id, 0, answer))


def of_c(judges: Judges, source: str, project: dict[str, Any] = C, **keys: Any) -> Verdict:
    return verdict_of(judges, project, {"src/twice.c": source}, **keys)


@pytest.mark.parametrize(
    ("source", "outcome", "passed"),
    [
        (RIGHT, Outcome.ACCEPTED, 2),
        ("int twice(int n) { return n; }", Outcome.WRONG_ANSWER, 1),
        ("int twice(int n) { return 2 * m; }", Outcome.COMPILE_ERROR, None),
        ("int twice(int n) { if (n) __builtin_trap(); return 0; }", Outcome.RUNTIME_ERROR, 1),
        ("#include <stdlib.h>\nint twice(int n) { exit(0); }", Outcome.RUNTIME_ERROR, 0),
        ("#include <stdlib.h>\nint twice(int n) { if (n) exit(0); return 0; }", Outcome.RUNTIME_ERROR, 1),
        ("#include <stdlib.h>\nint twice(int n) { exit(127); }", Outcome.RUNTIME_ERROR, 0),
        (f"#include <not_installed.h>\n{RIGHT}", Outcome.COMPILE_ERROR, None),
    ],
)
def test_only_a_report_of_all_expected_tests_is_a_pass(
    both: Judges, source: str, outcome: Outcome, passed: int
) -> None:
    verdict = of_c(both, source)
    assert (verdict.outcome, verdict.tests_passed) == (outcome, passed), verdict.detail
    assert verdict.compiled is (outcome is not Outcome.COMPILE_ERROR)


@pytest.mark.parametrize(
    ("damage", "outcome"),
    [("ftruncate(fd, 0)", Outcome.WRONG_ANSWER), ('pwrite(fd, "", 1, 0)', Outcome.COMPILE_ERROR)],
    ids=["empties", "overwrites"],
)
def test_an_answer_that_damages_the_result_fails(both: Judges, damage: str, outcome: Outcome) -> None:
    source = f"#include <unistd.h>\nint twice(int n) {{ for (int fd = 3; fd < 1024; fd++) {damage}; return n; }}"
    assert of_c(both, source).outcome is outcome


def test_the_time_limit_is_the_problem_s(both: Judges) -> None:
    assert of_c(both, "int twice(int n) { for (;;); }", time_limit=1).outcome is Outcome.TIME_LIMIT


def test_the_limit_of_processes_is_the_problem_s(both: Judges) -> None:
    source = """#include <pthread.h>
#include <unistd.h>
static void *idle(void *unused) { pause(); return 0; }
int twice(int n) { pthread_t t; for (int i = 0; n && i < 600; i++) if (pthread_create(&t, 0, idle, 0)) return 0; return 2 * n; }
"""  # noqa: E501
    assert of_c(both, source).outcome is Outcome.WRONG_ANSWER
    assert of_c(both, source, process_limit=700).outcome is Outcome.ACCEPTED


def test_the_model_is_told_its_own_errors_and_nothing_of_the_tests(judges: Judges) -> None:
    own = of_c(judges, "int twice(int n) { return 2 * m; }")
    assert "undeclared" in str(own.errors)
    assert "return 2 * m;" in str(own.errors)
    wrong = of_c(judges, "int twice(int n) { return n; }")
    assert (wrong.errors, SECRET in wrong.detail) == ("1 of 2 tests did not pass:\nlarge: failed", True)
    in_the_tests = verdict_of(judges, C, {"src/twice.h": "int twice(int, int);"})
    assert "too few arguments to function" in str(in_the_tests.errors)
    assert SECRET in in_the_tests.detail
    assert SECRET not in str(in_the_tests.errors)
    like_a_compiler = 'fprintf(stderr, "src/twice.c:1: error: %d", n); abort();'
    source = f"#include <stdio.h>\n#include <stdlib.h>\nint twice(int n) {{ {like_a_compiler} }}"
    forged = of_c(
        judges, source, {**C, "files": {**C["files"], "t.c": TESTS_C.replace("twice(0)", f"twice({SECRET})")}}
    )
    assert SECRET in forged.detail
    assert SECRET not in str(forged.errors)


def test_a_syntax_error_is_told_once_and_without_what_pytest_prints_after_it() -> None:
    project = read_row({"project": {**C, "editable": ["a.py"]}}).project
    assert project is not None
    error = "E     File \"a.py\", line 4\nE       def f()\nE              ^\nE   SyntaxError: expected ':'"
    output = (
        f"{error}\n=== test session starts ===\n{error}\n--- Captured stdout ---\n{SECRET}\n=== 1 error in 0.58s ==="
    )
    assert compiler_errors(output, project) == error


def test_the_reference_names_the_expected_tests(both: Judges) -> None:
    project = {**C, "expected_tests": None, "reference": {"src/twice.c": RIGHT}}
    assert of_c(both, RIGHT, project).tests_total == 2
    assert of_c(both, "#include <stdlib.h>\nint twice(int n) { if (n) exit(0); return 0; }", project).score == 0


@pytest.mark.parametrize("reference", [None, {"src/twice.c": RIGHT}])
@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"files": {**C["files"], "t.c": f"#include <absent/it.h>\n{TESTS_C}"}}, "'absent/it.h' is missing"),
        ({"build": "gcc -o t t.c src/twice.c -labsent"}, "'absent' is missing"),
        ({"test": "absent-runner"}, "'absent-runner' is missing"),
        ({"test": "$PYTHON -m absent_runner"}, "'absent_runner' is missing"),
        ({"test": "./t"}, "writes no report"),
        ({"expected_tests": ["zero", "lrage"]}, "'lrage' is not run"),
    ],
)
def test_a_project_that_does_not_work_is_not_the_model_s_failure(
    judges: Judges, change: dict[str, Any], words: str, reference: dict[str, str] | None
) -> None:
    verdict = of_c(judges, RIGHT, {**C, **change, "reference": reference})
    assert verdict.outcome is Outcome.JUDGE_ERROR
    assert words in verdict.detail.splitlines()[0]


def test_a_missing_python_package_names_the_option(judges: Judges) -> None:
    project = {"files": {"a.py": ""}, "editable": ["a.py"], "test": "$PYTHON -m absent", "reference": {"a.py": "a = 1"}}
    cause = verdict_of(judges, project, {"a.py": "a = 1"}).detail.splitlines()[0]
    assert cause.endswith("'absent' is missing; name an environment that has it with --python")


def test_a_command_that_only_exits_with_a_status_is_not_the_model_s_failure(judges: Judges) -> None:
    project = {"files": {"a.c": "int a;"}, "editable": ["a.c"], "test": "grep -q 42 a.c", "expected_tests": ["a"]}
    verdict = of_c(judges, "a.c\n```c\nint a = 42;\n```", project)
    assert (verdict.outcome, "writes no report" in verdict.detail) == (Outcome.JUDGE_ERROR, True)


def test_an_answer_that_breaks_the_tests_like_the_stub_fails(judges: Judges) -> None:
    not_loaded = r"printf 'not ok 1 - a.py\nnot ok 2 - b.py\n' >$REPORT; exit 2"
    assert of_c(judges, RIGHT, {**C, "test": not_loaded}).outcome is Outcome.RUNTIME_ERROR


def test_a_tree_arrives_whole_but_for_what_is_replaced(both: Judges, tmp_path: Path) -> None:
    (tmp_path / "deep/ä b").mkdir(parents=True)
    for number in range(400):  # more than a program may have descriptors
        (tmp_path / f"deep/ä b/{number}").write_bytes(bytes(range(256)))
    (tmp_path / "a.py").write_text("ORIGINAL = 1")
    (tmp_path / "check").write_text(
        '#!/bin/sh\n[ "$(cat deep/*/* | wc -c)" = 102400 ] && echo ok 1 - whole\n'
        "grep -rqs ORIGINA[L] .. /proc/$PPID/fd/0 || echo ok 2 - replaced\n"
    )
    (tmp_path / "check").chmod(0o755)
    project = {"tree": tmp_path, "files": {"a.py": ""}, "editable": "b.py", "test": './check > "$REPORT"'}
    verdict = verdict_of(both, {**project, "expected_tests": ["whole", "replaced"]}, {"b.py": "pass"})
    assert verdict.passed, verdict.detail


GO_TESTS = f"""package p
import "testing"
func TestTwice(t *testing.T) {{
	t.Run("zero", func(t *testing.T) {{ if Twice(0) != 0 {{ t.Fatal() }} }})
	t.Run("large", func(t *testing.T) {{ if Twice({SECRET}) != 2*{SECRET} {{ t.Fatal({SECRET}) }} }})
}}
"""
RUST_TESTS = f'#[test] fn zero() {{ assert_eq!(p::twice(0), 0) }}\n#[test] fn large() {{ assert_eq!(p::twice(1), 2, "{SECRET}") }}'  # noqa: E501
JS_TESTS = f"""const test = require('node:test'), assert = require('node:assert'), twice = require('./p.js');
test('zero', () => assert.equal(twice(0), 0));
test('large', () => assert.equal(twice({SECRET}), 2 * {SECRET}));
"""
# Go needs half a minute to compile its standard library. So that is done once, and without optimisations.
GO = """export CGO_ENABLED=0 GOMAXPROCS=1 GOGC=400 GOCACHE="$HOME/cache"; flags='all=-N -l -dwarf=false'"""
GO_SETUP = f'{GO}; go build -gcflags="$flags" testing testing/internal/testdeps && cp -r "$GOCACHE" "$PREBUILT"'
RUNNERS = {
    "go": (
        {"go.mod": "module p\n", "p_test.go": GO_TESTS},
        f'{GO}; cp -r "$PREBUILT/cache" "$GOCACHE" && go test -gcflags="$flags" -vet=off -json ./... > "$REPORT"',
        ("p.go", "package p\nfunc Twice(n int) int { return 2 * n }"),
    ),
    "cargo": (
        {"Cargo.toml": '[package]\nname = "p"\nversion = "0.1.0"\nedition = "2024"\n', "tests/t.rs": RUST_TESTS},
        'cargo test --offline --test t > "$REPORT"',
        ("src/lib.rs", "pub fn twice(n: i32) -> i32 { 2 * n }"),
    ),
    "node": (
        {"t.js": JS_TESTS},
        'node --test-reporter=tap t.js > "$REPORT"',
        ("p.js", "module.exports = n => 2 * n"),
    ),
}


@pytest.mark.nightly(after=1)
@pytest.mark.parametrize("tool", RUNNERS)
def test_the_reports_of_real_runners_are_read(judges: Judges, tool: str) -> None:
    if shutil.which(tool) is None:
        pytest.skip(f"not installed: {tool}")
    files, test, (path, right) = RUNNERS[tool]
    project = {"files": files, "editable": path, "test": test, "expected_tests": ["zero", "large"]}
    if tool == "go":
        project["dependencies"] = {"setup": GO_SETUP}
    wrong, broken = (verdict_of(judges, project, {path: right.replace("2 * n", code)}) for code in ("n", "2 * * )"))
    assert (wrong.outcome, wrong.tests_passed) == (Outcome.WRONG_ANSWER, 1), wrong.detail
    assert SECRET in wrong.detail
    assert SECRET not in str(wrong.errors)
    assert broken.outcome is Outcome.COMPILE_ERROR, broken.detail
    assert path in str(broken.errors), broken.detail


def test_a_request_cannot_name_a_directory(tmp_path: Path) -> None:
    with pytest.raises(UserError, match="in no file"):
        read_row({"project": {**C, "tree": str(tmp_path)}})
