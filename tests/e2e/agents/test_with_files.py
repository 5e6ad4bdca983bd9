"""A team measures its agent with and without instructions."""

from __future__ import annotations

import json
from pathlib import Path
from unittest.mock import Mock

import pytest

import halo_forge as hf
from e2e.conftest import CommandLine
from halo_forge.errors import UserError
from halo_forge.problems.registry import load_rows
from halo_forge.problems.selection import Selection
from halo_forge.tasks.shell import AgentShell
from support.episodes.agents import FIX, project, scripted
from support.problems.commit_tasks import needs
from support.servers.serving import Act, Body, serving

pytestmark = [pytest.mark.nightly, needs("git")]

RULES = "# Rules\n\nA function that is called twice multiplies by two.\n"
HIDING = {"editable": ["twice.*", "new.py", "*.md", "*.txt"], "hidden": ["check.py"]}
SUITE = """
benchmarks = ["./tasks.jsonl"]
price_in = 1
price_out = 5
models = [{{ model = "{0}" }}, {{ model = "{0}", with_files = "rules" }}]
agent = true
"""


@pytest.fixture
def rules(tmp_path: Path) -> Path:
    folder = tmp_path / "rules"
    (folder / "docs").mkdir(parents=True)
    (folder / "AGENTS.md").write_text(RULES)
    (folder / "docs/unread.md").write_text("Nobody opens this file.\n")
    return folder


@pytest.mark.extended
def test_the_files_are_in_the_workspace_and_never_in_the_patch(rules: Path, tmp_path: Path) -> None:
    (rules / "CLAUDE.md").symlink_to("AGENTS.md")
    (rules / "twice.txt").write_text("new\n")
    task = project("a", **HIDING)
    task["project"]["files"] |= {"twice.txt": "old\n", "lib/notes.txt": "More notes.\n", ".gitignore": "CLAUDE.md\n"}
    commands = [
        "git status --short; git clean -fdxq; git log --all --reflog --format= --name-only; cat AGENTS.md twice.txt",
        f"{FIX}; echo x | tee -a AGENTS.md twice.txt notes.txt new.py; rm CLAUDE.md; git add -A; git commit -qm all",
    ]

    def model(messages: list[dict[str, str]]) -> str:
        return f"```bash\n{commands.pop(0)}\n```" if commands else "Done."

    result = hf.run(model, [task], with_files=rules, without_files="notes.txt", output=tmp_path / "r.json")
    (record,) = result.records()
    listed = ".gitignore\nAGENTS.md\nCLAUDE.md\ndocs/unread.md\ntwice.py\ntwice.txt\n"
    assert f"{listed}{RULES}new" in record["messages"][3]["content"]
    assert "notes.txt" not in record["messages"][3]["content"]
    assert [line[6:] for line in record["text"].splitlines() if line.startswith("+++")] == ["new.py", "twice.py"]
    assert record["text"].count("diff --git") == 2
    assert result.agent is not None
    assert result.agent.seen_files == {"AGENTS.md": 1, "CLAUDE.md": 1, "docs/unread.md": 0, "twice.txt": 1}
    assert (result.passed, result.agent.with_removed_files) == (1, 1)


def test_a_skill_counts_by_its_main_file_and_utf_16_is_text(tmp_path: Path) -> None:
    skill = tmp_path / "rules/.agents/skills/doubling"
    skill.mkdir(parents=True)
    (skill / "SKILL.md").write_text(RULES)
    (skill / "LICENSE.txt").write_text("Nobody opens this file.\n")
    (tmp_path / "rules/AGENTS.md").write_text("PowerShell has saved this.\n", encoding="utf-16")
    replies = ["```bash\ncat AGENTS.md .agents/skills/*/SKILL.md\n```", "Done."]

    result = hf.run(lambda _: replies.pop(0), [project("a")], with_files=tmp_path / "rules", output=tmp_path / "r.json")
    assert result.agent is not None
    assert result.agent.seen_files == {".agents/skills/doubling/SKILL.md": 1, "AGENTS.md": 0}


def test_a_submitted_patch_loses_the_files_too() -> None:
    rules, fix = (f"diff --git a/{path} b/{path}\n+diff --git x\n" for path in ("AGENTS.md", "my/AGENTS.md"))
    problem = load_rows([project("a")], Selection()).problems[0]
    shell = AgentShell(Mock(), problem, Mock(), {}, 1, overlaid=frozenset({"AGENTS.md"}))
    assert shell.answer(rules + fix).text == fix


def test_a_suite_pairs_the_variants_of_a_model(rules: Path, halo: CommandLine) -> None:
    def obey(body: Body) -> str:
        return FIX if RULES in body["messages"][-1]["content"] else "ls"

    (halo.directory / "tasks.jsonl").write_text("".join(json.dumps(project(f"t{n}")) + "\n" for n in range(10)))
    done = scripted({"Fix it": []})
    play = scripted({"Fix it": ["cat AGENTS.md", obey, "ls -R"]})

    def act(number: int, body: Body) -> Act:
        return (done if FIX in json.dumps(body["messages"]) else play)(number, body)

    with serving(act) as server:
        (halo.directory / "s.toml").write_text(SUITE.format(f"{server.url}#tiny"))
        answer = halo("benchmark", "suite", "s.toml", env={"COLUMNS": "400"})
        assert answer.status == 0, answer.err
        assert "against tiny: better in pass@1, and 25% cheaper (25% to 25%)" in answer.out
        assert "the model saw docs/unread.md in none of the first 3 episodes" in answer.err
        assert "the model saw 'docs/unread.md' in no episode" in answer.out

        (variant,) = halo.directory.glob("results/s/tasks/tiny-with-rules-??????.json")
        (rules / "AGENTS.md").write_text("Other rules.")
        options = ("-m", server.url, "-p", "tasks.jsonl", "--with-files", "rules", "-o", str(variant))
        assert "agent.with_files" in halo("benchmark", "run", *options).complaint


@pytest.mark.parametrize(
    ("name", "target", "cause"),
    [
        ("out.md", "../elsewhere.md", "leaves the folder"),
        ("docs/up", "..", "no ordinary file"),
        ("gone.md", "nothing.md", "no ordinary file"),
        ("check.py", None, "is a hidden file of 'a'"),
        ("docs/copy.txt", None, "is a hidden file of 'a'"),
    ],
)
def test_a_folder_that_could_show_other_files_is_refused(
    rules: Path, name: str, target: str | None, cause: str
) -> None:
    task = project("a", **HIDING)
    if target is None:
        (rules / name).write_text(task["project"]["files"]["check.py"] if "copy" in name else "")
    else:
        (rules / name).symlink_to(target)
    with pytest.raises(UserError, match=cause):
        hf.run(lambda messages: "Done.", [task], with_files=rules, output=rules.parent / "r.json")
