"""A model for `support.servers.serving` behind a server that minds the token limit of a request, in any mix of ways."""

from __future__ import annotations

import math
import random
import re
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from support.runs.running import RIGHT
from support.servers.serving import Act, Body, delta, error, stream
from support.servers.writer import prose, tokens_of

REFUSALS = {
    "numbers": lambda most: error(400, f"at most {most} tokens are allowed"),
    "no numbers": lambda most: error(422, "invalid request"),
    "another number": lambda most: error(400, "see page 777 of the manual"),
    "not found": lambda most: error(404, "no endpoints found"),
    "server error": lambda most: error(500, "something went wrong"),
    "in the stream": lambda most: stream({"error": {"message": "validation failed"}}),
}


def task(length: int) -> str:
    """A prompt whose right answer comes after so many tokens."""
    return f"Think for {length} tokens."


def _prefilled_tokens(message: Body) -> int:
    """SGLang gets the thinking in the content too, and reads it only there. The marks are no tokens of this model."""
    if message["content"].startswith("<think>"):
        return len(tokens_of(re.sub("</?think>", "", message["content"])))
    return len(tokens_of(message.get("reasoning_content", "")) + tokens_of(message["content"]))


@dataclass(frozen=True)
class Limited:
    """The traits of a server.

    Attributes:
        default: the limit of a request that has none.
        quota: a higher limit is throttled, however long the client waits.
        thinks: whether the words before the code come as reasoning, or else as plain text.
        repeats: whether the same request gets the same answer again.
    """

    cap: float = math.inf
    context: float = math.inf
    default: float = math.inf
    quota: float = math.inf
    refusal: str = "numbers"
    tokens_per_event: int = 50
    thinks: bool = True
    continues: bool = False
    repeats: bool = True

    def __call__(self, number: int, body: Body) -> Act:
        question, *prefill = body["messages"]
        done = sum(map(_prefilled_tokens, prefill))
        prompt, asked = 8 + len(question["content"]) // 4 + done, body.get("max_tokens", 0)
        if asked > self.cap:
            return REFUSALS[self.refusal](self.cap)
        if prompt + max(1, asked) > self.context:
            return REFUSALS[self.refusal](self.context)
        if asked > self.quota:
            return error(429, "slow down")

        length = re.search(r"Think for (\d+)", question["content"])
        words = tokens_of(prose(int(length[1]) if length and "OK" not in question["content"] else 1))
        if not self.repeats:
            words[0] = f"draft{number}"
        whole = [("reasoning_content" if self.thinks else "content", word) for word in words]
        whole += [("content", token) for token in tokens_of(f"\n{RIGHT}")]
        rest = whole[done:] if self.continues else whole
        written = rest[: int(min(len(rest), asked or self.default, self.cap, self.context - prompt))]

        events = []
        for start in range(0, len(written), self.tokens_per_event):
            part = written[start : start + self.tokens_per_event]
            events.append(delta(**{name: "".join(text for key, text in part if key == name) for name in dict(part)}))
        usage = {"prompt_tokens": prompt, "completion_tokens": len(written)}
        return stream(*events, delta("stop" if written == rest else "length") | {"usage": usage})


@dataclass
class Noisy:
    """A server that fails by chance, with these probabilities, and takes at most `rate` requests in `window_s`.

    Attributes:
        gap_s: it throttles a request that comes sooner after the one before, as nginx does.
        booked: the most that the token limits of the requests in `window_s` may add up to, as in LiteLLM.
        paid: how many answers it has started, by prompt. Control requests and other short ones do not count.
    """

    act: Callable[[int, Body], Act]
    throttled: float = 0.0
    unavailable: float = 0.0
    broken: float = 0.0
    rate: float = math.inf
    window_s: float = 0.05
    gap_s: float = 0.0
    gap_status: int = 429
    booked: float = math.inf
    draw: random.Random = field(default_factory=lambda: random.Random(0), repr=False)
    paid: Counter[str] = field(default_factory=Counter, repr=False)
    drawn: Counter[str] = field(default_factory=Counter, repr=False)  # those of `paid` that continue no earlier text
    _taken: list[tuple[float, int]] = field(default_factory=list, repr=False)

    def __call__(self, number: int, body: Body) -> Act:
        now, asked = time.monotonic(), body.get("max_tokens", 0)
        taken = self._taken = [(at, limit) for at, limit in self._taken if at > now - self.window_s]
        if taken and now < taken[-1][0] + self.gap_s:
            return error(self.gap_status, "slow down")
        if len(taken) >= self.rate or asked + sum(limit for _, limit in taken) > self.booked:
            return error(429, "slow down", Retry_After=str(self.window_s))
        taken.append((now, asked))
        if self.draw.random() < self.throttled:
            return error(429, "slow down", **self.draw.choice([{}, {"Retry_After": "0.01"}]))
        if self.draw.random() < self.unavailable:
            return error(503, "something went wrong")

        act = self.act(number, body)
        if not (isinstance(act.content, bytes) and b"choices" in act.content):
            return act
        question = body["messages"][0]["content"]
        is_paid = "OK" not in str(body) and body.get("max_tokens", math.inf) > 32
        self.paid[question] += is_paid
        self.drawn[question] += is_paid and body["messages"][-1]["role"] != "assistant"
        if self.draw.random() < self.broken:
            events = act.content.split(b"\n\n")
            return replace(act, content=b"\n\n".join(events[: self.draw.randrange(len(events))]))
        return act
