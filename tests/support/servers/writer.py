"""A model for `support.servers.serving` that always streams the same thinking and answer, a word for each token."""

from __future__ import annotations

import random
import re
from dataclasses import dataclass

from support.runs.running import RIGHT
from support.servers.serving import Act, Body, delta, error, stream
from support.servers.thinking_forms import is_question

PROMPT_TOKENS = 10


def prose(words: int) -> str:
    """A text that does not repeat itself."""
    return " ".join(random.Random(0).choices(["so", "then", "we", "must", "check", "each", "case"], k=words))


def tokens_of(text: str) -> list[str]:
    return re.findall(r"\s*\S+", text)


@dataclass
class Writer:
    """Counts the `tokens` that it writes. It refuses a limit above `cap` with the status and the text of `refusal`."""

    thought: str = ""
    said: str = RIGHT
    continues: bool = True
    cap: int = 1_000_000
    refusal: tuple[int, str] = (400, "max_tokens is too large: {asked}. This model supports at most {cap} tokens.")
    tokens: int = 0

    def __call__(self, number: int, body: Body) -> Act:
        limit, last = body.get("max_tokens", self.cap), body["messages"][-1]
        if limit > self.cap:
            return error(self.refusal[0], self.refusal[1].format(asked=limit, cap=self.cap))
        whole = [delta(reasoning_content=token) for token in tokens_of(self.thought)]
        whole += [delta(content=token) for token in tokens_of(self.said)]
        whole = [delta(content="OK")] if is_question(body) else whole
        prefilled = 0
        if last["role"] == "assistant":
            prefilled = len(tokens_of(last.get("reasoning_content", "")) + tokens_of(last["content"]))
        rest = whole[prefilled:] if self.continues else whole
        written = rest[:limit]
        self.tokens += len(written)
        usage = {"prompt_tokens": PROMPT_TOKENS + prefilled, "completion_tokens": len(written)}
        return stream(*written, delta("stop" if written == rest else "length") | {"usage": usage})
