"""The shipped agent programs behind a real llama-server, whose chat template is as strict as Mistral's.

Each plays a command that takes 30 s, a cut reply, a subagent and a summary, as far as it has them.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from pathlib import Path

import pytest

import halo_forge as hf
from contract.engines.test_agent_programs import program as program  # a fixture
from halo_forge.types.episode import Ending, SideStepKind
from support.episodes.agents import bash, project
from support.episodes.programs import (
    SUBMIT,
    SUMMARY,
    essence,
    rebuilt_bodies,
    shell,
    stored_episode,
    tool,
    whole_file,
)
from support.servers.serving import Body
from support.servers.strict_model import Line, calling, strict_model

pytestmark = pytest.mark.nightly

CONTEXT = 100_000
SUBTASK = "Count the lines of the file with the function."
FIXES = "echo 'def twice(n): return 2 * n' > twice.py"
PROBE, OK = Line(calling(bash("true"))), Line("OK")
# Qwen Code takes the size of the summary's prompt as what the summary has saved.
SUMS_UP = Line(f"<summary><state_snapshot>\n{SUMMARY}\n</state_snapshot></summary>", prompt_tokens=CONTEXT - 20_000)
_AGENT = {"description": "Count lines", "prompt": SUBTASK, "subagent_type": "general-purpose"}
DELEGATIONS = {
    "claude-code": [tool("Agent", **_AGENT, run_in_background=False)],
    "codex": [tool("multi_agent_v1__spawn_agent", message=SUBTASK), shell("codex", "sleep 20")],
    "opencode": [tool("task", **_AGENT | {"subagent_type": "general"})],
    "qwen-code": [tool("agent", **_AGENT, run_in_background=False)],
}
END_AT_A_CUT = ("codex", "opencode", "pi")
_ASKS_FOR_SUMMARY = re.compile(r"summar(?:y|ize)|state_snapshot", re.IGNORECASE)


def main_lines(program: str) -> list[Line]:
    if program == "aider":  # it asks again as long as its linter complains, and sums up a long history
        thoughts = "I think about it. " * 2000
        bodies = ("2 * m", "2 * k", "2 * n\n\n\ndef unused():\n    return nothing")
        edits = (Line(thoughts + whole_file(f"def twice(n):\n    return {body}")) for body in bodies)
        return [*edits, Line("I would", is_cut=True)]

    def command(text: str, prompt_tokens: int | None = None) -> Line:
        return Line(calling(shell(program, text)), prompt_tokens=prompt_tokens)

    long_output = command("seq -f 'line %30g of a long output' 900")
    cut = Line(calling(shell(program, "cat twice.py"))[:-8], is_cut=True)
    last = command(SUBMIT) if program == "mini-swe-agent" else Line("Done.")
    return [
        *([] if program in END_AT_A_CUT else [cut]),
        command("python -c 'import time; time.sleep(30)'; echo waited"),
        *(Line(calling(call)) for call in DELEGATIONS.get(program, ())),
        command(FIXES),
        *[long_output] * 3,
        command("true", CONTEXT - 1500),
        command("echo checked"),
        cut if program in END_AT_A_CUT else last,
    ]


class Script:
    """Chooses the reply to each request of a run with one episode."""

    def __init__(self, program: str) -> None:
        self.main = main_lines(program)
        self.side = [Line(calling(shell(program, "wc -l twice.py"))), Line("It has two lines.")]
        self.side = [Line(SUMS_UP.text)] * 3 if program == "aider" else self.side
        self.played: list[tuple[Body, SideStepKind | None]] = []
        self._is_full = False
        self._remaining = {None: iter(self.main), SideStepKind.SIDE: iter(self.side)}

    def __call__(self, body: Body) -> Line:
        messages = body["messages"]
        if messages[0]["role"] != "system":
            return PROBE if "tools" in body and len(messages) == 1 and "OK" not in messages[0]["content"] else OK
        kind = self._kind(messages)
        self.played.append((body, kind))
        line = SUMS_UP if kind is SideStepKind.SUMMARY else next(self._remaining[kind], OK)
        self._is_full = self._is_full or line.prompt_tokens is not None
        return line

    def _kind(self, messages: Sequence[Body]) -> SideStepKind | None:
        if SUBTASK in messages[1]["content"] and "[a]" not in messages[1]["content"]:
            return SideStepKind.SIDE
        if messages[0]["content"].startswith("*Briefly* summarize"):
            return SideStepKind.SIDE  # Aider asks for a summary after each edit, and uses none within one task
        has_replies = any(message["role"] == "assistant" for message in messages)
        asking = messages[-1]["content"] if has_replies else messages[0]["content"][:400]
        is_due = self._is_full and SUMMARY not in json.dumps(messages)
        return SideStepKind.SUMMARY if is_due and _ASKS_FOR_SUMMARY.search(asking) else None


def test_a_program_passes_and_its_episode_is_stored_as_it_happened(
    program: str, model_path: Path, tmp_path: Path
) -> None:
    script = Script(program)
    lines = [PROBE, OK, SUMS_UP, *script.main, *script.side]
    with strict_model(model_path, tmp_path, lines, script, CONTEXT) as (server, refused):
        result = hf.run(server.url, [project("a")], agent_program=program, output=tmp_path / "r.json")
    episode = stored_episode(tmp_path / "r.samples.jsonl")

    assert [body["error"] for body in refused if body["messages"][0]["role"] == "system"] == []
    assert any("Roles must alternate" in body["error"] for body in refused)  # in the test before the run
    ending = Ending.TOKEN_LIMIT if program in END_AT_A_CUT else Ending.FINISHED
    assert (result.passed, episode.ending, episode.warnings) == (1, ending, ())
    labelled = zip(rebuilt_bodies(episode), (step.aside for step in episode.steps), strict=True)
    assert dict(labelled) == {essence(body): kind for body, kind in script.played}
    assert len(episode.steps) == len(script.played)

    kinds = [step.aside for step in episode.steps]
    assert kinds.count(None) == len(script.main)
    assert kinds.count(SideStepKind.SIDE) == (len(script.side) if program in (*DELEGATIONS, "aider") else 0)
    assert (SideStepKind.SUMMARY in kinds) == (program not in ("aider", "mini-swe-agent"))
    assert sum(step.is_cut for step in episode.steps) == 1
