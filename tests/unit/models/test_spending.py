"""The ledger of a run: reservations, estimates, and the price of each request."""

from __future__ import annotations

import asyncio
import time
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import pytest

from halo_forge.models.remote.apis.token_counts import read_usage
from halo_forge.models.remote.discovery.listed_prices import published_prices, with_listed_cost
from halo_forge.models.remote.tiers import Tier
from halo_forge.models.spending import Booking, Spending
from halo_forge.store import RunFiles
from halo_forge.store.spending import SpendingLog, read_spent
from halo_forge.types import Prices
from halo_forge.types.events import ignore
from halo_forge.types.usage import Spent, Usage

PRICES, MOST = Prices(0, 25), Usage(0, 36_000)  # ninety cents


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    monkeypatch.setattr("halo_forge.models.spending.time", clock)
    return clock


def after_short_answers() -> Spending:
    spending = Spending()
    spending.start(PRICES, 2, Spent(), ignore)
    for _ in range(16):
        spending.note_answer(Booking(MOST, started=time.monotonic() - 1000), 200)
    return spending


def test_requests_are_reserved_at_their_token_limit_however_short_the_answers_were() -> None:
    spending = after_short_answers()

    async def started() -> int:
        tasks = [asyncio.create_task(spending.book(Booking(MOST), 1)) for _ in range(16)]
        await asyncio.sleep(0)
        assert spending.is_slowing
        return sum(task.done() for task in tasks)

    assert asyncio.run(started()) == 2


def test_a_new_request_does_not_take_the_money_that_earlier_ones_wait_for() -> None:
    spending, started = after_short_answers(), []

    async def request(number: int) -> None:
        await spending.book(booking := Booking(MOST), 1)
        started.append(number)
        await asyncio.sleep(0)
        spending.settle(booking)

    async def worker(first: int) -> None:
        for number in (first, first + 4):  # its second request comes at the moment when money is free
            await request(number)

    async def work() -> None:
        await asyncio.gather(*map(worker, range(4)))

    asyncio.run(work())
    assert started == list(range(8))


@pytest.mark.parametrize(
    ("shown", "stopped_answers", "tokens"), [(0, 0, 36_000), (0, 1, 10 * 300), (500, 0, 2 * 500 + 10 * 300)]
)
def test_a_broken_request_costs_its_token_limit_unless_its_model_has_stopped(
    shown: int, stopped_answers: int, tokens: int, clock: SimpleNamespace
) -> None:
    spending, booking = after_short_answers(), Booking(MOST, shown=lambda: shown)
    asyncio.run(spending.book(booking, 1))
    clock.now += 10
    spending.settle_broken(booking, stopped_answers=stopped_answers)
    assert spending.spent == Spent(0, PRICES.cost(Usage(0, tokens)), 1)


def test_a_kill_books_a_stream_by_what_it_has_shown(
    tmp_path: Path, clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    files, spending, looks = RunFiles.of(tmp_path / "r.json"), Spending(), []
    booking = Booking(MOST, shown=lambda: int(20 * clock.now))

    async def stream_for_five_minutes() -> None:
        with monkeypatch.context() as patch:
            patch.setattr(asyncio.get_running_loop(), "call_later", lambda *look: looks.append(look))
            await spending.book(booking, 1)
            while clock.now < 300:
                seconds, look, *arguments = looks.pop()
                clock.now += seconds
                assert read_spent(files, PRICES).total >= PRICES.cost(Usage(0, booking.shown()))
                look(*arguments)

    with closing(SpendingLog(files, PRICES)) as log:
        spending.start(PRICES, 2, Spent(), log.add)
        asyncio.run(stream_for_five_minutes())
    assert read_spent(files, PRICES).total < 3 * PRICES.cost(Usage(0, 6000))
    assert len(files.spending.read_text().splitlines()) < 15


def test_a_request_is_on_disk_from_its_start_beside_those_of_version_1_6(tmp_path: Path) -> None:
    files, spending, booking = RunFiles.of(tmp_path / "r.json"), Spending(), Booking(MOST)
    files.spending.write_text('{"usage":{"prompt":20,"completion":10000},"usd":0.5}\n' * 2)
    assert read_spent(files, Prices(0, 99, source="genai-prices")).known == 1
    with closing(SpendingLog(files, PRICES)) as log:
        spending.start(PRICES, None, read_spent(files, PRICES), log.add)
        asyncio.run(spending.book(booking, 1))
        assert read_spent(files, PRICES) == Spent(0.5, 0.9, 3)
        spending.settle(booking, Usage(0, 10_000))
    assert read_spent(files, PRICES) == spending.spent == Spent(0.75, 0, 3)


def test_each_request_has_the_price_of_its_own_length() -> None:
    where = ("https://api.anthropic.com/v1", "claude-haiku-5-5")
    prices = published_prices(*where)
    short, long = (with_listed_cost(*where, Usage(tokens, tokens // 100)) for tokens in (60_000, 120_000))
    assert prices.cost(short + short) == pytest.approx(prices.cost(Usage(120_000, 1200)))
    assert prices.cost(long) == pytest.approx(5 * prices.cost(short + short))
    assert PRICES.cost(long) == 0.03


def test_each_request_has_the_price_of_its_own_hour() -> None:
    where = ("https://api.deepseek.com/v1", "deepseek-v4-pro", Usage(1000, 1000))
    peak, calm = (with_listed_cost(*where, datetime(2026, 12, 15, hour, tzinfo=UTC)).listed for hour in (2, 14))
    assert peak == pytest.approx(2 * calm)


@pytest.mark.parametrize(
    ("usual", "host", "model", "tier", "factor"),
    [
        ("api.anthropic.com", None, "claude-opus-5-5", Tier(speed="fast"), 2),
        ("api.anthropic.com", None, "claude-opus-5-5", Tier(speed="fast", inference_geo="us"), 2.2),
        ("api.anthropic.com", None, "claude-opus-5-5", Tier("standard", "standard", "global"), 1),
        ("api.openai.com", "eu.api.openai.com", "gpt-6-luna", Tier(), 1.1),
        ("api.openai.com", "us.api.openai.com", "gpt-6-luna", Tier("flex"), 0.55),
        ("api.openai.com", "eu.api.openai.com", "gpt-4o", Tier(), 1),
        ("api.mistral.ai", "api.eu.mistral.ai", "mistral-large-latest", Tier(), 1.1),
    ],
)
def test_a_speed_or_a_region_has_its_own_price(
    usual: str, host: str | None, model: str, tier: Tier, factor: float
) -> None:
    usage, base = Usage(1000, 1000), f"https://{host or usual}/v1"
    expected = pytest.approx(factor * with_listed_cost(f"https://{usual}/v1", model, usage).listed)
    assert with_listed_cost(base, model, usage, tier=tier).listed == expected
    assert published_prices(base, model, tier).cost(usage) == expected


def test_xai_states_its_cost_in_ticks() -> None:
    assert read_usage({"cost_in_usd_ticks": 25 * 10**8}).dollars == 0.25
