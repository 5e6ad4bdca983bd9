"""How close does the engine `llama-server` come to `llama-batched-bench` of the same build? Both get the same work.

That is the same number of sequences, prompt tokens and generated tokens, on one thread, with the same batch sizes and
attention. It is measured with the settings of single answers, and with those of an agent.

    python -m benchmarks.models.llama_server MODEL.gguf      # both programs on the PATH

Limits: rates are generated tokens per CPU second, prompts included and loading not. `llama-batched-bench` samples
nothing, while the engine's time includes sampling, HTTP and halo-forge's own process.
"""

from __future__ import annotations

import argparse
import resource
import subprocess
import threading
from contextlib import closing
from pathlib import Path

import psutil
from benchmarks.machine import measured_on

from halo_forge.models.base import SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine, program
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.messages import Message, Prompt, Reply, Request

CONTEXT = 256
TOPICS = "rivers bread trains bees clocks glass paper salt ships wool roads tea maps iron rain chess".split()  # noqa: SIM905


def used_cpu_s() -> float:
    """The CPU time of this process and of its running children."""
    return sum(sum(one.cpu_times()[:2]) for one in (psutil.Process(), *psutil.Process().children(recursive=True)))


def through_engine(model: Path, slots: int, tokens: int, *, is_agent: bool) -> tuple[list[Reply], float]:
    """The replies to one prompt for each slot, and their CPU time."""
    options = LlamaOptions(context=CONTEXT, threads=1, slots=slots)
    settings = SamplingSettings(max_tokens=tokens, reuses_prompts=is_agent)
    asked = [Message("user", f"Write a very long essay on the history of {topic}.") for topic in TOPICS[:slots]]
    requests = [Request(Prompt(str(number), (message,), seed=number)) for number, message in enumerate(asked)]
    with closing(LlamaCppEngine(model, settings, 0, build=program.build(), options=options)) as engine:
        list(engine.reply(requests[:1], threading.Event()))  # loads the model
        before = used_cpu_s()
        return list(engine.reply(requests, threading.Event())), used_cpu_s() - before


def through_bench(model: Path, slots: int, prompt: int, tokens: int, flags: tuple[str, ...]) -> float:
    """The CPU time for the same tokens: that of a process that does the work twice, less one that does it once."""

    def cpu_s(times: int) -> float:
        work = ("-npp", str(prompt), "-ntg", str(tokens), "-npl", ",".join([str(slots)] * times))
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        command = ("llama-batched-bench", "-m", str(model), "-c", str(CONTEXT * slots), "-t", "1", *work, *flags)
        subprocess.run(command, check=True, capture_output=True)
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before

    return cpu_s(2) - cpu_s(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model", type=Path)
    parser.add_argument("--slots", type=int, default=8, choices=range(1, len(TOPICS) + 1), metavar="N")
    parser.add_argument("--tokens", type=int, default=48)
    given = parser.parse_args()
    print(f"{measured_on()}\n\n| settings | engine | llama-batched-bench | ratio |\n|---|---|---|---|")
    for name, agent, flags in (("single answers", False, ("-ub", "31", "-fa", "off")), ("agent", True, ("-fa", "on"))):
        replies, engine_s = through_engine(given.model, given.slots, given.tokens, is_agent=agent)
        generated = sum(reply.n_tokens or 0 for reply in replies)
        prompt = round(sum(reply.prompt_tokens or 0 for reply in replies) / given.slots)
        each = round(generated / given.slots)
        ours, theirs = (
            generated / engine_s,
            each * given.slots / through_bench(given.model, given.slots, prompt, each, flags),
        )
        print(f"| {name} | {ours:.1f} tokens/s | {theirs:.1f} tokens/s | {ours / theirs:.0%} |", flush=True)


if __name__ == "__main__":
    main()
