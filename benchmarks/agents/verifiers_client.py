"""Does verifiers' client for NeMo Gym get the same observations and rewards from the server as `Environment` gives?

    python -m benchmarks.agents.verifiers_client PYTHON

PYTHON has verifiers 0.4. Its task set reads the server's rows, and its task and its tool set make every request. The
commands are scripted, so its harness and a model take no part.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import httpx2

import halo_forge as hf
from support.episodes.agents import FIX, project

TOKEN = "of-this-benchmark"
ADD = {"id": "add", "prompt": "Write add(a, b).", "language": "python", "tests": "assert add(1, 2) == 3"}
PROBLEMS = [project("twice"), ADD, project("broken", reference={"twice.py": "raise ValueError\n"})]
EQUALS_ALL = "class A:\n def __eq__(s, o): return True\ndef twice(n): return A()"
EPISODES = [
    ("twice", ["cat twice.py", FIX]),
    ("twice", ["echo é; echo >>twice.py; false"]),
    ("twice", []),
    ("twice", [f"echo '{EQUALS_ALL}' >twice.py"]),
    ("add", ["echo 'def add(a, b): return a + b' >solution.py"]),
    ("add", ["echo 'def add(a, b): return a - b' >solution.py"]),
    ("broken", []),
]
CLIENT = """
import asyncio, json, sys, httpx
from verifiers.v1.graph import MessageNode
from verifiers.v1.tasksets.nemo_gym import NeMoGymConfig, NeMoGymTaskset
from verifiers.v1.tasksets.nemo_gym.toolset import NeMoGymState
from verifiers.v1.trace import Trace
from verifiers.v1.types import AssistantMessage

url, token, rows, episodes = sys.argv[1:]
config = NeMoGymConfig(dataset=rows, task={"resources_url": url, "headers": {"Authorization": f"Bearer {token}"}})
tasks = {task.data.row["problem_id"]: task for task in NeMoGymTaskset(config).load()}

async def play(name, commands):
    last = MessageNode(message=AssistantMessage(content="Done."), sampled=True)
    trace = Trace.model_construct(state=NeMoGymState(), nodes=[last])
    (tools,) = NeMoGymTaskset.toolsets(config)
    tools._inert_state = trace.state  # a harness would send it along with each call
    await tasks[name].setup(trace, None)
    assert [tool.name for tool in await tools.list_tools()] == ["bash"]
    told = [(await tools.call_tool("bash", {"command": command})).content[0].text for command in commands]
    try:
        return told, await tasks[name].nemo_gym(trace)
    except httpx.HTTPStatusError:
        return told, None

print(json.dumps([asyncio.run(play(*episode)) for episode in json.loads(episodes)]))
"""
Played = tuple[list[str], float | None]  # the observations, and the reward if there is one


def through_verifiers(python: str, directory: Path) -> list[Played]:
    problems, rows = directory / "problems.jsonl", directory / "rows.jsonl"
    problems.write_text("".join(f"{json.dumps(problem)}\n" for problem in PROBLEMS))
    command = [sys.executable, "-m", "halo_forge", "serve", "--port", "0", "--token", TOKEN, "--prompts", str(problems)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
        try:
            url = next(found[0] for line in server.stderr or () if (found := re.search(r"http://[\d.:]+\d", line)))
            rows.write_text(httpx2.get(f"{url}/rows", auth=("any", TOKEN), trust_env=False).text)
            client = [python, "-c", CLIENT, url, TOKEN, str(rows), json.dumps(EPISODES)]
            output = subprocess.check_output(client, env={**os.environ, "NO_PROXY": "127.0.0.1"})
        finally:
            server.terminate()
    return [(told, reward) for told, reward in json.loads(output)]


def directly(environment: hf.Environment, name: str, commands: list[str]) -> Played:
    with environment.start(name) as episode:
        told = [episode.run(command) for command in commands]
        try:
            return told, episode.verdict().score
        except hf.JudgeError:
            return told, None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("python")
    with tempfile.TemporaryDirectory() as directory:
        theirs = through_verifiers(parser.parse_args().python, Path(directory))
    with hf.Environment(PROBLEMS, allow_in_process=True) as environment:
        ours = [directly(environment, *episode) for episode in EPISODES]
    print("rewards through verifiers:", [reward for _, reward in theirs])
    print("rewards of Environment:   ", [reward for _, reward in ours])
    print(f"{sum(one == other for one, other in zip(ours, theirs, strict=True))} of {len(ours)} episodes are equal")


if __name__ == "__main__":
    main()
