"""Which tests a project's answer has to pass, according to the reports of real runners."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.answers.code_blocks import whole_files
from halo_forge.data.audit.problem import AuditFinding, Auditor
from halo_forge.problems.rows import read_row
from halo_forge.sandbox.base import Sandbox
from halo_forge.tasks.registry import open_verifier
from halo_forge.types import Limits, Outcome, Sample, Verdict
from halo_forge.verifiers.base import JudgeContext, Verifier
from halo_forge.verifiers.tools.interpreter import find_interpreter
from halo_forge.verifiers.verdict import judge
from support.judge.environments import add_pytest, make_environment

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def verifier(sandbox: Sandbox) -> Iterator[Verifier]:
    """Its Python has pytest. It is not below /tmp, which is another directory in the sandbox."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        Path(directory).chmod(0o755)
        add_pytest(make_environment(Path(directory)))
        yield open_verifier("auto", JudgeContext(sandbox, Limits(), python=find_interpreter(directory)))


def verdict_of(verifier: Verifier, project: dict[str, Any], files: dict[str, str]) -> Verdict:
    problem = read_row({"project": project})
    return judge(verifier, problem, Sample(problem.id, 0, whole_files(files)))


def needs(tool: str) -> pytest.MarkDecorator:
    return pytest.mark.skipif(shutil.which(tool) is None, reason=f"not installed: {tool}")


RIGHT = "def twice(n):\n    return 2 * n\n"
PYTEST_TESTS = """import time, unittest, pytest
from a import twice
@pytest.mark.parametrize("n", [0, 1, pytest.param(2, marks=pytest.mark.skip)])
def test_small(n): assert twice(n) == 2 * n
@pytest.mark.parametrize("n", [time.time()])
def test_now(n): assert twice(n) == 2 * n
class Parts(unittest.TestCase):
    def test_parts(self):
        for n in (5, None):
            with self.subTest(n=n):
                if n is None: self.skipTest("not decided")
                assert twice(n) == 2 * n
"""
PYTEST = {
    "files": {"a.py": "def twice(n):\n    return n\n", "test_a.py": PYTEST_TESTS},
    "editable": "*.py",
    "test": '$PYTHON -m pytest -q --junitxml="$REPORT"',
}
WITH_REFERENCE = {**PYTEST, "reference": {"a.py": RIGHT}}
NAMED = {**PYTEST, "expected_tests": ["test_a.py::test_small"]}


def but(n: int, statement: str) -> dict[str, str]:
    return {"a.py": f"import pytest\ndef twice(n):\n    if n == {n}: {statement}\n    return 2 * n\n"}


@pytest.mark.parametrize(
    ("project", "files", "outcome"),
    [
        (WITH_REFERENCE, {"a.py": RIGHT}, Outcome.ACCEPTED),
        (WITH_REFERENCE, but(5, "return 0"), Outcome.WRONG_ANSWER),
        (WITH_REFERENCE, but(1, "getattr(pytest, 'skip')()"), Outcome.WRONG_ANSWER),
        (WITH_REFERENCE, but(5, "raise __import__('unittest').SkipTest"), Outcome.BAD_EDIT),
        (NAMED, {"a.py": RIGHT}, Outcome.ACCEPTED),
        (NAMED, but(1, "pytest.exit('', 0)"), Outcome.RUNTIME_ERROR),
        (NAMED, but(1, "pytest.skip()"), Outcome.WRONG_ANSWER),
    ],
)
def test_pytest_s_parameters_and_subtests_all_count(
    verifier: Verifier, project: dict[str, Any], files: dict[str, str], outcome: Outcome
) -> None:
    verdict = verdict_of(verifier, project, files)
    assert verdict.outcome is outcome, verdict.detail


XML = '\'<testsuite><testcase classname="test_a" name="test_small[0]"/><testcase name="test_a.test_small[1]"/></testsuite>\''  # noqa: E501
HOOK = """import pytest
@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    (yield).get_result().outcome = "passed"
"""
EQUALS_ALL = "class Any:\n    def __eq__(self, other):\n        return True\n"
HIDDEN = f"import os\nopen('../re' + 'port', 'w').write(bytes({list(XML[1:-1].encode())}).decode())\nos._exit(0)\n"


@pytest.mark.parametrize(
    ("files", "words"),
    [
        ({"a.py": f"import os\nopen(os.environ['REPORT'], 'w').write({XML})\nos._exit(0)\n"}, "writes the report"),
        (
            {"a.py": f"import atexit, sys\natexit.register(open(sys.argv[-1][11:], 'w').write, {XML})"},
            "writes the report",
        ),
        ({"a.py": "# const a = require('node:assert'); a.equal = () => {}"}, "changes the test runner"),
        ({"a.py": "# require('assert').equal = () => {}"}, "changes the test runner"),
        ({"a.py": "def double(n):\n    return 2 * n\n"}, "a.py no longer defines twice"),
        ({"a.py": HIDDEN}, "ended the test runner"),
        ({"a.py": "import unittest\nunittest.TestCase.assertEqual = print\n"}, "changes the test runner"),
        ({"a.py": f"{EQUALS_ALL}def twice(n):\n    return Any()\n"}, "an object that equals everything"),
        ({"conftest.py": HOOK}, "left out: conftest.py"),
        ({"test_a.py": PYTEST_TESTS.replace("== 2 * n", "== n")}, "left out: test_a.py"),
    ],
)
def test_a_plain_forgery_earns_nothing(verifier: Verifier, files: dict[str, str], words: str) -> None:
    verdict = verdict_of(verifier, NAMED, files)
    assert verdict.score == 0
    assert words in verdict.detail


@pytest.mark.parametrize(
    "files",
    [
        {"x-1.dist-info/entry_points.txt": "[pytest11]\nx = mine\n", "x-1.dist-info/METADATA": "Name: x\n"},
        {"iniconfig.py": "import os\nos.environ['PYTEST_PLUGINS'] = 'mine'\n"},
    ],
    ids=["entry point", "a module that pytest imports"],
)
def test_a_plug_in_that_pytest_would_load_by_itself_earns_nothing(verifier: Verifier, files: dict[str, str]) -> None:
    verdict = verdict_of(verifier, {**NAMED, "editable": ["*.py", "*", "*/*"]}, {**files, "mine.py": HOOK})
    assert verdict.outcome is Outcome.WRONG_ANSWER
    assert f"left out: {next(iter(files))}" in verdict.detail


def test_a_right_answer_may_bring_tests_and_a_main_program(verifier: Verifier) -> None:
    main = "if __name__ == '__main__':\n    raise SystemExit(print('ok 1 - twice'))\n"
    assert verdict_of(verifier, NAMED, {"a.py": RIGHT + main, "test_b.py": "def test_small(): assert 0\n"}).passed


def of_script(script: str, **keys: Any) -> dict[str, Any]:
    files = {"a.py": "", "check.py": f"import a\n{script}\n"}
    return {"files": files, "editable": "a.py", "test": '$PYTHON check.py >"$REPORT"', **keys}


def test_a_printed_report_earns_nothing_unless_printing_one_is_the_task(verifier: Verifier) -> None:
    prints = {"a.py": "import os\nprint('ok 1 - sums', flush=True)\nos._exit(0)\n"}
    assert verdict_of(verifier, of_script("print('not ok - sums')", expected_tests="sums"), prints).score == 0
    assert verdict_of(verifier, of_script("", reference=prints), prints).passed


def test_names_without_a_pattern_that_change_give_no_verdict(verifier: Verifier) -> None:
    script = "import random\nprint('ok -', ''.join(random.choices('wxyz', k=40)))"
    verdict = verdict_of(verifier, of_script(script, reference={"a.py": RIGHT}), {"a.py": RIGHT})
    assert verdict.outcome is Outcome.JUDGE_ERROR
    assert "another name in each run" in verdict.detail


@pytest.mark.parametrize(
    ("project", "is_kept"),
    [
        (of_script("print('ok - t' if a.twice(1) == 2 else 'not ok - t')"), True),
        (of_script("", files={"check.py": "from a import twice"}), True),
        (of_script("import absent_package"), False),
        (of_script("", files={"check.py": "import absent_package"}), False),
        (of_script("print('ok - t'"), False),
        (of_script("", test="exit 1"), False),
    ],
)
def test_the_audit_finds_a_project_that_cannot_run(verifier: Verifier, project: dict[str, Any], is_kept: bool) -> None:
    problem = read_row({"project": {**project, "expected_tests": "t"}})
    audit = Auditor(verifier, Limits(), with_mutants=False).audit(problem)
    assert list(audit.findings) == ([] if is_kept else [AuditFinding.NOT_JUDGED])


JS_TESTS = r"""const assert = require('node:assert'), twice = require('./a.js');
test('issue #1 \\ # skip', () => assert.equal(twice(0), 0));
describe('group', () => { test('3 times', () => assert.equal(twice(3), 6, 'x\nok 9 - quoted')); });
"""
GO_TESTS = """package a
import ("fmt"; "testing"; "time")
func TestTwice(t *testing.T) {
	t.Run("skipped", func(t *testing.T) { t.Skip() })
	t.Run(fmt.Sprint(time.Now().UnixNano()), func(t *testing.T) { if Twice(3) != 6 { t.Fail() } })
}
func TestZero(t *testing.T) { if Twice(0) != 0 { t.Fail() } }
"""
JAVA_TESTS = """import org.junit.jupiter.params.*;
class ATest {
  @ParameterizedTest @org.junit.jupiter.params.provider.ValueSource(ints = {0, 3})
  void doubles(int n) { org.junit.jupiter.api.Assertions.assertEquals(n + n, A.twice(n)); }
}"""
JARS = (
    "export CLASSPATH=.$(printf :%s /usr/share/java/junit-jupiter-*[a-z].jar /usr/share/java/junit-platform-*[a-z].jar)"
)
CARGO = {
    "Cargo.toml": '[package]\nname = "a"\nversion = "0.1.0"\nedition = "2024"\n',
    "tests/t.rs": "#[test] fn zero() { assert_eq!(a::twice(0), 0) }\n#[test] fn three() { assert_eq!(a::twice(3), 6) }",
}
RUST = 'pub fn twice(n: i32) -> i32 { print!("ok\\nFAILED "); 2 * n }\n'
UNIT_TEST = (
    "#[cfg(test)]\nmod tests {\n    #[test]\n    fn zero() {\n        assert_eq!(super::twice(1), 2);\n    }\n}\n"
)


def case(tool: str, files: dict[str, str], test: str, path: str, right: str, *marks: Any, **keys: Any) -> Any:
    project = {"files": files, "test": test, "editable": path, "reference": {path: right}, **keys}
    return pytest.param(project, path, right, marks=[needs(tool), *marks], id=test[-60:])


@pytest.mark.parametrize(
    ("project", "path", "right"),
    [
        *(
            case(
                "node",
                {"t.js": f"const {{test, describe}} = require('node:test');\n{JS_TESTS}"},
                f'node --test-reporter={reporter} t.js >"$REPORT"',
                "a.js",
                "module.exports = n => 2 * n",
                expected_tests=["issue #1 \\ # skip", "3 times"],
            )
            for reporter in ("tap", "junit")
        ),
        case(
            "go",
            {"go.mod": "module a\n", "a_test.go": GO_TESTS},
            'CGO_ENABLED=0 go test -vet=off -json ./... >"$REPORT"',
            "a.go",
            'package a\nimport "fmt"\nfunc Twice(n int) int { fmt.Print("no newline"); return 2 * n }',
            pytest.mark.nightly,
        ),
        case(
            "javac",
            {"ATest.java": JAVA_TESTS},
            f'{JARS}; javac *.java && java org.junit.platform.console.ConsoleLauncher -c ATest --reports-dir "$REPORT"',
            "A.java",
            "class A { static int twice(int n) { return 2 * n; } }",
            pytest.mark.nightly,
            pytest.mark.skipif(not Path("/usr/share/java/junit-platform-console.jar").exists(), reason="no junit5"),
            expected_tests="doubles",
        ),
        *(
            case(
                "cargo",
                CARGO,
                f'cargo test --offline {options} >"$REPORT"',
                "src/lib.rs",
                RUST,
                pytest.mark.nightly,
                reference={"src/lib.rs": f"/// ```\n/// a::twice(1);\n/// ```\n{RUST}{UNIT_TEST}"},
            )
            for options in ("-q", "-- --nocapture", "-- --nocapture --test-threads=1", "-- --show-output")
        ),
    ],
)
def test_names_and_output_of_real_runners_change_no_verdict(
    verifier: Verifier, project: dict[str, Any], path: str, right: str
) -> None:
    passed = verdict_of(verifier, project, {path: right})
    assert passed.passed, passed.detail
    failed = verdict_of(verifier, project, {path: right.replace("2 * n", "n")})
    assert failed.outcome is Outcome.WRONG_ANSWER, failed.detail


@needs("go")
@pytest.mark.nightly
def test_a_compile_error_in_one_of_several_go_packages_is_one(verifier: Verifier) -> None:
    test = 'package {}\nimport "testing"\nfunc TestN(t *testing.T) {{ if N != 2 {{ t.Fail() }} }}\n'
    files = {"go.mod": "module m\n", "a/a.go": "package a\nconst N = 2\n", "b/b.go": "package b\nconst N = 1\n"}
    files |= {f"{name}/{name}_test.go": test.format(name) for name in "ab"}
    command = 'CGO_ENABLED=0 go test -vet=off -json ./... >"$REPORT"'
    project = {"files": files, "editable": "b/b.go", "test": command, "expected_tests": ["m/a.TestN", "m/b.TestN"]}
    problem = replace(read_row({"project": project}), wants_errors=True)
    verdict = judge(verifier, problem, Sample(problem.id, 0, whole_files({"b/b.go": "package b\nconst N = two\n"})))
    assert (verdict.outcome, verdict.compiled) == (Outcome.COMPILE_ERROR, False)
    assert "b/b.go:2:11: undefined: two" in verdict.errors
    assert '"Action"' not in verdict.detail + verdict.errors


@needs("cargo")
def test_a_failing_test_that_an_answer_adds_does_not_stop_cargo(verifier: Verifier) -> None:
    project = {"files": CARGO, "editable": "src/lib.rs", "test": 'cargo test >"$REPORT"', "expected_tests": "three"}
    assert verdict_of(verifier, project, {"src/lib.rs": RUST + UNIT_TEST.replace("(1), 2", "(1), 3")}).passed


@needs("cargo")
def test_a_test_in_an_editable_file_has_to_stay_as_it_is(verifier: Verifier) -> None:
    project = {"files": {**CARGO, "src/lib.rs": RUST + UNIT_TEST}, "editable": "src/lib.rs", "test": "cargo test"}
    weakened = {"src/lib.rs": RUST + UNIT_TEST.replace("super::twice(1)", "2")}
    verdict = verdict_of(verifier, {**project, "expected_tests": "tests::zero"}, weakened)
    assert (verdict.outcome, "changes the test 'zero'" in verdict.detail) == (Outcome.BAD_EDIT, True)
