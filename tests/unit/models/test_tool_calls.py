"""Tool calls in the replies of servers, in each form that servers send them."""

from __future__ import annotations

import pytest

from halo_forge.models.openai.reply import Choice, ReplyReader
from support.serving import Body, delta

LS, PWD = '{"command": "ls"}', '{"command": "pwd"}'


def read(*events: Body) -> Choice:
    reader = ReplyReader(1, 100, is_chat=True, has_tools=True)
    for event in events:
        reader.feed(event)
    return reader.finish(streamed=len(events) > 1)[0]


def part(arguments: object, name: str | None = "bash", **fields: object) -> Body:
    return {"function": {"name": name, "arguments": arguments}, **fields}


@pytest.mark.parametrize(
    "events",
    [
        pytest.param(
            [
                delta(tool_calls=[part("", index=0, id="a"), part(PWD[:4], index=1, id="b")]),
                delta(tool_calls=[part(LS, None, index=0)]),
                delta("tool_calls", tool_calls=[part(PWD[4:], None, index=1)]),
            ],
            id="pieces",
        ),
        pytest.param(
            [delta(tool_calls=[part(LS, index=0, id="a")]), delta("stop", tool_calls=[part(PWD, index=0, id="b")])],
            id="one index for all",
        ),
        pytest.param(
            [
                {
                    "choices": [
                        {"message": {"content": None, "tool_calls": [part(LS), part(PWD)]}, "finish_reason": "stop"}
                    ]
                }
            ],
            id="whole",
        ),
        pytest.param(
            [{"message": {"tool_calls": [part({"command": "ls"}), part({"command": "pwd"})]}, "done": True}],
            id="Ollama",
        ),
        pytest.param(
            [
                {
                    "output": [{"type": "function_call", "name": "bash", "arguments": one} for one in (LS, PWD)],
                    "status": "completed",
                }
            ],
            id="Responses API",
        ),
    ],
)
def test_two_calls_without_text_are_an_answer(events: list[Body]) -> None:
    choice = read(*events)
    assert [(call.name, call.arguments["command"]) for call in choice.tool_calls] == [("bash", "ls"), ("bash", "pwd")]
    assert (choice.text, choice.broken_call) == ("", None)


@pytest.mark.parametrize("calls", [[part(LS), part('{"command": "l')], [part("[]")], []])
def test_a_broken_call_leaves_no_call(calls: list[Body]) -> None:
    choice = read(delta("tool_calls", tool_calls=calls))
    assert choice.tool_calls == ()
    assert choice.broken_call is not None


def test_thinking_and_signatures_are_kept_for_the_next_request() -> None:
    signed = part(LS, extra_content={"google": {"thought_signature": "x"}})
    choice = read(delta(reasoning_content="Let "), delta("tool_calls", reasoning_content="me.", tool_calls=[signed]))
    assert (choice.text, choice.reasoning, choice.echo) == ("", "Let me.", {"reasoning_content": "Let me."})
    assert choice.tool_calls[0].echo == {"extra_content": signed["extra_content"]}
