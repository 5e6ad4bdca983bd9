"""A higher limit continues the episodes that it had ended, and gives what it gives from the start."""

from __future__ import annotations

import json
import os
import signal
import threading
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from e2e.agents.test_agent import MINI, RUN, SUBMIT, samples
from e2e.conftest import Answer, CommandLine
from support.episodes.agents import FIX, Turn, bash, is_probe, project, scripted, step_number, too_long
from support.servers.serving import Act, Body, Server, delta, serving, stream

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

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
        times = ("times", "latency", "timing", "duration_s", "cpu_s", "wall_s", "per_second", "same_as", "repeats")
        return {key: untimed(inner) for key, inner in value.items() if key not in (*times, "date")}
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


def within(context: int, *, cuts_reply: bool = False) -> Callable[[int, Body], Act]:
    """The rule of a server on which each step takes 20,000 tokens."""

    def act(number: int, body: Body) -> Act:
        if (tokens := 20_000 * step_number(body)) <= context:
            return scripted(SCRIPTS)(number, body)
        usage = {"prompt_tokens": context - 7, "completion_tokens": 7}
        cut = stream(delta(content="I will"), delta("length"), {"choices": [], "usage": usage})
        return cut if cuts_reply else too_long(tokens, context)

    return act


@pytest.mark.parametrize("cuts_reply", [False, True])
def test_a_longer_context_continues_a_run_as_if_it_had_had_it(halo: CommandLine, cuts_reply: bool) -> None:
    run = (*RUN, "--limit", "3", "-m")
    with serving(within(50_000, cuts_reply=cuts_reply), context=50_000) as server:
        assert "the same benchmark run continues such" in " ".join(halo(*run, server.url).out.split())
        server.asked.clear()
        assert (halo(*run, server.url).status, requests(server)) == (0, [])
    assert halo.json("r.json")["problems"]["late"]["limited"] == {"context_full": 1}

    with serving(within(200_000), context=200_000) as server:
        assert "(1 done, 2 to generate)" in halo(*run, server.url, "--dry-run").out
        assert halo(*run, server.url).status == 0
        continued = requests(server)
        assert halo(*run, server.url, "-o", "whole.json").status == 0
        assert continued == [body for body in requests(server) if step_number(json.loads(body)) >= 3]
    assert untimed(halo.json("r.json")) == untimed(halo.json("whole.json"))


def test_full_episodes_of_version_1_4_get_a_warning_at_a_longer_context(halo: CommandLine) -> None:
    run = (*RUN, "--limit", "2", "-m")
    with serving(within(50_000), context=50_000) as server:
        assert halo(*run, server.url).status == 0
    late = samples(halo)["late"]
    del late["episode"]["keeps_echo"], late["episode"]["context"]
    halo.write("r.samples.jsonl", late)
    with serving(within(200_000), context=200_000) as server:
        resumed = halo(*run, server.url)
    assert (resumed.status, samples(halo)["short"]["passed"]) == (0, True)
    assert "1 stored episode that filled a shorter one cannot continue" in resumed.err


def test_a_context_that_the_server_does_not_state_is_tried_again_on_request(halo: CommandLine) -> None:
    run = (*RUN, "--limit", "2", "-m")
    with serving(within(50_000)) as server:
        assert "--retry-refused" in halo(*run, server.url).out
    with serving(within(200_000)) as server:
        assert halo(*run, server.url, "--retry-refused").status == 0
    assert samples(halo)["late"]["passed"]


@pytest.mark.parametrize("higher", [9, 0])
def test_a_higher_cost_limit_continues_a_run(halo: CommandLine, higher: int) -> None:
    def run_at(cost: float, config: str = MINI) -> Answer:
        (halo.directory / "mini.yaml").write_text(config.replace("agent:", f"agent:\n  cost_limit: {cost}"))
        prices = ("--price-in", "10000", "--price-cached", "10000", "--price-out", "0")  # a dollar for each step
        return halo(*RUN, "-m", server.url, "--limit", "1", "--agent-config", "mini.yaml", *prices)

    with serving(scripted({"[short]": ["true", "true", FIX, SUBMIT]}), context=40_000) as server:
        assert run_at(2).status == 0
        assert samples(halo)["short"]["episode"]["ending"] == "cost_limit"
        assert "give --max-steps 8" in run_at(higher, MINI.replace("limit: 4", "limit: 8")).complaint
        assert [run_at(1).status, run_at(higher, MINI.replace("brief", "kind")).status, run_at(higher).status] == [
            2,
            2,
            0,
        ]
        assert len(requests(server)) == 4
    assert samples(halo)["short"]["passed"]
