"""Do halo-forge's settings hold llama.cpp back? Four measurements that need no GPU.

    python -m benchmarks.models.llama_cpp threads     tokens a second for each way of waiting; needs an idle machine
    python -m benchmarks.models.llama_cpp passes      passes of the model for each step, with the arguments for a GPU
    python -m benchmarks.models.llama_cpp sampling    CPU time to choose a token from a vocabulary of Qwen's size
    python -m benchmarks.models.llama_cpp batch MODEL.gguf PROGRAM
                                               16 answers, against llama-batched-bench; needs an idle machine

Limits: passes are counted and not timed, and "the backend" that samples is the CPU.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from unittest import mock

import numpy as np
from benchmarks.machine import measured_on

from halo_forge.models.base import SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine, library, program
from halo_forge.models.llamacpp.build import Gpu, ServerPlan
from halo_forge.models.llamacpp.engine import sampler_fields
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.messages import Message, Prompt, Request
from support.models import small_gguf
from support.models.small_gguf import WIDTH
from support.weights import weights

ROUNDS = 3
QWEN_TOKENS = 151_936
CODE = "int main() {\n    int n;\n    std::cin >> n;\n    for (int i = 0; i < n; ++i) {\n        sum += i;\n    }\n"
NEVER = threading.Event()


def requests(prompts: int, samples: int) -> list[Request]:
    question = "Write a long C++ program that sorts {} numbers."
    return [Request(Prompt(str(n), (Message("user", question.format(n + 2)),)), 0, samples) for n in range(prompts)]


def generate(threads: str) -> None:
    """Print the tokens a second. OpenMP reads its variables once, so each measurement has a process of its own."""
    options = LlamaOptions(threads=int(threads) or None)
    with closing(LlamaCppEngine(weights(), SamplingSettings(max_tokens=32), 100, options=options)) as engine:
        engine.load_model(NEVER)
        started = time.monotonic()
        tokens = sum(reply.n_tokens or 0 for reply in engine.reply(requests(3, 2), NEVER))
        print(tokens / (time.monotonic() - started))


@contextmanager
def compiling(niceness: int | None) -> Iterator[None]:
    """Keep a compiler busy. A run gives its judge a niceness of 10 while the model generates."""
    if niceness is None:
        yield
        return
    loop = "while :; do echo '#include <iostream>' | g++ -fsyntax-only -xc++ -; done"
    with subprocess.Popen(["nice", f"-n{niceness}", "sh", "-c", loop]) as process:
        yield
        process.kill()


def threads() -> None:
    settings = {"the default": (0, None), "one thread": (1, None), "`GOMP_SPINCOUNT=300000`": (0, "300000")}
    loads = {"idle": None, "beside the judge": 10, "beside another program": 0}
    speeds: dict[tuple[str, str], list[float]] = {(name, load): [] for name in settings for load in loads}
    for _ in range(ROUNDS):
        for (name, load), found in speeds.items():
            count, spins = settings[name]
            environment = os.environ | ({} if spins is None else {"GOMP_SPINCOUNT": spins})
            with compiling(loads[load]):
                command = [sys.executable, "-m", __spec__.name, "generate", str(count)]
                found.append(float(subprocess.check_output(command, env=environment)))
    print(f"| tokens/s, median of {ROUNDS} | {' | '.join(loads)} |\n|---|---|---|---|")
    for name in settings:
        print(f"| {name} | " + " | ".join(f"{statistics.median(speeds[name, load]):.1f}" for load in loads) + " |")


def passes() -> None:
    """A `llama-server` gets the arguments for a GPU, and a model that ends its answer with a chance of 1 in 45."""
    print("| KV cache | tokens | steps | passes | passes for each step |\n|---|---|---|---|---|")
    with tempfile.TemporaryDirectory() as folder:
        shares = {"": {"Ġa": 44 / 45, "<|im_end|>": 1 / 45}}
        model = small_gguf.talkative_gguf(weights(), Path(folder, "model.gguf"), shares)
        for name, unified in {"one for each slot": False, "unified (the default)": None}.items():
            tokens, log = logged_run(model, LlamaOptions(threads=1, kv_unified=unified), Path(folder, "log"))
            steps, count = log.count("input batch info"), log.count("added ubatch to split")
            print(f"| {name} | {tokens} | {steps} | {count} | {count / steps:.2f} |")


def logged_run(model: Path, options: LlamaOptions, log: Path) -> tuple[int, str]:
    start = program._StartedModel

    def start_with_log(command: list[str], *, saves_slots: bool) -> program._StartedModel:
        return start([*command, "-v", "--log-file", str(log)], saves_slots=saves_slots)

    with (
        mock.patch.dict(os.environ, LLAMA_BATCH_DEBUG="1"),
        mock.patch.object(program, "listed_gpus", return_value=(Gpu("CUDA0", 2**34),)),
        mock.patch.object(program, "_StartedModel", start_with_log),
        closing(
            LlamaCppEngine(model, SamplingSettings(1.0, 1.0), 100, build=program.build(), options=options)
        ) as engine,
    ):
        engine.load_model(NEVER)
        engine.on_processors = False  # as on a GPU, prompts do not wait for each other
        tokens = sum(reply.n_tokens or 0 for reply in engine.reply(requests(16, 20), NEVER))
    return tokens, log.read_text(errors="replace")


def real_logits() -> list[list[float]]:
    """The built-in model's log-probabilities of all its tokens, at the last few places in `CODE`."""
    rows = []
    with closing(library.LoadedModel(ServerPlan(weights(), 256))) as model:
        tokens = [token for token, _ in model.tokenize(CODE)]
        for end in range(len(tokens) - 4, len(tokens)):
            asked = {"prompt": tokens[:end], "n_predict": 1, "n_probs": QWEN_TOKENS, "temperature": 0}
            (found,) = model.post("/completion", asked).json()["completion_probabilities"]
            rows.append([one["logprob"] for one in found["top_logprobs"]])
    return rows


def wide_model(place: Path) -> Path:
    """A model without layers to speak of, and with Qwen's number of tokens. It repeats `real_logits` to that size."""
    reader = small_gguf.Reader(weights())
    tokens, kinds = (reader.fields[f"tokenizer.ggml.{name}"].contents() for name in ("tokens", "token_type"))
    more = range(len(tokens), QWEN_TOKENS)
    settings = small_gguf._SETTINGS | {
        "vocab_size": QWEN_TOKENS,
        "tokenizer.ggml.tokens": [*tokens, *(f"t{number}x" for number in more)],
        "tokenizer.ggml.token_type": [*kinds, *(1 for _ in more)],
    }
    draw = np.random.default_rng(0)
    logits = np.array(
        [draw.permutation(np.resize(row, QWEN_TOKENS)) for row in real_logits() * (WIDTH // 4)], np.float32
    )
    tensors = {name: np.full(shape, len(shape) == 1, np.float32) for name, shape in small_gguf._shapes().items()}
    tensors["token_embd"] = np.eye(WIDTH, dtype=np.float32)[np.arange(QWEN_TOKENS) % WIDTH]
    tensors["output"] = np.ascontiguousarray(logits.T) / WIDTH**0.5  # the norm scales a one-hot vector by that
    return small_gguf.rewritten(reader, ((f"{name}.weight", one) for name, one in tensors.items()), place, settings)


def sampling() -> None:
    default = SamplingSettings()
    with mock.patch.dict(os.environ, HALO_FORGE_SPEEDUPS="off"):
        plain = sampler_fields(default)
    ways = {
        "temperature 0.7 and top-p 0.95 over all tokens": plain,
        "the same with llama.cpp's `backend_sampling`": plain | {"backend_sampling": True},
        "the same after negligible tokens are dropped (the default)": sampler_fields(default),
        "greedy": sampler_fields(replace(default, temperature=0.0)),
    }
    count, spent = 300, {name: list[float]() for name in ways}
    with tempfile.TemporaryDirectory() as folder:
        file = wide_model(Path(folder, "wide.gguf"))
        with closing(library.LoadedModel(ServerPlan(file, 512, options=LlamaOptions(threads=1)))) as model:
            for seed in range(ROUNDS):
                for name, fields in ways.items():
                    started = time.process_time()
                    asked = {"prompt": "int", "n_predict": count, "seed": seed, "ignore_eos": True, **fields}
                    made = model.post("/completion", asked).raise_for_status().json()["tokens_predicted"]
                    spent[name].append((time.process_time() - started) / made)
    print("| sampling | ms of CPU time for each token, with the model's own |\n|---|---|")
    for name, times in spent.items():
        print(f"| {name} | {1000 * statistics.median(times):.2f} |")


def batch(model: str, program: str) -> None:
    """Both compute one prompt, and then 128 tokens of 16 sequences. Only the engine samples and streams them."""
    count, length = 16, 128
    print("| threads | engine, tokens/s | `llama-batched-bench` | ratio |\n|---|--:|--:|--:|")
    for threads in (1, 2):
        settings, options = SamplingSettings(max_tokens=length), LlamaOptions(threads=threads)
        with closing(LlamaCppEngine(Path(model), settings, 100, options=options)) as engine:
            engine.load_model(NEVER)
            started = time.monotonic()
            replies = list(engine.reply(requests(1, count), NEVER))
            ours = sum(reply.n_tokens or 0 for reply in replies) / (time.monotonic() - started)

        sizes = f"-c {count * 512} -npp {replies[0].prompt_tokens} -ntg {length} -npl {count} -t {threads}"
        command = [program, "-m", model, *sizes.split(), "-pps", "-fa", "off", "--output-format", "jsonl"]
        output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        theirs = count * length / json.loads(output[output.index("{") : output.rindex("}") + 1])["t"]
        print(f"| {threads} | {ours:.1f} | {theirs:.1f} | {ours / theirs:.2f} |")


if __name__ == "__main__":
    if sys.argv[1] == "generate":
        generate(sys.argv[2])
    else:
        print(measured_on(os.getloadavg()[0]), end="\n\n")
        {"threads": threads, "passes": passes, "sampling": sampling, "batch": batch}[sys.argv[1]](*sys.argv[2:])
