"""How often `compare` calls two equal agents different, with the tokens, steps and costs of published episodes.

    python -m benchmarks.comparing.effort FOLDER

FOLDER has mini-swe-agent's `trajs/ID/ID.traj.json` and SWE-bench's `logs/ID/report.json`. Each task was played only
once, so a simulated task stands for a pool of episodes, from which both variants draw.
"""

from __future__ import annotations

import argparse
import json
import random
from collections import defaultdict
from pathlib import Path

from halo_forge.comparison import side_by_side
from halo_forge.results.schema import Effort, ProblemCount, Result

TASKS, NEIGHBOURS = 40, 50


def episode(folder: Path, file: Path) -> ProblemCount:
    trajectory, name = json.loads(file.read_bytes()), file.parent.name
    usages = [message["extra"]["response"]["usage"] for message in trajectory["messages"] if "extra" in message]
    report = folder / "logs" / name / "report.json"
    effort = Effort(
        prompt_tokens=sum(usage["prompt_tokens"] for usage in usages),
        completion_tokens=sum(usage["completion_tokens"] for usage in usages),
        steps=len(usages),
        cost=trajectory["info"]["model_stats"]["instance_cost"],
    )
    return ProblemCount(n=1, c=int(report.exists() and json.loads(report.read_bytes())["resolved"]), effort=effort)


def simulate(simulations: int, title: str, pools: list[list[ProblemCount]]) -> None:
    draw, in_effort, in_anything = random.Random(0), 0, 0
    for _ in range(simulations):
        tasks = draw.choices(pools, [len(pool) for pool in pools], k=TASKS)
        variants = [{str(number): draw.choice(pool) for number, pool in enumerate(tasks)} for _ in "ab"]
        results = [Result(path=name, pass_at_k={}, problems=one) for name, one in zip("ab", variants, strict=True)]
        (pair,) = side_by_side(results).pairs
        assert len(pair.effort) == len(Effort.model_fields)
        differs = any(change.distinguishable for change in pair.effort)
        in_effort += differs
        in_anything += differs or bool(pair.distinguishable)
    print(f"{title}: {in_effort / simulations:.2%} in effort, {in_anything / simulations:.2%} in effort or score")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--simulations", type=int, default=2000)
    options = parser.parse_args()
    folder = options.folder
    episodes = {file.parent.name: episode(folder, file) for file in sorted(folder.glob("trajs/*/*.traj.json"))}

    by_repository = defaultdict(list)
    for name, one in episodes.items():
        by_repository[name.partition("__")[0]].append(one)
    simulate(options.simulations, "episodes of one repository", list(by_repository.values()))

    by_cost = sorted(episodes.values(), key=lambda one: (one.effort and one.effort.cost) or 0)
    simulate(
        options.simulations,
        "episodes of similar cost",
        [by_cost[at : at + NEIGHBOURS] for at in range(0, len(by_cost), NEIGHBOURS)],
    )


if __name__ == "__main__":
    main()
