"""The ledger of a run: reservations, estimates, and the price of each request."""

from __future__ import annotations

import asyncio
import time
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest

from halo_forge.models.remote.apis.token_counts import read_usage
from halo_forge.models.remote.discovery.listed_prices import published_prices, with_listed_cost
from halo_forge.models.spending import Booking, Spending
from halo_forge.store import RunFiles
from halo_forge.store.spending import SpendingLog, read_spent
from halo_forge.types import Prices
from halo_forge.types.events import ignore
from halo_forge.types.usage import Spent, Usage

PRICES, MOST = Prices(0, 25), Usage(0, 36_000)  # ninety cents


def after_short_answers() -> Spending:
    spending = Spending()
    spending.start(PRICES, 2, Spent(), ignore)
    for _ in range(16):
        spending.note_answer(Booking(MOST, started=time.monotonic() - 1000), 200)
    return spending


@pytest.mark.parametrize(("projected", "running"), [(0.5, 16), (1.5, 3), (None, 3)])
def test_only_a_run_far_below_its_limit_reserves_by_its_answers(projected: float | None, running: int) -> None:
    spending = after_short_answers()
    spending.projected = lambda: projected

    async def started() -> int:
        tasks = [asyncio.create_task(spending.book(Booking(MOST), 1)) for _ in range(16)]
        await asyncio.sleep(0)
        assert spending.is_slowing is (running < 16)
        return sum(task.done() for task in tasks)

    assert asyncio.run(started()) == running


@pytest.mark.parametrize(("seconds", "dollars"), [(1, 0.01), (2000, 0.9)])
def test_a_broken_request_that_outlasted_all_answers_costs_its_token_limit(seconds: int, dollars: float) -> None:
    spending, booking = after_short_answers(), Booking(MOST)
    asyncio.run(spending.book(booking, 1))
    booking.started -= seconds
    spending.settle_broken(booking, seen_tokens=0)
    assert spending.spent == Spent(0, dollars, 1)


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


def test_xai_states_its_cost_in_ticks() -> None:
    assert read_usage({"cost_in_usd_ticks": 25 * 10**8}).dollars == 0.25
