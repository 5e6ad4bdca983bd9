"""What a Ray cluster costs: CPU time of a verdict beside a local run, and the memory of the run's own process.

    python -m benchmarks.judging.cluster

Two nodes with one CPU each are started on this machine, in namespaces of their own. CPU time is that of the
whole machine, so nothing else may run. It is taken from the difference between a long and a short run, which leaves out
what starting costs.

Memory is measured with a judge that only looks at samples (`scale.py`), so that many fit into a few minutes.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import psutil
import ray
from benchmarks.machine import measured_on
from benchmarks.runs.scale import Place

from halo_forge.problems import load_problems
from support.system.ray_cluster import ADDRESS, RayCluster, ray_cluster

LOOK_S = 0.05


def write_samples(path: Path, count: int) -> None:
    """Solutions of HumanEval, each a different program."""
    problems = load_problems("humaneval").problems
    with path.open("w") as file:
        for number in range(count):
            problem = problems[number % len(problems)]
            file.write(json.dumps({"task_id": problem.id, "completion": f"{problem.solution}\n# {number}\n"}) + "\n")


def busy_s() -> float:
    """CPU seconds that this machine has spent so far."""
    times = psutil.cpu_times()
    return float(times.user + times.nice + times.system + times.softirq)


def command(samples: str, output: str, *more: str) -> list[str]:
    return [
        "benchmark", "score", samples, "--prompts", "humaneval", "--k", "1", "--no-hardware-metrics",
        "--output", output, *more,
    ]  # fmt: skip


def cost_ms(score: Callable[[str], None], short: int, long: int) -> dict[str, float]:
    """Milliseconds of one verdict. Only the elapsed time shows CPUs that are left idle."""
    clocks: dict[str, Callable[[], float]] = {"CPU": busy_s, "elapsed": time.monotonic}
    spent = []
    for count in (short, long):
        before = {name: clock() for name, clock in clocks.items()}
        score(f"{count}.jsonl")
        spent.append({name: clock() - before[name] for name, clock in clocks.items()})
    return {name: (spent[1][name] - spent[0][name]) / (long - short) * 1000 for name in clocks}


def cost_row(clock: str, costs: list[list[dict[str, float]]]) -> str:
    """A row of the table, from the local and the cluster's cost of each round."""
    here, there = (statistics.median(cost[clock] for cost in column) for column in zip(*costs, strict=True))
    ratios = [spread[clock] / local[clock] for local, spread in costs]
    ratio = f"{statistics.median(ratios):.2f}x ({min(ratios):.2f} to {max(ratios):.2f})"
    return f"| {clock} time of a verdict | {here:.1f} ms | {there:.1f} ms, {ratio} |"


def with_plugin(place: Path) -> dict[str, str]:
    """The variables with which a process finds the stand-in for the judge, and the same halo-forge as this one."""
    return {"PYTHONPATH": os.pathsep.join(filter(None, [str(place / "site"), os.environ.get("PYTHONPATH")]))}


def peak_mb(cluster: RayCluster, place: Path, name: str, *more: str) -> float:
    """The largest resident size of the run's process."""
    words = ["halo-forge", "benchmark", "score", f"{name}.jsonl", "--prompts", "problems.jsonl", "--verifier", "looks"]
    words += ["--fresh", "--no-hardware-metrics", *more]
    log = place / f"{name}.log"
    process = cluster.start(*words, directory=place, output=log, env=with_plugin(place))
    peak = 0.0
    while process.poll() is None:
        for run in psutil.Process(process.pid).children():
            with suppress(psutil.NoSuchProcess):
                peak = max(peak, run.memory_info().rss / 2**20)
        with suppress(subprocess.TimeoutExpired):
            process.wait(LOOK_S)
    assert process.returncode == 0, log.read_text()
    return peak


def gone_after_s(cluster: RayCluster, place: Path, samples: str, how: signal.Signals) -> float:
    """Seconds from a signal to the run until no judge and no program is left on any node."""
    words = command(samples, f"{how.name}.json", "--cluster", ADDRESS)
    process = cluster.start("halo-forge", *words, directory=place, output=place / "stopped.log")
    judged = place / f"{how.name}.samples.jsonl"
    while not (judged.exists() and judged.stat().st_size):
        assert process.poll() is None, (place / "stopped.log").read_text()
        time.sleep(LOOK_S)
    psutil.Process(process.pid).children()[0].send_signal(how)
    began = time.monotonic()
    while cluster.judging_processes():
        time.sleep(LOOK_S)
    seconds = time.monotonic() - began
    process.wait()
    return seconds


def main() -> None:
    """Measure, and print a section of Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--short", type=int, default=200)
    parser.add_argument("--long", type=int, default=2000)
    parser.add_argument("--many", type=int, nargs=2, default=[10_000, 100_000], help="samples for the memory")
    options = parser.parse_args()
    load = os.getloadavg()[0]
    with tempfile.TemporaryDirectory() as folder:
        place = Path(folder)
        for count in (options.short, options.long):
            write_samples(place / f"{count}.jsonl", count)
        Place(place).fill(1000, options.many[1] // 1000)
        lines = (place / "distinct.jsonl").read_text().splitlines(keepends=True)
        for count in options.many:
            (place / f"many{count}.jsonl").write_text("".join(lines[:: len(lines) // count]))
        with ray_cluster(nodes=2, env=with_plugin(place)) as cluster:

            def here(samples: str) -> None:
                words = command(samples, "here.json", "--workers", "2", "--fresh")
                subprocess.run([sys.executable, "-m", "halo_forge", *words], cwd=place, check=True, capture_output=True)

            def spread(samples: str) -> None:
                answer = cluster.halo(place, *command(samples, "spread.json", "--cluster", ADDRESS, "--fresh"))
                assert answer.status == 0, answer.err

            costs = [
                [cost_ms(score, options.short, options.long) for score in (here, spread)] for _ in range(options.rounds)
            ]
            peaks = [
                [peak_mb(cluster, place, f"many{count}", *more) for more in ((), ("--cluster", ADDRESS))]
                for count in options.many
            ]
            stops = (signal.SIGINT, signal.SIGTERM, signal.SIGKILL)
            gone_s = max(gone_after_s(cluster, place, f"{options.long}.jsonl", how) for how in stops)
    print("\n## Judging on a Ray cluster\n")
    print(f"{measured_on(load, f'Ray {ray.__version__}')}\n")
    print(
        f"`python -m benchmarks.judging.cluster --rounds {options.rounds}`: solutions of HumanEval on two nodes ",
        end="",
    )
    print("with one CPU each, and on this machine with two workers. Medians of the rounds; ", end="")
    print("a ratio is the median of each round's own, with the least and the most.\n")
    print("| | local | cluster |\n|---|---|---|")
    for clock in costs[0][0]:
        print(cost_row(clock, costs))
    for count, (local, spread_mb) in zip(options.many, peaks, strict=True):
        print(f"| memory of the run's process, {count} samples | {local:.0f} MB | {spread_mb:.0f} MB |")
    print(f"\nAfter SIGINT, SIGTERM or SIGKILL of the run, its judges are gone within {gone_s:.1f} s.")


if __name__ == "__main__":
    main()
