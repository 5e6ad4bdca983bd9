"""Does the bridge cost time, and do agent programs wait for a slow model?

    python benchmarks/agent_programs.py overhead
    python benchmarks/agent_programs.py patience --seconds 400 pi codex

``overhead`` sends requests of 100 kB in each API from a sandbox to a model that answers at once. Its times include the
client, the relay, the bridge, the transcript and the hand-over to the engine.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))

import halo_forge as hf
from support.agents import is_probe, project
from support.programs import SUBMIT, in_order, reply, shell
from support.serving import serving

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


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=("overhead", "patience"))
    parser.add_argument("programs", nargs="*")
    parser.add_argument("--seconds", type=float, default=400)
    given = parser.parse_intermixed_args()
    with tempfile.TemporaryDirectory() as folder:
        if given.what == "overhead":
            overhead(Path(folder))
        else:
            patience(Path(folder), given.programs, given.seconds)


if __name__ == "__main__":
    main()
