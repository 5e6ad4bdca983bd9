"""A request that breaks is paid for, and a service's refusal loses no answer."""

from __future__ import annotations

import math
import os
import random
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import fmean
from typing import Any

import pytest
from rich.console import Console

from halo_forge.comparison import side_by_side
from halo_forge.errors import Cancelled
from halo_forge.models import request_pool
from halo_forge.models.remote import engine
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.models.remote.discovery.listed_prices import Pricing
from halo_forge.models.spending import Spending
from halo_forge.report.content.plan_text import full_text
from halo_forge.report.terminal.result import render
from halo_forge.results.schema import Result
from halo_forge.runs.execute import execute
from halo_forge.types.events import Progress
from support.patience import SOON_S
from support.runs.running import (
    RIGHT,
    Events,
    plan,
    read_json,
    read_lines,
    refusal,
    run,
    sample_index,
    spec,
    write_problems,
)
from support.servers.serving import Act, Body, End, delta, error, serving, stream
from support.servers.writer import prose

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]

FIRST_SEED = int(os.environ.get("FIRST_SEED", "0"))
PRICES = {"price_in": 0, "price_out": 100}
TOKENS_PER_USD, TOKENS_PER_S = 10_000, 100_000
# The median and the 95th percentile of the tokens in published answers of Qwen3-Coder, Qwen3.6 and Gemma 4.
PUBLISHED = [(341, 623), (169, 687), (768, 2141), (1885, 5609), (2596, 7830)]
# The tier that is asked for, the one that answers, and the tokens that a dollar buys in it at the listed prices.
TIERS = [(None, "default", 2e6), (None, "priority", 1e6), ("flex", "flex", 4e6), ("priority", "default", 2e6)]
BROKEN, TIMED_OUT, SILENT = stream(delta(role="assistant")), error(504, "too late"), Act(b"", end=End.STALL)


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(RetryPolicy, "delay_s", lambda *_: 0.002)


def at_openai(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give any server's model the listed prices of gpt-6-luna."""
    pricing, address = Pricing.of, Address("https://api.openai.com/v1", None, is_local=False)
    monkeypatch.setattr(
        Pricing, "of", lambda _, model, settings: pricing(address, replace(model, name="gpt-6-luna"), settings)
    )


def printed(result: Result) -> str:
    with (console := Console(width=200)).capture() as captured:
        console.print(render(result))
    return captured.get()


def answered(tokens: int = 1000, tier: str | None = None) -> Act:
    choice = {"message": {"content": RIGHT}, "finish_reason": "stop"}
    return Act({"choices": [choice], "usage": {"prompt_tokens": 20, "completion_tokens": tokens}, "service_tier": tier})


def published_lengths(draw: random.Random) -> list[int]:
    median, high = draw.choice(PUBLISHED)
    return [math.ceil(median * draw.lognormvariate(0, math.log(high / median) / 1.645)) for _ in range(200)]


def in_drawn_order(lengths: Sequence[int], draw: random.Random) -> list[int]:
    """The lengths as they are, sorted either way, or with some short answers before all others take the longest."""
    sudden = [min(lengths)] * draw.randrange(1, 40) + [max(lengths)] * len(lengths)
    return draw.choice([list(lengths), sorted(lengths), sorted(lengths, reverse=True), sudden, sudden])


@dataclass
class Gateway:
    """It gives its `lengths` in their order, and loses the answers above `patience` and some others.

    It hides the thinking, and bills a lost answer in full. If it `shows_thinking`, it stops when its stream breaks.

    Attributes:
        left_by_kill: the run's files as they were at the request `kill_at`. Later requests are refused, and free.
    """

    lengths: Sequence[int]
    patience: float
    chance: float
    failure: Act
    shows_thinking: bool
    tier: str | None = None
    tokens_per_usd: float = TOKENS_PER_USD
    kill_at: float = math.inf
    left_by_kill: dict[Path, bytes] = field(default_factory=dict)
    billed_tokens: list[int] = field(default_factory=list)

    def __call__(self, number: int, body: Body) -> Act:
        if number > self.kill_at:
            return error(429, "gone", "insufficient_quota")
        if number == self.kill_at:
            self.left_by_kill = {file: file.read_bytes() for file in Path().glob("r.*.jsonl")}

        whole = self.lengths[len(self.billed_tokens) % len(self.lengths)]
        tokens, draw = min(whole, body["max_tokens"]), random.Random(f"{whole} {number}")
        act = self.failure if tokens > self.patience else answered(tokens, self.tier)
        written = int(min(tokens, self.patience))
        if draw.random() < self.chance:
            act, written = BROKEN, draw.randint(1, tokens)
            if self.shows_thinking:
                act, tokens = stream(delta(reasoning_content=prose(written))), written
        self.billed_tokens.append(tokens)
        return replace(act, after_s=written / TOKENS_PER_S)


@pytest.mark.nightly(after=3)
@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + 200))
def test_the_bill_stays_within_one_answer_of_the_limit_through_any_order_breaks_and_kills(
    seed: int, monkeypatch: pytest.MonkeyPatch, record_property: Callable[[str, object], None]
) -> None:
    draw = random.Random(seed)
    drawn = published_lengths(draw)
    lengths = sorted(drawn)
    patience = draw.choice([math.inf, lengths[int(draw.uniform(0.7, 0.98) * len(lengths))]])
    failures = draw.choice([0, 0.03, 0.2]), draw.choice([BROKEN, TIMED_OUT, SILENT]), draw.choice([False, True])
    gateway = Gateway(in_drawn_order(drawn, draw), patience, *failures)
    max_tokens = draw.choice([None, lengths[-1] + 1, lengths[-1] + 1])
    prices: Body = PRICES
    if seed % 2:
        at_openai(monkeypatch)
        asked, gateway.tier, gateway.tokens_per_usd = random.Random(-seed).choice(TIERS)
        prices = {"request_field": asked and {"service_tier": asked}}
    limit = 120 * fmean(lengths) / gateway.tokens_per_usd * 2 ** draw.uniform(-3, 2)
    if gateway.failure is SILENT and patience < math.inf:  # elsewhere, a busy machine alone would cause time-outs
        monkeypatch.setattr(engine, "_BASE_TIMEOUT_S", 0.4)
        monkeypatch.setattr(engine, "_TIMEOUT_PER_TOKEN_S", 0)

    write_problems("ab")
    settings = {"samples": 60, "seed": seed, "max_tokens": max_tokens, "concurrency": draw.choice([4, 16, 64])}
    with serving(gateway) as server:
        for requests in [*(draw.randrange(1, 60) for _ in range(draw.randrange(3))), math.inf]:
            gateway.kill_at, gateway.left_by_kill = len(server.asked) + requests, {}
            run(model=server.url, max_cost=limit, **settings, **prices)
            for file in {*Path().glob("r.*.jsonl"), *gateway.left_by_kill} if gateway.left_by_kill else ():
                file.write_bytes(gateway.left_by_kill.get(file, b""))

    bill, one_answer = (total(gateway.billed_tokens) / gateway.tokens_per_usd for total in (sum, max))
    record_property("bill, limit and one answer", (bill, limit, one_answer))
    assert 0 < bill <= limit + one_answer


def test_the_summary_shows_what_was_paid_if_that_is_more_than_the_samples_cost() -> None:
    ended = Act(answered().content | {"choices": [{"message": {"content": RIGHT}, "finish_reason": "error"}]})
    with serving(lambda number, _: answered() if number else ended) as server:
        result, _ = run(model=server.url, samples=1, limit=1, **PRICES)
        plain, _ = run(model=server.url, samples=1, limit=1, output="plain.json", **PRICES)
    assert (result.cost.total, "spent in all: $0.2" in printed(result)) == (0.1, True)
    assert "spent in all" not in printed(plain)


def test_each_reply_has_the_price_of_its_tier_and_a_run_resumes_in_another(monkeypatch: pytest.MonkeyPatch) -> None:
    at_openai(monkeypatch)
    with serving(lambda _, body: answered(1000, body.get("service_tier", "priority"))) as server:
        assert "service_tier=flex" in full_text(plan(model=server.url))
        dear, _ = run(model=server.url, samples=1)
        both, _ = run(model=server.url, samples=2, request_field={"service_tier": "flex"})
    assert dear.cost is not None
    assert both.cost is not None
    assert both.cost.total == pytest.approx(1.25 * (dear.cost.total or 0))


@pytest.mark.quick
@pytest.mark.parametrize(("failure", "estimated"), [(BROKEN, 0.2), (TIMED_OUT, 0.2), (error(429, "later"), 0)])
def test_a_broken_request_is_estimated_apart_and_a_refused_one_is_free(failure: Act, estimated: float) -> None:
    with serving(lambda number, _: answered() if number else failure) as server:
        result, events = run(model=server.url, samples=1, limit=1, max_tokens=2000, **PRICES)
    assert read_json("r.json")["spending"] == {"known": 0.1, "estimated": estimated}
    assert (events.of(Progress)[-1].spent_estimated, result.samples.redrawn) == (estimated, bool(estimated))


def test_our_own_time_out_is_paid_however_soon_it_comes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engine, "_BASE_TIMEOUT_S", 0.1)
    monkeypatch.setattr(engine, "_TIMEOUT_PER_TOKEN_S", 0)
    with serving(lambda *_: SILENT) as server:
        result, _ = run(model=server.url, samples=1, limit=1, max_tokens=2000, max_cost=0.5, **PRICES)
    assert result.spending.estimated == 0.4


@pytest.mark.parametrize(("status", "is_finished"), [(502, True), (504, False)])
def test_a_slow_error_costs_its_token_limit_only_if_it_is_a_time_out(status: int, is_finished: bool) -> None:
    failure = replace(error(status, "no answer"), after_s=0.3)
    with serving(lambda number, _: failure if number < 2 else answered()) as server:
        result, _ = run(model=server.url, samples=2, limit=1, concurrency=1, max_cost=5, **PRICES)
    assert (result.spending.estimated > 0, result.samples.total == 2) == (True, is_finished)


@pytest.mark.parametrize("servers", [1, 2])
def test_a_run_that_is_stopped_before_its_first_answer_resumes_with_the_same_limit(
    servers: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    stop, settle = threading.Event(), Spending.settle

    def silent_until_stopped(number: int, body: Body) -> Act:
        if stop.is_set():
            return answered()
        stop.set()
        return SILENT

    def settle_as_on_a_busy_machine(*arguments: Any, **keywords: Any) -> None:
        time.sleep(0.5 if keywords.get("is_estimate") else 0)
        settle(*arguments, **keywords)

    monkeypatch.setattr(Spending, "settle", settle_as_on_a_busy_machine)
    monkeypatch.setattr(request_pool, "JOIN_TIMEOUT_S", SOON_S)
    with ExitStack() as stack:
        model = ",".join(stack.enter_context(serving(silent_until_stopped)).url for _ in range(servers))
        settings = {"model": model, "samples": 2, "limit": 1, "concurrency": 1, "max_cost": 3, **PRICES}
        with suppress(Cancelled):
            execute(spec(**settings), Events(), stop)
        result, _ = run(**settings)
    assert (result.spending.estimated > 0, result.samples.total) == (True, 2)


def test_answers_that_were_drawn_again_get_a_warning_also_after_resuming() -> None:
    with serving(lambda number, _: BROKEN if number < 10 else answered()) as server:
        assert run(model=server.url, limit=1)[0].lost == {"a": 2}
        result, _ = run(model=server.url, limit=1, samples=4)
    assert any(warning.startswith("2 of 4 samples broke off") for warning in result.warnings)


@pytest.mark.parametrize(("status", "kind"), [(429, "insufficient_quota"), (400, "invalid"), (403, "")])
def test_a_fatal_refusal_keeps_the_running_answers_and_the_run_resumes(status: int, kind: str) -> None:
    refused = Act({"error": {"message": "All gone.", "type": kind, "code": "new"}}, status)
    has_refused, cap = threading.Event(), 6

    def capped(number: int, body: Body) -> Act:
        if (index := sample_index(body)) >= cap:
            threading.Timer(0.3, has_refused.set).start()
            return refused
        return replace(answered(), until=has_refused if index >= 4 else None)

    with serving(capped) as server:
        result, events = run(model=server.url, limit=1, samples=40, concurrency=4)
        assert (result.samples.total, result.missing + result.unscored) == (6, 34)
        assert any("stopped early" in note and "All gone." in note for note in events.notes)
        assert len(server.asked) < 30

        before, cap = len(server.asked), 1000
        assert run(model=server.url, limit=1, samples=40)[0].samples.total == 40
        assert len(server.asked) == before + 34


def test_a_revoked_key_is_the_users_mistake_and_keeps_the_running_answers_too() -> None:
    with serving(lambda number, _: error(401, "revoked") if number > 2 else replace(answered(), after_s=0.3)) as server:
        assert "revoked" in refusal(run, model=server.url, limit=1, samples=8, concurrency=4)
    assert len(read_lines("r.samples.jsonl")) == 3


def test_a_cap_that_is_still_there_stops_the_resumed_run_in_the_same_way() -> None:
    with serving(lambda number, _: error(400, "All gone.") if number else answered()) as server:
        run(model=server.url, limit=1, samples=1, **PRICES)
        result, events = run(model=server.url, limit=1, samples=40, **PRICES)
    assert (result.missing, "now refuses: HTTP 400: All gone." in events.notes[-1]) == (39, True)


def test_a_run_that_its_limit_stops_before_a_score_has_no_interval_and_wins_nothing() -> None:
    write_problems("abcdefgh")
    with serving(lambda *_: answered()) as server:
        stopped, _ = run(model=server.url, samples=1, max_cost=0.45, **PRICES)
        whole, _ = run(model=server.url, samples=1, output="whole.json")
    assert (stopped.rates["pass@1"].low, read_json("r.json")["intervals"]["pass_at_k"]) == (None, {})
    assert side_by_side([whole, stopped], force=True).headline.startswith("No verdict while a run is unfinished")
