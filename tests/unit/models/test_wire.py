"""The model gets its own past back in the form of each API, as the official clients define it."""

from __future__ import annotations

import json
import logging
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import anthropic
import ollama
import pytest
from openai.types.responses import Response, ResponseInputItemParam
from pydantic import TypeAdapter

from halo_forge.models.base import capabilities
from halo_forge.solvers.agent.solver import check_conversation
from support.episodes.agents import bash, is_probe, said, step_number
from support.episodes.loops import TOOLS, ending, play_on, server_engine
from support.servers.serving import Act, Body, delta, error, serving, stream

CLAUDE = {"/v1/models": {"data": [{"type": "model", "id": "tiny", "display_name": "Claude"}]}}
OLLAMA = {"/api/version": {"version": "0.33.0"}}


def in_turn(*acts: Act) -> Callable[[int, Body], Act]:
    return lambda number, body: acts[min(number, len(acts) - 1)]


def message_stream(stop_reason: str, *blocks: tuple[Body, list[Body]]) -> Act:
    """A streamed reply of the Messages API. Each block is its start and its deltas."""
    usage = {"input_tokens": 5, "cache_read_input_tokens": 700, "cache_creation_input_tokens": 90, "output_tokens": 1}
    start = {"id": "m", "type": "message", "role": "assistant", "model": "tiny", "content": [], "usage": usage}
    events: list[Body] = [{"type": "message_start", "message": start}, {"type": "ping"}]
    for index, (block, deltas) in enumerate(blocks):
        events.append({"type": "content_block_start", "index": index, "content_block": block})
        events += [{"type": "content_block_delta", "index": index, "delta": one} for one in deltas]
        events.append({"type": "content_block_stop", "index": index})
    events.append({"type": "message_delta", "delta": {"stop_reason": stop_reason}, "usage": {"output_tokens": 40}})
    events.append({"type": "message_stop"})
    return stream(*(f"event: {event['type']}\ndata: {json.dumps(event)}\n\n" for event in events))


def text_block(text: str) -> tuple[Body, list[Body]]:
    return {"type": "text", "text": ""}, [{"type": "text_delta", "text": text}]


def call_block(name: str, *pieces: str) -> tuple[Body, list[Body]]:
    deltas = [{"type": "input_json_delta", "partial_json": piece} for piece in ("", *pieces)]
    return {"type": "tool_use", "id": name, "name": "bash", "input": {}}, deltas


THINKING = (
    {"type": "thinking", "thinking": "", "signature": ""},
    [
        *({"type": "thinking_delta", "thinking": piece} for piece in ("Look ", "first.")),
        {"type": "signature_delta", "signature": "c2ln"},
    ],
)
CLAUDES_CALLS = message_stream(
    "tool_use",
    THINKING,
    text_block("I look."),
    call_block("toolu_1", '{"comm', 'and": "ls"}'),
    ({"type": "redacted_thinking", "data": "c2VhbGVk"}, []),
    call_block("toolu_2", '{"command": "pwd"}'),
)
CLAUDES_END = message_stream("end_turn", text_block("Done."))


def test_claude_gets_back_the_blocks_that_anthropics_client_assembles_and_a_prompt_cache(tmp_path: Path) -> None:
    acts = in_turn(CLAUDES_CALLS, CLAUDES_CALLS, CLAUDES_END)
    with serving(acts, pages=CLAUDE, paths=("/v1/messages",)) as server:
        with (
            anthropic.Anthropic(base_url=server.url.removesuffix("/v1"), api_key="sk-test") as client,
            client.messages.stream(model="tiny", max_tokens=9, messages=[]) as events,
        ):
            official = events.get_final_message()
        with server_engine(server.url, key="sk-test") as engine:
            (sample,) = play_on(engine, tmp_path)
    theirs, _, ours = server.asked
    task, said_before, results = ours.body["messages"]
    assert said_before == {"role": "assistant", "content": official.to_dict(exclude_none=True)["content"]}
    assert [block["tool_use_id"] for block in results["content"]] == ["toolu_1", "toolu_2"]
    official_type = TypeAdapter(anthropic.types.MessageParam)
    for message in (task, said_before, results):
        assert list(official_type.validate_python(message)["content"]) == message["content"]
    TypeAdapter(anthropic.types.ToolParam).validate_python(ours.body["tools"][0])
    known = anthropic.types.message_create_params.MessageCreateParamsStreaming.__annotations__.keys()
    assert ours.body.keys() - {"temperature", "top_p"} <= known  # older models take those two
    assert ours.body["cache_control"] == {"type": "ephemeral"}
    assert (ours.headers["authorization"], ours.headers["x-api-key"]) == (theirs.headers["authorization"], "sk-test")
    counts = sample.prompt_tokens, sample.cached_tokens, sample.cache_write_tokens, sample.n_tokens
    assert (sample.text, counts) == ("ls; pwd", (2 * 795, 2 * 700, 2 * 90, 2 * 40))


def test_a_message_that_breaks_off_is_asked_for_again_and_a_cut_call_is_not_run(tmp_path: Path) -> None:
    assert isinstance(CLAUDES_CALLS.content, bytes)
    broken_off = Act(CLAUDES_CALLS.content.partition(b"event: message_delta")[0], headers=CLAUDES_CALLS.headers)
    cut = message_stream("max_tokens", THINKING, call_block("toolu_1", '{"command": "rm'))
    with (
        serving(in_turn(broken_off, cut, CLAUDES_END), pages=CLAUDE, paths=("/v1/messages",)) as server,
        server_engine(server.url) as engine,
    ):
        (sample,) = play_on(engine, tmp_path)
    assert (sample.text, ending(sample)) == ("", "finished")
    assert server.asked[-1].body["messages"][1]["content"] == [{"type": "text", "text": "(no answer)"}]


def test_claude_behind_a_proxy_without_the_messages_api_gets_chat_completions(tmp_path: Path) -> None:
    with serving(in_turn(said("", bash("ls")), said()), pages=CLAUDE) as server, server_engine(server.url) as engine:
        assert play_on(engine, tmp_path)[0].text == "ls"


def response(*items: Body) -> Act:
    whole = {"id": "r", "object": "response", "created_at": 0, "model": "tiny", "status": "completed", "output": items}
    Response.model_validate(whole | {"parallel_tool_calls": True, "tool_choice": "auto", "tools": []})
    return stream({"type": "response.completed", "response": whole})


def output_message(text: str, phase: str) -> Body:
    content = [{"type": "output_text", "text": text, "annotations": []}]
    return {
        "type": "message",
        "id": "msg",
        "role": "assistant",
        "status": "completed",
        "content": content,
        "phase": phase,
    }


@pytest.mark.parametrize("sealed", ["c2VhbGVk", None])
def test_the_items_of_a_response_go_back_unless_they_only_refer_to_stored_ones(
    sealed: str | None, tmp_path: Path
) -> None:
    items = [
        {"type": "reasoning", "id": "rs", "summary": [], "encrypted_content": sealed},
        output_message("I look.", "commentary"),
        {"type": "function_call", "id": "fc", "call_id": "c", "name": "bash", "arguments": '{"command": "ls"}'},
    ]
    acts = in_turn(response(*items), response(output_message("Done.", "final_answer")))
    with serving(acts, paths=("/v1/responses",)) as server, server_engine(f"{server.url}/responses") as engine:
        play_on(engine, tmp_path)
    body = server.asked[-1].body
    assert (body["store"], body["include"]) == (False, ["reasoning.encrypted_content"])
    if sealed:
        assert body["input"][2:-1] == items
        TypeAdapter(list[ResponseInputItemParam]).validate_python(body["input"])
    else:
        assert body["input"][2:-1] == [{key: item[key] for key in item if key != "id"} for item in items[1:]]


def test_ollama_gets_its_thinking_and_the_tools_name_as_its_client_sends_them(tmp_path: Path) -> None:
    call = ollama.Message.ToolCall(function=ollama.Message.ToolCall.Function(name="bash", arguments={"command": "ls"}))
    first = ollama.Message(role="assistant", content="I look.", thinking="Look first.", tool_calls=[call])
    last = ollama.Message(role="assistant", content="Done.")
    acts = (Act(ollama.ChatResponse(message=one, done=True).model_dump(exclude_none=True)) for one in (first, last))
    with (
        serving(in_turn(*acts), owned_by="library", pages=OLLAMA, paths=("/api/chat",)) as server,
        server_engine(server.url) as engine,
    ):
        play_on(engine, tmp_path)
    sent = [ollama.Message.model_validate(message) for message in server.asked[-1].body["messages"][2:]]
    assert sent == [first, ollama.Message(role="tool", content="exit status 0\nls", tool_name="bash")]


def thinking_server(*deltas: Body, refusal: Callable[[Body], str | None] = lambda _: None, **options: Any) -> Any:
    """A server whose model thinks with these deltas before two calls. `refusal` looks at each reply that comes back."""

    def act(number: int, body: Body) -> Act:
        replies = [message for message in body["messages"] if message["role"] == "assistant"]
        if words := next(filter(None, map(refusal, replies)), None):
            return error(400, words)
        if not is_probe(body) and step_number(body) >= 2:
            return said()
        return stream(*(delta(**one) for one in deltas), delta("tool_calls", tool_calls=[bash("ls")]))

    return serving(act, **options)


def detail(kind: str, **fields: object) -> Body:
    return {"type": f"reasoning.{kind}", "index": 0, **fields}


@pytest.mark.parametrize(
    ("name", "pieces", "whole"),
    [
        (
            "reasoning_details",
            [detail("text", text="A", signature=""), detail("text", text="B"), detail("text", signature="s")],
            [detail("text", text="AB", signature="s")],
        ),
        (
            "reasoning_details",
            [detail("text", text="A", signature="s"), detail("text", text="B"), detail("text", signature="t")],
            [detail("text", text="A", signature="s"), detail("text", text="B", signature="t")],
        ),
        (
            "reasoning_details",
            [*(detail("summary", summary=text) for text in "AB"), *(detail("encrypted", data=data) for data in "xy")],
            [detail("summary", summary="AB"), *(detail("encrypted", data=data) for data in "xy")],
        ),
        (
            "thinking_blocks",
            [{"type": "thinking", "thinking": "A"}, {"type": "thinking", "thinking": "", "signature": "s"}],
            [{"type": "thinking", "thinking": "A", "signature": "s"}],
        ),
        (
            "content",
            [{"type": "thinking", "thinking": [{"type": "text", "text": text}]} for text in "AB"],
            [{"type": "thinking", "thinking": [{"type": "text", "text": "AB"}]}],
        ),
    ],
    ids=["signed", "two blocks with one index", "encrypted", "LiteLLM", "Mistral"],
)
def test_streamed_blocks_of_thinking_go_back_whole(
    name: str, pieces: list[Body], whole: list[Body], tmp_path: Path
) -> None:
    with thinking_server(*({name: [piece]} for piece in pieces)) as server, server_engine(server.url) as engine:
        play_on(engine, tmp_path)
    assert server.asked[-1].body["messages"][2][name] == whole


@pytest.mark.parametrize(("words", "kept"), [("property 'reasoning' is unsupported", True), ("Extra inputs", False)])
def test_a_field_that_its_server_refuses_is_left_out(
    words: str, kept: bool, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    thought = {"reasoning": "Hm.", "reasoning_content": "Hm."}
    with (
        thinking_server(thought, refusal=lambda reply: words if "reasoning" in reply else None) as server,
        server_engine(server.url) as engine,
        caplog.at_level(logging.WARNING),
    ):
        (sample,) = play_on(engine, tmp_path)
    assert (sample.text, ending(sample)) == ("ls; ls", "finished")
    assert ("reasoning_content" in server.asked[-1].body["messages"][2]) == kept
    assert caplog.text.count("refuses its own field") == 1


def test_one_refused_conversation_does_not_cost_the_others_their_thinking(tmp_path: Path) -> None:
    is_moody = threading.Event()

    def refusal(reply: Body) -> str | None:
        return "Invalid signature in reasoning" if is_moody.is_set() and "reasoning" in reply else None

    with thinking_server({"reasoning": "Hm."}, refusal=refusal) as server, server_engine(server.url) as engine:
        check_conversation(engine, TOOLS, threading.Event())
        is_moody.set()
        (sample,) = play_on(engine, tmp_path)
    assert ending(sample) == "refused"
    assert sample.episode is not None
    assert sample.episode.steps[0].echo == {"reasoning": "Hm."}  # for --retry-refused


def test_deepseek_gets_its_key_also_in_a_reply_without_thinking(tmp_path: Path) -> None:
    def refusal(reply: Body) -> str | None:
        return None if "reasoning_content" in reply else "The `reasoning_content` must be passed back to the API."

    with thinking_server(refusal=refusal) as server, server_engine(server.url) as engine:
        assert ending(play_on(engine, tmp_path)[0]) == "finished"


@pytest.mark.parametrize("is_openrouter", [True, False])
def test_only_openrouter_is_asked_for_a_cache(is_openrouter: bool, tmp_path: Path) -> None:
    card = {"id": "tiny", **({"top_provider": {}} if is_openrouter else {})}
    usage = {"prompt_tokens": 100, "completion_tokens": 7, "prompt_tokens_details": {"cache_write_tokens": 60}}
    done = stream(delta("stop", content="Done."), {"choices": [], "usage": usage})
    with serving(in_turn(done), pages={"/v1/models": {"data": [card]}}) as server, server_engine(server.url) as engine:
        assert play_on(engine, tmp_path)[0].cache_write_tokens == 60
    assert ("cache_control" in server.asked[0].body) == is_openrouter


@pytest.mark.parametrize(
    ("owner", "variable", "lanes"), [("library", "", 1), ("library", "3", 3), ("library", "x", 1), ("llamacpp", "3", 2)]
)
def test_as_many_conversations_run_as_the_server_has_slots(
    owner: str, variable: str, lanes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OLLAMA_NUM_PARALLEL", variable)
    with (
        serving(owned_by=owner, pages={**OLLAMA, "/props": {"total_slots": 2}}) as server,
        server_engine(server.url) as engine,
    ):
        assert capabilities(engine).lanes == lanes
