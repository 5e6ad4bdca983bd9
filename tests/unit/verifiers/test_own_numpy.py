"""Without ``--python``, judged Python has halo-forge's numpy, and no other package."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from halo_forge import Judge
from halo_forge.rewards import compute_score
from halo_forge.sandbox.base import Sandbox
from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python import verifier
from halo_forge.verifiers.tools.interpreter import own_interpreter

pytestmark = pytest.mark.extended

INVERTS = "import numpy as np\ndef f():\n    return round(np.linalg.inv(np.eye(300)).sum())\n"
LOOKS_AROUND = """
import importlib.util, os, numpy
home = os.path.dirname(os.path.realpath(numpy.__file__))
print([name for name in ("scipy", "pydantic", "halo_forge") if importlib.util.find_spec(name)])
print(os.path.exists(f"{home}/../pydantic/__init__.py"), numpy.ones((500, 500)).dot(numpy.ones((500, 500)))[0, 0])
try:
    open(f"{home}/__init__.py", "a")
except OSError:
    print("read-only", os.environ["OPENBLAS_NUM_THREADS"])
"""


@pytest.fixture(scope="module", params=["strict", "confined"])
def judge(request: pytest.FixtureRequest, sandbox: Sandbox) -> Iterator[Judge]:
    with Judge(1, sandbox=request.param) as opened:
        yield opened


def test_an_answer_and_its_tests_have_numpy(judge: Judge) -> None:
    assert judge(INVERTS, language="python", tests="assert f() == 300").passed
    assert judge("def f(): return 1", language="python", tests="assert np.isclose(f(), 1)").passed


def test_numpy_is_read_only_and_alone_and_has_one_thread(judge: Judge) -> None:
    verdict = judge(LOOKS_AROUND, language="python", expected_output="[]\nFalse 500.0\nread-only 1")
    assert verdict.passed, verdict.detail


def test_numpy_is_rewarded_and_a_missing_package_is_not(sandbox: Sandbox) -> None:
    truth = {"language": "python", "tests": "assert f() == 300"}
    rewards = [compute_score("code", answer, truth) for answer in (INVERTS, f"import scipy\n{INVERTS}")]
    assert rewards == [1.0, 0.0]


def test_a_numpy_that_does_not_work_counts_as_missing(sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(verifier, "own_interpreter_with_numpy", own_interpreter)
    problem = Problem("p", "", Language.PYTHON, cases=(Case("", ""),))
    verdict = verifier.PythonVerifier(JudgeContext(sandbox, Limits())).verify(problem, Sample("p", 0, INVERTS))
    assert verdict.outcome is Outcome.RUNTIME_ERROR
    assert "No module named 'numpy'" in verdict.detail
