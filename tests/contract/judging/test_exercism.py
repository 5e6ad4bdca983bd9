"""Exercises in Exercism's layout: how they are read, fetched, and judged with each language's real tools."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from halo_forge.problems.exercism import polyglot
from halo_forge.problems.projects.tree import read_tree
from halo_forge.problems.sets.pinned import PinnedRepository
from halo_forge.types import Language, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges
from support.problems.exercises import CATCH, EXERCISES, RIGHT, file_server, packed, write_exercise

pytestmark = pytest.mark.extended

_NEEDED = {"cpp": CATCH, "java": Path("/usr/share/maven-repo/org/assertj")}


@pytest.fixture
def offline(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    """A cache of the test's own, and a Maven repository that has nothing."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    with file_server({}) as address:
        monkeypatch.setenv("HALO_FORGE_MAVEN_URL", address)
        yield


def only(directory: Path) -> Problem:
    (problem,) = load_problems(str(directory)).problems
    return problem


def verdict_of(judges: Judges, problem: Problem, answer: str) -> Verdict:
    verifier = judges.verifier(problem.language, Limits())
    for dependency in verifier.dependencies([problem]):
        assert dependency.prepare().version is not None, dependency.state()
    return judge(verifier, problem, Sample(problem.id, 0, answer))


@pytest.mark.quick
@pytest.mark.parametrize(
    "language",
    [
        "python",
        "rust",
        *(pytest.param(slow, marks=pytest.mark.nightly) for slow in ("cpp", "go", "java", "javascript")),
    ],
)
def test_an_answer_has_to_pass_the_skipped_tests_too(
    judges: Judges, request: pytest.FixtureRequest, tmp_path: Path, language: str
) -> None:
    if not _NEEDED.get(language, tmp_path).exists():
        pytest.skip(f"not installed: {_NEEDED[language]}")
    judges.verifier(Language(language), Limits())  # with the usual cache, which has its files already
    request.getfixturevalue("offline")
    problem, exercise = only(write_exercise(tmp_path, language)), EXERCISES[language]
    verdicts = [verdict_of(judges, problem, exercise.answer(body)) for body in (RIGHT, "n", "n +* (")]
    assert [(verdict.outcome, verdict.tests_passed) for verdict in verdicts] == [
        (Outcome.ACCEPTED, 2),
        (Outcome.WRONG_ANSWER, 1),
        (Outcome.COMPILE_ERROR, None),
    ], verdicts


def test_a_method_may_be_named_test_case(judges: Judges, tmp_path: Path) -> None:
    tests = write_exercise(tmp_path, "python") / "twice_test.py"
    tests.write_text(tests.read_text().replace("test_zero", "test_case"))
    verdict = verdict_of(judges, only(tests.parent), EXERCISES["python"].answer("8"))
    assert (verdict.outcome, verdict.tests_passed) == (Outcome.WRONG_ANSWER, 1)


def test_an_example_that_fails_is_not_the_models_failure(judges: Judges, tmp_path: Path) -> None:
    problem = only(write_exercise(tmp_path, "python", more={"twice_test.py": "import not_installed\n"}))
    verdict = verdict_of(judges, problem, EXERCISES["python"].answer(RIGHT))
    assert verdict.outcome is Outcome.JUDGE_ERROR
    assert "not_installed" in verdict.detail


def test_a_set_a_track_and_an_exercise_give_the_same_problems(tmp_path: Path) -> None:
    directories = [write_exercise(tmp_path, language) for language in EXERCISES]
    for lessons in ("go/exercises/concept", "go/concepts"):
        (tmp_path / lessons).mkdir()
        write_exercise(tmp_path, "go", "lesson").rename(tmp_path / lessons / "lesson")
    problems = load_problems(str(tmp_path)).problems
    assert [(one.id, one.category) for one in problems] == [(f"{name}/twice", name) for name in EXERCISES]
    assert [only(directory).hash for directory in directories] == [one.hash for one in problems]
    assert only(tmp_path / "go").hash == problems[1].hash


def test_neither_solutions_nor_tests_are_shown(tmp_path: Path) -> None:
    named = {"solution": ["twice.go"], "test": ["twice_test.go"], "example": [".meta/example.go"]}
    more = {
        ".meta/config.json": json.dumps({"files": {**named, "editor": ["defs.go", "cases_test.go"]}}),
        ".docs/introduction.md": "\ufeffFirst.\r\n",
        ".docs/instructions.append.md": "Last.",
        ".approaches/quick/snippet.txt": RIGHT,
        "defs.go": "type Helper int",
        "cases_test.go": "var cases = 8",
    }
    problem = only(write_exercise(tmp_path, "go", more=more))
    assert "\n\nFirst.\n\nDouble a number.\n\nLast." in problem.prompt
    assert "type Helper" in problem.prompt
    assert not any(hidden in problem.prompt for hidden in (RIGHT, "TestFour", "var cases"))
    assert problem.project is not None
    assert problem.project.paths() == ["cases_test.go", "defs.go", "go.mod", "twice.go", "twice_test.go"]


def test_a_javascript_example_finds_the_exercise_s_files(tmp_path: Path) -> None:
    example = "import { A } from '../units';\nconst b = require(\"../b\"), c = '../c';\n"
    problem = only(write_exercise(tmp_path, "javascript", more={".meta/proof.ci.js": example}))
    assert problem.project is not None
    assert list(problem.project.reference.values()) == [example.replace("../", "./", 2)]


def test_exercises_whose_stub_passes_are_left_out(tmp_path: Path) -> None:
    write_exercise(tmp_path, "go", "ledger")
    with pytest.raises(ProblemFileError, match="untouched files pass: go/ledger"):
        load_problems(str(tmp_path))
    write_exercise(tmp_path, "go")
    problems = load_problems(str(tmp_path))
    assert ([one.id for one in problems.problems], problems.left_out) == (["go/twice"], {"go/ledger"})


def test_an_example_with_crates_of_its_own_is_no_reference(tmp_path: Path) -> None:
    more = {".meta/Cargo-example.toml": '[dependencies]\nregex = "1"\n'}
    problem = only(write_exercise(tmp_path, "rust", more=more))
    assert problem.project is not None
    assert (problem.project.expected_tests, problem.solution) == (("zero", "four"), None)


@pytest.mark.parametrize(
    ("config", "says"),
    [
        ("[", "does not name"),
        ('{"files": {"solution": ["twice.py"], "test": [], "example": [".meta/example.py"]}}', "does not name"),
        ('{"files": {"solution": ["../a.py"], "test": ["twice_test.py"], "example": ["twice.py"]}}', "is missing"),
        ('{"files": {"solution": ["a.rb"], "test": ["a.rb"], "example": ["twice.py"]}}', "only exercises in"),
    ],
)
def test_a_broken_exercise_is_named_and_the_others_count(tmp_path: Path, config: str, says: str) -> None:
    write_exercise(tmp_path, "python", "broken", {".meta/config.json": config, "a.rb": ""})
    write_exercise(tmp_path, "python")
    broken, whole = load_problems(str(tmp_path)).problems
    assert (broken.id, whole.fault) == ("python/broken", None)
    assert says in str(broken.fault)


@pytest.mark.usefixtures("offline")
def test_polyglot_is_fetched_once_and_checked(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for language in ("go", "rust"):
        write_exercise(tmp_path / "set", language)
    tree, asked = read_tree(tmp_path / "set"), list[str]()
    whole = packed("top", {**tree.files, "../outside": b""})
    served = {"/whole": whole, "/cut": whole[:200], "/other": packed("top", {**tree.files, "README.md": b""})}
    monkeypatch.setattr(polyglot, "_PINNED", replace(polyglot._PINNED, digest=tree.digest))
    with file_server(served, asked) as address:
        for path, says in {"/cut": "", "/other": "not those of the commit", "/none": "HTTP 404"}.items():
            monkeypatch.setattr(PinnedRepository, "url", address + path)
            with pytest.raises(ProblemFileError, match=f"can't be fetched: .*{says}.*; try again"):
                load_problems("polyglot")
        monkeypatch.setattr(PinnedRepository, "url", f"{address}/whole")
        assert load_problems("polyglot").hash == load_problems(str(tmp_path / "set")).hash
        rust = load_problems("polyglot:rust")
        with pytest.raises(ProblemFileError, match="no language 'ruby'; there are: cpp, go"):
            load_problems("polyglot:ruby")
    assert (rust.name, rust.revision, rust.problems[0].id) == ("polyglot-rust", polyglot.COMMIT, "rust/twice")
    assert asked.count("/whole") == 1
    assert not list(tmp_path.rglob("outside"))
