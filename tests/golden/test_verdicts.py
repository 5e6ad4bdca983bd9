"""Small programs and the verdicts that they have to get, from the real tools in the real sandbox.

One case is a file ``verdicts/<language>/<name>.<extension>``, the sample, with ``<name>.toml`` beside it (keys:
`judging`). A further language is a further folder, named as in `halo_forge.types.Language`.
"""

from __future__ import annotations

import platform
import shutil
import subprocess
import sys
from collections.abc import Container, Iterable
from pathlib import Path
from typing import Any

import pytest

from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample
from halo_forge.verifiers.languages.rust import CARGO
from support.judge.judging import Judges, JudgingCase, read_case, without_repetitions

pytestmark = pytest.mark.extended

VERDICTS = Path(__file__).parent / "verdicts"
CASES = [
    read_case(path, Language(folder.name))
    for folder in sorted(VERDICTS.iterdir())
    if folder.is_dir()
    for path in sorted(folder.glob("*.toml"))
]
# A version of gcc says nothing about clang or MinGW, so they judge only the cases that need none.
C_FAMILY = [case for case in CASES if case.problem.language in (Language.C, Language.CPP) and not case.needs]
RUST = [case for case in CASES if case.problem.language is Language.RUST]
CRATES = Path("/usr/share/cargo/registry")
NOT_FOR_WINDOWS = (
    "cpp-local_server", "cpp-threads", "cpp-busy_threads", "cpp-stacks_of_threads", "cpp-raises_its_stack_limit",
    "c-stack_of_a_thread", "c-math_in_both", "c-math_unseen", "c-maps_its_input",
)  # fmt: skip
NOT_FOR_PYTHON_3_12 = ("python-deep_cache", "python-stack_of_a_thread")
NOT_FOR_CLANG = {
    "c-memory_limit": "clang sees that nobody reads the memory, and takes none",
    "c-math_in_both": "clang takes no other names for the words that the C library's headers are made of",
}


def telling(cases: Iterable[JudgingCase], skipped: Container[str] = ()) -> list[Any]:
    """Cases for a second tool: the first of each language and outcome, and at night the others too."""
    seen, found = set(), []
    for case in cases:
        kind = (case.problem.language, case.outcomes)
        found.append(pytest.param(case, id=case.name, marks=[pytest.mark.nightly] if kind in seen else []))
        if case.name not in skipped:
            seen.add(kind)
    return found


@pytest.mark.parametrize("case", without_repetitions(CASES))
def test_verdict(case: JudgingCase, judges: Judges) -> None:
    if case.name in NOT_FOR_PYTHON_3_12 and sys.version_info[:2] == (3, 12):
        pytest.skip("Python 3.12 has a fixed limit for recursion through C")
    if case.name.endswith("division_by_zero") and case in C_FAMILY and platform.machine() == "aarch64":
        pytest.skip("on aarch64, an integer division by zero gives 0 and no signal")
    verdict = case.judge(judges)
    assert case.complaint(verdict) is None
    assert verdict.passed is (verdict.outcome is Outcome.ACCEPTED)
    assert verdict.compiled is (verdict.outcome not in (Outcome.COMPILE_ERROR, Outcome.NO_CODE))


@pytest.mark.parametrize("case", telling(C_FAMILY, skipped=NOT_FOR_CLANG))
@pytest.mark.nightly(after=4)
def test_clang_agrees_with_gcc(case: JudgingCase, judges: Judges) -> None:
    if case.name in NOT_FOR_CLANG:
        pytest.skip(NOT_FOR_CLANG[case.name])
    assert case.judge(judges, "clang").outcome in case.outcomes


@pytest.mark.parametrize("case", telling(C_FAMILY, skipped=NOT_FOR_WINDOWS))
@pytest.mark.nightly(after=6)
def test_mingw_judges_by_compiling_alone(case: JudgingCase, judges: Judges) -> None:
    if case.name in NOT_FOR_WINDOWS:
        pytest.skip("needs headers or functions that Windows lacks")
    verdict = case.judge(judges, "mingw")
    compiles = case.outcomes - {Outcome.COMPILE_ERROR, Outcome.NO_CODE}
    refused = case.outcomes - compiles
    assert verdict.outcome in (refused | {Outcome.ACCEPTED} if compiles else refused)


@pytest.mark.parametrize("case", telling(RUST))
@pytest.mark.nightly(after=3)
def test_cargo_agrees_with_rustc(case: JudgingCase, judges: Judges) -> None:
    assert case.judge(judges, "cargo").outcome in case.outcomes


def test_cargo_tries_edition_2024_too(judges: Judges) -> None:
    (case,) = (case for case in RUST if case.name == "rust-edition_2024")
    assert case.complaint(case.judge(judges, "cargo")) is None


@pytest.mark.skipif(not any(CRATES.glob("itertools-*")), reason="librust-itertools-dev is not installed")
def test_cargo_knows_the_systems_crates(judges: Judges) -> None:
    source = 'use itertools::Itertools;\nfn main() { println!("{}", (1..4).join("-")); }\n'
    problem = Problem("crates", "", Language.RUST, cases=(Case("", "1-2-3\n"),))
    verifier = judges.verifier(Language.RUST, Limits(), "cargo")
    assert verifier.verify(problem, Sample("crates", 0, source)).passed
    unknown = source.replace("itertools::", "no_such_crate::")
    assert verifier.verify(problem, Sample("crates", 0, unknown)).outcome is Outcome.COMPILE_ERROR


@pytest.mark.parametrize("name", ["rustc", "cargo"])
def test_an_integer_overflow_panics_in_rust_only_with_tests(name: str, judges: Judges) -> None:
    verifier = judges.verifier(Language.RUST, Limits(), name)
    mean = "fn mean(a: &str, b: u8) -> u8 { (a.parse::<u8>().unwrap() + b) / 2 }\n"
    tested = Problem("mean", "", Language.RUST, tests='fn main() { assert!(mean("200", 100) < 200); }')
    assert verifier.verify(tested, Sample("mean", 0, mean)).outcome is Outcome.RUNTIME_ERROR
    printed = Problem("mean", "", Language.RUST, cases=(Case("", "22"),))
    assert verifier.verify(printed, Sample("mean", 0, mean + 'fn main() { print!("{}", mean("200", 100)); }')).passed


@pytest.mark.skipif(shutil.which("cargo") is None, reason="not installed: cargo")
def test_cargo_takes_the_newest_of_several_versions_of_a_crate(tmp_path: Path) -> None:
    for major in (1, 2):
        crate = tmp_path / "registry" / f"twice-{major}.0.0"
        (crate / "src").mkdir(parents=True)
        (crate / "Cargo.toml").write_text(f'[package]\nname = "twice"\nversion = "{major}.0.0"\n')
        (crate / "src" / "lib.rs").write_text(f"pub const MAJOR: u8 = {major};")
        (crate / ".cargo-checksum.json").write_text('{"files": {}}')
    work = tmp_path / "work"
    work.mkdir()
    (work / "main.rs").write_text('fn main() { print!("{}", twice::MAJOR); }')
    # The script runs outside the sandbox, because only root could add crates to the system's registry.
    script = CARGO.compile[2].replace(str(CRATES), str(tmp_path / "registry"))
    subprocess.run(["sh", "-c", script, "cargo", "rustc", "cc", "main.rs"], cwd=work, check=True)
    assert subprocess.check_output(work / "program") == b"2"


def test_a_compiler_may_have_more_processes_than_the_program(judges: Judges) -> None:
    """Some start a thread for each file that the disk is slow to give."""
    problem = Problem("alone", "", Language.CPP, cases=(Case("", "1\n"),))
    verifier = judges.verifier(Language.CPP, Limits(processes=2))
    answer = '#include <cstdio>\nint main() { puts("1"); }\n'
    assert verifier.verify(problem, Sample("alone", 0, answer)).outcome is Outcome.ACCEPTED


@pytest.mark.parametrize("language", list(Language))
def test_every_language_has_cases_of_every_kind(language: Language) -> None:
    seen = {outcome for case in CASES if case.problem.language is language for outcome in case.outcomes}
    assert seen >= set(Outcome) - {Outcome.JUDGE_ERROR, Outcome.BAD_EDIT}  # only projects have edits
