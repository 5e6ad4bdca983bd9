"""The bridge on a real socket, with the official clients of OpenAI and Anthropic."""

from __future__ import annotations

import http.client
import json
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

import anthropic
import openai
import pydantic
import pytest
from openai.types.responses import ResponseStreamEvent

from halo_forge.models.messages import Message, Reply, Tool, ToolCall
from halo_forge.models.wire.served import APIS, reading
from halo_forge.models.wire.served.base import ContextFull, Incoming
from halo_forge.models.wire.served.reading import RequestError
from halo_forge.solvers.program import bridge, in_flight
from halo_forge.solvers.program.bridge import Bridge, Response
from halo_forge.solvers.program.in_flight import InFlight
from halo_forge.types import FinishReason

pytestmark = pytest.mark.extended

SCHEMA = {"type": "object", "properties": {"path": {"type": "string"}}}
READ = Tool("read", "Reads a file", SCHEMA)
CALL = ToolCall("call_1", "read", {"path": "ä.py"})
REPLY = Reply("", 0, "I look.", reasoning="Hm.", tool_calls=(CALL,), prompt_tokens=30, n_tokens=7, cached_tokens=20)
CONVERSATION = (
    Message("system", "Be brief."),
    Message("user", "Fix it."),
    Message("assistant", "I look.", (CALL,), echo={"reasoning_content": "Hm."}),
    Message("tool", "x = 1", tool_call_id="call_1"),
)
QUESTION = [{"role": "user", "content": "Fix it."}]


@dataclass
class Served:
    """A bridge whose model gives `outcome` once `ready` is set. Tests use TCP, which every client speaks."""

    outcome: Response = REPLY
    asked: list[Incoming] = field(default_factory=list)
    arrived: threading.Semaphore = field(default_factory=lambda: threading.Semaphore(0))
    ready: threading.Event = field(default_factory=threading.Event)
    port: int = 0
    token: str = ""
    faults: list[RequestError] = field(default_factory=list)

    def answer(self, incoming: Incoming) -> Response:
        self.asked.append(incoming)
        self.arrived.release()
        self.ready.wait()
        return self.outcome

    def send(self, path: str, body: object, **headers: str) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        content = body if isinstance(body, bytes | Iterator) else json.dumps(body)
        named = {name.replace("_", "-"): value for name, value in {"x_api_key": self.token, **headers}.items()}
        connection.request("POST", path, content, named)
        return connection

    def post(self, path: str, body: object, **headers: str) -> tuple[int, Any]:
        with closing(self.send(path, body, **headers)) as connection, connection.getresponse() as response:
            return response.status, json.loads(response.read())


@contextmanager
def bridged(run: InFlight) -> Iterator[Served]:
    model = Served()
    model.ready.set()
    listener = socket.create_server(("127.0.0.1", 0))
    with closing(Bridge(listener, model.answer, run, model.faults.append)) as running:
        model.port, model.token = listener.getsockname()[1], running.token
        yield model
        model.ready.set()


@pytest.fixture
def served() -> Iterator[Served]:
    with bridged(InFlight()) as model:
        yield model


@pytest.fixture(params=["quick", "slow"])
def paced(served: Served, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Served:
    """If it is slow, the model answers its first request only after two signs of life."""
    if request.param == "slow":
        send, signs = bridge._Handler._send_chunk, []

        def counting(handler: Any, content: bytes, **keywords: bool) -> None:
            send(handler, content, **keywords)
            signs.append(content)
            if len(signs) == 2:
                served.ready.set()

        served.ready.clear()
        monkeypatch.setattr(bridge, "KEEP_ALIVE_S", 0.001)
        monkeypatch.setattr(bridge._Handler, "_send_chunk", counting)
    return served


def with_chat(served: Served, is_streamed: bool) -> None:
    with openai.OpenAI(base_url=f"http://127.0.0.1:{served.port}/v1", api_key=served.token, max_retries=0) as client:
        messages: list[Any] = [{"role": "developer", "content": "Be brief."}, *QUESTION]
        asked = {"model": "any", "messages": messages, "tools": [READ.as_dict()], "temperature": 2}
        if is_streamed:
            with client.chat.completions.stream(**asked) as stream:
                done = stream.get_final_completion()
        else:
            done = client.chat.completions.create(**asked)
        assert (done.usage.total_tokens, done.choices[0].finish_reason) == (37, "tool_calls")
        messages += [done.choices[0].message.to_dict(), {"role": "tool", "tool_call_id": "call_1", "content": "x = 1"}]
        client.chat.completions.create(**asked)


def with_responses(served: Served, is_streamed: bool) -> None:
    with openai.OpenAI(base_url=f"http://127.0.0.1:{served.port}/v1", api_key=served.token, max_retries=0) as client:
        items: list[Any] = [*QUESTION]
        tools = [{"type": "function", **READ.as_dict()["function"]}, {"type": "web_search"}]
        asked = {"model": "any", "instructions": "Be brief.", "input": items, "tools": tools}
        if is_streamed:
            with client.responses.stream(**asked) as stream:
                done = stream.get_final_response()
        else:
            done = client.responses.create(**asked)
        assert (done.usage.total_tokens, done.output_text) == (37, "I look.")
        items += [item.to_dict() for item in done.output]
        items.append({"type": "function_call_output", "call_id": "call_1", "output": "x = 1"})
        client.responses.create(**asked)


def with_messages(served: Served, is_streamed: bool) -> None:
    with anthropic.Anthropic(base_url=f"http://127.0.0.1:{served.port}", api_key=served.token, max_retries=0) as client:
        messages: list[Any] = [*QUESTION]
        hosted = {"type": "web_search_20250305", "name": "web_search"}
        tools = [{"name": "read", "description": READ.description, "input_schema": SCHEMA}, hosted]
        asked = {"model": "any", "max_tokens": 9, "system": "Be brief.", "messages": messages, "tools": tools}
        if is_streamed:
            with client.messages.stream(**asked) as stream:
                done = stream.get_final_message()
        else:
            done = client.messages.create(**asked)
        assert (done.usage.input_tokens, done.usage.cache_read_input_tokens, done.stop_reason) == (10, 20, "tool_use")
        result = {"type": "tool_result", "tool_use_id": "call_1", "content": [{"type": "text", "text": "x = 1"}]}
        messages += [{"role": "assistant", "content": done.content}, {"role": "user", "content": [result]}]
        client.messages.create(**asked)


CLIENTS = pytest.mark.parametrize("client", [with_chat, with_responses, with_messages])
Client = Callable[[Served, bool], None]


@CLIENTS
@pytest.mark.parametrize("is_streamed", [False, True])
def test_a_reply_survives_the_way_through_an_official_client(paced: Served, client: Client, is_streamed: bool) -> None:
    client(paced, is_streamed)
    assert paced.asked == [Incoming(CONVERSATION[:2], (READ,), (), is_streamed), Incoming(CONVERSATION, (READ,))]


@CLIENTS
def test_a_full_context_is_told_in_the_words_of_the_api(served: Served, client: Client) -> None:
    served.outcome = ContextFull(900, 800)
    with pytest.raises((openai.BadRequestError, anthropic.BadRequestError)) as raised:
        client(served, True)
    assert ("900 tokens > 800 maximum" if client is with_messages else "context_length_exceeded") in str(
        raised.value.body
    )


def test_a_cut_reply_says_so(served: Served) -> None:
    served.outcome = replace(REPLY, tool_calls=(), finish_reason=FinishReason.LENGTH)
    body = {"messages": QUESTION, "input": "Fix it."}
    assert served.post("/v1/chat/completions", body)[1]["choices"][0]["finish_reason"] == "length"
    assert served.post("/v1/responses", body)[1]["incomplete_details"] == {"reason": "max_output_tokens"}
    assert served.post("/v1/messages?beta=true", body)[1]["stop_reason"] == "max_tokens"


def test_namespaces_and_custom_tools_become_functions_and_come_back(served: Served) -> None:
    calls = (ToolCall("a", "files__read", {"path": "x"}), ToolCall("b", "patch", {"input": "+1"}))
    served.outcome = replace(REPLY, text="", reasoning=None, tool_calls=calls)
    namespace = {"type": "namespace", "name": "files", "tools": [{"type": "function", "name": "read"}]}
    asked = {"input": QUESTION, "tools": [namespace, {"type": "custom", "name": "patch"}]}
    read, patch = served.post("/v1/responses", asked)[1]["output"]
    assert (read["namespace"], read["name"], patch["type"], patch["input"]) == (
        "files",
        "read",
        "custom_tool_call",
        "+1",
    )
    served.post("/v1/responses", {**asked, "input": [*QUESTION, read, patch]})
    assert [tool.name for tool in served.asked[1].tools] == ["files__read", "patch"]
    assert served.asked[1].messages[1].tool_calls == calls


def test_only_the_first_message_is_a_system_message() -> None:
    roles = ("developer", "system", "user", "system", "assistant", "system")
    body = json.dumps({"messages": [{"role": role, "content": str(at)} for at, role in enumerate(roles)]}).encode()
    for path in ("/chat/completions", "/messages"):
        messages = [(message.role, message.content) for message in APIS[path]().read(body).messages]
        assert messages == [("system", "0\n\n1"), ("user", "2\n\n3"), ("assistant", "4"), ("user", "5")]


def test_images_and_half_an_emoji_do_not_end_an_episode(served: Served) -> None:
    parts = [{"type": "text", "text": "cut \ud83d"}, {"type": "image_url", "image_url": {"url": "file:///x"}}]
    chunks = iter([b'{"messages": ', json.dumps([{"role": "user", "content": parts}]).encode(), b"}"])
    assert served.post("/v1/chat/completions", chunks)[0] == 200
    assert served.asked[0].messages[0].content == "cut \ufffd\n[A part that is not text was left out.]"


NESTED = json.loads('{"a":' * 100 + "1" + "}" * 100)
MANY = [{}] * (reading.MAX_VALUES // 2)  # an empty object counts twice


@pytest.mark.parametrize(
    ("path", "body", "headers", "status"),
    [
        ("/v1/messages", {"messages": QUESTION}, {"x_api_key": "wröng"}, 401),
        ("/v1/embeddings", {"messages": QUESTION}, {}, 404),
        ("/v1/../admin/messages", {"messages": QUESTION}, {}, 404),
        ("/v1/messages", b"", {"Content_Length": str(bridge.MAX_BODY_BYTES + 1)}, 413),
        ("/v1/messages", b"", {"Content_Length": "-1"}, 411),
        ("/v1/messages", b"", {"Content_Encoding": "gzip"}, 415),
        ("/v1/messages", {"messages": QUESTION, "metadata": MANY}, {}, 413),
        ("/v1/responses", {"input": [{"type": "function_call", "arguments": json.dumps(MANY[::2])}] * 3}, {}, 413),
        ("/v1/messages", b"\xff{", {}, 400),
        ("/v1/messages", b"[" * 50_000, {}, 400),
        ("/v1/messages", {"messages": []}, {}, 400),
        ("/v1/messages", {"messages": QUESTION, "tools": [{"name": "a", "input_schema": NESTED}]}, {}, 400),
        ("/v1/chat/completions", {"messages": [{"role": "user", "content": 5}]}, {}, 400),
        ("/v1/responses", {"input": "a", "previous_response_id": "b"}, {}, 400),
    ],
    ids=lambda value: str(value)[:30],
)
def test_a_bad_request_never_reaches_the_model(
    served: Served, path: str, body: object, headers: dict[str, str], status: int
) -> None:
    found, answer = served.post(path, body, **headers)
    assert (found, bool(answer["error"]["message"]), served.asked) == (status, True, [])


def test_the_number_of_open_requests_is_limited(served: Served) -> None:
    served.ready.clear()
    waiting = [served.send("/v1/messages", {"messages": QUESTION}) for _ in range(bridge.MAX_OPEN_REQUESTS)]
    for _ in waiting:
        served.arrived.acquire()
    assert served.post("/v1/messages", {"messages": QUESTION})[0] == 429
    served.ready.set()
    for connection in waiting:
        with closing(connection), connection.getresponse() as response:
            assert response.status == 200


@pytest.mark.parametrize("outcome", [REPLY, RequestError(400, "no")])
def test_a_repeated_request_gets_the_outcome_of_the_one_that_was_given_up(served: Served, outcome: Response) -> None:
    served.outcome = outcome
    served.ready.clear()
    with closing(served.send("/v1/messages", {"messages": QUESTION})):
        served.arrived.acquire()
    served.ready.set()
    assert served.post("/v1/messages", {"messages": QUESTION})[0] == (200 if outcome is REPLY else 400)
    assert len(served.asked) == 1
    served.post("/v1/messages", {"messages": QUESTION})
    assert len(served.asked) == 2


@pytest.mark.parametrize("outcome", [REPLY, ContextFull(900, 800)])
def test_the_events_of_a_response_are_valid_for_a_strict_client(outcome: Reply | RequestError) -> None:
    lines = APIS["/responses"]().last_events(outcome).decode().splitlines()
    events = [json.loads(line.removeprefix("data: ")) for line in lines if line.startswith("data: ")]
    for event in events:
        pydantic.TypeAdapter(ResponseStreamEvent).validate_python(event)
    assert events[-2].get("code") == (None if outcome is REPLY else "context_length_exceeded")


def read(path: str, **body: object) -> Incoming:
    turns = {"input" if path == "/responses" else "messages": QUESTION}
    return APIS[path]().read(json.dumps(turns | body).encode())


@pytest.mark.parametrize(
    ("path", "body", "named"),
    [
        ("/responses", {"input": [*QUESTION, {"type": "hint", "content": {"a": 1}}]}, "the item 'hint'"),
        ("/responses", {"tools": [{"type": "local_shell"}]}, "the tool 'local_shell'"),
        ("/responses", {"conversation": "conv_1"}, "the field 'conversation'"),
        ("/responses", {"tool_choice": {"type": "allowed_tools"}}, "the tool choice 'allowed_tools'"),
        ("/responses", {"text": {"format": {"type": "grammar"}}}, "the format 'grammar'"),
        ("/messages", {"tools": [{"type": "bash_20250124", "name": "bash"}]}, "the tool 'bash_20250124'"),
        ("/messages", {"messages": [{"role": "user", "content": [{"type": "hint"}]}]}, "the part 'hint'"),
        ("/messages", {"tools": [{"name": "a", "input_schema": {}, "manual": "b"}]}, "the field 'manual'"),
        ("/chat/completions", {"functions": [{"name": "a"}]}, "the field 'functions'"),
        ("/chat/completions", {"tools": [{"type": "custom", "custom": {}}]}, "the tool 'custom'"),
        ("/chat/completions", {"messages": [{"role": "root", "content": "a"}]}, "the role 'root'"),
        ("/chat/completions", {"n": 2, "temperature": 1, "audio": None}, "the field 'n'"),
    ],
)
def test_what_the_model_does_not_get_is_named(path: str, body: dict[str, object], named: str) -> None:
    assert list(map(str, read(path, **body).unknown)) == [named]


AGENT_MESSAGE = {"type": "agent_message", "content": [{"type": "encrypted_content", "encrypted_content": "Count."}]}


@pytest.mark.parametrize(
    ("path", "body", "told"),
    [
        ("/responses", {"input": [AGENT_MESSAGE]}, "Count."),
        ("/responses", {"text": {"format": {"type": "json_schema", "schema": SCHEMA}}}, json.dumps(SCHEMA)),
        ("/messages", {"messages": [{"role": "user", "content": [{"type": "new", "text": "Count."}]}]}, "Count."),
        ("/messages", {"output_config": {"format": {"type": "json_schema", "schema": SCHEMA}}}, json.dumps(SCHEMA)),
        ("/messages", {"tools": [{"name": "a"}], "tool_choice": {"type": "tool", "name": "a"}}, "call of the tool a."),
        ("/chat/completions", {"response_format": {"type": "json_object"}}, "Reply with a JSON object only."),
        ("/chat/completions", {"tools": [READ.as_dict()], "tool_choice": "required"}, "a call of a tool."),
    ],
)
def test_what_no_engine_takes_is_passed_on_as_text(path: str, body: dict[str, object], told: str) -> None:
    incoming = read(path, **body)
    assert (incoming.messages[-1].content.endswith(told), incoming.unknown) == (True, ())


def test_tools_in_an_item_are_offered() -> None:
    item = {"type": "additional_tools", "role": "developer", "tools": [{"type": "function", "name": "read"}]}
    incoming = read("/responses", input=[item, *QUESTION])
    assert ([tool.name for tool in incoming.tools], len(incoming.messages)) == (["read"], 1)


def test_numbers_that_json_can_not_have_become_texts() -> None:
    body = b'{"input": "a", "tools": [{"type": "function", "parameters": {"a": 1e999, "b": NaN}}]}'
    assert APIS["/responses"]().read(body).tools[0].parameters == {"a": "1e999", "b": "NaN"}


def test_commas_and_brackets_in_a_text_are_no_values() -> None:
    text = '\\", {[' * reading.MAX_VALUES + "\\"
    assert read("/responses", input=text, user="a").values == 3


def test_long_headers_are_refused(served: Served) -> None:
    with closing(served.send("/v1/messages", b"", a="a" * 33_000, b="b" * 33_000)) as connection:
        assert connection.getresponse().status == 431


def test_large_requests_share_a_limit_and_keep_no_other_episode_out(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, size in (("OWN_BYTES", 1000), ("EPISODE_BYTES", 6000), ("SHARED_BYTES", 5000)):
        monkeypatch.setattr(in_flight, name, size)
    run, large = InFlight(), {"input": "a" * 4000}
    with ExitStack() as stack:
        first, second = (stack.enter_context(bridged(run)) for _ in range(2))
        first.ready.clear()
        waiting = stack.enter_context(closing(first.send("/v1/responses", large)))
        first.arrived.acquire()
        refusals = [one.post("/v1/responses", large) for one in (first, second)]
        assert [status for status, _ in refusals] == [429, 429]
        assert ("of an episode" in str(first.faults[0]), "of all episodes" in str(second.faults[0])) == (True, True)
        assert second.post("/v1/responses", {"input": "a"})[0] == 200
        first.ready.set()
        waiting.getresponse().read()
        assert second.post("/v1/responses", large)[0] == 200
