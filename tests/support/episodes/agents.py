"""A scripted agent behind a real server: it replies by a list that the name of its task selects."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from support.servers.serving import Act, Body, delta, error, stream

Turn = str | Act | Callable[[Body], "str | Act"]
"""A command to ask for, or the whole response, or a function of the request that returns one of them."""
FIX = "sed -i 's/n - n + 1/2 * n/' twice.py"
SECRET = "58213"  # only the hidden test has it
_CHECK = f"""\
from twice import twice
print("1..1")
print("ok" if twice({SECRET}) == 2 * {SECRET} else "not ok", "1 - doubles")
"""


def project(name: str, **keys: Any) -> dict[str, Any]:
    """A problem that `FIX` solves. Its task is its `name` in brackets."""
    files = {"twice.py": "def twice(n):\n    return n - n + 1\n", "check.py": _CHECK, "notes.txt": "Notes.\n"}
    fields = {"files": files, "editable": ["twice.py"], "test": '"$PYTHON" check.py >"$REPORT"'}
    fields |= {"expected_tests": ["doubles"], **keys}
    return {"id": name, "prompt": f"Fix it [{name}].", "language": "python", "project": fields}


def said(text: str = "Done.", *calls: Body, finish: str | None = None) -> Act:
    """A streamed reply. It has 7 tokens, and its prompt 100, of which 80 are cached."""
    usage = {"prompt_tokens": 100, "completion_tokens": 7, "prompt_tokens_details": {"cached_tokens": 80}}
    events = [delta(content=text), *(delta(tool_calls=[{"index": at, **one}]) for at, one in enumerate(calls))]
    return stream(*events, delta(finish or ("tool_calls" if calls else "stop")), {"choices": [], "usage": usage})


def too_long(tokens: int, context: int) -> Act:
    """vLLM's refusal of a prompt that exceeds the context."""
    limit = f"This model's maximum context length is {context} tokens."
    return error(400, f"{limit} However, your request has {tokens} input tokens.")


def call(arguments: str, name: str = "bash") -> Body:
    """A tool call, with its arguments as they are given."""
    return {"type": "function", "function": {"name": name, "arguments": arguments}}


def bash(command: str) -> Body:
    """A valid tool call."""
    return call(json.dumps({"command": command}))


def is_probe(body: Body) -> bool:
    """Whether a request tests tool calls or counts tokens, and belongs to no episode."""
    return bool(body["messages"][0]["role"] != "system" or body.get("max_tokens") == 1)


def step_number(body: Body) -> int:
    """How many steps an episode has had before this request, if each of them had one command."""
    return sum(message["role"] in ("user", "tool") for message in body["messages"][2:])


def scripted(scripts: Mapping[str, Sequence[Turn]], fence: str = "bash") -> Callable[[int, Body], Act]:
    """The rule of a server that plays the script whose key is in the task. After its last turn, it says "Done."."""

    def act(number: int, body: Body) -> Act:
        if is_probe(body):
            return said("", bash("true"))
        turns = next(turns for key, turns in scripts.items() if key in body["messages"][1]["content"])
        turn = turns[at] if (at := step_number(body)) < len(turns) else said()
        turn = turn(body) if callable(turn) else turn
        if isinstance(turn, Act):
            return turn
        return said("Next.", bash(turn)) if "tools" in body else said(f"Next.\n\n```{fence}\n{turn}\n```")

    return act
