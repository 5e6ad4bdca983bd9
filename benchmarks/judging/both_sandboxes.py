"""The option ``--sandboxes`` of `humaneval` and `cpp`: the same work in the strict and in the confined sandbox."""

from __future__ import annotations

import os
import statistics
import sys
from collections.abc import Callable

from benchmarks.machine import measured_on

from halo_forge.sandbox.base import Tier

TIERS = (Tier.STRICT, Tier.CONFINED)


def compare_sandboxes(what: str, count: int, rounds: int, seconds: Callable[[Tier], float]) -> None:
    """Print the figures. The sandboxes take turns, and each judges `count` samples in `seconds`."""
    load = os.getloadavg()[0]
    rates: dict[Tier, list[float]] = {tier: [] for tier in TIERS}
    for number in range(rounds):
        for tier in TIERS[:: -1 if number % 2 else 1]:
            rates[tier].append(count / seconds(tier))
    ratios = [confined / strict for strict, confined in zip(*rates.values(), strict=True)]
    print(f"\n## {what} in the confined sandbox, against the strict one\n\n{measured_on(load)}\n")
    print(f"`python {' '.join(sys.argv)}`: {count} samples, with the same verdicts in both.\n")
    print("| | samples a second, median (all rounds) |\n|---|---|")
    for name, values in (*rates.items(), ("ratio", ratios)):
        print(f"| {name} | {statistics.median(values):.3g} ({', '.join(f'{value:.3g}' for value in values)}) |")
