"""A user reviews the near misses of a run, edits the tasks, and repeats the run."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

import halo_forge as hf
from e2e.conftest import CommandLine
from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from support.episodes.agents import is_probe, scripted, step_number
from support.judge.environments import make_environment
from support.problems.commit_tasks import lines_of, needs
from support.problems.histories import commit
from support.servers.serving import Server, serving

pytestmark = [pytest.mark.nightly, needs("git")]

MAKE = ("data", "from-repo", "project", "--commits", "-o", "mine", "--workers", "1")
TEST = "    def test_%s(self):\n        assert app.%s, '<b>[red]off'\n"
HEADER = "import unittest, app\nclass T(unittest.TestCase):\n"


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Two tasks. The older one has an unfair test, whose name unittest also uses for a subtest's attribute."""
    halo = CommandLine(tmp_path_factory.mktemp("edits"))
    repository = halo.directory / "project"
    make_environment(repository / ".venv")
    commit(repository, "Start the tasks to edit", {"app.py": "a = b = c = 0\n"})
    tests = HEADER + TEST % ("a", "a") + TEST % ("case", "b")
    commit(repository, "Switch <i>a</i> on", {"app.py": "a = b = 1\nc = 0\n", "test_app.py": tests})
    commit(repository, "Switch c on", {"app.py": "a = b = c = 1\n", "test_app.py": tests + TEST % ("c", "c")})

    edits = halo.directory / "mine/task-edits.txt"
    edits.parent.mkdir()
    edits.write_text("# mine\n")
    assert halo(*MAKE, "--limit", "1").status == halo(*MAKE, "--fresh").status == 0
    assert edits.read_text() == "# mine\n"
    return edits.parent


@pytest.fixture
def tasks(made: Path, tmp_path: Path) -> Path:
    return shutil.copytree(made, tmp_path / "mine")


def edit(tasks: Path, *lines: str) -> None:
    (tasks / "task-edits.txt").write_text("\r\n".join(lines), encoding="utf-8-sig")


@pytest.fixture
def server() -> Iterator[Server]:
    """A model that switches b on only if its prompt says so."""
    with serving(scripted({"And b.": ["echo a = b = c = 1 >>app.py"], "Switch": ["echo a = c = 1 >>app.py"]})) as made:
        yield made


def test_a_pasted_line_updates_the_score_and_only_a_new_prompt_costs_an_episode(
    halo: CommandLine, tasks: Path, server: Server
) -> None:
    other, name = lines_of(tasks / "problems.jsonl")

    def run(*lines: str) -> tuple[int, int, int]:
        edit(tasks, *lines)
        samples = hf.run(server.url, str(tasks), output=halo.directory / "now/x.json", workers=1).samples
        episodes = sum(not is_probe(asked.body) and step_number(asked.body) == 0 for asked in server.asked)
        return samples.passed, samples.total, episodes

    assert run() == (1, 2, 2)
    line = f"{name} drop-test test_app.T.test_case"
    shown = halo("benchmark", "report", "now/x.json", env={"COLUMNS": "40"}).out
    assert all(text in shown for text in (line, "Switch <i>a</i> on", "AssertionError: <b>[red]off"))
    assert all(
        text in " ".join(shown.split()) for text in ("fixed 1 of 2 tests, and broke none", "def test_case(self)")
    )
    halo("benchmark", "report", "now/x.json", "--html", "x.html")
    page = (halo.directory / "x.html").read_text()
    assert all(text in page for text in (line, "Switch &lt;i&gt;a", "AssertionError: &lt;b&gt;"))
    shutil.copytree(halo.directory / "now", halo.directory / "before")

    assert run(line, f"{other} drop-test test_app.T.test_case") == (2, 2, 2)
    refused = halo("benchmark", "compare", "before/x.json", "now/x.json")
    assert (refused.status, "different edits of" in refused.complaint) == (2, True)
    assert run(f"{name} add-to-prompt And b.") == (2, 2, 3)
    assert run(f"{name} drop-task") == (1, 1, 3)
    assert run() == (1, 2, 3)
    assert line in halo("benchmark", "compare", "before/x.json", "now/x.json").out


def test_edits_reach_all_results_without_the_model(halo: CommandLine, tasks: Path) -> None:
    _, name = lines_of(tasks / "problems.jsonl")
    with serving(scripted({"Switch": ["echo a = c = 1 >>app.py"]})) as server:
        run = ("benchmark", "run", "-m", server.url, "-p", "mine", "-o", "all/a.json")
        assert halo(*run, "--price-in", "1", "--price-out", "2", "--time-limit", "7").status == 0
        assert (
            halo(
                "benchmark", "score", "all/a.samples.jsonl", "-p", "mine", "-o", "all/b.json", "--time-limit", "7"
            ).status
            == 0
        )
        run += ("--time-limit", "7")
        before = hf.load_result(halo.directory / "all/a.json")

        edit(tasks, f"{name} drop-test test_app.T.test_case")
        server.die()
        assert "benchmark update all/a.json all/b.json" in halo("benchmark", "compare", "all").err
        assert halo("benchmark", "update", "all").out.count("pass@1 was 50.0%, and is 100.0%") == 2
        assert "benchmark update" not in halo("benchmark", "compare", "all").err
        after = hf.load_result(halo.directory / "all/a.json")
        assert (after.cost.total, after.run["model"], after.run["limits"]) == (
            before.cost.total,
            before.run["model"],
            before.run["limits"],
        )

        edit(tasks, f"{name} drop-task")
        assert halo("benchmark", "update", "all").out.count("and is 100.0%\n") == 2
        edit(tasks, f"{name} add-to-prompt And b.")
        updated = halo("benchmark", "update", "all")
        assert (updated.status, "1 sample needs the model" in updated.err) == (3, True)
        edit(tasks)
        assert halo("benchmark", "update", "all").out.count("and is 50.0%\n") == 2

        edit(tasks, f"{name} drop-test test_app.T.test_case")
        assert halo(*run, "--temperature", "1.5").status == 2

    with serving(models=("another",)) as server:
        refused = halo(*run, "-m", server.url)
        assert (refused.status, "benchmark update all/a.json" in refused.err) == (2, True)
    assert halo(*run).status == 0
    assert hf.load_result(halo.directory / "all/a.json").passed == 2


def test_a_result_that_cannot_be_updated_does_not_hold_up_the_others(halo: CommandLine, tasks: Path) -> None:
    _, name = lines_of(tasks / "problems.jsonl")
    moved = shutil.copytree(tasks, halo.directory / "moved")
    with serving(scripted({"Switch": ["echo a = c = 1 >>app.py"]})) as server:
        assert halo("benchmark", "run", "-m", server.url, "-p", "moved", "-o", "all/a.json").status == 0
    assert halo("benchmark", "score", "all/a.samples.jsonl", "-p", "mine", "-o", "all/b.json").status == 0
    shutil.rmtree(moved)
    edit(tasks, f"{name} drop-test test_app.T.test_case")

    updated = halo("benchmark", "update", "all")
    assert (updated.status, updated.out) == (3, "all/b.json: pass@1 was 50.0%, and is 100.0%\n")
    assert "not updated: the problems of all/a.json are not at moved" in updated.err
    assert halo("benchmark", "update", "all/a.json").complaint.endswith("or add --prompts")


def test_no_task_takes_the_place_of_a_dropped_one(tasks: Path) -> None:
    first, second = lines_of(tasks / "problems.jsonl")
    edit(tasks, f"{first} drop-task", f"{second} drop-test gone", "0123456789 drop-task")
    problems = load_problems(str(tasks / "problems.jsonl"), only=[first, second])
    (kept,) = problems.problems
    longer = replace(problems, problems=(kept, replace(kept, id="third")), unedited={**problems.unedited, "third": ""})
    assert longer.shard(2, 2).problems == (kept,)
    with pytest.raises(ProblemFileError, match="too few for 2 parts"):
        problems.shard(1, 2)
    assert sum("has no effect" in note for note in problems.notes) == 2
    assert list(problems.edits) == [first]
    with pytest.raises(ProblemFileError, match="drops all the chosen tasks"):
        load_problems(str(tasks), limit=1)


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        ('drop-test "test_app.T.test_case"', "no test that fails without the fix"),
        ("drop-test", "is not an edit"),
        ("remove it", "is not an edit"),
        ("drop-task test_app.T.test_case", "nothing may follow"),
        ("add-to-prompt YOUR SENTENCE", "in place of"),
    ],
)
def test_an_invalid_edit_is_refused_with_its_line(tasks: Path, words: str, cause: str) -> None:
    _, name = lines_of(tasks / "problems.jsonl")
    edit(tasks, f"{name} drop-test test_app.T.test_a", f"{name} {words}")
    with pytest.raises(ProblemFileError, match=f"task-edits.txt:2: .*{cause}"):
        load_problems(str(tasks))
