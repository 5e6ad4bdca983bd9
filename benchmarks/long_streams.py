"""How halo-forge's own CPU time grows with the length of streamed thinking: python benchmarks/long_streams.py

The events go straight to the reader of a server's replies, with --stop-after-code. The thinking is full of drafts.
"""

from __future__ import annotations

import random
import time

from halo_forge.models.remote.early_stop import EarlyStop, StreamWatch
from halo_forge.models.remote.reply import ReplyReader
from halo_forge.models.remote.server_kinds import OTHER, ServedModel
from halo_forge.runs.spec import RunSettings
from halo_forge.solvers.prompts import prompt_for
from halo_forge.types import Language, Problem, PromptStyle

SETTINGS = RunSettings(stop_after_code=True).sampling_settings()
PROMPT = prompt_for(Problem("p", "Write f().", Language.PYTHON, tests="assert f()"), SETTINGS)
WORDS = [" we", " must", " check", " each", " case", " first", ".\n", "```\n"]


def seconds(field: str, tokens: int) -> float:
    pieces = ["<think>", *random.Random(0).choices(WORDS, k=tokens)]
    watch = StreamWatch(EarlyStop(ServedModel("m", OTHER), {}), PROMPT, PromptStyle.CHAT, SETTINGS)
    reader = ReplyReader(1, SETTINGS.max_total_tokens, is_chat=True, ends_here=watch.ends_here)
    started = time.process_time()
    for piece in pieces:
        reader.feed({"choices": [{"delta": {field: piece}}]})
    reader.feed({"choices": [{"delta": {}, "finish_reason": "length"}]})
    reader.finish(streamed=True)
    return time.process_time() - started


if __name__ == "__main__":
    for field in ("reasoning_content", "content"):
        short, long = (min(seconds(field, tokens) for _ in range(5)) for tokens in (3_277, 32_768))
        print(f"{field}: {short:.3f} s for 3,277 tokens, {long:.3f} s for 32,768: {long / short:.1f} times")
