"""A scripted model for real agent programs, which each have their own tools."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path

from halo_forge.models.messages import Prompt
from halo_forge.models.wire import chat
from halo_forge.solvers.program.definition import read_program
from halo_forge.solvers.stored_requests import rebuilt_requests
from halo_forge.store import read_samples_file
from halo_forge.types.episode import Episode
from support.episodes.agents import bash, call, is_probe, said
from support.servers.serving import Act, Body, delta, stream

SUMMARY = "The function twice is fixed, and only the last check is left."
SUBMIT = "echo COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT"
ONE_QUESTION = """\
command = 'python ~/ask.py'
files.'~/ask.py' = '''
import json, os, urllib.request as web
body = json.dumps({"messages": [{"role": "user", "content": open(os.environ["HALO_FORGE_TASK"]).read()}]})
key = {"Authorization": "Bearer " + os.environ["OPENAI_API_KEY"]}
web.urlopen(web.Request(os.environ["OPENAI_BASE_URL"] + "/chat/completions", body.encode(), key)).read()
'''
"""
"""The file of a program that only sends its task to the model."""
_ASKS_FOR_SUMMARY = re.compile(r"summar(?:y|ize)|state_snapshot", re.IGNORECASE)
# What makes each shell tool wait for a long command. llama-server's grammar insists on the order of the schema.
_PATIENCE = {
    "claude-code": {"timeout": 600_000},
    "codex": {"login": False, "yield_time_ms": 600_000},
    "opencode": {"timeout": 600_000},
    "qwen-code": {"is_background": False, "timeout": 600_000},
}


def tool(name: str, **arguments: object) -> Body:
    """A call of any tool."""
    return call(json.dumps(arguments), name)


def shell(program: str, command: str) -> Body:
    """A call of a shipped program's shell tool."""
    settings = read_program(program).settings
    return tool(str(settings.shell_tool), **{settings.shell_argument: command}, **_PATIENCE.get(program, {}))


def reply(text: str, *calls: Body, thinking: str = "", prompt_tokens: int = 100, after_s: float = 0.0) -> Act:
    """A streamed reply, with thinking as llama-server sends it."""
    events = [delta(reasoning_content=thinking)] if thinking else []
    events += [delta(content=text), *(delta(tool_calls=[{"index": at, **one}]) for at, one in enumerate(calls))]
    usage = {"prompt_tokens": prompt_tokens, "completion_tokens": 7}
    events += [delta("tool_calls" if calls else "stop"), {"choices": [], "usage": usage}]
    return replace(stream(*events), after_s=after_s)


def in_order(replies: Iterable[Act], *, has_tools: bool = True) -> Callable[[int, Body], Act]:
    """The rule of a server for one episode: the replies one after another, and a summary whenever one is asked for."""
    remaining = iter(replies)

    def act(number: int, body: Body) -> Act:
        if is_probe(body):
            return said("", bash("true"))
        if has_tools and ("tools" not in body or _asks_for_summary(body["messages"])):
            return reply(f"<summary><state_snapshot>\n{SUMMARY}\n</state_snapshot></summary>", prompt_tokens=50_000)
        return next(remaining, said())

    return act


def _asks_for_summary(messages: list[Body]) -> bool:
    if SUMMARY in json.dumps(messages) or all(message["role"] != "assistant" for message in messages):
        return False
    return messages[-1]["role"] == "user" and _ASKS_FOR_SUMMARY.search(messages[-1]["content"]) is not None


def stored_episode(samples: Path) -> Episode:
    """The only episode in a file of samples."""
    (judged,) = read_samples_file(samples)
    assert judged.sample.episode is not None
    return judged.sample.episode


def rebuilt_bodies(episode: Episode) -> list[str]:
    """Each step's messages, tools and seed as a server of chat completions gets them, from the stored episode alone."""
    prompts = (Prompt("", sent.messages, tools=sent.tools) for sent in rebuilt_requests(episode.steps))
    seeds = (step.request and step.request.seed for step in episode.steps)
    return [essence({**chat.request_fields(one), "seed": seed}) for one, seed in zip(prompts, seeds, strict=True)]


def essence(body: Body) -> str:
    """A request without the run's settings. It is a text, so that the order of keys counts too."""
    return json.dumps([body["messages"], body.get("tools"), body.get("seed")])


def whole_file(code: str) -> str:
    """A reply with which Aider replaces the file of `support.episodes.agents.project`."""
    return f"\n\ntwice.py\n```python\n{code}\n```"
