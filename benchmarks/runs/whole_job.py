"""How much CPU time does a whole job take, server and harness, with halo-forge, Inspect and lm-evaluation-harness?

Each gets a new llama-server of the same build with the same model, and the same prompts, limits and concurrency. They
run side by side, so that changes in the speed of a shared machine affect them alike.

    python -m benchmarks.runs.whole_job MODEL.gguf PROBLEMS.jsonl PEERS/bin      # llama-server on the PATH

`PEERS` is an environment with `inspect_ai`, `openai` and `lm_eval[api]`. The problems have to be in prose.

Limits: only halo-forge also judges the answers. The peers leave top-k and min-p to the server, which changes their
answers' lengths somewhat.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import resource
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

import httpx2
import psutil
from benchmarks.machine import measured_on

from halo_forge.problems import load_problems

SLOTS, TEMPERATURE, TOP_P = 8, 0.7, 0.95
INSPECT_TASK = """
from inspect_ai import Task, task
from inspect_ai.dataset import json_dataset

@task
def job():
    return Task(dataset=json_dataset("prompts.jsonl"))
"""


def commands(url: str, given: argparse.Namespace, folder: Path) -> dict[str, list[str]]:
    """The command of each harness. The files that it needs are written to `folder`."""
    prompts = [{"input": problem.prompt, "target": ""} for problem in load_problems(str(given.problems)).problems]
    (folder / "prompts.jsonl").write_text("".join(json.dumps(prompt) + "\n" for prompt in prompts))
    (folder / "job.py").write_text(INSPECT_TASK)
    sampling = {
        "max_gen_toks": given.tokens,
        "temperature": TEMPERATURE,
        "top_p": TOP_P,
        "do_sample": True,
        "until": [],
    }
    # Each sample is a document, because `repeats` would send the same seed each time.
    (folder / "each.jsonl").write_text("".join((json.dumps(prompt) + "\n") * given.samples for prompt in prompts))
    task = {
        "task": "job", "dataset_path": "json", "dataset_kwargs": {"data_files": {"test": "each.jsonl"}},
        "test_split": "test", "doc_to_text": "input", "doc_to_target": "target", "output_type": "generate_until",
        "generation_kwargs": sampling, "metric_list": [{"metric": "exact_match"}],
    }  # fmt: skip
    (folder / "job.yaml").write_text(json.dumps(task))
    limits = f"--max-tokens {given.tokens} --temperature {TEMPERATURE} --top-p {TOP_P}"
    ours = f"benchmark run --model {url} --prompts {given.problems.resolve()} --samples {given.samples} {limits}"
    inspect = f"eval job.py --model openai-api/local/m --model-base-url {url} --epochs {given.samples} {limits}"
    server = f"model=m,base_url={url}/chat/completions,num_concurrent={SLOTS},seed=-1,timeout=3600"
    lm_eval = f"--model local-chat-completions --model_args {server} --tasks job --include_path . --apply_chat_template"
    halo_forge = str(Path(sys.executable).with_name("halo-forge"))
    return {
        "halo-forge": [halo_forge, *ours.split()],
        "Inspect": [str(given.peers / "inspect"), *inspect.split(), f"--max-connections={SLOTS}", "--display=none"],
        "lm-evaluation-harness": [str(given.peers / "lm_eval"), *lm_eval.split()],
        "halo-forge --stop-after-code": [halo_forge, *ours.split(), "--stop-after-code"],
    }


def measure(name: str, given: argparse.Namespace) -> tuple[float, float, str]:
    """The CPU seconds of the server and of a harness, and what the server says of its work."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    options = f"--port {port} --parallel {SLOTS} --ctx-size {SLOTS * 1024} --threads 1 --no-warmup --metrics"
    with tempfile.TemporaryDirectory() as folder:
        server = subprocess.Popen(["llama-server", "--model", given.model, *options.split()], stdout=sys.stderr)
        try:
            while not is_ready(f"http://127.0.0.1:{port}/health"):
                time.sleep(0.5)
            before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
            command = commands(f"http://127.0.0.1:{port}/v1", given, Path(folder))[name]
            environment = os.environ | {"LOCAL_API_KEY": "none", "HF_HUB_OFFLINE": "1"}
            subprocess.run(command, cwd=folder, env=environment, check=True, stdout=sys.stderr)
            harness_s = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
            server_s = sum(psutil.Process(server.pid).cpu_times()[:2])
            metrics = httpx2.get(f"http://127.0.0.1:{port}/metrics").text
        finally:
            server.terminate()
            server.wait()
    counts = {name: float(count) for name, count in re.findall(r"^llamacpp:(\w+) (\S+)", metrics, re.MULTILINE)}
    generated = counts["n_decode_total"] * counts["n_busy_slots_per_decode"]  # its own total lacks closed streams
    return server_s, harness_s, f"{counts['prompt_tokens_total']:,.0f} | {generated:,.0f}"


def is_ready(url: str) -> bool:
    try:
        return httpx2.get(url).is_success
    except httpx2.HTTPError:
        return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model")
    parser.add_argument("problems", type=Path)
    parser.add_argument("peers", type=lambda text: Path(text).absolute())
    parser.add_argument("--samples", type=int, default=20)
    parser.add_argument("--tokens", type=int, default=128)
    given = parser.parse_args()
    print(f"{measured_on()}\n\n| harness | server | harness | together | ratio | prompt tokens computed | generated |")
    print("|---|--:|--:|--:|--:|--:|--:|")
    names = ("halo-forge", "Inspect", "lm-evaluation-harness", "halo-forge --stop-after-code")
    with ProcessPoolExecutor(len(names)) as pool:
        measured = list(pool.map(partial(measure, given=given), names))
    ours = sum(measured[0][:2])
    for name, (server_s, harness_s, work) in zip(names, measured, strict=True):
        total = server_s + harness_s
        print(f"| {name} | {server_s:.0f} s | {harness_s:.0f} s | {total:.0f} s | {total / ours:.2f} | {work} |")


if __name__ == "__main__":
    main()
