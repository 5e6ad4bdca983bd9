"""`hf.Environment`, with real processes and a real sandbox. Most tests share one environment."""

from __future__ import annotations

import asyncio
import os
import pickle
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import psutil
import pytest

import halo_forge as hf
from e2e.agents.test_agent import MINI, SUBMIT
from halo_forge.judge.hosts.local import EPISODES_PER_HOST
from support.episodes.agents import FIX, project, scripted
from support.patience import LONG_S, SOON_S
from support.servers.serving import serving

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("sandbox")]

ADD = {"id": "add", "prompt": "Write add(a, b) [add].", "language": "python", "tests": "assert add(1, 2) == 3"}
PROBLEMS = [project("a", hidden=["check.py"]), ADD, project("broken", reference={"twice.py": "raise ValueError\n"})]
MAX_STEPS = 3


@pytest.fixture(scope="module")
def environment() -> Iterator[hf.Environment]:
    with hf.Environment(PROBLEMS, max_steps=MAX_STEPS, allow_in_process=True) as opened:
        yield opened


def until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + 3 * SOON_S
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.02)


def processes_of(factory: str) -> list[psutil.Process]:
    """The descendants of this process that were made by this function of halo-forge."""
    return [one for one in psutil.Process().children(recursive=True) if factory in " ".join(cmdline_of(one))]


def cmdline_of(process: psutil.Process) -> list[str]:
    try:
        return process.cmdline()
    except psutil.Error:
        return []


@pytest.mark.quick
def test_an_episode_is_played_and_judged(environment: hf.Environment) -> None:
    with environment.open("a") as episode:
        assert episode.prompt.startswith("Fix it [a].")
        assert episode.run("ls; exit 3") == "exit status 3\nnotes.txt\ntwice.py\n"
        assert episode.verdict().outcome == "no_code"
        episode.run(FIX)
        assert episode.verdict().passed
    with pytest.raises(hf.UserError, match="this episode is closed"):
        episode.run("true")


def test_prompts_observations_patches_and_verdicts_are_those_of_a_run(
    environment: hf.Environment, tmp_path: Path
) -> None:
    scripts = {
        "a": ["seq 9999; ulimit -n", "echo x >>notes.txt; echo >>twice.py", "true", FIX],  # the fix comes too late
        "add": ["echo 'def add(a, b): return a + b' >solution.py"],
    }
    with serving(scripted({f"[{name}]": commands for name, commands in scripts.items()})) as server:
        result = hf.run(server.url, PROBLEMS[:2], max_steps=MAX_STEPS, output=tmp_path / "r.json")
    assert environment.tools == server.asked[-1].body["tools"]
    assert {record["problem_id"]: record["passed"] for record in result.records()} == {"a": False, "add": True}
    for record in result.records():
        name, said = record["problem_id"], record["messages"]
        with environment.open(name) as episode:
            assert {"prompt": said[:2], "problem_id": name} in environment.rows()
            assert episode.messages == said[:2]
            observations = [episode.run(command) for command in scripts[name]]
            assert observations[:MAX_STEPS] == [one["content"] for one in said if one["role"] == "tool"]
            assert episode.done == (record["ending"] == "step_limit")
            verdict = episode.verdict()
            assert (episode.patch(), verdict.outcome) == (record["text"], record["outcome"])
            assert verdict.detail == record["detail"]


def test_a_configuration_of_mini_swe_agent_decides_how_an_episode_ends(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "mini.yaml").write_text(MINI)
    with hf.Environment(PROBLEMS[:1], agent_config=tmp_path / "mini.yaml") as own, own.open("a") as episode:
        assert episode.prompt.endswith("in /testbed")
        assert episode.run(f"{FIX}; echo $GREETING $PWD") == "<0>hello /testbed\n"
        assert not episode.verdict().passed  # nothing is submitted yet
        episode.run(SUBMIT)
        assert episode.done
        assert episode.verdict().passed
    assert caplog.text.count("training can learn to forge a pass") == 1


def test_many_episodes_are_spread_over_processes_and_survive_no_loss_as_a_reward(environment: hf.Environment) -> None:
    async def play() -> None:
        episodes = await asyncio.gather(*(environment.aopen("a") for _ in range(EPISODES_PER_HOST)))
        async with await environment.aopen("a") as last:
            told = await asyncio.gather(last.arun("sleep 0.2; echo 1 >/tmp/n"), last.arun(f"{FIX}; cat /tmp/n"))
            assert told[1] == "exit status 0\n1\n"
            assert (await last.averdict()).passed
            (host,) = processes_of("open_host")
            host.kill()
            for failing in (last.averdict, last.apatch):
                with pytest.raises(hf.JudgeError, match="has ended"):
                    await failing()
        async with await environment.aopen("a") as another:
            assert await another.arun("true") == "exit status 0\n"
        assert await episodes[0].apatch() == ""
        await asyncio.gather(*(episode.aclose() for episode in episodes))

    asyncio.run(play())


def test_closing_an_episode_kills_its_command(environment: hf.Environment) -> None:
    async def play() -> None:
        episode = await environment.aopen("add")
        running = asyncio.ensure_future(episode.arun("exec sleep 86397"))
        await asyncio.to_thread(until, lambda: any(cmdline_of(one)[0:1] == ["sleep"] for one in processes_of("86397")))
        await episode.aclose()
        with pytest.raises(hf.JudgeError, match="the episode is closed"):
            await running

    asyncio.run(play())
    assert processes_of("86397") == []


def test_a_cancelled_command_ends_and_its_episode_continues(environment: hf.Environment) -> None:
    async def play() -> None:
        episodes = await asyncio.gather(*(environment.aopen("a") for _ in range(EPISODES_PER_HOST + 1)))
        for episode in (episodes[0], episodes[-1]):  # one of them is in a process of its own
            running = asyncio.ensure_future(episode.arun("exec sleep 86398"))
            await asyncio.to_thread(until, lambda: ["sleep", "86398"] in map(cmdline_of, processes_of("86398")))
            running.cancel()
            await asyncio.to_thread(until, lambda: not processes_of("86398"))
            assert await episode.arun(FIX) == "exit status 0\n"
            assert (await episode.averdict()).passed
        await asyncio.gather(*(episode.aclose() for episode in episodes))

    asyncio.run(play())


def test_commands_that_only_wait_hold_up_no_other_episode() -> None:
    async def play(own: hf.Environment) -> None:
        last, *others = await asyncio.gather(*(own.aopen("add") for _ in range(EPISODES_PER_HOST + 2)))
        waiting = [asyncio.ensure_future(episode.arun("exec sleep 86399")) for episode in others]

        def sleepers() -> int:
            return [*map(cmdline_of, processes_of("86399"))].count(["sleep", "86399"])

        await asyncio.to_thread(until, lambda: sleepers() == len(others))  # although there are two turns
        assert await last.arun("true") == "exit status 0\n"
        assert not any(running.done() for running in waiting)

    with hf.Environment([ADD], workers=1) as own:
        asyncio.run(play(own))


def test_a_reference_that_fails_gives_an_error_and_no_reward(environment: hf.Environment) -> None:
    with pytest.raises(hf.JudgeError, match="own reference fails here"):
        environment.open("broken")


def test_a_rollout_for_trl_has_one_tool_and_no_reward_after_a_failure(environment: hf.Environment) -> None:
    rollouts: list[Any] = [environment.for_trl() for _ in range(3)]
    assert [name for name in dir(rollouts[0]) if not name.startswith("_")] == ["bash", "get_reward", "reset"]

    async def batch(names: list[str], commands: list[str]) -> list[float | None]:
        for rollout, name in zip(rollouts, names, strict=True):
            rollout.reset(prompt=[], problem_id=name)
        await asyncio.gather(*(rollout.bash(command) for rollout, command in zip(rollouts, commands, strict=True)))
        return [await rollout.get_reward() for rollout in rollouts]

    async def train() -> None:
        assert await batch(["a", "a", "broken"], [FIX, "true", FIX]) == [1.0, 0.0, None]
        # In an asynchronous trainer, a rollout continues after another one has got its reward.
        for rollout in rollouts[:2]:
            rollout.reset(problem_id="a")
        assert await rollouts[0].get_reward() == 0.0
        await rollouts[1].bash(FIX)
        assert await rollouts[1].get_reward() == 1.0

    asyncio.run(train())


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_fork_and_a_pickled_copy_have_their_own_processes(environment: hf.Environment) -> None:
    def solves(own: hf.Environment) -> bool:
        with own, own.open("a") as episode:
            episode.run(FIX)
            return episode.verdict().passed

    with environment.open("a") as of_parent:
        if (child := os.fork()) == 0:
            status = 1
            try:
                of_parent.close()
                status = 0 if solves(environment) else 1
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        assert solves(pickle.loads(pickle.dumps(environment)))
        assert of_parent.run("true") == "exit status 0\n"


_LEAVES_EPISODES = f"""
import sys, halo_forge as hf
environment = hf.Environment([{ADD}])
episodes = [environment.open("add") for _ in range({EPISODES_PER_HOST + 2})]
del episodes[0]
print(flush=True)
episodes[-1].run("sleep 100")
"""


@pytest.mark.parametrize("victims", ["caller", "caller and environment"])
def test_episodes_that_nobody_closes_are_removed_also_after_sigkill(tmp_path: Path, victims: str) -> None:
    command, env = [sys.executable, "-c", _LEAVES_EPISODES], {**os.environ, "TMPDIR": str(tmp_path)}
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE) as caller:
        try:
            assert caller.stdout is not None
            assert caller.stdout.readline()
            until(lambda: len(list(tmp_path.glob("*/tree"))) == EPISODES_PER_HOST + 1)
            started = psutil.Process(caller.pid).children(recursive=True)
            if victims != "caller":
                for process in started:
                    if "halo_forge._util.processes.remote" in cmdline_of(process):
                        process.kill()
        finally:
            caller.send_signal(signal.SIGKILL)
        caller.wait(LONG_S)
    until(lambda: not any(tmp_path.iterdir()) and not any(map(cmdline_of, started)))


@pytest.mark.parametrize(
    ("problems", "settings", "words"),
    [
        ([ADD], {"max_step": 3}, "did you mean 'max_steps'"),
        ([ADD], {"temperature": 1}, "has no setting 'temperature'"),
        ([ADD], {"max_steps": 0}, "^max_steps=0 is out of range"),
        ([ADD], {"only": ["add"]}, r"^only=\['add'\]: give the path of a file with one id on each line"),
        ([ADD], {"python": "nowhere"}, '^python="nowhere": there is no Python'),
        ([ADD], {"allow_in_process": "false"}, "give True or False"),
        ([{**ADD, "in_process": True}], {}, "pass allow_in_process=True"),
    ],
)
def test_a_mistake_is_a_user_error(problems: list[Any], settings: dict[str, Any], words: str) -> None:
    with pytest.raises(hf.UserError, match=words):
        hf.Environment(problems, **settings)


def test_a_wrong_id_or_command_is_a_user_error(environment: hf.Environment) -> None:
    with pytest.raises(hf.UserError, match="has no problem 'b'"):
        environment.open("b")
    with environment.open("add") as episode, pytest.raises(hf.UserError, match="has to be a string"):
        episode.run(["ls"])  # type: ignore[arg-type]


@pytest.mark.engines("trl")
@pytest.mark.filterwarnings("ignore:You are using .environment_factory", "ignore::FutureWarning")
def test_trl_plays_episodes_that_pass_and_fail_with_the_tool_of_a_run() -> None:
    from transformers.utils import get_json_schema

    from support.episodes import tiny_agent

    with hf.Environment(tiny_agent.PROBLEMS, allow_in_process=True) as own:
        rollout: Any = own.for_trl()
        assert [get_json_schema(rollout.bash)] == own.tools
        rewards = tiny_agent.trained_rewards(own, *tiny_agent.taught_model(own), seed=1, steps=2)
    assert 0 < sum(rewards) < len(rewards) == 2
