"""Which files of a prediction belong to an instance's tests."""

from __future__ import annotations

import pytest

from halo_forge.sandbox.workspace import File
from halo_forge.tasks.swe_bench.predictions import AppliedPatch, belonging_to_tests
from halo_forge.types.project import Instance

BEFORE = {"calc.py": b"def add(): ...\n", "checks.py": b"def test_add(): ...\n"}
GOLD = "--- a/other.py\n+++ b/other.py\n"


def is_left_out(path: str, command: str, test: str = "adds", gold: str = "") -> bool:
    instance = Instance("a__b-1", "a/b", "0" * 40, gold, "", (test,), (), "parse_log_pytest")
    return belonging_to_tests(instance, command, AppliedPatch({path: File(b"x = 1\n")}, BEFORE)) == [path]


@pytest.mark.parametrize("gold", ["", GOLD], ids=["without gold", "with gold"])
@pytest.mark.parametrize(
    ("path", "command"),
    [
        ("calc.py", "python -m pytest -rA --doctest-modules calc.py"),
        ("calc.py", "python -m doctest -v ./calc.py"),
        ("src/calc.py", "pytest -rA --cov=src/calc.py tests"),
        ("src/calc.py", "python -m py_compile src/calc.py && python -m pytest -rA"),
        ("src/python.py", "python -m pytest src/test_calc.py"),
    ],
)
def test_source_that_the_command_names_stays_in_the_patch(path: str, command: str, gold: str) -> None:
    assert not is_left_out(path, command, gold=gold)


def test_without_gold_a_file_whose_doctest_is_expected_stays_in_the_patch() -> None:
    assert not is_left_out("calc.py", "pytest -rA", "calc.py::calc.add")
    assert is_left_out("calc.py", "pytest -rA", "calc.py::calc.add", GOLD)


@pytest.mark.parametrize(
    ("path", "command"),
    [
        ("checks.py", "python -m pytest -rA checks.py"),
        ("tests/helpers.py", "pytest tests/helpers.py"),
        ("verify.py", "python -W ignore verify.py -v"),
        ("tools/verify.py", "cd /testbed && MODE=1 timeout 60 python3 /testbed/tools/verify.py"),
        ("tools/verify.py", "python -m tools.verify"),
        ("verify.py", "coverage run verify.py"),
        ("ci/run.py", "./ci/run.py --settings=quick"),
        ("ci/quick.py", "./ci/run.py --settings=quick"),
        ("ci/runner.cfg", "pytest -c ci/runner.cfg"),
        ("plugin.py", "pytest -rA -p plugin"),
    ],
)
def test_the_tests_their_runner_and_its_settings_are_left_out(path: str, command: str) -> None:
    assert is_left_out(path, command)


@pytest.mark.parametrize(
    ("path", "if_changed", "if_new"),
    [
        ("lib/axes.py", False, False),
        ("images/plot.png", False, False),
        ("tables/units.dat", True, False),
        ("src/path.cpp", True, True),
        ("tree/_tree.pxd", True, True),
        ("tree/_loss.pyx.tp", True, True),
        ("wcs/setup_package.py", True, True),
        ("pyproject.toml", True, True),
        ("CMakeLists.txt", True, True),
    ],
)
def test_only_an_input_of_the_build_makes_it_run_again(path: str, if_changed: bool, if_new: bool) -> None:
    assert AppliedPatch({path: File(b"")}, {path: b"x"}).affects_build is if_changed
    assert AppliedPatch({path: None}, {path: b"x"}).affects_build is if_changed
    assert AppliedPatch({path: File(b"")}, {}).affects_build is if_new
