"""Does the agent's loop reproduce trajectories that mini-swe-agent recorded in SWE-bench's official images?

A scripted server repeats the recorded replies, and the run uses the trajectories' own configuration. The prompts, the
exit codes, the outputs, the final patch and the verdict are compared with the recorded ones.

    python benchmarks/replay_agent.py RESULTS ID … --sandbox strict --output replay.json

RESULTS has trajs/ID/ID.traj.json and logs/ID/report.json. The trajectories have to be of mini-swe-agent 1.
"""

from __future__ import annotations

import argparse
import json
import re
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))

import halo_forge as hf
from support.agents import said, scripted
from support.serving import serving

EXIT_CODE = re.compile(r"<returncode>(-?\d+)</returncode>")
BLOB_NAMES = re.compile(r"^index .*\n", re.M)  # their length depends on the size of the repository


def exit_code(message: str) -> str | None:
    """The exit code that a message reports; ``None`` after a format error or a timeout."""
    return found[1] if (found := EXIT_CODE.match(message)) else None


def compared(record: dict[str, Any], recorded: dict[str, Any], resolved: bool) -> dict[str, tuple[int, int]]:
    """For each kind of thing, how many are equal and how many there are. Each difference is printed."""
    ours, theirs = ([message["content"] for message in one["messages"]] for one in (record, recorded))
    outputs = list(zip(ours[3::2], theirs[3:-1:2], strict=False))
    pairs = {
        "prompts": [(ours[:2], theirs[:2])],
        "steps": [(record["steps"], len(theirs[2::2]))],
        "exit codes": [(exit_code(one), exit_code(other)) for one, other in outputs],
        "outputs": outputs,
        "patches": [(BLOB_NAMES.sub("", record["text"]), BLOB_NAMES.sub("", recorded["info"]["submission"]))],
        "verdicts": [(record["passed"], resolved)],
    }
    for kind, both in pairs.items():
        for number, (one, other) in enumerate(both, 1):
            if one != other and kind != "outputs":
                print(f"{record['problem_id']}, {kind}, {number}: {one!r:.200} here, {other!r:.200} recorded")
    return {kind: (sum(one == other for one, other in both), len(both)) for kind, both in pairs.items()}


def replay(results: Path, ids: list[str], sandbox: str, output: str | Path) -> list[str]:
    """Replay these trajectories. Returns a line for each kind of thing that was compared."""
    recorded = {name: json.loads((results / f"trajs/{name}/{name}.traj.json").read_text()) for name in ids}
    scripts = {}
    for one in recorded.values():
        task = one["messages"][1]["content"].partition("</pr_description>")[0]
        scripts[task] = [said(message["content"]) for message in one["messages"][2::2]]
    with tempfile.TemporaryDirectory() as directory, serving(scripted(scripts), context=1_000_000) as server:
        config, only = Path(directory, "config.yaml"), Path(directory, "ids.txt")
        config.write_text(json.dumps(recorded[ids[0]]["info"]["config"]))  # JSON is YAML
        only.write_text("\n".join(ids))
        settings = {"only": only, "agent_config": config, "sandbox": sandbox, "output": output}
        result = hf.run(server.url, "swe-bench-verified", concurrency=1, workers=1, **settings)
    rows = []
    for record in result.records():
        name = record["problem_id"]
        resolved = json.loads((results / f"logs/{name}/report.json").read_text())["resolved"]
        rows.append(compared(record, recorded[name], resolved))
    return [
        f"{kind}: {sum(row[kind][0] for row in rows)} of {sum(row[kind][1] for row in rows)} equal" for kind in rows[0]
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", type=Path)
    parser.add_argument("ids", nargs="+")
    parser.add_argument("--sandbox", default="auto")
    parser.add_argument("--output", default="replay.json")
    given = parser.parse_args()
    print(*replay(given.results, given.ids, given.sandbox, given.output), sep="\n")


if __name__ == "__main__":
    main()
