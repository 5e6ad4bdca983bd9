"""A higher ``--max-steps`` continues the episodes that ended at the limit, and gives what it gives from the start."""

from __future__ import annotations

import json
import os
import signal
import threading
from dataclasses import replace
from typing import Any

import pytest

from e2e.conftest import CommandLine
from e2e.test_agent import MINI, RUN, SUBMIT, samples
from support.agents import FIX, Turn, bash, is_probe, project, scripted, step_number
from support.serving import Act, Body, Server, delta, serving, stream

pytestmark = pytest.mark.slow

UNDO = "git checkout twice.py"


def signed(command: str) -> Act:
    """A reply with thinking and a signature, both of which the server wants back."""
    tool_call = {"index": 0, **bash(command), "extra_content": {"google": {"thought_signature": f"signed {command}"}}}
    usage = {"prompt_tokens": 100, "completion_tokens": 7}
    events = (delta(reasoning_content=f"I try {command}."), delta(tool_calls=[tool_call]), delta("tool_calls"))
    return stream(*events, {"choices": [], "usage": usage})


SCRIPTS: dict[str, list[Turn]] = {
    "[short]": [signed(FIX)],
    "[late]": [signed("echo 1 >/tmp/n"), signed("ls"), signed("cat /tmp/n"), signed(FIX)],
    "[spoils]": [signed(FIX), signed("true"), signed("true"), signed(UNDO)],
    "[endless]": [signed(f"echo {number}") for number in range(9)],
}


@pytest.fixture
def halo(halo: CommandLine) -> CommandLine:
    halo.write("problems.jsonl", *(project(name.strip("[]")) for name in SCRIPTS))
    return halo


def requests(server: Server) -> list[str]:
    """The requests of episodes since the last call, in a fixed order."""
    bodies = [one.body for one in server.asked if not is_probe(one.body)]
    server.asked.clear()
    return sorted(json.dumps(body, sort_keys=True) for body in bodies)


def untimed(value: Any) -> Any:
    if isinstance(value, dict):
        times = ("times", "timing", "duration_s", "cpu_s", "wall_s", "per_second", "same_as", "repeats")
        return {key: untimed(inner) for key, inner in value.items() if key not in times}
    return list(map(untimed, value)) if isinstance(value, list) else value


def assert_same_runs(halo: CommandLine) -> None:
    assert untimed(samples(halo)) == untimed(samples(halo, "whole"))
    assert untimed(halo.json("r.json")) == untimed(halo.json("whole.json"))


def test_a_finished_run_continues_as_if_it_had_had_the_higher_limit(halo: CommandLine) -> None:
    with serving(scripted(SCRIPTS), context=40_000) as server:
        run = (*RUN, "-m", server.url)
        assert halo(*run, "--max-steps", "6", "-o", "whole.json").status == 0
        from_the_start = requests(server)
        first = halo(*run, "--max-steps", "3")
        before = halo.json("r.json")
        assert samples(halo)["spoils"]["passed"]
        assert "continue 3 episodes that reached the step limit" in first.out
        assert "--samples" not in first.out
        assert "max_steps: 3 there, 2 now" in halo(*run, "--max-steps", "2").complaint
        assert "max_steps: 3 there, 100 now" in halo(*run).complaint
        assert "(1 done, 3 to generate)" in halo(*run, "--max-steps", "6", "--dry-run").out
        advised = next(line for line in first.out.splitlines() if line.endswith("--max-steps 6"))
        second = halo.shell(advised)
        assert second.status == 0, second.err
        assert requests(server) == from_the_start
    assert any("signed cat /tmp/n" in body and "I try ls." in body for body in from_the_start)
    assert_same_runs(halo)
    assert [samples(halo)[name]["passed"] for name in ("late", "spoils")] == [True, False]
    assert halo.json("r.json.old-1") == before
    assert halo.json("r.json")["timing"]["generation_time"] > before["timing"]["generation_time"]


def test_a_kill_while_episodes_continue_loses_nothing(halo: CommandLine) -> None:
    play, has_arrived, never = scripted(SCRIPTS), threading.Event(), threading.Event()
    is_armed = False

    def act(number: int, body: Body) -> Act:
        if is_armed and step_number(body) == 4 and "[endless]" in body["messages"][1]["content"]:
            has_arrived.set()
            return replace(play(number, body), until=never)
        return play(number, body)

    with serving(act, context=40_000) as server:
        run = (*RUN, "-m", server.url)
        assert halo(*run, "--max-steps", "6", "-o", "whole.json").status == 0
        assert halo(*run, "--max-steps", "3").status == 0
        is_armed = True
        with halo.start(*run, "--max-steps", "6") as process:
            try:
                assert has_arrived.wait(100)
                running = halo("benchmark", "report", "r.json")
                shown = halo("benchmark", "report", "r.json", "--show", "endless")
            finally:
                os.killpg(process.pid, signal.SIGKILL)
        is_armed = False
        never.set()
        assert "UNFINISHED (running, " in running.out
        assert "endless  step 4      28 tokens  $ echo 3" in running.out
        assert "episode 0: being played, 4 steps so far" in shown.out
        assert "UNFINISHED (stopped, " in halo("benchmark", "report", "r.json").out
        assert "r.json is unfinished (stopped, " in halo("benchmark", "compare", "whole.json", "r.json").complaint
        assert halo(*run, "--max-steps", "6").status == 0
    assert_same_runs(halo)


def test_episodes_that_were_stored_without_their_signatures_are_refused(halo: CommandLine) -> None:
    with serving(scripted(SCRIPTS), context=40_000) as server:
        run = (*RUN, "-m", server.url, "--limit", "2")
        assert halo(*run, "--max-steps", "2").status == 0
        lines = halo.lines("r.samples.jsonl")
        for line in lines:
            line["episode"].pop("keeps_echo", None)  # as earlier releases wrote it
        stored = halo.write("r.samples.jsonl", *lines).read_bytes()
        refused = halo(*run, "--max-steps", "4")
        assert refused.status == 2
        assert "stored 1 episode without the thinking and the signatures" in refused.complaint
        assert "a higher --max-steps needs a new --output" in halo(*run, "--max-steps", "2").out
    assert (halo.directory / "r.samples.jsonl").read_bytes() == stored


def test_a_prompt_that_names_the_limit_is_refused(halo: CommandLine) -> None:
    (halo.directory / "mini.yaml").write_text(MINI.replace("Be brief.", "You have {{step_limit}} steps."))
    with serving(scripted({"[short]": [*["true"] * 4, SUBMIT]}), context=40_000) as server:
        run = (*RUN, "-m", server.url, "--limit", "1", "--agent-config", "mini.yaml")
        assert "--max-steps 8" not in halo(*run).out
        assert "its prompts name the step limit" in halo(*run, "--max-steps", "8").complaint
