"""Whether a score at --max-time can be trusted: python -m benchmarks.comparing.time_limit leaderboards.json

The file is ``data/leaderboards.json`` of SWE-bench/swe-bench.github.io. Its costs stand for the lengths of the answers.
The model is simulated; the order, the rounds of a suite, the interval and the paired test are halo-forge's own.
"""

from __future__ import annotations

import argparse
import heapq
import json
import random
from collections.abc import Mapping
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

from halo_forge.comparison.build import paired
from halo_forge.experiments.rounds import Budget, Reached, Turn, in_rounds
from halo_forge.metrics import mean_pass_at_k
from halo_forge.results.schema import ProblemCount, Result
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.store.order import SampleOrder
from halo_forge.types import SampleKey

TIMES = (20, 50, 150)  # in mean answers, written one after the other


class Answer(NamedTuple):
    seconds: float
    passed: bool


class Clock(Deadline):
    def __init__(self, limit: float) -> None:
        self.now, self.limit = 0.0, limit

    @property
    def seconds_left(self) -> float:
        return max(0.0, self.limit - self.now)


class Model:
    """Writes `at_once` answers, each that many times slower, and keeps the running ones when it is stopped."""

    def __init__(self, answers: Mapping[str, Answer], at_once: int) -> None:
        self.answers, self.at_once = answers, at_once
        self.order = SampleOrder.of(answers, 1, shares_prompts=False)
        self.left = {name: answer.seconds * at_once for name, answer in answers.items()}
        self.ended: set[SampleKey] = set()

    def run(self, seconds: float, first: int | None = None) -> float:
        """Returns the time that it took."""
        slots = [0.0] * self.at_once
        for name in self.order.problems[:first]:
            if (name, 0) not in self.ended and slots[0] < seconds:
                end = slots[0] + self.left[name]
                self.left[name] = end - seconds
                if end <= seconds:
                    self.ended.add((name, 0))
                heapq.heapreplace(slots, end)
        return min(seconds, max(slots))

    def counted(self) -> dict[str, bool]:
        scope = self.order.beginning(self.ended)
        if scope is not None and not self.order.is_enough(scope):
            return {}
        return {name: answer.passed for name, answer in self.answers.items() if scope is None or scope.has((name, 0))}


def published(path: Path) -> list[dict[str, Answer]]:
    """The answers of each model that has all costs, with a mean length of 100 seconds."""
    models = {}
    for entry in (entry for board in json.loads(path.read_text())["leaderboards"] for entry in board["results"]):
        details = entry.get("per_instance_details") or {}
        if len(details) == 500 and (mean := fmean(one["cost"] for one in details.values())):
            answers = {name: Answer(100 * one["cost"] / mean, one["resolved"]) for name, one in details.items()}
            models[entry["folder"]] = answers
    return [answers for answers in models.values() if any(answer.passed for answer in answers.values())]


def one_run(answers: Mapping[str, Answer], at_once: int, draw: random.Random) -> tuple[bool, float] | None:
    """Whether the interval covers the whole set's score, and the score's error; ``None`` without a score."""
    salt = draw.random()  # other ids give another order
    model = Model({f"{salt}{name}": answer for name, answer in answers.items()}, at_once)
    model.run(100 * draw.choice(TIMES))
    if not (counted := model.counted()):
        return None
    score, true = (
        mean_pass_at_k([(1, int(one)) for one in counted.values()], 1),
        fmean(a.passed for a in answers.values()),
    )
    return score.low <= true <= score.high, score.value - true


def one_suite(pair: list[dict[str, Answer]], at_once: int, draw: random.Random) -> bool | None:
    """Whether one of two equal models wins. They get each problem's two published answers at random."""
    salt, fast, slow = draw.random(), {}, {}
    for name in pair[0]:
        first, second = draw.sample([answers[name] for answers in pair], 2)
        fast[f"{salt}{name}"], slow[f"{salt}{name}"] = first, second._replace(seconds=3 * second.seconds)
    models, clock = {"fast": Model(fast, at_once), "slow": Model(slow, at_once)}, Clock(400 * draw.choice(TIMES))

    def advance(name: str, turn: Turn) -> Reached | None:
        model, before = models[name], len(models[name].ended)
        clock.now += model.run(turn.seconds, turn.answers)
        return None if len(model.ended) == len(fast) else Reached(len(model.counted()), len(model.ended) - before)

    in_rounds(draw.sample(list(models), 2), Budget(clock), advance, clock=lambda: clock.now)
    counts = {
        name: {key: ProblemCount(n=1, c=int(passed)) for key, passed in model.counted().items()}
        for name, model in models.items()
    }
    if not all(counts.values()):
        return None
    return paired(
        *(Result(pass_at_k={}, problems=problems, name=name) for name, problems in counts.items()), 1
    ).distinguishable


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("leaderboards", type=Path)
    parser.add_argument("--runs", type=int, default=2000)
    options = parser.parse_args()
    models, draw = published(options.leaderboards), random.Random(0)

    print(f"{len(models)} models\n")
    print(
        "| at once | runs with a score | coverage | bias | suites with a ranking | one wins |",
        "|--:" * 6 + "|",
        sep="\n",
    )
    for at_once in (1, 4, 16):
        runs = [run for _ in range(options.runs) if (run := one_run(draw.choice(models), at_once, draw))]
        suites = [one_suite(draw.sample(models, 2), at_once, draw) for _ in range(options.runs)]
        ranked = [wins for wins in suites if wins is not None]
        coverage, bias = (fmean(values) for values in zip(*runs, strict=True))
        print(
            f"| {at_once} | {len(runs)} | {coverage:.1%} | {100 * bias:+.1f} | {len(ranked)} | {fmean(ranked):.1%} |",
            flush=True,
        )


if __name__ == "__main__":
    main()
