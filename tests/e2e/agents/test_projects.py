"""Projects from the command line: the manual's example, and files that are no projects."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

from e2e.conftest import CommandLine
from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from halo_forge.problems.projects import tree
from halo_forge.training.raft.execute import _choose_problems
from halo_forge.training.spec import RaftSpec
from support.episodes.agents import project

pytestmark = pytest.mark.extended

EXAMPLE = Path(__file__).parents[3] / "examples/project"
RECORD = json.loads((EXAMPLE / "problems.jsonl").read_text())


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    return shutil.copytree(EXAMPLE, tmp_path / "set")


def rewrite(folder: Path, *changes: dict[str, Any]) -> str:
    records = ({**RECORD, "id": f"p{n}", "project": RECORD["project"] | one} for n, one in enumerate(changes))
    (folder / "problems.jsonl").write_text("".join(f"{json.dumps(record)}\n" for record in records))
    return str(folder)


def test_the_example_is_scored_with_its_rate_of_bad_edits(halo: CommandLine) -> None:
    solution = RECORD["solution"]
    answers = [solution, solution.replace("% RING_CAPACITY", ""), solution.replace("*item", "*it"), "No idea."]
    halo.write("samples.jsonl", *({"task_id": "ring", "solution": text} for text in answers))
    done = halo("benchmark", "score", "samples.jsonl", "--prompts", str(EXAMPLE), "--k", "1", "--output", "r.json")
    assert done.status == 0, done.err
    result = halo.json("r.json")
    assert result["outcomes"] == {"accepted": 1, "wrong_answer": 1, "bad_edit": 1, "no_code": 1}
    assert (result["bad_edit_rate"], result["compile_rate"]) == (0.25, 0.5)
    assert "bad edits" in done.out
    assert [caveat["kind"] for caveat in result["caveats"]] == ["in_process"]


def test_a_preds_json_is_scored_for_a_project(halo: CommandLine) -> None:
    fix = "--- a/twice.py\n+++ b/twice.py\n@@ -1,2 +1,2 @@\n def twice(n):\n-    return n - n + 1\n+    return 2 * n\n"
    halo.write("problems.jsonl", project("a"), project("b"))
    predictions = {name: {"instance_id": name, "model_patch": patch} for name, patch in (("a", fix), ("b", ""))}
    (halo.directory / "preds.json").write_text(json.dumps(predictions, indent=2))
    done = halo("benchmark", "score", "preds.json", "--prompts", "problems.jsonl", "--output", "r.json")
    assert done.status == 0, done.err
    assert halo.json("r.json")["outcomes"] == {"accepted": 1, "no_code": 1}


@pytest.mark.parametrize("is_allowed", [False, True])
def test_training_takes_projects_and_warns_unless_they_are_allowed(tmp_path: Path, is_allowed: bool) -> None:
    project = {"editable": "a.sh", "test": ":", "expected_tests": "t"}
    tasks = ("Sort numbers.", "Parse a date.", "Count words.", "Draw a tree.", "Zip files.")
    rows = (json.dumps({"id": task, "prompt": task, "project": {**project, "test": task}}) for task in tasks)
    (tmp_path / "p.jsonl").write_text("\n".join(rows))
    events: list[Any] = []
    spec = RaftSpec(model="m", prompts=str(tmp_path / "p.jsonl"), allow_in_process=is_allowed)
    assert _choose_problems(spec, events.append).parts.train
    assert sum("--allow-in-process hides" in str(event) for event in events) == (not is_allowed)


@pytest.mark.quick
def test_the_audit_finds_a_project_that_passes_untouched(halo: CommandLine, folder: Path) -> None:
    halo("data", "check", rewrite(folder, {}, {"expected_tests": "refuses when full"}), "--output", "keep.txt")
    assert (halo.directory / "keep.txt").read_text().split() == ["p0"]
    assert "passes as it is" in (halo.directory / "keep.audit.jsonl").read_text()


def test_the_prompt_shows_no_hidden_file() -> None:
    (problem,) = load_problems(str(EXAMPLE)).problems
    assert "constexpr int RING_CAPACITY" in problem.prompt
    assert "ring->count--" in problem.prompt
    assert "wraps_around" not in problem.prompt


def test_problems_share_a_tree_whose_content_is_part_of_their_hash(folder: Path) -> None:
    one, two = load_problems(rewrite(folder, {}, {"tree": "./ring/"})).problems
    assert one.project is not None
    assert two.project is not None
    assert one.project.tree is two.project.tree
    (folder / "ring/.git").mkdir()
    (folder / "ring/.git/HEAD").touch()
    moved = folder.rename(folder.with_name("moved"))
    assert load_problems(str(moved)).problems[0].hash == one.hash
    (moved / "ring/tests/test_ring.c").write_text("")
    assert load_problems(str(moved)).problems[0].hash != one.hash


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"tree": "rign"}, "rign cannot be read: No such file"),
        ({"tree": ".."}, "inside this file's folder"),
        ({"tree": "."}, "inside this file's folder"),
        ({"tree": "/usr/share"}, "inside this file's folder"),
        ({"tree": "a\0b"}, "'project.tree'"),
        ({"tree": 3}, "'project.tree' must be a string"),
        ({"editable": ["../ring.c"]}, "no path inside the project"),
        ({"editable": ["src/**/*.c"]}, "no path inside the project"),
        ({"editable": ["src", "a.c"]}, "is a directory; name files, such as src/*"),
        ({"editable": ["src\\ring.c"]}, "has a backslash"),
        ({"editable": []}, "'project.editable' is empty"),
        ({"files": {"/etc/x": ""}}, "no path inside the project"),
        ({"show": ["src/rign.h"]}, "did you mean 'src/ring.h'?"),
        ({"expected_tests": None}, "which tests have to pass"),
        ({"tests": ["a"]}, "'project.tests' is a key that is not known"),
    ],
)
def test_a_wrong_project_is_refused_with_its_line(folder: Path, change: dict[str, Any], words: str) -> None:
    with pytest.raises(ProblemFileError, match=r"problems\.jsonl:2: ") as refused:
        load_problems(rewrite(folder, {}, change))
    assert words in str(refused.value)


def test_no_link_leads_out_of_a_tree(folder: Path) -> None:
    (folder / "ring/inside.h").symlink_to("src/ring.h")
    assert "inside.h" in tree.read_tree(folder / "ring").files
    (folder / "ring/outside").symlink_to("../problems.jsonl")
    with pytest.raises(ProblemFileError, match="leads to no file of the tree"):
        load_problems(str(folder))


def test_a_tree_past_the_limit_is_refused_unread(folder: Path) -> None:
    with (folder / "ring/large").open("wb") as file:
        file.truncate(100 * 1024**3)
    with pytest.raises(ProblemFileError, match=f"more than {tree.MAX_MB} MB"):
        load_problems(str(folder))
