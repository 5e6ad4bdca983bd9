"""``--dry-run``, and the plan that a real run prints."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from e2e.conftest import Answer, CommandLine
from support.episodes.agents import project
from support.problems.instances import Shapes
from support.servers.loopback_hub import Trouble, hub_with
from support.servers.serving import serving

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

PROBLEMS = [
    {"id": f"p{n}", "prompt": f"Print {n}.", "language": "python", "expected_output": f"{n}\n"} for n in range(8)
]
RUN = ("benchmark", "run", "-p", "set.jsonl", "-o", "out/r.json", "--no-hardware-metrics")
SCRIPTED = (*RUN, "-m", "scripted:a.jsonl")
PRICES = ("--price-in", "2", "--price-out", "10")


@pytest.fixture
def ready(halo: CommandLine) -> CommandLine:
    """Eight problems, and two scripts that solve the first three."""
    halo.write("set.jsonl", *PROBLEMS)
    for name in ("a", "b"):
        halo.write(f"{name}.jsonl", *({"problem_id": f"p{n}", "text": f"print({min(n, 2)})"} for n in range(8)))
    return halo


def files(halo: CommandLine) -> dict[Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in halo.directory.rglob("*")}


def dry(halo: CommandLine, *words: str, env: dict[str, str] | None = None) -> tuple[Any, Answer]:
    """The plan as JSON. The dry run must leave the directory as it was."""
    before = files(halo)
    answer = halo(*words, "--dry-run", "--json", env=env)
    assert answer.status == 0, answer.err
    assert files(halo) == before
    return json.loads(answer.out), answer


@pytest.mark.quick
def test_a_server_is_described_and_gets_no_request_for_text(ready: CommandLine) -> None:
    with serving(context=4096) as server:
        plan, answer = dry(ready, *RUN, "-m", server.url, "-n", "5", "--max-tokens", "100", *PRICES)
        _, unlisted = dry(ready, *RUN, "-m", f"{server.url}#tinny")
    assert server.asked == []
    (run,) = plan["runs"]
    assert (run["problems"], run["samples"], run["generated"], run["completion_tokens"]) == (8, 40, 0, 4000)
    assert plan["cost"] == pytest.approx((2 * run["prompt_tokens"] + 10 * 4000) / 1e6)
    assert "context: 4,096 tokens" in answer.err
    assert "does not list 'tinny'" in unlisted.err


def test_it_counts_what_is_stored_and_refuses_what_the_run_would_refuse(ready: CommandLine) -> None:
    real = ready(*SCRIPTED, "-n", "2", "--max-tokens", "512", "--verbose")
    assert "plan: 8 problems, 16 samples; tokens: at most 8,192 out" in real.err
    with (ready.directory / "out/r.samples.jsonl").open("a") as samples:
        samples.write('{"problem_id": "p0", "ind')  # a real run would repair this

    def counts(*options: str) -> tuple[int, int, int]:
        (run,) = dry(ready, *SCRIPTED, "-n", "3", "--max-tokens", "512", *options)[0]["runs"]
        return run["generated"], run["judged"], run["completion_tokens"] // 512

    assert counts() == (16, 16, 8)
    assert counts("--fresh") == (0, 0, 24)
    assert counts("--rejudge") == (16, 0, 8)
    assert counts("--tries", "2") == (16, 16, 8 + 8 + 2 * 5)  # the six samples that passed get no second try
    for mistake in (("--temperature", "0.1"), ("--html", "set.jsonl"), ("--verifier", "gcc"), ("--agent",)):
        assert ready(*SCRIPTED, *mistake, "--dry-run").complaint == ready(*SCRIPTED, *mistake).complaint


def test_both_runs_warn_of_long_references_and_prompts(halo: CommandLine) -> None:
    reference = "x = 1\n" * 398 + "print(1 - 1)"
    halo.write("set.jsonl", PROBLEMS[0] | {"solution": reference}, PROBLEMS[1] | {"prompt": "Why? " * 900})
    with serving(context=1000) as server:
        command = (*RUN, "-m", server.url, "-n", "1", "--max-tokens", "512")
        for answer in (dry(halo, *command)[1], halo(*command)):
            assert "references longer than the token limit: about 1 of 1 ('p0' has about 800" in answer.err
            assert "--max-tokens 2048" in answer.err
            assert "prompts longer than the context of 1,000 tokens: about 1 of 2 ('p1'" in answer.err


def test_an_agents_tokens_follow_from_steps_and_context(halo: CommandLine) -> None:
    halo.write("set.jsonl", project("a"), project("b"))
    for context, prompt_tokens in ((40_000, 2 * 10 * 40_000), (None, None)):
        with serving(context=context) as server:
            plan, _ = dry(halo, *RUN, "-m", server.url, "--max-steps", "10", "--max-tokens", "4096", *PRICES)
        assert (plan["prompt_tokens"], plan["completion_tokens"]) == (prompt_tokens, 2 * 10 * 4096)
        assert (plan["cost"] is None) == (context is None)
        typical = plan["runs"][0]["typical"]
        assert typical["completion_tokens"] == 2 * 6 * 680
        assert 2 * 15 * 1500 < typical["prompt_tokens"] < 52_000  # each of 6 steps sends the steps before it
        assert server.asked == []


def test_models_and_environments_are_named_and_not_fetched(
    halo: CommandLine, tmp_path_factory: pytest.TempPathFactory
) -> None:
    top = tmp_path_factory.mktemp("caches")
    shapes = Shapes.make(top / "clones")
    halo.write("set.jsonl", shapes.record(environment="dependencies: [python=3.9.20, iniconfig=2.0.0]"))
    plan, _ = dry(halo, *RUN, "-m", "smollm2-135m", env={"XDG_CACHE_HOME": str(top / "cache")})
    (run,) = plan["runs"]
    model, clone, environment, instance = run["downloads"]
    assert (model["size_bytes"], clone["size_bytes"], run["engine"]["context"]) == (98_362_432, None, None)
    assert environment["what"].startswith("1 environment for 1 instance")
    assert instance["what"].startswith("1 instance to install and check")
    assert not [path for name in ("*.gguf", "clone-*", "environment-*") for path in top.rglob(name)]


def test_episodes_need_their_downloads_here_even_if_servers_judge(
    halo: CommandLine, tmp_path_factory: pytest.TempPathFactory
) -> None:
    top = tmp_path_factory.mktemp("caches")
    halo.write("set.jsonl", Shapes.make(top / "clones").record(environment="dependencies: [python=3.9.20]"))
    with serving() as server:
        command, env = (*RUN, "-m", server.url, "--cluster", server.url), {"XDG_CACHE_HOME": str(top / "cache")}
        assert dry(halo, *command, env=env)[0]["runs"][0]["downloads"]
        assert not dry(halo, *command, "--no-agent", env=env)[0]["runs"][0]["downloads"]


def test_it_says_why_problems_are_left_out(ready: CommandLine, tmp_path_factory: pytest.TempPathFactory) -> None:
    shapes = Shapes.make(tmp_path_factory.mktemp("clones"))
    pins = "dependencies: [python=3.9.20]"
    ready.write("set.jsonl", shapes.record(environment=pins), shapes.record(2, environment=pins, base_commit="0" * 40))
    env = {"HALO_FORGE_REPOS": str(shapes.clones), "XDG_CACHE_HOME": str(tmp_path_factory.mktemp("cache"))}
    (run,) = dry(ready, *RUN, "-m", "smollm2-135m", env=env)[0]["runs"]
    assert run["problems"] == 1
    assert "cannot be judged, and are left out: 1 of 2" in run["warnings"][0]
    assert "0000000" in run["warnings"][0]


@pytest.mark.engines("torch")
def test_a_hubs_model_is_only_measured(ready: CommandLine, tmp_path_factory: pytest.TempPathFactory) -> None:
    trouble, cache = Trouble(), tmp_path_factory.mktemp("hub")
    model = {"org/tiny/config.json": b"{}", "org/tiny/model.safetensors": b"\0" * 5000, "org/tiny/x.onnx": b"\0" * 99}
    with hub_with(model, trouble=trouble) as address:
        env = {"HF_ENDPOINT": address, "HF_HUB_CACHE": str(cache), "HF_HUB_OFFLINE": "0"}
        plan, _ = dry(ready, *RUN, "-m", "org/tiny", env=env)
    assert plan["runs"][0]["downloads"][0]["size_bytes"] == 5002
    assert trouble.sent == []


def test_a_decision_and_a_suite_have_one_plan_for_all_their_runs(ready: CommandLine) -> None:
    (ready.directory / "s.toml").write_text(
        'samples = 2\nmodels = ["scripted:a.jsonl", "scripted:b.jsonl"]\nbenchmarks = ["set.jsonl"]\n'
    )
    decide = ("decide", "-m", "scripted:a.jsonl", "-m", "scripted:b.jsonl", "-p", "set.jsonl", "--max-samples", "2")
    differences = []
    for command in (("benchmark", "suite", "s.toml"), ("benchmark", *decide)):
        plan, _ = dry(ready, *command)
        assert [run["samples"] for run in plan["runs"]] == [16, 16]
        differences.append(plan["precision"][0]["smallest_difference"])
        said = ready(*command, "--verbose").err
        assert said.count("; tokens: ") == said.count("plan: 2 runs, 32 samples; tokens: at most 1,179,648 out") == 1
        assert dry(ready, *command)[0]["completion_tokens"] == 0
    assert differences[0] < differences[1]  # the looks share the 5%


def test_python_returns_the_plan(ready: CommandLine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(ready.directory)
    ready.write("samples.jsonl", {"task_id": "p0", "solution": "print(0)"})
    before = files(ready)
    plan = hf.run(lambda messages: pytest.fail("the model was asked"), PROBLEMS, samples=2, dry_run=True)
    assert (plan.runs[0].samples, plan.completion_tokens) == (16, None)
    assert "16 samples" in repr(plan)
    assert hf.score("samples.jsonl", PROBLEMS, dry_run=True).runs[0].samples == 1
    assert len(hf.decide("scripted:a.jsonl", "scripted:b.jsonl", PROBLEMS, dry_run=True).runs) == 2
    assert isinstance(hf.suite({"models": ["scripted:a.jsonl"], "benchmarks": ["set.jsonl"]}, dry_run=True), hf.DryRun)
    assert files(ready) == before


@pytest.mark.engines("trl")
@pytest.mark.parametrize("option", [("--tries", "2"), ("--agent-format", "text")], ids=["tries", "agent"])
def test_a_teacher_is_planned_with_the_context_of_its_run(
    halo: CommandLine, model_path: Path, option: tuple[str, str]
) -> None:
    halo.write("set.jsonl", *PROBLEMS)
    shared = ("-m", str(model_path), "-p", "set.jsonl", "--max-tokens", "64", *option)
    teacher = ("--teacher", str(model_path), "--dev-share", "0", "--test-share", "0")
    training, _ = dry(halo, "benchmark", "full", *shared, *teacher)
    alone, _ = dry(halo, "benchmark", "run", *shared)
    assert training["runs"][0]["engine"]["context"] == alone["runs"][0]["engine"]["context"]


@pytest.mark.engines("trl")
def test_a_training_lists_its_phases(halo: CommandLine, tmp_path_factory: pytest.TempPathFactory) -> None:
    env = {"XDG_CACHE_HOME": str(tmp_path_factory.mktemp("cache"))}
    with serving() as server:
        teacher = ("--teacher", server.url, "--teacher-option", "price-in=0", "--teacher-option", "price-out=10")
        plan, _ = dry(
            halo,
            "benchmark",
            "full",
            "-m",
            "smollm2-135m",
            "--control",
            "sham",
            "--engine",
            "transformers",
            *teacher,
            env=env,
        )
    assert server.asked == []
    baseline, dev, taught, *others = plan["runs"]
    sampled = ["baseline: dev", "baseline: greedy", "cycle 1: dev", "cycle 2: samples", "cycle 2: dev", "final"]
    assert [run["title"] for run in (dev, *others)] == [*sampled, "final: greedy", "sham", "sham: greedy"]
    assert sum(run["samples"] for run in plan["runs"]) <= 1200
    assert (baseline["samples"], baseline["downloads"][0]["what"]) == (16 * 4, "model smollm2-135m")
    assert plan["cost"] == pytest.approx(taught["samples"] * 36_864 * 10 / 1e6)
    assert not any("--max-tokens" in warning for run in plan["runs"] for warning in run["warnings"])
