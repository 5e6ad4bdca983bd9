"""A run with an agent: its settings, its plan, and continuing at a higher step limit."""

from __future__ import annotations

import threading
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import StoreError
from halo_forge.judge.hosts.capacity import PROGRAM_FOOTPRINT, SHELL_FOOTPRINT, EpisodeCapacity, EpisodeFootprint
from halo_forge.models.base import Capabilities
from halo_forge.runs.execute import execute
from halo_forge.runs.from_model import episodes
from halo_forge.runs.from_model.agent import agent_solver
from halo_forge.runs.from_model.solvers import choose_solver
from halo_forge.runs.resuming import step_limit
from halo_forge.solvers.base import AgentSettings
from halo_forge.solvers.program import installation
from halo_forge.solvers.program.definition import read_program
from halo_forge.store import GeneratedSample, RunFiles, Times
from halo_forge.store.lines import encode_generated
from halo_forge.store.record import RunRecord
from halo_forge.types import JSONObject, Prices, Sample
from halo_forge.types.episode import AgentFormat, Ending, Episode
from halo_forge.types.events import Progress
from halo_forge.types.plan import EpisodePlan
from support.runs.running import Events, FakeEngine, other_run, passes, plan, read_json, refusal, run, spec, write_lines

pytestmark = pytest.mark.usefixtures("folder")
OWN_LOOP = AgentSettings(AgentFormat.TOOLS, 100, "halo-forge 1")


def test_progress_counts_the_endings_of_earlier_rounds() -> None:
    events, rounds = Events(), [{"a": 1, "b": 1}, {"a": 2, "b": 1}]
    execute(spec(model=lambda messages: "Done.", samples=1, max_steps=1), events, threading.Event(), lambda *_: rounds)
    assert sum(count for _, count in events.of(Progress)[-1].endings) == 3


@pytest.mark.usefixtures("same_function")
def test_a_higher_step_limit_continues_the_episodes_that_reached_the_old_one() -> None:
    steps = []

    def agent(messages: list[dict[str, str]]) -> str:
        name, step = "a" if "Say ok, a." in messages[1]["content"] else "b", len(messages) // 2
        steps.append(f"{name}{step}")
        commands = ["true", "echo 'echo ok' >solution.sh"] if name == "a" else []
        return f"```bash\n{commands[step - 1]}\n```" if step <= len(commands) else "Done."

    settings: dict[str, Any] = {"model": agent, "samples": None}
    first, events = run(max_steps=1, **settings)
    assert (passes(first), sorted(steps)) == ({"a": (1, 0), "b": (1, 0)}, ["a1", "b1"])
    last = events.of(Progress)[-1]
    assert (last.steps, last.playing, last.endings) == (2, (), ((Ending.FINISHED, 1), (Ending.STEP_LIMIT, 1)))
    assert (events.plan.episodes, events.plan.max_steps, events.plan.is_agent) == (EpisodePlan(2), 1, True)
    assert events.plan.typical is not None

    assert (plan(max_steps=5, **settings).runs[0].judged, plan(max_steps=1, **settings).runs[0].episodes) == (1, None)
    assert refusal(run, agent=True, **settings) == other_run("sampling.agent.max_steps: 1 there, 100 now")

    steps.clear()
    second, events = run(max_steps=5, **settings)
    assert (passes(second), steps) == ({"a": (1, 1), "b": (1, 0)}, ["a2", "a3"])
    assert events.notes[0] == (
        "the step limit rises from 1 to 5: the episodes that reached it continue, and the others are kept"
    )
    assert events.of(Progress)[-1].endings == ((Ending.FINISHED, 2),)
    identity = read_json("r.run.json")
    assert (identity["sampling"]["agent"]["max_steps"], len(identity["earlier_times"])) == (5, 1)
    assert read_json("r.json.old-1")["samples"]["passed"] == 0
    assert (second.timing.generation_time or 0) > 0


@pytest.mark.usefixtures("same_function")
def test_a_reopened_episode_that_is_not_asked_for_is_no_part_of_the_times() -> None:
    settings: dict[str, Any] = {"model": lambda messages: "```bash\ntrue\n```", "samples": None}
    run(max_steps=1, **settings)
    part, events = run(max_steps=2, limit=1, **settings)
    assert part.timing.generation_time is None
    assert events.notes[1].endswith("; 1 more of this run is kept")

    whole, events = run(max_steps=2, **settings)
    assert whole.timing.generation_time is not None
    assert not any("more of this run" in note for note in events.notes)


def test_an_engine_limits_the_episodes_at_once_and_no_episode_is_deterministic(monkeypatch: pytest.MonkeyPatch) -> None:
    FakeEngine(text="Done.", capabilities=Capabilities(lanes=3, context=50_000)).install(monkeypatch)
    result, events = run(agent_format="text", max_steps=7, system_prompt="You have at most 7 steps.")
    assert (events.plan.episodes, events.plan.prompt_tokens) == (EpisodePlan(3), 4 * 7 * 50_000)
    assert (result.setting("model", "deterministic"), result.setting("prompt_names_step_limit")) == (False, True)


def settings_of(**settings: Any) -> tuple[AgentSettings | None, list[str]]:
    events = Events()
    return choose_solver(spec(**settings), events).agent, events.notes


def test_the_format_follows_the_model_unless_it_is_chosen() -> None:
    assert settings_of() == (None, [])
    assert settings_of(agent=True) == (OWN_LOOP, [])
    assert settings_of(agent=True, model=str)[0] == replace(OWN_LOOP, format=AgentFormat.TEXT)
    assert settings_of(agent_format="text", max_steps=3)[0] == replace(OWN_LOOP, format=AgentFormat.TEXT, max_steps=3)


def write_config(model: JSONObject | None = None, **agent: Any) -> None:
    templates = {"system_template": "Work.", "instance_template": "{{task}} COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT"}
    write_lines("c.yaml", [{"agent": templates | agent, "model": model or {}}])


def test_a_configuration_needs_a_step_limit_or_a_cost_limit_with_prices() -> None:
    write_config(cost_limit=2)
    message = "--agent-config c.yaml has no step limit, so an episode may never end; add --max-steps N"
    assert refusal(settings_of, agent_config="c.yaml") == message

    agent, notes = settings_of(agent_config="c.yaml", price_in=1, price_out=2, temperature=1)
    assert agent is not None
    assert (agent.max_steps, agent.max_cost, agent.prices, notes) == (None, 2, Prices(1, 2), [])
    unused = ["note: --agent-config: its cost limit of $2 has no effect, because the run has no prices for tokens"]
    assert settings_of(agent_config="c.yaml", max_steps=3, sampling="model")[1] == unused
    endless = "; an episode may never end, unless you add --max-steps N"
    assert settings_of(agent_config="c.yaml", price_in=0, price_out=0, model=str)[1] == [unused[0] + endless]
    assert settings_of(agent_config="c.yaml", price_in=1, price_out=2, model=str)[1] == [
        "note: --agent-config: its cost limit of $2 has no effect, because a function does not count its tokens"
        + endless
    ]
    assert settings_of(agent_config="c.yaml", price_in=1, price_out=2)[1] == [
        "note: --agent-config: it sets no temperature; add --sampling model to use the model's own, "
        "as mini-swe-agent does"
    ]
    other = "text" if agent.format is AgentFormat.TOOLS else "tools"
    assert refusal(settings_of, agent_config="c.yaml", agent_format=other) == (
        f"--agent-config c.yaml is for the format {agent.format}; leave --agent-format out"
    )


@pytest.mark.parametrize("price", ["price_cached", "price_cache_write"])
def test_a_price_for_the_cache_alone_makes_a_cost_limit_work(price: str) -> None:
    write_config(cost_limit=2)
    assert settings_of(agent_config="c.yaml", price_in=0, price_out=0, temperature=1, **{price: 1})[1] == []


@pytest.mark.parametrize(("max_steps", "told"), [(None, 3), (1, 1)])
def test_a_template_names_the_step_limit_that_applies(max_steps: int | None, told: int) -> None:
    write_config(step_limit=3, system_template="{{step_limit}} steps")
    solver = agent_solver(spec(agent_config="c.yaml", max_steps=max_steps), Events())
    assert solver is not None
    assert solver.config.first_messages("task", "/", None)[0] == f"{told} steps"


@pytest.mark.parametrize(("price", "cost"), [(0, None), (1, 8)])
def test_a_cost_limit_is_no_cost_if_tokens_are_free(
    monkeypatch: pytest.MonkeyPatch, price: int, cost: int | None
) -> None:
    FakeEngine().install(monkeypatch)
    write_config(cost_limit=2, action_regex="(.*)")
    assert plan(agent_config="c.yaml", price_in=price, price_out=price).runs[0].cost == cost


def test_no_format_is_advised_that_a_configuration_would_refuse() -> None:
    write_config(step_limit=3)
    message = refusal(plan, agent_config="c.yaml", model=str)
    assert message == "engine function has no tool calls; give a GGUF file or a server"


@pytest.mark.parametrize(("chosen", "used"), [(None, 0.25), (0.5, 0.5)])
def test_the_users_temperature_overrides_that_of_a_configuration(chosen: float | None, used: float) -> None:
    write_config({"model_kwargs": {"temperature": 0.25}}, step_limit=3)
    run_spec = spec(agent_config="c.yaml", temperature=chosen)
    assert choose_solver(run_spec, Events()).sampling(run_spec.sampling_settings()).temperature == used


@pytest.mark.parametrize(
    ("max_steps", "output", "hidden"), [(None, None, "results"), (3, "r.json", "r.json"), (3, "-", "results")]
)
def test_an_agent_program_is_identified_and_must_not_see_the_tests(
    monkeypatch: pytest.MonkeyPatch, max_steps: int | None, output: str | None, hidden: str
) -> None:
    program, calls = read_program("opencode"), []

    class Installed:
        version = "1.2"

    def find_installation(*arguments: object) -> Installed:
        calls.append(arguments)
        return Installed()

    monkeypatch.setattr(installation, "find_installation", find_installation)
    agent, _ = settings_of(agent_program="opencode", max_steps=max_steps, output=output)
    assert agent == AgentSettings(
        AgentFormat.TOOLS, max_steps or 100, program.digest, program=program.name, program_version="1.2"
    )
    settings_of(agent_program="opencode", prompts="humaneval", output=output)
    write_lines("set/problems.jsonl", [])
    settings_of(agent_program="opencode", prompts="set", output=output)
    secrets = (["p.jsonl", hidden], [hidden], ["set", "set/problems.jsonl", hidden])
    assert calls == [(program, paths) for paths in secrets]


@pytest.mark.parametrize(
    ("settings", "program", "lanes", "remaining", "expected"),
    [
        ({}, None, None, 100, EpisodePlan(32)),
        ({}, None, 8, 100, EpisodePlan(8)),
        ({}, None, 8, 3, EpisodePlan(3)),
        ({"concurrency": 40}, None, None, 100, EpisodePlan(40)),
        ({"concurrency": 41}, None, None, 100, EpisodePlan(40, why_fewer="fewer than 41, because memory is short")),
        ({"concurrency": 41, "cluster": "auto"}, None, None, 100, EpisodePlan(41, on_nodes=True)),
        ({"cluster": "@servers.txt"}, None, None, 100, EpisodePlan(32, others_only_judge=True)),
        ({"cluster": "auto"}, "x", None, 100, EpisodePlan(6, others_only_judge=True)),
        ({"concurrency": 11}, "x", None, 100, EpisodePlan(10, why_fewer="fewer than 11, because memory is short")),
    ],
)
def test_episodes_at_once_are_limited_by_the_user_the_engine_and_the_machine(
    monkeypatch: pytest.MonkeyPatch,
    settings: dict[str, Any],
    program: str | None,
    lanes: int | None,
    remaining: int,
    expected: EpisodePlan,
) -> None:
    def episode_capacity(workers: int, footprint: EpisodeFootprint) -> EpisodeCapacity:
        return EpisodeCapacity(
            {(3, SHELL_FOOTPRINT): 40, (3, PROGRAM_FOOTPRINT): 10}[workers, footprint], "memory is short"
        )

    monkeypatch.setattr(episodes, "episode_capacity", episode_capacity)
    agent = replace(OWN_LOOP, program=program)
    assert episodes.plan_episodes(spec(workers=3, **settings), agent, lanes, remaining) == expected


def test_each_replica_adds_episodes() -> None:
    assert episodes.plan_episodes(spec(cluster="auto"), OWN_LOOP, 2048, 500, replicas=8).at_once == 256


def limited(max_steps: object, **agent: object) -> RunRecord:
    return RunRecord.of({"sampling": {"seed": 1, "agent": {"max_steps": max_steps, **agent}}})


def test_only_an_explicit_higher_limit_continues_a_run() -> None:
    raising = [step_limit.raises_limit(limited(5), spec(max_steps=steps)) for steps in (None, 4, 5, 6)]
    assert raising == [False, False, False, True]
    assert not step_limit.raises_limit(limited(5), spec(max_steps=6, fresh=True))
    assert not any(step_limit.raises_limit(stored, spec(max_steps=6)) for stored in (RunRecord(), limited("5")))


def test_episodes_continue_only_if_that_equals_a_run_with_the_higher_limit() -> None:
    files = RunFiles.of(Path("r.json"))

    def reason(stored: RunRecord, requested: RunRecord) -> str:
        message = refusal(step_limit.check_continuable, files, stored, requested, kind=StoreError)
        start, end = (
            "r.json cannot continue at --max-steps 9: ",
            "; keep --max-steps 5, or start a new run with another --output",
        )
        assert (message[: len(start)], message[-len(end) :]) == (start, end)
        return message[len(start) : -len(end)]

    def store_episode(ending: Ending, *, keeps_echo: bool) -> None:
        episode = Episode(AgentFormat.TOOLS, "", "", ending=ending, keeps_echo=keeps_echo)
        files.generated.write_bytes(encode_generated(GeneratedSample(Sample("a", 0, "", episode=episode), Times())))

    assert reason(limited(5, program="x"), limited(9)) == "an agent program can't continue an episode"
    planned = "its prompts name the step limit, so the model has planned for that one"
    assert reason(replace(limited(5), prompt_names_step_limit=True), limited(9)) == planned
    assert reason(limited(5), replace(limited(9), prompt_names_step_limit=True)) == planned
    for ending, keeps_echo in ((Ending.FINISHED, False), (Ending.STEP_LIMIT, True)):
        store_episode(ending, keeps_echo=keeps_echo)
        step_limit.check_continuable(files, limited(5), limited(9))
    store_episode(Ending.STEP_LIMIT, keeps_echo=False)
    assert reason(limited(5), limited(9)) == (
        "an earlier version stored 1 episode without the thinking and the signatures that the server needs back"
    )
