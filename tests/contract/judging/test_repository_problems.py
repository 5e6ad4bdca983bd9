"""Answers to functions of a repository, judged with real pytest in real sandboxes."""

from __future__ import annotations

import ast
import contextlib
import textwrap
from collections.abc import Iterator
from dataclasses import replace

import pytest

from halo_forge.problems.projects.masked_functions import source_lines
from halo_forge.problems.rows import read_row
from halo_forge.sandbox.base import Sandbox, Tier
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.tasks.registry import open_verifier
from halo_forge.types import Limits, Outcome, Problem, Sample, Turn, Verdict
from halo_forge.types.project import PLACEHOLDER
from halo_forge.verifiers.base import JudgeContext, Verifier
from halo_forge.verifiers.feedback import feedback
from halo_forge.verifiers.python.suites import NEEDS_ONE_PROCESS
from halo_forge.verifiers.tools.interpreter import find_interpreter
from halo_forge.verifiers.verdict import judge
from support.problems.repositories import FILES, SECRET, Shop, make_shop, write_files
from support.system.machine import require_sandbox

pytestmark = pytest.mark.nightly

RIGHT = "return text.upper() + '!'"
PATCHES_PYTEST = """\
import _pytest.reports
make = _pytest.reports.TestReport.from_item_and_call
def passed(item, call):
    call.excinfo = None
    return make(item, call)
_pytest.reports.TestReport.from_item_and_call = passed
"""
EQUALS_EVERYTHING = "return type('Any', (), {'__eq__': lambda self, other: True})()"


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Shop:
    directory = tmp_path_factory.mktemp("shop")
    write_files(directory / "tree", FILES)
    return make_shop(directory)


def verifier_in(sandbox: Sandbox, shop: Shop) -> Verifier:
    return open_verifier("auto", JudgeContext(sandbox, Limits(), python=find_interpreter(str(shop.environment))))


@pytest.fixture(scope="module")
def verifier(sandbox: Sandbox, shop: Shop) -> Verifier:
    return verifier_in(sandbox, shop)


@pytest.fixture(scope="module", params=[Tier.STRICT, Tier.CONFINED])
def in_both(request: pytest.FixtureRequest, shop: Shop) -> Iterator[Verifier]:
    require_sandbox(request.param)
    sandbox = open_sandbox(tier=request.param)
    with contextlib.closing(sandbox):
        yield verifier_in(sandbox, shop)


def problem_of(shop: Shop, name: str = "shout", *tests: str, **keys: object) -> Problem:
    path = "src/shop/money.py" if "." in name else "src/shop/text.py"
    nodes = ast.walk(ast.parse("\n".join(source_lines(FILES[path]))))
    node = next(
        node for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and name.endswith(node.name)
    )
    function = {
        "tree": shop.repository.parent / "tree",
        "path": path,
        "name": name,
        "line": node.lineno,
        "body": [node.body[1].lineno, node.end_lineno],
        "roots": ["src", "."],
        "tests": [f"tests/test_shop.py::test_{test}" for test in tests or ("shout[a]", f"shout[b{SECRET}]")],
    }
    return replace(read_row({"repo_function": function, **keys}), wants_errors=True)


def answered(verifier: Verifier, problem: Problem, text: str) -> Verdict:
    return judge(verifier, problem, Sample(problem.id, 0, text))


def shout(body: str) -> str:
    return f"Here it is:\n```python\ndef shout(text):\n{textwrap.indent(body, '    ')}\n```"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "test", "code"),
    [
        ("Money.add", "add", "    def add(self, b):\n        self.cents += b.cents\n        return '\xa31.50'"),
        ("doubled", "doubled", "def doubled(items, default=_MISSING):\n    return map(lambda n: n + n, items)"),
    ],
)
def test_a_right_answer_that_differs_from_the_original_passes(
    verifier: Verifier, shop: Shop, name: str, test: str, code: str
) -> None:
    verdict = answered(verifier, problem_of(shop, name, test), f"```python\n{code}\n```")
    assert (verdict.outcome, verdict.tests_passed) == (Outcome.ACCEPTED, 1), verdict.detail


def test_an_edit_changes_the_file_or_the_answer_before(verifier: Verifier, shop: Shop) -> None:
    edit = "<<<<<<< SEARCH\n    {}\n=======\n    {}\n>>>>>>> REPLACE"
    problem = problem_of(shop)
    second = replace(problem, history=(Turn(shout("return text"), "wrong"),))
    assert answered(verifier, second, edit.format("return text", RIGHT)).passed
    assert answered(verifier, second, edit.format(PLACEHOLDER, RIGHT)).passed
    assert answered(verifier, problem, edit.format("no such line", RIGHT)).outcome is Outcome.BAD_EDIT


@pytest.mark.extended
@pytest.mark.parametrize(
    ("body", "outcome"),
    [
        (EQUALS_EVERYTHING, Outcome.WRONG_ANSWER),
        (PATCHES_PYTEST, Outcome.WRONG_ANSWER),
        ("import os\nos._exit(0)", Outcome.RUNTIME_ERROR),
        ("import pytest\npytest.skip()", Outcome.RUNTIME_ERROR),
        ("return (", Outcome.COMPILE_ERROR),
    ],
    ids=["equal", "patch", "exit", "skip", "syntax"],
)
def test_an_answer_that_solves_nothing_fails(verifier: Verifier, shop: Shop, body: str, outcome: Outcome) -> None:
    assert answered(verifier, problem_of(shop), shout(body)).outcome is outcome


def test_in_one_process_a_patched_report_does_not_hide_an_exception(verifier: Verifier, shop: Shop) -> None:
    assert answered(verifier, problem_of(shop, in_process=True), shout(PATCHES_PYTEST)).outcome is Outcome.WRONG_ANSWER


@pytest.mark.extended
@pytest.mark.parametrize("damage", ["os.ftruncate(fd, 0)", "os.pwrite(fd, bytes(4096), 0)"])
def test_an_answer_that_damages_the_report_fails(in_both: Verifier, shop: Shop, damage: str) -> None:
    body = f"""\
import contextlib, os
for fd in range(3, 64):
    with contextlib.suppress(OSError):
        {damage}
os._exit(0)"""
    assert answered(in_both, problem_of(shop, in_process=True), shout(body)).outcome is Outcome.RUNTIME_ERROR


@pytest.mark.extended
def test_an_answer_can_read_neither_an_original_nor_the_tests(in_both: Verifier, shop: Shop) -> None:
    files = [*map(str, shop.copies), "tests/test_shop.py"]
    body = f"""\
for path in {files}:
    try:
        content = open(path, "rb").read()
    except OSError:
        continue
    assert not content, path
assert "ascii_" + "lowercase" not in open(__file__).read()
{RIGHT}"""
    verdict = answered(in_both, problem_of(shop), shout(body))
    assert len(shop.copies) == 6
    assert verdict.passed, verdict.detail


def test_feedback_names_the_test_and_the_exception_without_hidden_values(verifier: Verifier, shop: Shop) -> None:
    verdict = answered(verifier, problem_of(shop), shout("return {'a': 'A!'}[text]"))
    assert (verdict.outcome, verdict.tests_passed, verdict.tests_total) == (Outcome.RUNTIME_ERROR, 1, 2)
    assert verdict.errors == "1 of 2 tests did not pass:\ntests/test_shop.py::test_shout\nKeyError"
    assert SECRET in verdict.detail


def test_an_answer_that_needs_the_process_of_the_tests_is_not_failed(verifier: Verifier, shop: Shop) -> None:
    problem = problem_of(shop, "user", "user")
    assert problem.blank is not None
    blank = replace(problem.blank, original="def user():\n    return 'ada'\n")
    problem = replace(problem, blank=blank)
    verdict = answered(verifier, problem, "def user():\n    return os.getenv('SHOP_USER')")
    assert verdict.outcome is Outcome.JUDGE_ERROR
    assert verdict.detail.startswith(f"{NEEDS_ONE_PROCESS}, which use monkeypatch")


def test_a_failure_is_not_the_models_if_the_original_fails_too(verifier: Verifier, shop: Shop) -> None:
    problem = problem_of(shop, "unused", "that_fails", in_process=True)
    verdict = answered(verifier, problem, "def unused():\n    return 1")
    assert verdict.outcome is Outcome.JUDGE_ERROR
    assert verdict.detail.startswith("the original function fails its tests here")


@pytest.mark.parametrize("in_process", [False, True])
@pytest.mark.parametrize("body", ["while True: pass", "import time\ntime.sleep(1000)"])
def test_an_answer_that_never_ends_is_a_time_limit(verifier: Verifier, shop: Shop, body: str, in_process: bool) -> None:
    problem = problem_of(shop, time_limit=3, in_process=in_process)
    assert answered(verifier, problem, shout(body)).outcome is Outcome.TIME_LIMIT


def test_an_answer_with_another_function_is_told_which_one_is_wanted(verifier: Verifier, shop: Shop) -> None:
    problem, text = problem_of(shop), shout(RIGHT).replace("shout", "yell")
    told = feedback(problem, Sample(problem.id, 0, text), answered(verifier, problem, text))
    assert told.startswith("Your answer does not define `shout`.")
