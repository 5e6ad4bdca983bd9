"""Python solutions and tests in an environment of the user's."""

from __future__ import annotations

import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from halo_forge.errors import JudgeError, ToolchainError
from halo_forge.results.caveats.finding import Findings
from halo_forge.results.caveats.machine import MissingPackage
from halo_forge.sandbox.base import Sandbox
from halo_forge.types import Case, Framework, Language, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python.verifier import PythonVerifier
from halo_forge.verifiers.tools.interpreter import Interpreter, find_interpreter
from support.judge.environments import add_installed, make_environment

pytestmark = pytest.mark.extended

USES_GREETING = "import greeting\ndef f(name):\n    return greeting.greet(name)\n"
DOUBLES = "def f(numbers):\n    return numbers * 2\n"
SORTS = "def f(numbers):\n    numbers.sort()\n"


@pytest.fixture(scope="module")
def directory() -> Iterator[Path]:
    """Not below /tmp, which is another directory in the sandbox: no process could be kept ready."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as made:
        Path(made).chmod(0o755)
        yield Path(made)


@pytest.fixture(scope="module")
def interpreter(directory: Path) -> Interpreter:
    add_installed(make_environment(directory / "env"), "numpy", "pandas", "dateutil", "pytz", "tzdata")
    return find_interpreter(str(directory / "env"))


def judge(sandbox: Sandbox, python: Interpreter, source: str, **problem: object) -> Verdict:
    """The verdict on a solution, with no more than the usual limits."""
    verifier = PythonVerifier(JudgeContext(sandbox, Limits(), python=python))
    if "tests" in problem:
        problem = {"entry_point": "f", "in_process": False, **problem}
    return verifier.verify(Problem("p", "", Language.PYTHON, **problem), Sample("p", 0, source))  # type: ignore[arg-type]


def test_solutions_and_tests_have_its_packages(sandbox: Sandbox, interpreter: Interpreter) -> None:
    tests = "from greeting import greet\nassert f('you') == greet('you')\n"
    assert judge(sandbox, interpreter, USES_GREETING, tests=tests).passed
    program = "from greeting import greet\nprint(greet('you'))\n"
    assert judge(sandbox, interpreter, program, cases=(Case("", "hello you\n"),)).passed


@pytest.mark.parametrize(
    ("source", "tests"),
    [
        (DOUBLES, "import numpy as np\nassert np.array_equal(f(np.arange(6).reshape(2, 3)), [[0, 2, 4], [6, 8, 10]])"),
        (DOUBLES, "import numpy as np\nassert f(np.ones(2, np.float32)).dtype == np.float32"),
        (SORTS, "import numpy as np\na = np.array([3, 1, 2])\nf(a)\nassert a.tolist() == [1, 2, 3]"),
        ("import numpy as np\ndef f():\n    return np.linalg.inv(np.eye(300)).sum()", "assert abs(f() - 300) < 1e-9"),
        (
            "import numpy as np\ndef f():\n    return np.array([[1], None], object)",
            "assert f().tolist() == [[1], None]",
        ),
    ],
)
def test_numpy_works_within_the_usual_limits(
    sandbox: Sandbox, interpreter: Interpreter, source: str, tests: str
) -> None:
    verdict = judge(sandbox, interpreter, source, tests=tests)
    assert verdict.passed, verdict.detail


def test_a_wrong_array_does_not_pass(sandbox: Sandbox, interpreter: Interpreter) -> None:
    tests = "import numpy as np\nassert np.array_equal(f(np.arange(3)), [0, 2, 5])"
    assert judge(sandbox, interpreter, DOUBLES, tests=tests).outcome is Outcome.WRONG_ANSWER


@pytest.mark.parametrize(
    "made",
    [
        "pd.DataFrame({'a': [1, 2], 's': ['x', None], 'd': pd.to_datetime(['2020-01-01', '2021-01-01'])})",
        "pd.DataFrame({'a': [1, 1], 'b': [3, 4], 'c': [1, 2]}).groupby(['a', 'b']).sum()",
        "pd.DataFrame({'i': pd.array([1, None], dtype='Int64'), 'c': pd.Categorical(['a', 'b'])})",
        "pd.DataFrame({'n': pd.Series([1, 2], index=pd.date_range('2020', '2020-01-02'), name='n')})",
    ],
)
@pytest.mark.nightly(after=2)
def test_tables_of_pandas_are_compared_as_they_are(sandbox: Sandbox, interpreter: Interpreter, made: str) -> None:
    pytest.importorskip("pandas")
    tests = f"import pandas as pd\nwanted = {made}\npd.testing.assert_frame_equal(f(wanted), wanted)\n"
    verdict = judge(sandbox, interpreter, f"import pandas as pd\ndef f(given):\n    return {made}\n", tests=tests)
    assert verdict.passed, verdict.detail
    wrong = judge(sandbox, interpreter, "def f(given):\n    return given.iloc[:1]\n", tests=tests)
    assert wrong.outcome is Outcome.WRONG_ANSWER


def test_nothing_else_is_seen(sandbox: Sandbox, interpreter: Interpreter, directory: Path) -> None:
    """Neither the user's home, nor what lies beside the environment, nor the packages of halo-forge."""
    (directory / "answers.txt").write_text("42")
    source = (
        "import importlib.util, os\n"
        f"print(os.path.exists({str(Path.home() / '.')!r} + '/.profile'), os.listdir({str(directory)!r}))\n"
        "print(*map(importlib.util.find_spec, ('halo_forge', 'pydantic')))\n"
        f"print(os.access({str(directory / 'env')!r}, os.W_OK))\n"
    )
    verdict = judge(sandbox, interpreter, source, cases=(Case("", "False ['env']\nNone None\nFalse\n"),))
    assert verdict.passed, verdict.stdout


def test_pytest_has_to_be_in_the_environment(sandbox: Sandbox, interpreter: Interpreter) -> None:
    tests = "from solution import f\ndef test_f():\n    assert f(1) == 2\n"
    with pytest.raises(JudgeError, match=r"env/bin/python -m pip install pytest"):
        judge(sandbox, interpreter, DOUBLES, tests=tests, framework=Framework.PYTEST)


def test_a_runner_without_time_for_its_start_is_no_failure_of_the_solution(sandbox: Sandbox, tmp_path: Path) -> None:
    packages = make_environment(tmp_path / "env")
    (packages / "pytest.py").write_text("while True:\n    pass\n")
    (packages / "pytest-9.0.dist-info").mkdir()
    (packages / "pytest-9.0.dist-info" / "METADATA").write_text("Name: pytest\nVersion: 9.0\n")
    python = find_interpreter(str(tmp_path / "env"))
    verifier = PythonVerifier(JudgeContext(sandbox, Limits(cpu_s=1.0), python=python))
    tests = "def test_f():\n    assert f(1) == 2"
    problem = Problem("p", "", Language.PYTHON, tests=tests, entry_point="f", framework=Framework.PYTEST)
    with pytest.raises(JudgeError, match=r"could not import their runner .*of CPU time.*--time-limit"):
        verifier.verify(problem, Sample("p", 0, DOUBLES))


def test_tests_without_memory_for_their_packages_are_no_failure_of_the_solution(
    sandbox: Sandbox, interpreter: Interpreter
) -> None:
    Path(interpreter.directories[0], "hungry.py").write_text("held = b'x' * 2**28\nwhile True:\n    pass\n")
    verifier = PythonVerifier(JudgeContext(sandbox, Limits(memory_mb=64), python=interpreter))
    problem = Problem("p", "", Language.PYTHON, tests="import hungry\nassert f(1) == 2", entry_point="f")
    with pytest.raises(JudgeError, match=r"could not import hungry .*64 MB.*--memory-limit"):
        verifier.verify(problem, Sample("p", 0, DOUBLES))


def _other_pythons() -> list[str]:
    """Interpreters of other versions on this machine, the oldest and the newest."""
    known = [*Path.home().glob(".pyenv/versions/3.*/bin/python3.*"), *Path("/usr/bin").glob("python3.*")]
    versions = {f"3.{minor}": minor for minor in range(9, 30) if minor != sys.version_info.minor}
    found = {versions[path.name.removeprefix("python")]: str(path) for path in known if path.name[6:] in versions}
    return [found[minor] for minor in sorted({*sorted(found)[:1], *sorted(found)[-1:]})]


def test_another_version_of_python(sandbox: Sandbox, directory: Path) -> None:
    pythons = _other_pythons()
    if not pythons:
        pytest.skip("there is one version of Python on this machine")
    for number, python in enumerate(pythons):
        # Through a link outside, as package managers make them.
        link = directory / f"bin{number}" / "python3"
        link.parent.mkdir()
        link.symlink_to(python)
        make_environment(directory / f"other{number}", str(link))
        other = find_interpreter(str(directory / f"other{number}" / "bin" / "python"))
        assert not other.shares_bytecode
        tests = "from greeting import greet\nassert f('you') == greet('you')\nassert f('me') == 'hello me'\n"
        verdict = judge(sandbox, other, USES_GREETING, tests=tests)
        assert (verdict.tests_passed, verdict.tests_total) == (2, 2), verdict.detail
        assert judge(sandbox, other, USES_GREETING, tests=tests, in_process=True).passed
        assert judge(sandbox, other, "def f(name): return 1", tests=tests).outcome is Outcome.WRONG_ANSWER


def test_what_is_no_environment_is_refused(tmp_path: Path) -> None:
    (tmp_path / "bin").mkdir()
    with pytest.raises(ToolchainError, match="there is no Python"):
        find_interpreter(str(tmp_path))
    (tmp_path / "bin" / "python").write_text("#!/bin/sh\necho it broke >&2; exit 3\n")
    (tmp_path / "bin" / "python").chmod(0o755)
    with pytest.raises(ToolchainError, match="does not work: it broke"):
        find_interpreter(str(tmp_path))
    shutil.copy("/bin/true", tmp_path / "true")
    with pytest.raises(ToolchainError, match="there is no Python"):
        find_interpreter(str(tmp_path / "true"))


def test_the_environment_of_halo_forge_is_refused() -> None:
    with pytest.raises(ToolchainError, match="halo-forge itself is installed there"):
        find_interpreter(sys.prefix)


@pytest.mark.parametrize("in_process", [False, True])
def test_a_package_that_a_library_imports_late_is_missing(
    sandbox: Sandbox, interpreter: Interpreter, in_process: bool
) -> None:
    saves = "import pandas\ndef save():\n    pandas.DataFrame([1]).to_excel('a.xlsx')\n"
    with pytest.raises(JudgeError, match="No module named 'openpyxl'"):
        judge(sandbox, interpreter, DOUBLES, tests=f"{saves}assert f(1) == 2\nsave()", in_process=in_process)
    source = f"{saves}def f():\n    save()"
    verdict = judge(sandbox, interpreter, source, tests="assert f() is None", in_process=in_process)
    findings = Findings()
    findings.add(Problem("p", "", Language.PYTHON), Sample("p", 0, source), verdict)
    assert list(findings[MissingPackage].groups) == ["openpyxl"], verdict.detail


def test_a_wrong_result_that_the_tests_import_is_no_missing_package(sandbox: Sandbox, interpreter: Interpreter) -> None:
    verdict = judge(sandbox, interpreter, "def f():\n    return 'jsno'", tests="assert __import__(f()).dumps")
    assert verdict.score == 0
