"""How many episodes fit on a machine, and what the plan says about that."""

from __future__ import annotations

import resource
from pathlib import Path
from typing import Any

import pytest

from halo_forge.judge.hosts import capacity
from halo_forge.report.content.plan_text import format_episodes
from halo_forge.runs.from_model.episodes import plan_episodes
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.base import AgentSettings
from halo_forge.types.episode import AgentFormat

GB = 1024**3
SHARD = "the cluster only judges, so use --shard to spread the episodes over machines"


@pytest.mark.parametrize(
    ("files", "memory", "program", "settings", "said"),
    [
        (4096, 8 * GB, None, {}, "32 episodes at once, on this machine"),
        (4096, 8 * GB, None, {"concurrency": 256}, "256 episodes at once, on this machine"),
        (4096, 8 * GB, "pi", {}, "4 episodes at once, on this machine"),
        (1024, 8 * GB, None, {"concurrency": 256}, "83 episodes at once, on this machine; fewer than 256, because the "
         "limit of open files is 1,024; raise it (ulimit -Hn)"),
        (1024, 64 * GB, "pi", {"workers": 48}, "16 episodes at once, on this machine; fewer than 96, because the limit "
         "of open files is 1,024; raise it (ulimit -Hn)"),
        (4096, 0, None, {}, "1 episode at once, on this machine; fewer than 32, because only 0 MB of memory are free"),
        (1024, 0, None, {"cluster": "auto"}, "32 episodes at once, on the nodes of the Ray cluster"),
        (4096, 8 * GB, "pi", {"cluster": "auto"}, f"4 episodes at once, on this machine; {SHARD}"),
        (4096, 8 * GB, None, {"cluster": "http://a:1"}, f"32 episodes at once, on this machine; {SHARD}"),
    ],
)  # fmt: skip
def test_the_plan_says_how_many_episodes_run_at_once_and_where(
    monkeypatch: pytest.MonkeyPatch, files: int, memory: int, program: str | None, settings: dict[str, Any], said: str
) -> None:
    monkeypatch.setattr(resource, "getrlimit", lambda which: (256, files))
    monkeypatch.setattr(capacity, "free_memory", lambda: memory)
    spec = RunSpec(prompts="p", model="m", **{"workers": 2, **settings})
    plan = plan_episodes(spec, AgentSettings(AgentFormat.TOOLS, 9, "", program=program), 1024, 500)
    assert format_episodes(plan) == f"up to {said}"


def test_the_memory_limit_of_a_container_counts_without_its_page_cache(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for name, text in {"memory.max": "9000\n", "memory.current": "8000\n", "memory.stat": "anon 1\nfile 500\n"}.items():
        (tmp_path / name).write_text(text)
    monkeypatch.setattr("halo_forge.sandbox.cgroups.own_cgroups", lambda controller: [tmp_path / "missing", tmp_path])
    assert capacity.free_memory() == 1500
    (tmp_path / "memory.max").write_text("max\n")
    assert capacity.free_memory() > 9000
