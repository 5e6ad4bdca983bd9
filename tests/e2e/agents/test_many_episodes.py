"""Many episodes of a run at once, under the usual limit of open files."""

from __future__ import annotations

import threading
from dataclasses import replace

import pytest

from e2e.agents.test_agent_program import prepare
from e2e.conftest import HALO_FORGE, Answer, CommandLine
from halo_forge.judge.hosts.capacity import PROGRAM_FOOTPRINT, SHELL_FOOTPRINT
from halo_forge.sandbox.cgroups import free_memory
from halo_forge.sandbox.environment import MEBIBYTE
from support.episodes.agents import FIX, bash, said, scripted
from support.servers.serving import Act, Body, serving

pytestmark = pytest.mark.extended

RUN = "benchmark run -p problems.jsonl -o r.json --no-hardware-metrics --agent"


def play_together(halo: CommandLine, count: int, limits: str, options: str, together: int | None = None) -> Answer:
    """Play `count` episodes. None gets its first reply until `together` of them wait for it, by default all."""
    prepare(halo, [str(number) for number in range(count)])
    waiting: list[Body] = []
    all_wait = threading.Event()

    def first(body: Body) -> Act:
        waiting.append(body)
        if len(waiting) == (together or count):
            all_wait.set()
        return replace(said("", bash(f"{FIX}; ulimit -Sn")), until=all_wait)

    with serving(scripted({"Fix it": [first]}), context=40_000) as server:
        answer = halo.shell(f"{limits}; {HALO_FORGE} {RUN} -m {server.url} {options}")
    assert (answer.status, halo.json("r.json")["passed"]) == (0, count), answer.err
    seen = {line["episode"]["steps"][0]["calls"][0]["output"].split()[-1] for line in halo.lines("r.samples.jsonl")}
    assert seen == {"256"}  # the commands' own limit
    return answer


@pytest.mark.nightly
def test_the_soft_limit_is_raised_and_a_small_hard_limit_means_fewer_episodes(halo: CommandLine) -> None:
    answer = play_together(halo, 11, "ulimit -Sn 40; ulimit -Hn 260", "--concurrency 11 --workers 1", together=10)
    assert "plan: up to 10 episodes at once, on this machine; fewer than 11, because the limit of open" in answer.err


@pytest.mark.nightly
@pytest.mark.parametrize("sandbox", ["strict", "confined"])
@pytest.mark.parametrize(("count", "options"), [(256, ""), (96, "--agent-program coder.toml --workers 48")])
def test_all_episodes_at_once_get_their_verdicts(halo: CommandLine, sandbox: str, count: int, options: str) -> None:
    needed_mb = 1024 + count * (PROGRAM_FOOTPRINT if options else SHELL_FOOTPRINT).memory_mb
    if free_memory() < needed_mb * MEBIBYTE:  # fewer episodes would start, and wait for the others forever
        pytest.skip(f"needs {needed_mb:,} MB of free memory")
    answer = play_together(halo, count, "ulimit -Sn 1024", f"--concurrency {count} --sandbox {sandbox} {options}")
    assert f"up to {count} episodes at once" in answer.err
