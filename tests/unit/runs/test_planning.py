"""The figures of a run's plan, worked out by hand, and the dry run that reports them."""

from __future__ import annotations

import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import ModelError
from halo_forge.runs import dry_run
from halo_forge.runs.estimates.episode_estimates import with_typical_usage
from halo_forge.runs.estimates.planning import Workload, estimated_tokens, suitable_max_tokens
from halo_forge.runs.estimates.precision import half_width, smallest_difference
from halo_forge.solvers.base import AgentSettings
from halo_forge.solvers.prompts import chat_messages
from halo_forge.store import RunFiles
from halo_forge.store.resume import StoredProgress, requeue_judged
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Feedback, Language, Prices, Problem, SampleKeys, SamplingOverrides
from halo_forge.types.episode import AgentFormat
from halo_forge.types.plan import Download, DryRun, EnginePlan, Precision, RunPlan, Typical
from support.runs.running import (
    NO_CODE,
    RIGHT,
    change_problems,
    files_in,
    other_run,
    plan,
    read_lines,
    refusal,
    run,
    spec,
    write_answers,
    write_lines,
)

A, B = (Problem(name, "Do it.", Language.BASH, prompt_tokens=tokens) for name, tokens in (("a", 100), ("b", 200)))
AGENT = AgentSettings(AgentFormat.TOOLS, 3, "prompts")
STORED = StoredProgress(SampleKeys([("a", 0), ("a", 7), ("other", 0)]), SampleKeys([("a", 1), ("b", 0)]))


def workload(*problems: Problem, solver: AgentSettings | None = None, **settings: Any) -> Workload:
    run_spec = spec(**{"samples": 3, "max_tokens": 50} | settings)
    return Workload(run_spec, run_spec.sampling_settings(), problems or (A, B), solver)


def plan_of(work: Workload, context: int | None = None, stored: StoredProgress | None = None) -> RunPlan:
    return work.plan("title", Path("nowhere/r.json"), EnginePlan("e", None, context), stored or StoredProgress())


def bounds(planned: RunPlan) -> tuple[int | None, int | None, int | None]:
    return planned.prompt_tokens, planned.completion_tokens, planned.disk_bytes


def test_only_the_missing_samples_are_planned() -> None:
    """One sample of a is missing, and two of b. Each takes 2,000 bytes on disk, and 10 for each token."""
    planned = plan_of(workload(price_in=1000, price_out=2000), stored=STORED)
    expected = RunPlan("title", "nowhere/r.json", EnginePlan("e"), 2, 6, 3, 1, 500, 150, 0.8, 3 * 2500)
    assert planned == replace(expected, prices=Prices(1000, 2000), likely_cost=(0.65, 0.8))


def test_each_later_try_has_the_answers_and_the_feedback_before_it_in_its_prompt() -> None:
    planned, one_try = plan_of(workload(A, samples=2, tries=3)), 50 + 4500 // 3
    assert (planned.tries, bounds(planned)) == (3, (2 * (3 * 100 + (1 + 2) * one_try), 6 * 50, 6 * 2500))


def test_a_prompt_is_estimated_from_its_bytes_and_a_problems_own_limit_counts() -> None:
    own = replace(A, prompt_tokens=None, sampling=SamplingOverrides(max_tokens=7))
    work = workload(own, samples=1, system_prompt="123456")
    user = chat_messages(own, work.sampling)[-1]["content"]
    assert bounds(plan_of(work)) == (30 + 2 + estimated_tokens(user), 7, 2070)
    assert [estimated_tokens(text) for text in ("", "abc", "abcd", "ää", "\ud800")] == [0, 1, 2, 2, 1]


def test_the_system_prompt_adds_to_a_long_context_prompt() -> None:
    assert plan_of(workload(A, samples=1, system_prompt="x" * 60)).prompt_tokens == 100 + 20


@pytest.mark.parametrize(
    ("settings", "counts"), [({}, True), ({"solver": AGENT}, True), ({"prompt_style": "completion"}, False)]
)
def test_a_system_prompt_counts_only_where_it_is_sent(settings: dict[str, Any], counts: bool) -> None:
    work = workload(replace(A, prompt_tokens=None), system_prompt="x" * 6000, **settings)
    assert len(plan_of(work, 1000).warnings) == counts


def test_a_function_has_no_token_limit() -> None:
    work = workload(replace(A, solution="x" * 9000), model=str, max_tokens=None, samples=1)
    assert (bounds(plan_of(work)), plan_of(work).warnings) == ((None, None, None), ())
    assert bounds(plan_of(work, stored=STORED)) == (0, 0, 0)
    assert bounds(plan_of(replace(work, agent=AGENT), 1000)) == (None, None, None)


def test_each_step_of_an_episode_may_fill_the_context() -> None:
    work = workload(solver=AGENT)
    planned = plan_of(work, 1000, STORED)  # three episodes are left, with three steps each
    assert (bounds(planned), planned.is_agent, planned.max_steps) == ((9 * 1000, 9 * 50, 3 * 12_000), True, 3)
    assert plan_of(work, 40, STORED).completion_tokens == 9 * 40
    assert bounds(plan_of(work, None, STORED)) == (None, 9 * 50, None)
    assert bounds(plan_of(workload(solver=replace(AGENT, max_steps=None)), 1000)) == (None, None, None)
    assert bounds(plan_of(workload(solver=AGENT, samples=1), None, STORED)) == (0, 0, 0)


@pytest.mark.parametrize(("cache_write", "price"), [(None, 2), (1, 2), (4, 4)])
def test_the_cost_assumes_the_higher_price_of_a_prompt(cache_write: float | None, price: float) -> None:
    planned = plan_of(workload(price_in=2, price_out=0, price_cache_write=cache_write), 1000, STORED)
    assert planned.prompt_tokens
    assert planned.cost == pytest.approx(planned.prompt_tokens * price / 1e6)


@pytest.mark.parametrize(("max_cost", "context", "cost"), [(0.5, 1000, 1.5), (9, 1000, 9.9), (9, None, 27)])
def test_the_cost_is_the_lower_of_the_tokens_and_the_cost_limits(max_cost: float, context: int, cost: float) -> None:
    work = workload(solver=replace(AGENT, max_cost=max_cost), price_in=1000, price_out=2000)
    assert plan_of(work, context, STORED).cost == pytest.approx(cost)


def test_a_cost_limit_does_not_bound_the_cost_of_a_function() -> None:
    run_spec = spec(model=str, price_in=1, price_out=2)
    assert plan_of(Workload(run_spec, run_spec.sampling_settings(), [A], replace(AGENT, max_cost=1))).cost is None


def test_a_cost_limit_is_not_planned_as_the_cost_of_free_tokens() -> None:
    assert plan_of(workload(solver=replace(AGENT, max_cost=3), price_in=0, price_out=0)).cost is None


def test_typical_episodes_grow_by_1500_tokens_a_step() -> None:
    work = workload(A, solver=AGENT, max_tokens=300, price_in=1000, price_out=2000)
    first = 200 + estimated_tokens(kind_of(A).describe(A))

    def typical(work: Workload, context: int | None = None, **changes: Any) -> Typical | None:
        return with_typical_usage(replace(plan_of(work, context), **changes), work).typical

    prompt, completion = 3 * (3 * first + 3 * 1500), 3 * 3 * 300
    assert typical(work) == Typical(prompt, completion, (prompt * 1000 + completion * 2000) / 1e6)
    assert typical(work, cost=0.5) == Typical(prompt, completion, 0.5)
    with_system = workload(A, solver=AGENT, max_tokens=300, system_prompt="x" * 900)
    assert typical(with_system) == Typical(prompt + 3 * 3 * (300 - 200), completion, None)
    assert typical(work, generated=3) is typical(workload()) is None
    two = workload(A, replace(A, id="b"), solver=AGENT)
    assert typical(two, first + 1500, generated=1) == Typical(5 * (2 * first + 1500), 5 * 2 * 50, None)
    assert typical(replace(two, agent=replace(AGENT, max_steps=None))) == Typical(
        6 * (6 * first + 15 * 1500), 6 * 6 * 50, None
    )


def test_typical_usage_is_never_above_the_upper_bound() -> None:
    work = workload(A, replace(B, sampling=SamplingOverrides(max_tokens=19)), solver=AGENT, samples=1, max_tokens=300)
    planned = with_typical_usage(plan_of(work, stored=StoredProgress(SampleKeys([("a", 0)]))), work)
    assert planned.typical is not None
    assert planned.typical.completion_tokens == planned.completion_tokens == 3 * 19
    assert "typically   57 tokens out and 5,000 in" in repr(DryRun((planned,), ()))


def test_references_above_the_token_limit_get_a_warning() -> None:
    problems = [replace(A, id=f"p{size}", solution="x" * size) for size in (150, 153, 3000)]
    start = "references longer than the token limit: about 2 of 3 ('p3000' has about 1,000 tokens, and the limit is"
    assert plan_of(workload(*problems, B)).warnings == (
        f"{start} 50); a right answer may be cut off, so give --max-tokens 2048",
    )
    problems[2] = replace(problems[2], sampling=SamplingOverrides(max_tokens=60))
    assert plan_of(workload(*problems)).warnings == (
        f"{start} 60); a right answer may be cut off, so raise its max_tokens",
    )
    assert plan_of(workload(*problems, solver=AGENT)).warnings == ()
    assert [suitable_max_tokens(tokens) for tokens in (1, 2, 3, 341, 342)] == [2, 4, 8, 512, 1024]


def test_prompts_that_leave_too_little_context_get_a_warning() -> None:
    short, long = (Problem(name, "x" * size, Language.BASH) for name, size in (("short", 3), ("long", 600)))
    work, tokens = (
        workload(short, long, replace(B, prompt_tokens=9000)),
        plan_of(workload(long, samples=1)).prompt_tokens,
    )
    assert tokens is not None
    advice = f"give the model a context of about {tokens + 50}, or leave these problems out"
    assert plan_of(work, tokens).warnings == (
        f"prompts longer than the context of {tokens} tokens: about 1 of 3 ('long' has about {tokens}); they get no "
        f"answer, so {advice}",
    )
    assert plan_of(work, tokens + 49).warnings == (
        f"prompts that leave less than the token limit in the context of {tokens + 49} tokens: about 1 of 3; their "
        f"answers may be cut off, so {advice}",
    )
    assert plan_of(work, tokens + 50).warnings == plan_of(workload(A), 10).warnings == ()

    of_agent = 30 + estimated_tokens(kind_of(long).describe(long))
    assert [len(plan_of(workload(long, solver=AGENT), of_agent + more).warnings) for more in (0, 1)] == [1, 0]


def test_the_precision_follows_from_the_t_distribution() -> None:
    """With 9 degrees of freedom, the quantiles for 97.5% and 80% are 2.2622 and 0.8834."""
    assert half_width(10) == pytest.approx(2.2622 / (2 * (10 + 2.2622**2) ** 0.5), abs=1e-4)
    assert smallest_difference(10, 4) == pytest.approx((2.2622 + 0.8834) * (0.1 / 10) ** 0.5 + 1 / 40, abs=1e-4)
    assert half_width(1) is None
    assert smallest_difference(6, 1, 0.03) is None  # one model wins all six with p = 0.031
    assert smallest_difference(3, 1, 0.3) is None  # it would be above 100 points
    assert half_width(2) is not None


def test_a_group_is_one_observation_and_greedy_samples_are_one_sample() -> None:
    problems = [replace(A, id=str(number), group="g" if number < 3 else None) for number in range(12)]
    expected = Precision("set", 12, half_width(10), smallest_difference(10, 3, 0.01))
    assert workload(*problems).precision("set", 0.01) == expected
    assert workload(*problems, temperature=0).precision("set").smallest_difference == smallest_difference(10, 1)
    sampled = [replace(problem, sampling=SamplingOverrides(temperature=0.8)) for problem in problems]
    assert workload(*sampled, temperature=0).precision("set", 0.01) == expected
    assert workload(*sampled, top_k=1).precision("set").smallest_difference == smallest_difference(10, 1)
    work = workload(*problems, protocol="evalplus", sampling="model")
    by_server = replace(work, sampling=replace(work.sampling, left_to_server=("temperature",)))
    assert by_server.precision("set", 0.01) == expected
    cold = [replace(problem, sampling=SamplingOverrides(temperature=0)) for problem in problems]
    assert workload(*cold, model=str, max_tokens=None).precision("set", 0.01) == expected  # a function ignores it

    one_group = workload(*problems[:3])
    shown = repr(DryRun((plan_of(one_group),), (one_group.precision("set"),)))
    assert "none, with fewer than 2 independent problems" in shown
    compared = DryRun((plan_of(one_group),) * 2, (one_group.precision("set"),))
    assert "needs more independent problems" in repr(compared)  # a larger group would not help


@pytest.mark.usefixtures("folder")
def test_a_dry_run_writes_nothing_and_counts_what_is_stored(monkeypatch: pytest.MonkeyPatch) -> None:
    write_answers(a=[NO_CODE], b=[NO_CODE])
    planned = plan(output=None)
    assert planned.precision == (Precision("p", 2, half_width(2), None),)
    assert planned.runs == (replace(run(samples=2)[1].plan, output="results/m-p.json"),)
    before = files_in()

    def stored(**settings: Any) -> tuple[int, int]:
        (only,) = plan(samples=3, **settings).runs
        return only.generated, only.judged

    first, *others = read_lines("r.samples.jsonl")
    write_lines("r.samples.jsonl", [first | {"refusal": "No."}, *others])
    assert (stored(), stored(fresh=True, seed=1), stored(rejudge=True)) == ((4, 4), (0, 0), (4, 0))
    assert stored(retry_refused=True) == (3, 3)
    assert refusal(plan, seed=1) == other_run("sampling.seed: 0 there, 1 now")
    assert files_in() == before
    assert run(retry_refused=True)[1].counts() == [(4, 3, 3), (4, 4, 4)]

    change_problems(monkeypatch, b={"fault": "broken"})
    (only,) = plan(fresh=True).runs
    assert (only.problems, only.warnings) == (
        1,
        ("problems that cannot be judged, and are left out: 1 of 2 ('b': broken)",),
    )


@pytest.mark.usefixtures("folder")
def test_a_stored_later_try_is_not_planned_again_though_it_needs_a_verdict() -> None:
    write_answers(a=[NO_CODE], b=[RIGHT])
    run(samples=1, tries=2)
    assert plan(samples=1, tries=2).completion_tokens == 0
    assert plan(samples=1, tries=2, rejudge=True).completion_tokens == 36_864  # b may fail now

    requeue_judged(RunFiles.of(Path("r.json")).of_try(Feedback.ERRORS, 2))  # as if stopped before its verdict
    assert plan(samples=1, tries=3).completion_tokens == 36_864
    assert run(samples=1, tries=2, rejudge=True)[1].plan.completion_tokens == 36_864


@pytest.mark.usefixtures("folder")
def test_a_dry_run_checks_a_cluster_without_connecting(monkeypatch: pytest.MonkeyPatch) -> None:
    write_answers(a=[NO_CODE], b=[NO_CODE])
    assert refusal(plan, cluster="@judges.txt").startswith("--cluster @judges.txt: no such file")
    Path("judges.txt").write_text("http://judge.invalid")
    assert plan(cluster="@judges.txt").runs
    assert refusal(plan, cluster="@judges.txt", unsafe=True).startswith("--unsafe is not for servers that judge")

    monkeypatch.setitem(sys.modules, "halo_forge.judge.cluster.ray_nodes", None)
    assert refusal(plan, cluster="auto").startswith("--cluster needs")


@pytest.mark.usefixtures("folder")
def test_a_dry_run_checks_the_outputs() -> None:
    message = "p.jsonl/r.json: p.jsonl is a file, not a folder; choose another place"
    assert refusal(plan, output="p.jsonl/r.json", fresh=True) == message
    assert refusal(plan, output="p.jsonl").startswith("--output would replace p.jsonl")
    assert refusal(plan, html="m.jsonl").startswith("--html would replace m.jsonl")
    assert "File name too long" in refusal(plan, output=f"new/{'x' * 245}.json")


@pytest.mark.usefixtures("folder")
def test_a_model_that_is_not_downloaded_is_planned_and_checked_without_opening_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    write_answers(a=[NO_CODE], b=[NO_CODE])
    run()
    download = Download("model m", 101, "cache")
    monkeypatch.setattr(dry_run, "missing_download", lambda source: download if source.name == "m" else None)
    monkeypatch.setattr(dry_run, "free_bytes", {Path("cache"): 100}.get)
    Path("m.jsonl").write_text("not opened")
    (only,) = plan().runs
    assert (only.title, only.engine, only.judged, only.downloads) == ("m on p", EnginePlan("scripted"), 4, (download,))
    assert only.warnings == ("cache has no room for model m; make room there",)
    assert dry_run.with_downloads(only, [replace(download, size_bytes=100)]).warnings == only.warnings

    assert refusal(plan, seed=1) == other_run("sampling.seed: 0 there, 1 now")
    assert [(one.generated, one.judged) for one in plan(time_limit=3).runs] == [(4, 0)]
    assert plan(seed=1, fresh=True).runs[0].judged == 0
    assert refusal(plan, concurrency=2, kind=ModelError).startswith("--concurrency is for servers")
    assert refusal(plan, engine_option="a=1", kind=ModelError).startswith("--engine-option is for the engines")
    Path("m.jsonl").unlink()
    assert refusal(plan, kind=ModelError) == "there is no file m.jsonl"


@pytest.mark.usefixtures("folder")
def test_a_damaged_later_try_does_not_keep_a_run_from_resuming() -> None:
    write_answers(a=[NO_CODE], b=[NO_CODE])
    run(tries=2)
    later = Path("r.tries/errors-2.samples.jsonl")
    later.write_bytes(b"\0" + later.read_bytes())
    assert plan(tries=2).completion_tokens
    assert run(tries=2)[0].later_tries[2].samples == 4
