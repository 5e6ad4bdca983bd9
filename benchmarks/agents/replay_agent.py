"""Does the agent's loop reproduce trajectories that mini-swe-agent recorded in SWE-bench's official images?

A scripted server repeats the recorded replies, and the run uses the trajectories' own configuration. The prompts, the
exit codes, the outputs, the final patch and the verdict are compared with the recorded ones.

    python -m benchmarks.agents.replay_agent RESULTS ID … --sandbox strict --output replay.json

RESULTS has trajs/ID/ID.traj.json and logs/ID/report.json. The trajectories have to be of mini-swe-agent 1.

With ``--agent-program NAME``, the recorded commands go through that program's shell tool, and only the patches and the
verdicts are compared. With ``--environment``, they go through `hf.Environment`. With ``--two-nodes``, the run uses
two Ray nodes on this machine, and one of them is killed on the way; that needs root. ``--contexts 32768 262144``
repeats the run at each of these contexts, with the recorded token counts.
"""

from __future__ import annotations

import argparse
import json
import re
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import halo_forge as hf
from support.episodes.agents import is_probe, said, scripted, step_number, too_long
from support.episodes.programs import in_order, reply, shell
from support.servers.serving import Act, Body, serving
from support.system.ray_cluster import ADDRESS, kill, ray_cluster

KILLED_AFTER_LINES = 200  # of the run's steps; each step has two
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


@contextmanager
def recorded_settings(results: Path, ids: list[str]) -> Iterator[tuple[dict[str, Any], Path, Path]]:
    """The trajectories by their ids, and the files for ``agent_config`` and ``only``."""
    recorded = {name: json.loads((results / f"trajs/{name}/{name}.traj.json").read_text()) for name in ids}
    with tempfile.TemporaryDirectory() as directory:
        config, only = Path(directory, "config.yaml"), Path(directory, "ids.txt")
        config.write_text(json.dumps(recorded[ids[0]]["info"]["config"]))  # JSON is YAML
        only.write_text("\n".join(ids))
        yield recorded, config, only


def replay(
    results: Path, ids: list[str], sandbox: str, output: str | Path, program: str | None = None, **more: Any
) -> list[str]:
    """Replay these trajectories, with `more` settings. Returns a line for each kind of thing that was compared."""
    with recorded_settings(results, ids) as (recorded, config, only):
        rule = through_own_loop(recorded) if program is None else through_program(program, recorded)
        settings = {"only": only, "sandbox": sandbox, "output": output, "concurrency": 1, "workers": 1, **more}
        settings |= {"agent_config": config} if program is None else {"agent_program": program}
        with serving(rule, context=1_000_000) as server:
            result = hf.run(server.url, "swe-bench-verified", **settings)
    return agreement(results, recorded, result.records(), is_own_loop=program is None)


def replay_at_contexts(results: Path, ids: list[str], sandbox: str, output: Path, contexts: list[int]) -> list[str]:
    """Like `replay`, on a server that is restarted with each of the `contexts`."""
    lines = []
    answered = Counter[tuple[str, int]]()
    with recorded_settings(results, ids) as (recorded, config, only):
        settings = {"only": only, "sandbox": sandbox, "output": output, "concurrency": 1, "workers": 1}
        for context in contexts:
            with serving(within_context(recorded, context, answered), context=context) as server:
                result = hf.run(server.url, "swe-bench-verified", agent_config=config, **settings)
            lines.append(f"context {context}: {result.agent.endings}")
    lines.append(f"{len(answered)} steps took {answered.total()} replies")
    return lines + agreement(results, recorded, result.records(), is_own_loop=True)


def within_context(
    recorded: dict[str, dict[str, Any]], context: int, answered: Counter[tuple[str, int]]
) -> Callable[[int, Body], Act]:
    """Like `through_own_loop`, but it refuses a step whose recorded prompt exceeds `context`."""
    by_task = {one["messages"][1]["content"]: one["messages"][2::2] for one in recorded.values()}

    def act(number: int, body: Body) -> Act:
        if body["messages"][0]["role"] != "system":
            return said()
        task = body["messages"][1]["content"]
        message = by_task[task][step_number(body)]
        tokens = message["extra"]["response"]["usage"]["prompt_tokens"]
        if tokens >= context:
            return too_long(tokens, context)
        answered[task, step_number(body)] += not is_probe(body)
        return reply(message["content"], prompt_tokens=tokens)

    return act


def replay_in_environment(results: Path, ids: list[str], sandbox: str) -> list[str]:
    """Like `replay`, without a run or a server. A reply without exactly one command runs nothing."""
    records = []
    with (
        recorded_settings(results, ids) as (recorded, config, only),
        hf.Environment("swe-bench-verified", only=only, agent_config=config, sandbox=sandbox) as environment,
    ):
        for name, trajectory in recorded.items():
            said = trajectory["messages"]
            with environment.open(name) as episode:
                messages = episode.messages
                for message, recorded_answer in zip(said[2::2], said[3::2], strict=True):
                    found = COMMAND.findall(message["content"])
                    told = episode.run(found[0].strip()) if len(found) == 1 else recorded_answer["content"]
                    messages += [message, {"content": told}]
                ending = {"steps": len(messages[2::2]), "text": episode.patch(), "passed": episode.verdict().passed}
            records.append({"problem_id": name, "messages": messages, **ending})
    return agreement(results, recorded, records, is_own_loop=True)


def replay_on_two_nodes(results: Path, ids: list[str], sandbox: str, output: Path) -> list[str]:
    """Run this script again inside a new cluster, and kill a node. Returns what the script has printed."""
    log, steps = output.with_suffix(".log"), output.with_suffix(".steps.jsonl")
    with ray_cluster(nodes=0) as cluster:
        lost, _ = cluster.add_node(name="lost"), cluster.add_node(name="kept")
        options = ("--sandbox", sandbox, "--output", str(output), "--cluster", ADDRESS)
        command = (sys.executable, "-m", __spec__.name, str(results), *ids, *options)
        run = cluster.start(*command, output=log, env={"PYTHONPATH": str(Path(__file__).parents[2])})
        while run.poll() is None and not (steps.exists() and steps.read_bytes().count(b"\n") >= KILLED_AFTER_LINES):
            time.sleep(0.5)
        kill(lost)
        run.wait()
    return [log.read_text(), f"cluster: {json.loads(output.read_text())['run']['cluster']}"]


def through_own_loop(recorded: dict[str, dict[str, Any]]) -> Callable[[int, Body], Act]:
    """The rule of a server that repeats each trajectory's replies."""
    scripts = {}
    for one in recorded.values():
        task = one["messages"][1]["content"].partition("</pr_description>")[0]
        scripts[task] = [said(message["content"]) for message in one["messages"][2::2]]
    return scripted(scripts)


def agreement(
    results: Path, recorded: dict[str, dict[str, Any]], records: list[dict[str, Any]], *, is_own_loop: bool
) -> list[str]:
    """A line for each kind of thing that is compared."""
    rows = []
    for record in records:
        name = record["problem_id"]
        resolved = json.loads((results / f"logs/{name}/report.json").read_text())["resolved"]
        rows.append(compared(record, recorded[name], resolved, is_own_loop=is_own_loop))
    return [
        f"{kind}: {sum(row[kind][0] for row in rows)} of {sum(row[kind][1] for row in rows)} equal" for kind in rows[0]
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", type=Path)
    parser.add_argument("ids", nargs="+")
    parser.add_argument("--sandbox", default="auto")
    parser.add_argument("--agent-program")
    parser.add_argument("--output", type=Path, default="replay.json")
    parser.add_argument("--environment", action="store_true")
    parser.add_argument("--contexts", type=int, nargs="+")
    parser.add_argument("--two-nodes", action="store_true")
    parser.add_argument("--cluster", help="a running Ray cluster")
    given = parser.parse_args()
    chosen = (given.results.resolve(), given.ids, given.sandbox)
    if given.environment:
        lines = replay_in_environment(*chosen)
    elif given.contexts:
        lines = replay_at_contexts(*chosen, given.output, given.contexts)
    elif given.two_nodes:
        lines = replay_on_two_nodes(*chosen, given.output.resolve())
    else:
        more = {} if given.cluster is None else {"cluster": given.cluster, "concurrency": 4}
        lines = replay(*chosen, given.output, given.agent_program, **more)
    print(*lines, sep="\n")


if __name__ == "__main__":
    main()
