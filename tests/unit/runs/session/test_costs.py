"""A paid run costs what it says, and no more than --max-cost allows."""

from __future__ import annotations

import asyncio
import json
import os
import random
import threading
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import EngineError
from halo_forge.experiments.decide import decide
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.experiments.suite import run_suite
from halo_forge.experiments.suite_file import read_suite
from halo_forge.models.remote.apis.token_counts import read_usage
from halo_forge.models.remote.discovery.listed_prices import published_prices, service_prices
from halo_forge.models.spending import Booking, Spending
from halo_forge.report.content.plan_text import full_text
from halo_forge.solvers.program.spending import within_limit
from halo_forge.training.spec import RaftSettings
from halo_forge.types import Prices, Sample
from halo_forge.types.events import Progress, ignore
from halo_forge.types.usage import Spent, Usage
from support.runs.running import (
    RIGHT,
    WRONG,
    passes,
    plan,
    read_json,
    read_lines,
    refusal,
    run,
    sample_index,
    write_problems,
)
from support.servers.serving import Act, Body, delta, error, prompt_of, serving, stream

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]

FIRST_SEED = int(os.environ.get("FIRST_SEED", "0"))
PRICES = {"price_in": 0, "price_out": 100}  # 1,000 tokens cost ten cents
LITELLM_INFO = {"key": "claude-sonnet-4-5", "input_cost_per_token": 3e-6, "output_cost_per_token": 1.5e-5}
LITELLM = {
    "owned_by": "openai",
    "pages": {"/v1/model/info": {"data": [{"model_name": "tiny", "model_info": LITELLM_INFO}]}},
}


@dataclass
class Service:
    """Each prompt and seed has its own answer, and a long one takes longer. `bill` has the dollars of each."""

    lengths: Sequence[int] = (1000,)
    stated: dict[str, float] = field(default_factory=dict)
    bill: list[float] = field(default_factory=list)

    def __call__(self, number: int, body: Body) -> Act:
        draw = random.Random(f"{prompt_of(body)} {body.get('seed')}")
        # An answer that reaches the limit would be cut, whatever its finish reason says.
        tokens = min(draw.choice(self.lengths), body["max_tokens"] - 1)
        self.bill.append(tokens / 10_000)
        choice = {"message": {"content": draw.choice([RIGHT, WRONG])}, "finish_reason": "stop"}
        usage = {"prompt_tokens": 20, "completion_tokens": tokens, **self.stated}
        return Act({"choices": [choice], "usage": usage}, after_s=tokens / 500_000)


def answer_lengths(draw: random.Random) -> list[int]:
    """Those of a plain model or a thinking one, with a long tail."""
    median = draw.choice([200, 2500])
    return [1 + round(median * draw.lognormvariate(0, 1.2)) for _ in range(200)]


@pytest.mark.nightly(after=4)
@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + 200))
def test_a_limit_holds_and_the_continued_run_equals_an_unlimited_one(seed: int) -> None:
    draw = random.Random(seed)
    write_problems("ab")
    service = Service(answer_lengths(draw))
    with serving(service) as server:
        settings = {"model": server.url, "samples": 30, "seed": seed, "concurrency": draw.choice([1, 16, 64]), **PRICES}
        settings["max_tokens"] = draw.choice([None, max(service.lengths) + 1])
        unlimited, _ = run(**settings, output="unlimited.json")
        whole, service.bill = sum(service.bill), []
        for limit in sorted(draw.uniform(0.02, 0.9) * whole for _ in range(2)):
            stopped, _ = run(**settings, max_cost=limit)
            assert abs(sum(service.bill) - limit) <= max(service.bill)
            kept = 0 if stopped.beginning is None else stopped.beginning.kept
            assert (stopped.samples.total + kept, stopped.missing - kept) == (len(service.bill), 60 - len(service.bill))
        continued, _ = run(**settings, max_cost=100 * whole)

    assert (passes(continued), continued.cost) == (passes(unlimited), unlimited.cost)
    assert sum(service.bill) == pytest.approx(whole) == continued.cost.total


@pytest.mark.quick
def test_the_limit_counts_earlier_samples_without_prices_and_later_tries() -> None:
    write_problems("ab")
    with serving(service := Service()) as server:
        run(model=server.url, samples=4)
        for _ in range(2):
            result, events = run(model=server.url, samples=4, tries=5, max_cost=0.95, **PRICES)
            assert len(service.bill) == 9
    assert result.total_missing > 0
    assert "after $0.9 for this run; raise --max-cost" in events.notes[-1]


def test_broken_answers_count_against_the_limit() -> None:
    with serving(lambda number, body: stream(*(delta(content=str(n)) for n in range(1000)))) as server:
        result, _ = run(model=server.url, max_cost=0.25, **PRICES)
    # The short requests find out whether the server can continue an answer.
    assert [one.body["max_tokens"] for one in server.asked if one.body["max_tokens"] > 32] == [36_864]
    assert result.samples.total == 0


def test_several_servers_share_the_limit() -> None:
    service = Service()
    with serving(service) as one, serving(service) as other:
        run(model=f"{one.url},{other.url}", samples=20, max_cost=0.55, **PRICES)
    assert len(service.bill) == len(read_lines("r.samples.jsonl")) == 5


@pytest.mark.parametrize(
    "refused",
    [error(402, "no credit"), error(429, "used up", "insufficient_quota"), error(400, "Budget has been exceeded!")],
    ids=["openrouter", "openai", "litellm"],
)
def test_exhausted_credit_keeps_the_answers_in_flight(refused: Act) -> None:
    def with_credit_for_three(number: int, body: Body) -> Act:
        return Act(Service()(number, body).content, after_s=0.5) if sample_index(body) < 3 else refused

    with serving(with_credit_for_three) as server:
        result, events = run(model=server.url, samples=8, limit=1, concurrency=4)
    assert (result.samples.total, result.missing) == (3, 5)
    assert "add credit" in events.notes[-1]


def test_a_budget_that_says_when_to_come_back_is_waited_for() -> None:
    refused = error(429, "Token budget exceeded for this minute", retry_after="0.01")
    with serving(lambda number, body: refused if number == 1 else Service()(number, body)) as server:
        assert run(model=server.url, samples=3, limit=1, concurrency=1)[0].missing == 0


def test_credit_that_pays_for_a_lower_token_limit_is_used() -> None:
    def with_low_credit(number: int, body: Body) -> Act:
        return error(403, "Insufficient balance") if body["max_tokens"] > 20_000 else Service()(number, body)

    with serving(with_low_credit) as server:
        assert run(model=server.url, limit=1, max_tokens=None)[0].missing == 0


def test_a_programs_episode_is_finished_but_the_next_one_does_not_start() -> None:
    spending = Spending()
    spending.start(Prices(0, 100), 0.05, Spent(), ignore)

    def play(*_: object) -> Sample:
        for _ in range(2):
            asyncio.run(spending.book(booking := Booking(Usage(0, 1000)), turns=1))
            spending.settle(booking, booking.most)
        return Sample("a", 0, "done", n_tokens=1000, prompt_tokens=0)

    limited = within_limit(play, spending, threading.Event())
    assert limited(None, None, 0, 0).text == "done"
    assert "--max-cost" in refusal(limited, None, None, 1, 0, kind=EngineError)


def test_a_limit_needs_a_server_and_prices() -> None:
    assert "limits the requests to a server" in refusal(run, max_cost=1, **PRICES)
    with serving() as server:
        assert "give --price-in and --price-out" in refusal(run, model=server.url, max_cost=1)
    assert not server.asked


@pytest.mark.parametrize(
    ("given", "listed", "stated", "expected"),
    [
        (PRICES, LITELLM, {"cost": 7}, (0.1, None, None)),
        ({}, LITELLM, {"cost": 7}, (7, "service", True)),
        ({}, LITELLM, {}, (0.01506, "service", None)),
        ({}, {}, {"cost": 7}, (7, "replies", True)),
    ],
)
def test_the_users_prices_come_before_the_services(given: Body, listed: Body, stated: Body, expected: Any) -> None:
    with serving(Service(stated=stated), **listed) as server:
        result, events = run(model=server.url, samples=1, limit=1, **given)
    assert (result.cost.total, result.cost.price_source, result.cost.stated) == expected
    assert events.of(Progress)[-1].spent == expected[0]


def test_prices_are_read_from_the_lists_of_services() -> None:
    pricing = {"prompt": "0.000002", "completion": "0.000012", "input_cache_read": "0.0000002"}
    assert service_prices({"pricing": pricing}, []) == Prices(2, 12, 0.2, source="service")
    assert service_prices({"pricing": {"prompt": "-1", "completion": "-1"}}, []) is None
    assert service_prices({}, [{"input_cost_per_token": 0, "output_cost_per_token": 0}]) is None


def test_published_prices_are_only_for_the_providers_own_address() -> None:
    assert published_prices("https://api.openai.com/v1", "gpt-4o-2024-08-06") == Prices(
        2.5, 10, 1.25, None, "genai-prices"
    )
    assert published_prices("https://gateway.example.com/v1", "gpt-4o-2024-08-06") is None


def test_a_stated_cost_includes_what_the_provider_bills_to_the_users_own_key() -> None:
    assert read_usage({"cost": 1, "is_byok": True, "cost_details": {"upstream_inference_cost": 20}}).dollars == 21
    assert (Usage(1, 1, dollars=2) + Usage(1, 1)).dollars is None


def test_the_plan_has_a_likely_range_and_the_source_of_its_prices() -> None:
    with serving(**LITELLM) as server:
        text = " ".join(full_text(plan(model=server.url, samples=1000, limit=1)).split())
    assert "likely $3.00 to $50.00, up to about $553." in text
    assert "$3 in and $15 out for a million tokens (the service's prices)" in text


@pytest.mark.nightly
def test_a_decision_has_one_limit_and_a_price_for_each_model() -> None:
    write_problems(map(str, range(20)))
    cheap, dear = Service(), Service()
    settings = DecideSettings(price_in=0, price_out=[10, 100], max_cost=0.75, output="d", hardware_metrics=False)
    with serving(cheap) as one, serving(dear) as other:
        message = refusal(
            decide, [one.url, other.url], "p.jsonl", settings, ignore, threading.Event(), kind=EngineError
        )
    assert message.startswith("no decision")
    assert (len(cheap.bill), len(dear.bill)) == (20, 5)


@pytest.mark.nightly
def test_a_suite_has_one_limit_and_its_local_models_are_free() -> None:
    with serving(service := Service()) as server:
        paid = {"model": server.url, "concurrency": 1, **PRICES}  # so that the last money goes to the first sample
        models = [*({"name": name, **paid} for name in "xy"), "scripted:m.jsonl"]
        suite = {"models": models, "benchmarks": ["p.jsonl"], "samples": 2, "limit": 1, "max_cost": 0.35, "output": "s"}
        done = run_suite(read_suite(suite), ignore, threading.Event())
    assert (len(service.bill), len(done.results), list(done.failures.values())) == (3, 3, ["1 sample is missing"])


def test_a_teacher_gets_the_limit_and_may_change_its_prices() -> None:
    url = "http://localhost:1/v1"
    teacher = RaftSettings(teacher=url, max_cost=5, teacher_option=PRICES).chosen_teacher()
    assert teacher.settings.max_cost == 5
    assert teacher.identity() == RaftSettings(teacher=url).chosen_teacher().identity()
    assert "add --teacher" in refusal(RaftSettings, max_cost=5)


AGENT = {"agent_config": "agent.yaml", "samples": 1, "limit": 1}
SUBMIT = "echo COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT"


def agent(number: int, body: Body) -> Act:
    """Solves its task in six steps, each of which reads 100,000 cached tokens and writes 1,000."""
    step = sum(message["role"] == "assistant" for message in body["messages"])
    command = [*["ls"] * 4, "echo echo ok > solution.sh", SUBMIT][step]
    call = {"id": f"call{step:05}", "function": {"name": "bash", "arguments": json.dumps({"command": command})}}
    size = 1000 if "Say ok" in str(body) else 1  # the rest are tests of the server
    usage = {"prompt_tokens": 100 * (size + step), "completion_tokens": size}
    usage["prompt_tokens_details"] = {"cached_tokens": usage["prompt_tokens"]}
    return Act({"choices": [{"message": {"tool_calls": [call]}, "finish_reason": "tool_calls"}], "usage": usage})


@pytest.fixture(autouse=True)
def _agent_config(folder: Path) -> None:
    config = {"system_template": "Work.", "instance_template": "{{task}} " + SUBMIT, "step_limit": 9, "cost_limit": 3}
    Path("agent.yaml").write_text(json.dumps({"agent": config}))


def ending(**settings: Any) -> str:
    run(**AGENT | settings)
    (only,) = read_json("r.json")["agent"]["endings"]
    return only


def test_a_corrected_price_continues_the_episodes_that_ended_too_early() -> None:
    with serving(agent) as server:
        assert ending(model=server.url, price_in=10, price_out=1, price_cached=10) == "cost_limit"
        assert ending(model=server.url) == "cost_limit"
        assert ending(model=server.url, price_in=10, price_out=1, price_cached=1) == "finished"
    assert sum("Say ok" in str(one.body) for one in server.asked) == 6


def test_an_unknown_price_of_cached_tokens_ends_no_episode() -> None:
    with serving(agent) as server:
        assert "--price-cached" in plan(**AGENT, model=server.url, price_in=10, price_out=1).runs[0].warnings[0]
        assert ending(model=server.url, price_in=10, price_out=1) == "finished"


def test_prices_can_be_added_to_an_agents_run_and_listed_ones_end_no_episode() -> None:
    pages = {
        "/v1/model/info": {
            "data": [{"model_name": "tiny", "model_info": LITELLM_INFO | {"output_cost_per_token": 0.004}}]
        }
    }
    with serving(agent, owned_by="openai", pages=pages) as server:
        assert ending(model=server.url) == "finished"
        assert ending(model=server.url, samples=2, price_in=0, price_out=4000) == "finished"
        assert "cost_limit stays off" in " ".join(run(**AGENT, model=server.url, **PRICES)[1].alarms)


def test_the_limit_interrupts_episodes_and_no_step_is_paid_twice() -> None:
    with serving(agent) as server:
        settings = AGENT | {"model": server.url, "samples": 2, **PRICES}
        for limit in (0.45, 0.1):
            assert run(**settings, max_cost=limit)[0].missing == 2
            assert sum("Say ok" in str(one.body) for one in server.asked) == 4
        assert run(**settings, max_cost=2)[0].samples.passed == 2
    assert sum("Say ok" in str(one.body) for one in server.asked) == 12


@pytest.mark.parametrize(("refusal", "marked"), [(None, None), ("unknown field cache_control", 1), ("invalid", 5)])
def test_claude_behind_a_gateway_is_asked_to_cache_unless_that_is_refused(refusal: str | None, marked: int) -> None:
    def gateway(number: int, body: Body) -> Act:
        return error(400, refusal) if refusal and "cache_control" in str(body) else agent(number, body)

    with serving(gateway, **LITELLM) as server:
        assert ending(model=server.url) == "finished"
    assert sum("cache_control" in str(one.body) for one in server.asked) == (marked or len(server.asked))
