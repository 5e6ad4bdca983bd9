"""Does the bridge cost time, and do agent programs wait for a slow model?

    python -m benchmarks.agents.agent_programs overhead
    python -m benchmarks.agents.agent_programs patience --seconds 400 pi codex
    python -m benchmarks.agents.agent_programs flood
    python -m benchmarks.agents.agent_programs size pi codex

``overhead`` sends requests of 100 kB in each API from a sandbox to a model that answers at once. Its times include the
client, the relay, the bridge, the transcript and the hand-over to the engine.

In ``flood``, a model's command sends 16 requests of 16 MB at once, while another episode is played.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import halo_forge as hf
from e2e.agents.test_agent_program import FILE, PROGRAM
from support.episodes.agents import FIX, is_probe, project, scripted
from support.episodes.programs import SUBMIT, in_order, reply, shell
from support.servers.serving import Act, Body, error, serving

REWRITE = "echo 'def twice(n): return 2 * n' > twice.py"  # Qwen Code refuses `sed -i` on a file that it has not read
CLIENT = """
import http.client, json, os, statistics, time
turns = [{"role": ("user", "assistant")[n % 2], "content": f"{n} " + "word " * 400} for n in range(49)]
times = {}
for path, key in (("chat/completions", "messages"), ("responses", "input"), ("messages", "messages")):
    body = json.dumps({key: turns, "stream": True})
    taken = []
    for _ in range(100):
        started = time.perf_counter()
        connection = http.client.HTTPConnection(os.environ["ANTHROPIC_BASE_URL"].removeprefix("http://"))
        connection.request("POST", f"/v1/{path}", body, {"x-api-key": os.environ["ANTHROPIC_API_KEY"]})
        assert b"Done." in connection.getresponse().read()
        taken.append(1000 * (time.perf_counter() - started))
    times[path] = f"{statistics.median(taken):.1f} ms, 95%: {sorted(taken)[94]:.1f} ms"
open("solution.py", "w").write(json.dumps(times))
"""


FLOOD = """python - <<'END'
import collections, http.client, os, time
from concurrent.futures import ThreadPoolExecutor
body = b'{"messages": [{"role": "user", "content": %s}' % (b'"?"}]' + TOOLS if TOOLS else b'"' + TEXT + b'"}]')
def send(_):
    started = time.monotonic()
    connection = http.client.HTTPConnection(os.environ["ANTHROPIC_BASE_URL"].removeprefix("http://"))
    connection.request("POST", "/v1/messages", body, {"x-api-key": os.environ["ANTHROPIC_API_KEY"]})
    response = connection.getresponse()
    return f"{response.status} {response.read()[-110:].decode()}", time.monotonic() - started
answers, seconds = zip(*ThreadPoolExecutor(16).map(send, range(16)))
print(f"{max(seconds):.1f} s | {dict(collections.Counter(answers))}")
END"""
_SCHEMA = """b', "tools": [{"name": "a", "input_schema": {"a": [' + b'{},' * 5_500_000 + b'{}]}}]'"""
FLOODS = {
    "none": None,
    "a schema of empty objects": f"TOOLS = {_SCHEMA}",
    "a text": "TOOLS, TEXT = None, b'word ' * 3_300_000",
    "a text with an emoji": "TOOLS, TEXT = None, b'word ' * 3_300_000 + chr(0x1F600).encode()",
}


def overhead(folder: Path) -> None:
    """Print the median time of a request, in each sandbox and API."""
    program = folder / "client.toml"
    program.write_text(f"command = '''python - <<'END'{CLIENT}END'''")
    for sandbox in ("strict", "confined"):
        settings = {
            "agent_program": program,
            "max_steps": 300,
            "sandbox": sandbox,
            "output": folder / f"{sandbox}.json",
        }
        (record,) = hf.run(lambda messages: "Done.", "composed", limit=1, **settings).records()
        for path, taken in json.loads(record["text"]).items():
            print(f"| {sandbox} | {path} | {taken} |")


def patience(folder: Path, programs: list[str], seconds: float) -> None:
    """Let each program wait for its first reply, all at the same time, and print what it did."""
    problems = folder / "problems.jsonl"
    problems.write_text(json.dumps(project("a")))
    with ExitStack() as stack:
        runs = {}
        for name in programs:
            last = reply("", shell(name, SUBMIT)) if name == "mini-swe-agent" else reply("Done.")
            replies = [reply("", shell(name, REWRITE), after_s=seconds), last]
            server = stack.enter_context(serving(in_order(replies), context=128_000))
            command = [sys.executable, "-m", "halo_forge", "benchmark", "run", "-m", server.url, "-p", str(problems)]
            command += ["--agent-program", name, "-o", str(folder / f"{name}.json")]
            runs[name] = server, subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        for name, (server, process) in runs.items():
            # The bridge answers a repeated request without asking the model again, so the server would not see it.
            repeated = process.communicate()[1].count("has repeated a request")
            (sample,) = map(json.loads, (folder / f"{name}.samples.jsonl").read_text().splitlines())
            ending = sample["episode"]["ending"]
            asked = sum(not is_probe(one.body) for one in server.asked)
            print(f"| {name} | {repeated} repeated | {asked} asked | {ending} | {sample['outcome']} |")


def size(folder: Path, programs: list[str]) -> None:
    """Print the characters of each program's first request, as the JSON of its messages and tools."""
    problems = folder / "problems.jsonl"
    problems.write_text(json.dumps(project("a")))
    for name in programs:
        with serving(in_order([reply("Done.")]), context=128_000) as server:
            hf.run(server.url, problems, agent_program=name, max_steps=1, output=folder / f"{name}.json")
        first = next(one.body for one in server.asked if not is_probe(one.body))
        print(f"| {name} | {len(json.dumps([first['messages'], first.get('tools', [])])):,} |", flush=True)


def flood(folder: Path) -> None:
    """Print the peak memory of halo-forge's process, what the requests got, and the verdicts of both episodes."""
    (folder / "problems.jsonl").write_text("\n".join(json.dumps(project(name)) for name in "ab"))
    (folder / "coder.py").write_text(PROGRAM)
    (folder / "coder.toml").write_text(FILE)
    for name, content in FLOODS.items():
        sends = "echo" if content is None else FLOOD.replace("body = ", f"{content}\nbody = ", 1)
        rule = scripted({"[a]": [sends, FIX], "[b]": [*["sleep 0.1"] * 30, FIX]})

        def act(number: int, body: Body, rule: Callable[[int, Body], Act] = rule) -> Act:
            is_long = len(body["messages"][0]["content"]) > 10**6
            return error(400, "The maximum context length is 128000 tokens") if is_long else rule(number, body)

        with serving(act, context=128_000) as server:
            command = [sys.executable, "-m", "halo_forge", "benchmark", "run", "-m", server.url, "-p", "problems.jsonl"]
            command += ["--agent-program", "coder.toml", "-o", "r.json", "--fresh"]
            process = subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            peak_kb = 0
            while process.poll() is None:
                found = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
                peak_kb = int(found[1]) if found else peak_kb
                time.sleep(0.05)
        lines = map(json.loads, (folder / "r.samples.jsonl").read_text().splitlines())
        first, second = sorted(lines, key=lambda sample: sample["problem_id"])
        answers = first["episode"]["steps"][0]["calls"][0]["output"]
        slowest = max(step["duration_s"] for step in second["episode"]["steps"])
        print(
            f"| {name} | {peak_kb / 1024:.0f} MB | {answers} | {first['outcome']} | {second['outcome']}, {slowest} s |"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=("overhead", "patience", "flood", "size"))
    parser.add_argument("programs", nargs="*")
    parser.add_argument("--seconds", type=float, default=400)
    given = parser.parse_intermixed_args()
    with tempfile.TemporaryDirectory() as folder:
        if given.what == "overhead":
            overhead(Path(folder))
        elif given.what == "size":
            size(Path(folder), given.programs)
        elif given.what == "flood":
            flood(Path(folder))
        else:
            patience(Path(folder), given.programs, given.seconds)


if __name__ == "__main__":
    main()
