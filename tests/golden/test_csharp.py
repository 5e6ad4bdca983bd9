"""C#: which compiler is used, and how MultiPL-E's tests compare."""

import os
from pathlib import Path

import pytest

from halo_forge.types import Language, Outcome
from halo_forge.verifiers.languages.csharp import MONO, ROSLYN
from support.judge.judging import Judges, read_answer

pytestmark = pytest.mark.extended

LIST = "(new List<long>(new long[]{(long)2L, (long)4L}))"
TABLE = '(new Dictionary<string,List<long>>(){{"u", new List<long>()}, {"v", new List<long>()}})'


def outcome(judges: Judges, returns: str, expected: str, body: str) -> Outcome:
    prompt = f"using System;\nusing System.Collections.Generic;\nclass Problem {{\n    public static {returns} F() {{\n"
    tests = f"}}\npublic static void Main(string[] args) {{\nDebug.Assert(F().Equals({expected}));\n    }}\n}}\n"
    fields = {"name": "a", "prompt": prompt, "tests": tests, "text": body, "form": "completion", "outcome": "accepted"}
    return read_answer(Language.CSHARP, {"prompt_is_code": True, **fields}).judge(judges).outcome


@pytest.mark.parametrize(
    ("returns", "expected", "right", "wrong"),
    [
        ("List<long>", LIST, "new List<long> {2, 4}", "new List<long> {4, 2}"),
        ("List<object>", LIST, "new List<object> {2, 4L}", 'new List<object> {2, "4"}'),
        (
            "Dictionary<string,List<long>>",
            TABLE,
            TABLE.replace('"u"', '"x"').replace('"v"', '"u"').replace('"x"', '"v"'),
            TABLE.replace('"u"', '"x"'),
        ),
        ("Tuple<long?, List<long>>", f"(Tuple.Create(1L, {LIST}))", f"Tuple.Create((long?)1, {LIST})", "null"),
        ("string", "null", "null", '""'),
    ],
)
def test_content_is_compared(judges: Judges, returns: str, expected: str, right: str, wrong: str) -> None:
    assert outcome(judges, returns, expected, f"return {right};") is Outcome.ACCEPTED
    assert outcome(judges, returns, expected, f"return {wrong};") is Outcome.WRONG_ANSWER


@pytest.mark.skipif(MONO.installed() is not ROSLYN, reason="Roslyn's csc is not installed")
def test_roslyn_compiles_what_mcs_refuses(judges: Judges) -> None:
    body = f"long Twice(long a) {{ return 2 * a; }} var xs = {LIST}; (xs[0], xs[1]) = (Twice(1), xs[1]); return xs;"
    assert outcome(judges, "List<long>", LIST, body) is Outcome.ACCEPTED


@pytest.mark.parametrize(("script", "compiler"), [('exec mono /lib/4.5/csc.exe "$@"', "csc"), ("echo CHICKEN", "mcs")])
def test_csc_is_preferred_if_it_is_roslyn(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str, compiler: str
) -> None:
    (tmp_path / "csc").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "csc").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    assert MONO.installed().compiler == compiler


def test_tests_that_are_not_valid_do_not_count_against_the_answer(judges: Judges) -> None:
    invalid = "(new List<object>(new long[]{(long)2L}))"
    assert outcome(judges, "List<object>", invalid, "return null;") is Outcome.JUDGE_ERROR
    assert outcome(judges, "List<long>", LIST, "return 1;") is Outcome.COMPILE_ERROR
