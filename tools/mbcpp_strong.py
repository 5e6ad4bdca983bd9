"""Generates the tests that ``mbcpp:strong`` adds to MBCPP. Other tests would be another set, so it is run only once.

    python -m tools.mbcpp_strong mbcpp_release_v1.2.jsonl mbpp_release_v1.jsonl MbppPlus.jsonl.gz

The first two files are MBXP's, and the third is that of MBPP+ v0.2.0. MBCPP's own references are often wrong, so the
expected values come from Python: from MBPP+'s corrected solution, within its contract, or else from MBPP's. An input is
dropped if C++ would differ: a value does not fit its declared type, or a negative number may be divided.
mbcpp_strong.toml excludes further tests that a right answer could fail.
"""

from __future__ import annotations

import gzip
import json
import math
import re
import sys
import tomllib
from collections import Counter
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from halo_forge.data.strengthen.calls import Unsuitable
from halo_forge.data.strengthen.cpp import CppCalls
from halo_forge.data.strengthen.inputs import varied_inputs
from halo_forge.data.strengthen.problem import INPUTS_PER_TEST, Strengthener, most_varied
from halo_forge.data.strengthen.python import PythonCalls
from halo_forge.data.strengthen.shapes import Arguments
from halo_forge.judge.opening import open_judge
from halo_forge.problems import load_problems
from halo_forge.problems.sets import mbxp
from halo_forge.types import JSONObject, Language, Problem, Sample, SampleForm
from halo_forge.verifiers.config import JudgeConfig
from halo_forge.verifiers.verdict import judge

TESTS, FEWEST_TESTS = 20, 5
_MAX_INT = 2**31 // 128  # a right answer may have larger intermediate values
REVIEW = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())


def as_type(value: Any, name: str) -> Any:
    """A Python value as one of the C++ type `name`. Raises `ValueError` if it is none."""
    outer, _, inner = name.strip().removesuffix(">").partition("<")
    match outer, value:
        case "vector", list() | tuple():
            return [as_type(item, inner) for item in value]
        case "unordered_map", dict():
            key_type, _, item_type = inner.partition(",")
            return [[as_type(key, key_type), as_type(item, item_type)] for key, item in value.items()]
        case "int", int() | float() if value == int(value) and abs(value) <= _MAX_INT:
            return int(value)
        case "double", int() | float():
            return float(value)
        case ("bool", bool()) | ("string", str()):
            return value
    raise ValueError(name)


def _declared_types(problem: Problem) -> tuple[str, dict[str, str]]:
    """The type of the result, and that of each parameter by its name."""
    result, _, parameters = problem.prompt.strip().splitlines()[-1].partition(f" {problem.entry_point}(")
    return result, {name: kind for kind, name in re.findall(r"(\w+(?:<.*?>)?) (\w+)(?:, |\))", parameters)}


def _number(problem: Problem) -> str:
    return problem.id.partition("/")[2]


def _meets_condition(problem: Problem, arguments: Arguments, result: Any) -> bool:
    _, parameters = _declared_types(problem)
    names = {"Counter": Counter, "math": math, "re": re, "result": result}
    names.update(zip(parameters, arguments, strict=True))
    return bool(eval(REVIEW["conditions"].get(_number(problem), "True"), names))


def _oracle(python: Problem, plus: JSONObject | None, strengthener: Strengthener) -> str:
    """MBPP+ has changed some tasks, so its solution counts only if it passes the original tests."""
    if plus is not None:
        head = re.search(rf"def {python.entry_point}\s*(\(.*\))", plus["canonical_solution"])
        program = (
            f"{plus['canonical_solution']}\n_solve = {python.entry_point}\n"
            f"def _contract{head[1] if head else '(*arguments)'}:{plus['contract']}\n"
            f"def {python.entry_point}(*arguments):\n    _contract(*arguments)\n    return _solve(*arguments)\n"
        )
        if judge(strengthener.verifier, python, Sample(python.id, 0, program, SampleForm.PROGRAM)).passed:
            return program
    return str(python.reference_program)


def generated_tests(cpp: Problem, python: Problem, plus: JSONObject | None, strengthener: Strengthener) -> str:
    if _number(cpp) in REVIEW["left_out"]:
        raise Unsuitable("its statement or its oracle is faulty")
    calls, oracle = PythonCalls(python), _oracle(python, plus, strengthener)
    inputs = varied_inputs(calls.inputs, INPUTS_PER_TEST * TESTS, cpp.id)
    if re.search("//|%", oracle):
        inputs = [arguments for arguments in inputs if not re.search(r"[(\[ ]-\d", repr(arguments))]

    result_type, parameter_types = _declared_types(cpp)
    cases = []
    for number, value in strengthener.results(python, calls, oracle, inputs).items():
        with suppress(ValueError):
            arguments = tuple(as_type(*pair) for pair in zip(inputs[number], parameter_types.values(), strict=True))
            expected = as_type(value, result_type)
            if _meets_condition(cpp, inputs[number], value):
                cases.append((arguments, expected))
    if len(cases) < FEWEST_TESTS:
        raise Unsuitable("too few tests remain")
    return CppCalls(replace(cpp, solution="")).test_function(most_varied(cases, TESTS))


def main(mbcpp: str, mbpp: str, mbpp_plus: str) -> None:
    in_python = {_number(problem): problem for problem in load_problems(mbpp).problems}
    with gzip.open(mbpp_plus) as lines:
        plus = {row["task_id"].partition("/")[2]: row for row in map(json.loads, lines)}

    tests, left_out = {}, Counter[str]()
    with closing(open_judge(JudgeConfig())) as opened:
        opened.prepare_once(Language.PYTHON)
        strengthener = Strengthener(opened.verifier, opened.verifier, TESTS, seed=0)
        for problem in load_problems(mbcpp).problems:
            number = _number(problem)
            try:
                tests[problem.id] = generated_tests(problem, in_python[number], plus.get(number), strengthener)
            except Unsuitable as reason:
                left_out[str(reason)] += 1
    mbxp.STRONG_TESTS.write_bytes(gzip.compress(json.dumps(tests).encode(), mtime=0))
    sys.stdout.write(f"{len(tests)} problems; left out: {dict(left_out)}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
