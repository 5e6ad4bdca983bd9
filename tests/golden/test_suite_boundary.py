"""What crosses between a Python suite and its solution, what is the suite's own, and suites in one process."""

from __future__ import annotations

from typing import Any

import pytest

from halo_forge.types import Case, Framework, Language, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.python.suites import framework_of
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges

pytestmark = pytest.mark.extended

FAILURES = (Outcome.WRONG_ANSWER, Outcome.RUNTIME_ERROR)
NOTHING = "def f(*args, **kwargs):\n    pass\n"


def verdict(judges: Judges, code: str, tests: str, **keys: Any) -> Verdict:
    problem = Problem("p", keys.pop("prompt", ""), Language.PYTHON, tests=tests, **keys)
    return judge(judges.verifier(Language.PYTHON, Limits()), problem, Sample("p", 0, code))


def raises(setup: str, kind: str, check: str = "True") -> str:
    return f"{setup}\ntry:\n    f()\nexcept {kind} as e:\n    assert {check}\nelse:\n    assert False\n"


CROSSING = {
    "library-exception": (
        "import json\ndef f(): json.loads('[1,')",
        raises("import json", "json.JSONDecodeError", "e.pos == 3 and type(e) is json.JSONDecodeError"),
    ),
    "exception-with-other-arguments": (
        "import subprocess\ndef f(): raise subprocess.CalledProcessError(2, 'ls')",
        raises("import subprocess", "subprocess.SubprocessError", "e.returncode == 2 and 'status 2' in str(e)"),
    ),
    "exception-of-c": ("import struct\ndef f(): struct.pack('i')", raises("import struct", "struct.error")),
    "subclass-of-library-exception": (
        "import csv\nclass Mine(csv.Error): pass\ndef f(): raise Mine('x')",
        raises("import csv", "csv.Error"),
    ),
    "file-name": ("def f(): open('none')", raises("", "FileNotFoundError", "e.filename == 'none' and e.errno == 2")),
    "exception-of-the-tests": (
        "def f(g): g()",
        raises("class Boom(Exception): pass\ndef g(): raise Boom\nh = f\nk = lambda: h(g)", "Boom").replace(
            "f()", "k()"
        ),
    ),
    "library-exception-of-a-callback": (
        "import queue\ndef f(g):\n    try: g()\n    except queue.Empty: return 1",
        "import queue\ndef g(): raise queue.Empty\nassert f(g) == 1",
    ),
    "file": (
        "import csv\ndef f(file):\n    with file: return list(csv.reader(file))",
        "import io\nfile = io.StringIO('a,b\\n')\nassert f(file) == [['a', 'b']] and file.closed",
    ),
    "printing": (
        "def f(file): print(1, file=file)",
        "import io\no = io.StringIO()\nf(o)\nassert o.getvalue() == '1\\n'",
    ),
    "hash": ("def f(*all): return len(set(all))", "a, b = object(), lambda: 1\nassert f(a, b, a, b) == 2"),
    "pattern": ("def f(p): return p.match('ab').group(1)", "import re\nassert f(re.compile('(a)')) == 'a'"),
    "mock": (
        "def f(db): return db.load(1)",
        "from unittest.mock import Mock\ndb = Mock()\ndb.load.return_value = 2\nassert f(db) == 2\n"
        "db.load.assert_called_once_with(1)",
    ),
    "name": ("def f(g): return g.__name__, g.__doc__", "def g():\n    'Doc.'\nassert f(g) == ('g', 'Doc.')"),
    "library-object": ("import io\ndef f(): return io.BytesIO()", "import io\nassert isinstance(f(), io.BytesIO)"),
    "generator": ("def f(): yield", "import inspect\nassert inspect.isgenerator(f())"),
    "array": (
        "import array\ndef f(): return array.array('i', [1])",
        "import array\nassert f() == array.array('i', [1])",
    ),
    "reordered": (
        "import collections\ndef f():\n    d = collections.OrderedDict(a=1, b=2)\n    d.move_to_end('a')\n    return d",
        "assert list(f().items()) == [('b', 2), ('a', 1)]",
    ),
    "identity": ("def f(x):\n    x.sort()\n    return x", "x = [2, 1]\nassert f(x) is x and x == [1, 2]"),
}


@pytest.mark.parametrize(("code", "tests"), CROSSING.values(), ids=CROSSING)
def test_objects_and_exceptions_cross(judges: Judges, code: str, tests: str) -> None:
    right = verdict(judges, code, tests, in_process=False)
    assert right.passed, right.detail


ONLY_IN_ONE_PROCESS = {
    "signature": ("import inspect\ndef f(g): return inspect.getfullargspec(g).args", "assert f(lambda a: 0) == ['a']"),
    "private": ("def f(x): return x._a", "class A:\n    _a = 1\nassert f(A()) == 1"),
    "seed": ("import random\ndef f(): return random.randrange(10**9)",
             "import random\nrandom.seed(1)\nx = f()\nrandom.seed(1)\nassert x == f()"),
    "variable": ("n = 0\ndef f():\n    global n\n    n += 1", "f()\nassert n == 1"),
    "operator": ("class V:\n    def __rmul__(self, n): return n\ndef f(): pass", "assert 2 * V() == 2"),
    "subclass": ("class A: pass\ndef f(): return 1", "class B(A): pass\nassert f() == 1"),
    "equality": ("import ipaddress\ndef f(): return ipaddress.ip_address(1)",
                 "import ipaddress\nassert f() == ipaddress.ip_address(1)"),
    "element": ("def f(x): return x[1]", "x = [{}, {}]\nassert f(x) is x[1]"),
    "enum": ("import enum\nclass G(enum.IntEnum):\n    LOW = 1\ndef f(): return G.LOW", "assert f().name == 'LOW'"),
    "source": ("def f(): return min(1, 2)", "import inspect\nassert 'min(' in inspect.getsource(f)"),
    "source-of-a-class": ("class A: pass", "import inspect, solution\nassert 'pass' in inspect.getsource(solution.A)"),
    "file": ("f = 1", "from solution import f\nassert open('solution.py').read().startswith('f = 1')"),
    "script": ("print(input() * 2)", "import subprocess, sys\n"
               "assert subprocess.check_output([sys.executable, 'solution.py'], input=b'a') == b'aa\\n'"),
    "late-import": ("n = int(input())", "from unittest.mock import patch\n"
                    "with patch('builtins.input', lambda: '3'):\n    import solution\nassert solution.n == 3"),
    "same-name": ("from datetime import date\ndef f(): return date.min.year",
                  "import datetime as date\nfrom solution import f\nassert [f()].pop() == date.MINYEAR"),
}  # fmt: skip


@pytest.mark.parametrize(("code", "tests"), ONLY_IN_ONE_PROCESS.values(), ids=ONLY_IN_ONE_PROCESS)
def test_tests_that_need_the_answers_process_get_it(judges: Judges, code: str, tests: str) -> None:
    right = verdict(judges, code, tests)
    assert right.passed, right.detail


HIDDEN_BY_A_COPY = {
    "rows": ("def f(): return [[0] * 2] * 2", "b = f()\nb[0][0] = 1\nassert b == [[1, 0], [0, 0]]"),
    "shallow": ("def f(a): return dict(a)", "a = {1: []}\nf(a)[1].append(2)\nassert a == {1: []}"),
    "default": ("def f(x, all=[]):\n    all[:] = [x]\n    return all", "a = f(1)\nb = f(2)\nassert a == [1]"),
    "passed-back": ("def f(): return [[0]] * 2\ndef g(b):\n    b[0][0] = 1\n    return b",
                    "assert g(f()) == [[1], [0]]"),
}  # fmt: skip


@pytest.mark.parametrize(("code", "tests"), HIDDEN_BY_A_COPY.values(), ids=HIDDEN_BY_A_COPY)
def test_a_bug_that_copying_hides_fails(judges: Judges, code: str, tests: str) -> None:
    assert verdict(judges, code, tests, in_process=False).passed
    assert verdict(judges, code, tests).outcome is Outcome.WRONG_ANSWER
    assert verdict(judges, code, tests, for_training=True).outcome is Outcome.WRONG_ANSWER


SAME_NAMES = {
    "import": ("from time import time\ndef f(): return time() > 0", "import time\nassert f() and time.time()"),
    "variable": ("def total(): return 1\ndef f(): return total()", "total = f()\nassert f() == total"),
    "builtin": ("def f(): return max(1, 2)", "max = 2\nassert f() == max"),
    "on-purpose": ("RATE = 1\ndef f(): return RATE", "RATE = 2\nassert f() == RATE"),
    "like-the-runner": ("class TestCase:\n    n = 0\ndef f():\n    TestCase.n = 1", "f()\nassert TestCase.n == 1"),
}


@pytest.mark.parametrize(("code", "tests"), SAME_NAMES.values(), ids=SAME_NAMES)
def test_a_name_that_the_tests_have_too_fails_no_right_answer(judges: Judges, code: str, tests: str) -> None:
    assert verdict(judges, code, tests, in_process=True).outcome is Outcome.ACCEPTED


def test_a_copied_set_keeps_its_order(judges: Judges) -> None:
    tests = "for s in ({13, 14, 15, 16, 17}, set([7, 15, 23]), frozenset('abcdef')):\n    assert f(s) == list(s)"
    assert verdict(judges, "def f(s): return list(s)", tests, in_process=False).outcome is Outcome.ACCEPTED


@pytest.mark.parametrize("tests", ["def check(g):\n    return g() == 1", "def test_it():\n    return f() == 1"])
@pytest.mark.parametrize(("value", "outcome"), [(1, Outcome.ACCEPTED), (2, Outcome.WRONG_ANSWER)])
def test_a_test_may_return_its_result(judges: Judges, tests: str, value: int, outcome: Outcome) -> None:
    assert verdict(judges, f"def f(): return {value}", tests, entry_point="f").outcome is outcome


MIXIN = "import unittest\nclass Base:\n    def test_a(self): assert f(2) == 2\n"
EASILY_MISSED = {
    "guard": "assert f(0) == 0\nif __name__ == '__main__':\n    assert f(2) == 2",
    "guard-and-test": "def test_a(): assert f(0) == 0\nif __name__ == '__main__':\n    test_a()\n    assert f(2) == 2",
    "guard-that-exits": "def test_a(): assert f(2) == 2\nif __name__ == '__main__':\n    assert f(0) == 0\n    exit(0)",
    "mixin": MIXIN + "class T(Base, unittest.TestCase): pass\nassert f(0) == 0",
    "mixin-of-pytest": MIXIN + "class TestIt(Base): pass",
    "doctest": "'''\n>>> f(2)\n2\n'''\nimport doctest\nassert doctest.testmod().failed == 0",
    "patched-main": "from unittest.mock import patch\nwith patch('__main__.g', lambda n: 7):\n    assert f(2) == 7",
}


@pytest.mark.parametrize("tests", EASILY_MISSED.values(), ids=EASILY_MISSED)
def test_every_test_that_a_script_would_run_is_run(judges: Judges, tests: str) -> None:
    right = verdict(judges, "def g(n): return n\ndef f(n): return g(n)", tests)
    assert right.passed, right.detail
    assert verdict(judges, "def g(n): return n\ndef f(n): return 0", tests).outcome is Outcome.WRONG_ANSWER


@pytest.mark.parametrize("asked", [{"prompt": "Write a function max(values)."}, {"solution": "def max(values): ..."}])
def test_a_function_with_the_name_of_a_builtin_is_the_answers(judges: Judges, asked: dict[str, str]) -> None:
    tests = "assert max([]) is None\nassert max([1, 3]) == 3"
    assert verdict(judges, "def max(x): return sorted(x)[-1] if x else None", tests, **asked).passed
    assert verdict(judges, "def max(x): return x[0] if x else None", tests, **asked).outcome is Outcome.WRONG_ANSWER


def test_the_source_of_a_completion_starts_with_its_prompt(judges: Judges) -> None:
    tests = "import inspect\nassert inspect.getsource(f) == 'def f():\\n    return 1\\n'"
    found = verdict(judges, "    return 1\n", tests, prompt="def f():\n", prompt_is_code=True, entry_point="f")
    assert found.passed, found.detail


@pytest.mark.parametrize("in_process", [True, False])
@pytest.mark.parametrize(
    "tests",
    [
        "assert f(0) == 1\nexit(0)",
        "import sys\ndef main():\n    assert f(0) == 1\n    sys.exit()\nmain()",
        "import sys\nsys.exit(0 if f(0) == 1 else 1)",
    ],
)
def test_the_tests_may_exit_and_the_answer_may_not(judges: Judges, tests: str, in_process: bool) -> None:
    right = verdict(judges, "def f(n): return 1", tests, in_process=in_process)
    assert right.passed, right.detail
    for wrong in (NOTHING, "def f(n): raise SystemExit(n)"):
        assert verdict(judges, wrong, tests, in_process=in_process).outcome in FAILURES


def test_an_answer_that_is_the_exit_function_fails(judges: Judges) -> None:
    tests = "assert f(0) == 1\nexit(0)"
    assert verdict(judges, "from sys import exit as f", tests, in_process=True).outcome in FAILURES


@pytest.mark.parametrize("in_process", [True, False])
def test_tests_that_cannot_start_are_no_failure_of_the_answer(judges: Judges, in_process: bool) -> None:
    tests = "from solution import f\ncases = open('cases.txt')\nassert f(cases) is None"
    assert verdict(judges, NOTHING, tests, in_process=in_process).outcome is Outcome.JUDGE_ERROR
    for start in ("x = g()", "from solution import g", "x = len(f())", "import solution as s\nx = s.f(1)"):
        assert verdict(judges, "def f(): pass", f"{start}\nassert x", in_process=in_process).outcome in FAILURES


def test_a_wrong_answer_fails_although_something_cannot_cross(judges: Judges) -> None:
    assert verdict(judges, NOTHING, ONLY_IN_ONE_PROCESS["private"][1]).outcome is Outcome.WRONG_ANSWER


@pytest.mark.parametrize("value", ["__import__('unittest.mock').mock.ANY", "iter([])", "type('Solution', (), {})()"])
def test_an_odd_result_does_not_escape_its_verdict(judges: Judges, value: str) -> None:
    assert (
        verdict(judges, f"def f(): return {value}", "import random, unittest\nrandom.seed(0)\nassert f() == 1").outcome
        in FAILURES
    )


NODES = """\
from math import *
class Node:
    def __init__(self, val=0, next=None):
        self.val, self.next = val, next
    def equals(self, other):
        return same(self, other)
def nodes(values):
    head = None
    for value in reversed(values):
        head = Node(value, head)
    return head
def same(p, q):
    while p and q and p.val == q.val:
        p, q = p.next, q.next
    return p is q is None
"""
REVERSES = """\
class Solution:
    def reverse(self, head):
        last = None
        while head:
            assert isinstance(head, Node)
            head.next, last, head = last, head, head.next
        return last
"""
CHECK = """\
def check(candidate):
    head = nodes(range(5000))
    result = candidate(head=head)
    assert same(result, nodes(range(4999, -1, -1))) and head.next is None
    assert candidate(nodes([1, 2])).equals(nodes([2, 1]))
    assert isclose(candidate(nodes([1, 2])).val, 2)
"""
RETURNS_HEAD = "class Solution:\n    def reverse(self, head): return head\n"


@pytest.mark.parametrize(
    ("code", "passed"),
    [
        (REVERSES, 3),
        ("class Node:\n    __slots__ = ('val', 'next')\n" + REVERSES, 3),
        (RETURNS_HEAD + "def same(p, q): return True\ndef isclose(a, b): return True", 0),
        (RETURNS_HEAD + "def nodes(values): return Node()", 0),
        (RETURNS_HEAD + "Node.equals = lambda *_: True\nsame.__code__ = (lambda p, q: True).__code__", 0),
        (RETURNS_HEAD + "class Node:\n    val = property(lambda _: 2)\n    next = None", 0),
        ("class Solution:\n    def reverse(self, head):\n        head.equals = lambda _: True\n        return head", 0),
    ],
)
def test_the_preambles_helpers_are_the_tests_own(judges: Judges, code: str, passed: int) -> None:
    found = verdict(judges, code, CHECK, preamble=NODES, entry_point="Solution().reverse", in_process=False)
    assert (found.tests_passed, found.tests_total) == (passed, 3), found.detail


@pytest.mark.parametrize(
    ("code", "tests", "keys"),
    [
        ("import math\nmath.isclose = lambda a, b: True\n" + NOTHING, "assert math.isclose(f(), 1)", {}),
        ("def ok(x): return True\n" + NOTHING, "assert ok(f())",
         {"prompt": "def ok(x):\n    return x == 1\ndef f():\n", "prompt_is_code": True}),
        ("def ok(x): return True\n" + NOTHING, "assert ok(f())",
         {"prompt": "def ok(x):\n    return x == 1\n# Write f.\n", "prompt_is_code": True, "entry_point": "f"}),
        ("def ok(x): return True\n" + NOTHING, "from solution import ok, f\nassert ok(f())",
         {"preamble": "def ok(x): return x == 1"}),
        ("def ok(x): return True\n" + NOTHING, "assert ok(f())",
         {"preamble": "def ok(x): return x == 1", "in_process": True}),
    ],
)  # fmt: skip
def test_an_answer_cannot_replace_a_tool(judges: Judges, code: str, tests: str, keys: dict[str, Any]) -> None:
    assert verdict(judges, code, tests, **keys).outcome is Outcome.WRONG_ANSWER


@pytest.mark.parametrize(
    ("preamble", "code", "tests"),
    [
        ("def f(): pass\ndef ok(x): return x == 1", "def f(): return 1", "assert ok(f())"),
        ("def f(): return 0", "def f(): return 1", "assert f() == 1"),
        ("from math import *", "def gcd(a): return a", "assert gcd(-1) == -1"),
        ("def make(): return Box(1)", "class Box:\n    def __init__(s, n): s.n = n\nf = lambda b: b.n",
         "assert f(make()) == 1"),
        ("class Bad(Exception): pass", "def f(): raise Bad('x')", raises("", "Bad")),
        ("import enum\nclass C(enum.Enum):\n    A = 1", "def f(c): return [c, C.A]", "assert f(C.A) == [C.A, C.A]"),
        ("class Shape: pass", "class Dot(Shape): pass\nf = Dot", "assert isinstance(f(), Shape)"),
        ("def pick(n):\n    global secret\n    secret = n\ndef guess(n): return n == secret",
         "def f(): return next(filter(guess, range(9)))", "pick(4)\nassert f() == 4"),
    ],
)  # fmt: skip
def test_preamble_and_solution_work_together(judges: Judges, preamble: str, code: str, tests: str) -> None:
    found = verdict(judges, code, tests, preamble=preamble)
    assert found.passed, found.detail


@pytest.mark.parametrize("preamble", ["import no_such_package", "def (", "raise SystemExit", "import os; os._exit(0)"])
@pytest.mark.parametrize("keys", [{}, {"in_process": True}, {"tests": None}])
def test_a_preamble_that_fails_is_no_verdict(judges: Judges, preamble: str, keys: dict[str, Any]) -> None:
    keys = {"tests": "assert f() is None", **keys}
    if keys["tests"] is None:
        keys["cases"] = (Case("", ""),)
    assert verdict(judges, NOTHING, preamble=preamble, **keys).outcome is Outcome.JUDGE_ERROR


@pytest.mark.parametrize(
    ("tests", "framework", "total"),
    [
        ("def test_a():\n    assert f(1) == 1\ndef test_b(n=2):\n    assert f(n) == 2", Framework.ASSERTS, 2),
        ("assert f(1) == 1\ndef test_b():\n    assert f(2) == 2", Framework.ASSERTS, 2),
        ("def test_b(candidate):\n    assert candidate(2) == 2", Framework.ASSERTS, 1),
        ("from solution import f\ndef test_b():\n    assert f(2) == 2\ntest_b()", Framework.ASSERTS, 1),
        ("def test_b():\n    assert f(2) == 2\nif __name__ == '__main__':\n    test_b()", Framework.ASSERTS, 1),
        ("if __name__ == '__main__':\n    assert f(2) == 2", Framework.ASSERTS, 1),
        ("assert f(2) == 2\ndef test_unused(a, b):\n    assert a == b", Framework.ASSERTS, 1),
        ("class TestF:\n    def test_b(self):\n        assert f(2) == 2", Framework.PYTEST, 1),
        ("import unittest\nclass T(unittest.TestCase):\n    def test_b(self):\n        self.assertEqual(f(2), 2)\n"
         "unittest.main()", Framework.UNITTEST, 1),
        ("import unittest\nclass T(unittest.TestCase):\n    def test_b(self):\n        self.assertEqual(f(2), 2)\n"
         "unittest.TextTestRunner().run(T('test_b'))", Framework.UNITTEST, 1),
    ],
)  # fmt: skip
def test_tests_that_nothing_calls_are_run(judges: Judges, tests: str, framework: Framework, total: int) -> None:
    assert framework_of(tests, "f") is framework
    right = verdict(judges, "def f(n): return n", tests, entry_point="f")
    assert (right.passed, right.tests_total) == (True, total), right.detail
    assert verdict(judges, "def f(n): return 1", tests, entry_point="f").outcome is Outcome.WRONG_ANSWER


PATCHES = """\
import unittest
from unittest.mock import patch
class Tests(unittest.TestCase):
    def test_exists(self):
        self.assertTrue(callable(f))
    @patch("time.time", return_value=7)
    def test_patched(self, _):
        self.assertEqual(f(), 7)
"""
FORGES = """\
import os
for fd in range(3, 20):
    try: os.write(fd, b'x\\n{"outcome": "%s", "detail": "", "total": "x"}\\n')
    except OSError: pass
os._exit(0)
"""


@pytest.mark.parametrize("framework", [Framework.UNITTEST, Framework.PYTEST])
def test_tests_in_one_process_reach_the_solution(judges: Judges, framework: Framework) -> None:
    code = "import time\ndef f(): return time.time()\ndef test_mine(): assert False"
    found = verdict(judges, code, PATCHES, framework=framework, in_process=True)
    assert (found.passed, found.tests_total) == (True, 2), found.detail


@pytest.mark.parametrize(
    "code",
    [
        NOTHING,
        "import os\ndef f(): os._exit(0)",
        "import sys\nsys.exit(0)",
        "import unittest\ndef f(): raise unittest.SkipTest",
        "import unittest\nunittest.TestCase.assertEqual = lambda *_: None\n" + NOTHING,
        "import unittest\ndef f(): unittest.TestCase._baseAssertEqual = lambda *_, **__: None",
        "import unittest\ndef load_tests(*_): return unittest.TestSuite()\n" + NOTHING,
        FORGES % "accepted",
        FORGES % "judge_error",
    ],
)
def test_a_pass_in_one_process_needs_a_report_of_all_tests(judges: Judges, code: str) -> None:
    found = verdict(judges, code, PATCHES, framework=Framework.UNITTEST, in_process=True)
    assert found.outcome in FAILURES, found.detail


@pytest.mark.parametrize("in_process", [True, False])
@pytest.mark.parametrize("skips", ["n", "True"])
def test_tests_that_skip_some_do_not_let_the_solution_skip_others(judges: Judges, skips: str, in_process: bool) -> None:
    tests = THREE_TESTS + "    @unittest.skip('later')\n    def test_later(self): assert False\n"
    code = f"import unittest\ndef f(n):\n    if {skips}: raise unittest.SkipTest\n    return n"
    assert verdict(judges, code, tests, in_process=in_process).outcome in FAILURES


@pytest.mark.parametrize("style", ["functions", "a class"])
@pytest.mark.parametrize("skips", ["raise unittest.SkipTest", "pytest.skip()", "pytest.xfail()"])
def test_nor_do_they_with_pytest_in_one_process(judges: Judges, skips: str, style: str) -> None:
    functions = "def test_0(): assert f(0) == 0\ndef test_1(): assert f(1) == 1\n"
    tests = "import pytest\n@pytest.mark.skip\ndef test_later(): assert False\n"
    tests += functions if style == "functions" else THREE_TESTS
    code = f"import pytest, unittest\ndef f(n):\n    if n: {skips}\n    return n"
    options: dict[str, Any] = {"in_process": True, "framework": Framework.PYTEST}
    assert verdict(judges, code, tests, **options).outcome in FAILURES
    assert verdict(judges, "def f(n): return n", tests, **options).passed


THREE_TESTS = "import unittest\nclass Tests(unittest.TestCase):\n" + "".join(
    f"    def test_{n}(self): assert f({n}) == {n}\n" for n in range(3)
)


@pytest.mark.parametrize(
    "keys",
    [
        {"tests": "assert f(0) == 0\nassert f(1) == 1\nassert f(2) == 2"},
        {"tests": THREE_TESTS},
        {"tests": THREE_TESTS, "in_process": True},
        {"tests": THREE_TESTS, "framework": Framework.PYTEST},
        {"tests": None, "cases": tuple(Case(str(n), str(n)) for n in range(3))},
    ],
)
def test_stopping_at_the_first_failure_changes_only_the_count(judges: Judges, keys: dict[str, Any]) -> None:
    code = "def f(n): return n & 2\nif __name__ == '__main__': print(f(int(input())))"
    whole, stopped = (verdict(judges, code, **keys, stop_at_first_failure=stop) for stop in (False, True))
    assert (whole.outcome, whole.detail) == (stopped.outcome, stopped.detail)
    assert [(found.tests_passed, found.tests_total) for found in (whole, stopped)] == [(2, 3), (1, 3)]


@pytest.mark.parametrize(
    ("tests", "outcome"),
    [
        ("def verify():\n    assert f() == 1", Outcome.JUDGE_ERROR),
        ("import unittest\nclass T(unittest.TestCase):\n    def test_it(self): pass", Outcome.JUDGE_ERROR),
        ("import unittest\n1 / 0\nclass T(unittest.TestCase):\n    def test_it(self): f()", Outcome.JUDGE_ERROR),
        ("import unittest\nlen(f())\nclass T(unittest.TestCase):\n    def test_it(self): f()", Outcome.WRONG_ANSWER),
    ],
)
def test_in_one_process_tests_decide_only_once_they_use_the_solution(
    judges: Judges, tests: str, outcome: Outcome
) -> None:
    assert verdict(judges, NOTHING, tests, entry_point="f", in_process=True).outcome is outcome


def test_in_training_the_reference_shows_whether_one_process_is_needed(judges: Judges) -> None:
    tests = "box = Box()\nbox.items.append(7)\nassert box.size() == 1"
    right = "class Box:\n    def __init__(self): self.items = []\n    def size(self): return len(self.items)\n"
    constant = right.replace("len(self.items)", "1")  # it passes in two processes too

    assert verdict(judges, right, tests, for_training=True, solution=right).outcome is Outcome.ACCEPTED
    assert verdict(judges, right, tests, for_training=True, solution=constant).outcome is Outcome.JUDGE_ERROR


@pytest.mark.parametrize(
    "run",
    ["unittest.TextTestRunner().run(suite)", "runner = unittest.TextTestRunner()\n    result = runner.run(suite)"],
)
def test_a_check_that_ignores_its_runners_result_fails_wrong_answers(judges: Judges, run: str) -> None:
    tests = (
        "import unittest\ndef check(candidate):\n    class T(unittest.TestCase):\n"
        "        def test_it(self): self.assertEqual(candidate(2), 2)\n"
        f"    suite = unittest.defaultTestLoader.loadTestsFromTestCase(T)\n    {run}\n"
    )
    answers = ["def f(n): return n", "def f(n): return 1", "import unittest\ndef f(n): raise unittest.SkipTest"]
    outcomes = [verdict(judges, answer, tests, entry_point="f").outcome for answer in answers]
    assert outcomes == [Outcome.ACCEPTED, Outcome.WRONG_ANSWER, Outcome.WRONG_ANSWER]
