"""The golden cases of C and C++ once more, with the includes that they begin with precompiled."""

from __future__ import annotations

import pytest
from test_program_verdicts import CASES as PROGRAMS
from test_verdicts import CASES, telling

from halo_forge._util.speedups import speedups_enabled
from halo_forge.answers.extract import extract_program
from halo_forge.types import Language, Limits
from halo_forge.verifiers.headers import leading_includes
from support.judge.judging import Judges, JudgingCase
from support.judge.precompiled import built_header

pytestmark = [
    pytest.mark.extended,
    pytest.mark.skipif(not speedups_enabled(), reason="precompiled headers are switched off"),
]

C_FAMILY = [case for case in (*CASES, *PROGRAMS) if case.problem.language in (Language.C, Language.CPP)]


@pytest.mark.nightly(after=8)
@pytest.mark.parametrize("case", telling(C_FAMILY))
def test_verdict(case: JudgingCase, judges: Judges) -> None:
    language = case.problem.language
    headers = judges.verifier(language, case.limits, "gcc").header_caches.get(language)
    source = case.problem.program_of(str(extract_program(case.problem, case.sample)), case.sample.form)
    block = leading_includes(source.encode("utf-8", "replace"))
    if block:
        assert (built_header(headers, block) is None) is (b"no_such" in block or b"teamlib" in block)
    assert case.complaint(case.judge(judges, "gcc")) is None


def test_most_of_them_begin_with_includes(judges: Judges) -> None:
    assert judges.verifier(Language.C, Limits(), "gcc").header_caches.get(Language.C) is not None
    begin = [case for case in C_FAMILY if b"<" in leading_includes(case.sample.text.encode("utf-8", "replace"))]
    assert len(begin) > len(C_FAMILY) / 3
