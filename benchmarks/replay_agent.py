"""Does the agent's loop reproduce trajectories that mini-swe-agent recorded in SWE-bench's official images?

A scripted server repeats the recorded replies, and the run uses the trajectories' own configuration. The prompts, the
exit codes, the outputs, the final patch and the verdict are compared with the recorded ones.

    python benchmarks/replay_agent.py RESULTS ID … --sandbox strict --output replay.json

RESULTS has trajs/ID/ID.traj.json and logs/ID/report.json. The trajectories have to be of mini-swe-agent 1.

With ``--agent-program NAME``, the recorded commands go through that program's shell tool, and only the patches and the
verdicts are compared.
"""

from __future__ import annotations

import argparse
import json
import re
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))

import halo_forge as hf
from support.agents import is_probe, said, scripted
from support.programs import in_order, reply, shell
from support.serving import Act, Body, serving

EXIT_CODE = re.compile(r"<returncode>(-?\d+)</returncode>")
COMMAND = re.compile(r"```bash\s*\n(.*?)\n```", re.S)
# The length of blob names depends on the size of the repository, and the title of a hunk on git's attributes.
DECORATION = re.compile(r"^index .*\n|(?<= @@) .*", re.M)


def exit_code(message: str) -> str | None:
    """The exit code that a message reports; ``None`` after a format error or a timeout."""
    return found[1] if (found := EXIT_CODE.match(message)) else None


def compared(
    record: dict[str, Any], recorded: dict[str, Any], resolved: bool, *, is_own_loop: bool
) -> dict[str, tuple[int, int]]:
    """For each kind of thing, how many are equal and how many there are. Each difference is printed."""
    ours, theirs = ([message["content"] for message in one["messages"]] for one in (record, recorded))
    outputs = list(zip(ours[3::2], theirs[3:-1:2], strict=False))
    pairs = (
        {
            "prompts": [(ours[:2], theirs[:2])],
            "steps": [(record["steps"], len(theirs[2::2]))],
            "exit codes": [(exit_code(one), exit_code(other)) for one, other in outputs],
            "outputs": outputs,
        }
        if is_own_loop
        else {}
    )
    pairs |= {
        "patches": [(DECORATION.sub("", record["text"]), DECORATION.sub("", recorded["info"]["submission"]))],
        "verdicts": [(record["passed"], resolved)],
    }
    for kind, both in pairs.items():
        for number, (one, other) in enumerate(both, 1):
            if one != other and kind != "outputs":
                print(f"{record['problem_id']}, {kind}, {number}: {one!r:.200} here, {other!r:.200} recorded")
    return {kind: (sum(one == other for one, other in both), len(both)) for kind, both in pairs.items()}


def through_program(program: str, recorded: dict[str, dict[str, Any]]) -> Callable[[int, Body], Act]:
    """The rule of a server that sends each trajectory's commands to a program's shell, without the submission."""
    rules = {}
    for one in recorded.values():
        blocks = (COMMAND.findall(message["content"]) for message in one["messages"][2:-2:2])
        replies = [reply("", shell(program, found[0].strip())) for found in blocks if len(found) == 1]
        description = one["messages"][1]["content"].partition("PR description:")[2]
        rules[description.strip().splitlines()[0].strip()] = in_order(replies)

    def act(number: int, body: Body) -> Act:
        if is_probe(body):
            return in_order(())(number, body)
        told = "".join(message["content"] for message in body["messages"] if message["role"] == "user")
        return next(rule for title, rule in rules.items() if title in told)(number, body)

    return act


def replay(results: Path, ids: list[str], sandbox: str, output: str | Path, program: str | None = None) -> list[str]:
    """Replay these trajectories. Returns a line for each kind of thing that was compared."""
    recorded = {name: json.loads((results / f"trajs/{name}/{name}.traj.json").read_text()) for name in ids}
    scripts = {}
    for one in recorded.values():
        task = one["messages"][1]["content"].partition("</pr_description>")[0]
        scripts[task] = [said(message["content"]) for message in one["messages"][2::2]]
    rule = scripted(scripts) if program is None else through_program(program, recorded)
    with tempfile.TemporaryDirectory() as directory, serving(rule, context=1_000_000) as server:
        config, only = Path(directory, "config.yaml"), Path(directory, "ids.txt")
        config.write_text(json.dumps(recorded[ids[0]]["info"]["config"]))  # JSON is YAML
        only.write_text("\n".join(ids))
        settings = {"only": only, "sandbox": sandbox, "output": output}
        settings |= {"agent_config": config} if program is None else {"agent_program": program}
        result = hf.run(server.url, "swe-bench-verified", concurrency=1, workers=1, **settings)
    rows = []
    for record in result.records():
        name = record["problem_id"]
        resolved = json.loads((results / f"logs/{name}/report.json").read_text())["resolved"]
        rows.append(compared(record, recorded[name], resolved, is_own_loop=program is None))
    return [
        f"{kind}: {sum(row[kind][0] for row in rows)} of {sum(row[kind][1] for row in rows)} equal" for kind in rows[0]
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", type=Path)
    parser.add_argument("ids", nargs="+")
    parser.add_argument("--sandbox", default="auto")
    parser.add_argument("--agent-program")
    parser.add_argument("--output", default="replay.json")
    given = parser.parse_args()
    print(*replay(given.results, given.ids, given.sandbox, given.output, given.agent_program), sep="\n")


if __name__ == "__main__":
    main()
