"""The shipped agent programs themselves, with a scripted model. A program that is not on PATH is skipped."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Callable
from itertools import islice
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.solvers.program.definition import read_program, shipped_programs
from support.episodes.agents import FIX, is_probe, project, too_long
from support.episodes.programs import (
    SUBMIT,
    SUMMARY,
    essence,
    in_order,
    rebuilt_bodies,
    reply,
    shell,
    stored_episode,
    tool,
    whole_file,
)
from support.servers.serving import Act, Body, serving
from support.system import container

pytestmark = pytest.mark.nightly

CONTEXT = 64_000
THOUGHT = "The factor is missing."
RULE = "In this project, twice has to multiply by two."
FILE, WRONG, RIGHT = "/workspace/twice.py", "n - n + 1", "2 * n"
PATCH = f"*** Begin Patch\n*** Update File: twice.py\n@@\n-    return {WRONG}\n+    return {RIGHT}\n*** End Patch"
EDITS: dict[str, tuple[Body, Body]] = {
    "claude-code": (tool("Read", file_path=FILE), tool("Edit", file_path=FILE, old_string=WRONG, new_string=RIGHT)),
    "codex": (shell("codex", "cat twice.py"), shell("codex", f"apply_patch <<'END'\n{PATCH}\nEND\ntrue")),
    "mini-swe-agent": (shell("mini-swe-agent", "cat twice.py"), shell("mini-swe-agent", FIX)),
    "opencode": (tool("read", filePath=FILE), tool("edit", filePath=FILE, oldString=WRONG, newString=RIGHT)),
    "pi": (tool("read", path=FILE), tool("edit", path=FILE, edits=[{"oldText": WRONG, "newText": RIGHT}])),
    "qwen-code": (tool("read_file", file_path=FILE), tool("edit", file_path=FILE, old_string=WRONG, new_string=RIGHT)),
}
"""How each program with tools reads a file, and edits it."""


@pytest.fixture(params=shipped_programs())
def program(request: pytest.FixtureRequest) -> str:
    settings = read_program(request.param).settings
    if not all(map(shutil.which, settings.needs or ())):
        pytest.skip(f"an agent program is not installed ({settings.install})")
    return str(request.param)


def replies_of(program: str) -> list[Act]:
    if program == "aider":  # it has no tools, and asks again if its linter complains
        edits = (whole_file(f"def twice(n):\n    return {value}") for value in ("2 * m", RIGHT))
        return [reply(edit, thinking=THOUGHT) for edit in edits]
    read, edit = EDITS[program]
    long_output = shell(program, "seq -f 'line %30g of a long output' 900")
    return [
        reply("I read the file.", read, thinking=THOUGHT),
        reply("I fix it.", edit),
        reply("", long_output),
        reply("", long_output),
        reply("", shell(program, "true"), prompt_tokens=CONTEXT - 1500),
        reply("", shell(program, "echo checked")),
        reply("", shell(program, SUBMIT)) if program == "mini-swe-agent" else reply("Done."),
    ]


def test_a_program_edits_keeps_thinking_and_summarises_a_full_context(program: str, tmp_path: Path) -> None:
    replies, has_tools = replies_of(program), program in EDITS
    summarises = has_tools and program != "mini-swe-agent"
    with serving(in_order(replies, has_tools=has_tools), context=CONTEXT) as server:
        result = hf.run(server.url, [project("a")], agent_program=program, output=tmp_path / "r.json")
    (sample,) = map(json.loads, (tmp_path / "r.samples.jsonl").read_text().splitlines())
    episode = sample["episode"]
    asked = [one.body for one in server.asked if not is_probe(one.body)]

    assert (sample["outcome"], episode["ending"], episode.get("left_out")) == ("accepted", "finished", None)
    assert WRONG in (episode["steps"][0]["calls"][0]["output"] if has_tools else episode["steps"][0]["told"])
    assert [message.get("reasoning_content") for message in asked[1]["messages"]].count(THOUGHT) == has_tools
    assert [message["role"] for message in asked[-1]["messages"]].count("system") == 1
    assert sorted(rebuilt_bodies(stored_episode(tmp_path / "r.samples.jsonl"))) == sorted(map(essence, asked))
    assert {step["aside"] for step in episode["steps"] if "aside" in step} == ({"summary"} if summarises else set())
    assert sum("aside" not in step for step in episode["steps"]) == len(replies)
    assert (SUMMARY in json.dumps(asked[-1]["messages"])) == summarises
    assert result.setting("sampling", "agent", "program_version")[0].isdigit()


def obeying(program: str) -> Callable[[int, Body], Act]:
    """A model that reads a skill that it is offered, and fixes the function only if it has read the rule."""

    def act(number: int, body: Body) -> Act:
        text = json.dumps(body["messages"])
        if is_probe(body):
            return in_order(())(number, body)
        if RULE in text and FIX not in text and "tools" in body:
            return reply("", shell(program, f"{FIX}; echo more | tee -a *.md; git add -A"))
        if "doubling/SKILL.md" in text and "tool_calls" not in text:
            return reply("", shell(program, "cat .agents/skills/*/SKILL.md"))
        return reply("Done.")

    return act


@pytest.mark.parametrize(
    ("program", "name"),
    [
        ("pi", "AGENTS.md"),
        ("codex", "AGENTS.md"),
        ("codex", ".agents/skills/doubling/SKILL.md"),
        ("claude-code", "CLAUDE.md"),
    ],
    indirect=["program"],
)
def test_files_help_only_if_the_program_reads_them(program: str, name: str, tmp_path: Path) -> None:
    front_matter = "---\nname: doubling\ndescription: How to fix twice.\n---\n" if "SKILL" in name else ""
    for folder, path in (("read", name), ("ignored", "RULES.md")):
        (tmp_path / folder / path).parent.mkdir(parents=True)
        (tmp_path / folder / path).write_text(front_matter + RULE)

    task = project("a", editable=["twice.py", "*.md", "*/*/*/*"], hidden=["check.py"])
    with serving(obeying(program), context=CONTEXT) as server:
        read, ignored = (
            hf.run(server.url, [task], agent_program=program, with_files=folder, output=folder.with_suffix(".json"))
            for folder in (tmp_path / "read", tmp_path / "ignored")
        )
    assert (read.passed, read.agent.seen_files, ignored.passed, ignored.agent.seen_files) == (
        1,
        {name: 1},
        0,
        {"RULES.md": 0},
    )
    assert ["unseen_files" in {caveat.kind for caveat in one.caveats} for one in (read, ignored)] == [False, True]
    assert name not in read.records()[0]["text"]


def test_opencode_reads_twice_its_context(tmp_path: Path) -> None:
    if not (shutil.which("opencode") and shutil.which("rg")):
        pytest.skip(f"an agent program is not installed ({read_program('opencode').settings.install})")
    context = 65_536
    files = 'for n in $(seq 11); do seq -f "$n: line %30g of a long file" 1000 > $n.txt; done'
    reads = [tool("read", filePath=f"/workspace/{number}.txt") for number in range(1, 12)]
    calls = iter([shell("opencode", files), *reads, shell("opencode", FIX)])

    def counting(number: int, body: Body) -> Act:
        if (tokens := len(json.dumps(body)) // 4) > context:
            return too_long(tokens, context)
        if is_probe(body):
            return in_order(())(number, body)
        return reply(SUMMARY, *islice(calls, "tools" in body), prompt_tokens=tokens)

    with serving(counting, context=context) as server:
        result = hf.run(server.url, [project("a")], agent_program="opencode", output=tmp_path / "r.json")
    episode = stored_episode(tmp_path / "r.samples.jsonl")
    assert (result.passed, episode.ending) == (1, "finished")
    assert sum(call.tool == "read" for step in episode.steps for call in step.calls) == 11


def test_a_program_passes_the_check_with_the_rights_of_a_container(program: str) -> None:
    if (why_not := container.why_not()) is not None:
        pytest.skip(why_not)
    paths = [Path(str(shutil.which(name))).resolve() for name in read_program(program).settings.needs]
    if any(path.is_relative_to(directory) for path in paths for directory in container.EMPTIED):
        pytest.skip("the container has an empty /tmp, and the program is installed there")
    script = (
        "import sys; sys.path.insert(0, 'tests'); import halo_forge as hf\n"
        "from support.episodes.agents import project; from support.servers.serving import serving\n"
        "with serving() as server:\n"
        f"    hf.run(server.url, [project('a')], agent_program={program!r}, output='/tmp/r.json', dry_run=True)"
    )
    command = container.in_container("root", sys.executable, "-c", script)
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
