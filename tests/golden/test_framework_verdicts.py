"""Tests that are written for GoogleTest, JUnit, jest and the like get the verdict of that framework.

One framework is a file ``frameworks/<name>.toml``, like those of ``programs/``. An answer may be ``nightly``.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from halo_forge.types import Language, Problem
from halo_forge.verifiers.compiled import frameworks_of
from support.judge.judging import Judges, JudgingCase, read_answer

pytestmark = pytest.mark.extended


def _cases() -> Iterator[Any]:
    for path in sorted((Path(__file__).parent / "frameworks").glob("*.toml")):
        problem = tomllib.loads(path.read_text(encoding="utf-8"))
        for answer in problem.pop("answers"):
            fields = problem | answer | {"name": f"{path.stem}-{answer['name']}"}
            case = read_answer(Language(fields["language"]), fields)
            yield pytest.param(case, id=case.name, marks=[pytest.mark.nightly] if fields.get("nightly") else [])


@pytest.mark.parametrize("case", list(_cases()))
def test_verdict(case: JudgingCase, judges: Judges) -> None:
    assert case.complaint(case.judge(judges)) is None


@pytest.mark.parametrize(
    "tests",
    [
        "function test(name, check) { check(); }\ntest('four', () => console.assert(triple(4) === 12));",
        "const { it } = require('uvu');\nit('four', () => triple(4));",
        "// test('four', () => expect(triple(4)).toBe(12));\nconsole.assert(/2/.test(triple(4)));",
        "describe('a string for the function under test');",
    ],
)
def test_a_script_that_only_looks_like_jest_needs_no_framework(tests: str) -> None:
    assert frameworks_of(Problem("a", "", Language.JAVASCRIPT, tests=tests)) == []
