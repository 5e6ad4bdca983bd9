"""Tool calls in the replies of servers, in each form that servers send them."""

from __future__ import annotations

import json
import random

import pytest
from openai.lib.streaming.chat import ChatCompletionStreamState
from openai.types.chat import ChatCompletionChunk

from halo_forge.models.remote.apis.reply import Choice, ReplyReader
from support.servers.serving import Body, delta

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


def test_calls_of_different_tools_under_one_index_keep_their_names() -> None:
    chunks = [part(LS, "read", index=0), part("{}", "status", index=0), part(LS, "lint", index=0)]
    choice = read(*(delta(tool_calls=[chunk]) for chunk in chunks), delta("tool_calls"))
    assert [call.name for call in choice.tool_calls] == ["read", "status", "lint"]


def test_thinking_and_signatures_are_kept_for_the_next_request() -> None:
    signed = part(LS, extra_content={"google": {"thought_signature": "x"}})
    choice = read(delta(reasoning_content="Let "), delta("tool_calls", reasoning_content="me.", tool_calls=[signed]))
    assert (choice.text, choice.reasoning, choice.echo) == ("", "Let me.", {"reasoning_content": "Let me."})
    assert choice.tool_calls[0].echo == {"extra_content": signed["extra_content"]}


HEAD, TAIL = LS[:8], LS[8:]
OPENING = part("", index=0, id="a")
ONE_CALL = {
    "later chunks have another id": [OPENING, part(HEAD, None, index=0, id="b"), part(TAIL, None, index=0, id="b")],
    "each has a new id and the name": [OPENING, part(HEAD, index=0, id="b"), part(TAIL, index=0, id="c")],
    "each has a new index": [OPENING, part(HEAD, None, index=1), part(TAIL, None, index=2)],
    "no index, and the name again": [part(HEAD, id="a"), part(TAIL, id="a")],
    "the name in pieces": [part("", "ba", index=0, id="a"), part(LS, "sh", index=0)],
    "the name last": [part(LS, None, index=0, id="a"), part("", index=0)],
    "the arguments again": [OPENING, part(HEAD, None, index=0), part(TAIL, None, index=0), part(LS, None, index=0)],
    "again, in other white space": [part(LS, index=0, id="a"), part('{"command":"ls"}', index=0, id="a")],
    "again, under a new id": [part(HEAD, index=0, id="a"), part(TAIL, None, index=0), part(LS, index=0, id="b")],
    "all arguments so far in each": [
        OPENING,
        part(LS[:3], None, index=0),
        part(HEAD, None, index=0),
        part(LS, index=0),
    ],
    "an empty object first": [part("{}", index=0, id="a"), part(HEAD, None, index=0), part(TAIL, None, index=0)],
    "an empty chunk last": [part(HEAD, index=0, id="a"), part(TAIL, None, index=0), part("", index=0, id="b")],
}


@pytest.mark.parametrize("chunks", ONE_CALL.values(), ids=ONE_CALL.keys())
def test_odd_chunks_are_one_call(chunks: list[Body]) -> None:
    choice = read(*(delta(tool_calls=[chunk]) for chunk in chunks), delta("tool_calls"))
    assert [(call.id, call.name, call.arguments) for call in choice.tool_calls] == [("a", "bash", {"command": "ls"})]


def test_calls_with_one_index_and_no_id_are_told_apart_by_their_names() -> None:
    chunks = [delta(tool_calls=[part(arguments, index=0)]) for arguments in (LS, PWD)]
    assert [call.arguments["command"] for call in read(*chunks, delta("stop")).tool_calls] == ["ls", "pwd"]
    assert read(delta("tool_calls", tool_calls=[part(LS + PWD, index=0)])).broken_call is not None  # the model's doing


@pytest.mark.parametrize("seed", range(10))
def test_a_stream_by_openais_rules_gives_the_calls_of_its_own_client(seed: int) -> None:
    chance = random.Random(seed)
    events = [delta(role="assistant", content="So.")]
    for index in range(chance.randint(1, 3)):
        arguments = json.dumps({"command": chance.choice(["ls", "echo {} {}", 'echo "}{"', "{" * 9])})
        events.append(delta(tool_calls=[part("", index=index, id=f"call_{index}", type="function")]))
        size = chance.randint(1, 9)
        pieces = (arguments[at : at + size] for at in range(0, len(arguments), size))
        events += [delta(tool_calls=[{"index": index, "function": {"arguments": piece}}]) for piece in pieces]
    events.append(delta("tool_calls"))
    official: ChatCompletionStreamState[None] = ChatCompletionStreamState()
    for event in events:
        head = {"id": "c", "object": "chat.completion.chunk", "created": 0, "model": "m"}
        official.handle_chunk(ChatCompletionChunk.model_validate(head | event))
    theirs = official.get_final_completion().choices[0].message.tool_calls or []
    expected = [(call.id, call.function.name, json.loads(call.function.arguments)) for call in theirs]
    assert [(call.id, call.name, call.arguments) for call in read(*events).tool_calls] == expected


def test_another_tool_without_arguments_is_no_repeat_of_the_call_before_it() -> None:
    chunks = [part(LS[:4], index=0, id="a"), part(LS[4:], None, index=0), part("{}", "status", index=0, id="b")]
    choice = read(*(delta(tool_calls=[chunk]) for chunk in chunks), delta("tool_calls"))
    assert [call.name for call in choice.tool_calls] == ["bash", "status"]
