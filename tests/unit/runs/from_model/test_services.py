"""Each service accepts the first request. The mocks have the fields of its SDK, and the rules that it documents."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any

import pytest

from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.models.remote.services import SERVICES, Family, Rules
from halo_forge.report.content.plan_text import full_text
from halo_forge.results.stages import is_greedy
from support.runs.running import RIGHT, passes, plan, refusal, run, write_problems
from support.servers.serving import Act, Body, Server, error, serving

pytestmark = pytest.mark.usefixtures("folder")

COMMON = {"model", "messages", "temperature", "top_p", "max_tokens", "stream", "stop", "tools", "tool_choice"}
OPENAI = {*COMMON, "seed", "stream_options", "reasoning_effort", "max_completion_tokens", "service_tier"}
RESPONSES = {"model", "input", "instructions", "max_output_tokens", "stream", "tools", "include", "store", "reasoning"}
MESSAGES = {
    "model",
    "messages",
    "system",
    "max_tokens",
    "stream",
    "tools",
    "thinking",
    "cache_control",
    "output_config",
}
RANDOMNESS = {"temperature", "top_p"}
WRITE = json.dumps({"command": "echo 'echo ok' > solution.sh"})


@dataclass(frozen=True)
class Mock:
    """A service with its current coding model. `fields` are those that its chat completions take."""

    model: str
    fields: set[str]
    card: Body | None = None

    def __call__(self, number: int, body: Body) -> Act:
        is_responses, is_messages = "input" in body, self.card is not None and "display_name" in self.card
        is_messages = is_messages and "stream_options" not in body
        known = RESPONSES | {"prompt_cache_key"} if is_responses else MESSAGES if is_messages else self.fields
        if unknown := body.keys() - known:
            return error(400, f"Extra inputs are not permitted: {min(unknown)}")
        if self.model.startswith("gpt") and not is_responses and ("tools" in body or "max" in body.values()):
            return error(400, "use /v1/responses")
        if self.model.startswith("mistral") and body["temperature"] == 0 and body["top_p"] != 1:
            return error(400, "top_p must be 1 when using greedy sampling")
        calls = "tools" in body and '"assistant"' not in json.dumps(body) and "function_call" not in json.dumps(body)
        reply = _response if is_responses else _message if is_messages else _completion
        return Act({"model": body["model"], **reply("Done." if "tools" in body else RIGHT, calls)})


def _completion(text: str, calls: bool) -> Body:
    call = {"id": "call00001", "type": "function", "function": {"name": "bash", "arguments": WRITE}}
    message = {"content": text, "reasoning_content": "Hm.", **({"tool_calls": [call]} if calls else {})}
    usage = {"prompt_tokens": 100, "completion_tokens": 20}
    return {"choices": [{"message": message, "finish_reason": "tool_calls" if calls else "stop"}], "usage": usage}


def _response(text: str, calls: bool) -> Body:
    call = {"type": "function_call", "call_id": "c", "name": "bash", "arguments": WRITE}
    message = {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": text}]}
    usage = {"input_tokens": 100, "output_tokens": 200}
    return {"status": "completed", "output": [call if calls else message], "usage": usage}


def _message(text: str, calls: bool) -> Body:
    call = {"type": "tool_use", "id": "c", "name": "bash", "input": json.loads(WRITE)}
    content, usage = [call if calls else {"type": "text", "text": text}], {"input_tokens": 100, "output_tokens": 200}
    return {"type": "message", "content": content, "stop_reason": "tool_use" if calls else "end_turn", "usage": usage}


MOCKS = {
    "openai": Mock("gpt-6-luna", OPENAI - RANDOMNESS - {"max_tokens"} | {"prompt_cache_key"}),
    "anthropic": Mock("claude-opus-5-6", OPENAI - RANDOMNESS, {"type": "model", "display_name": "Opus"}),
    "gemini": Mock("gemini-4-neon", OPENAI - {"seed"}, {"id": "models/gemini-4-neon", "owned_by": "google"}),
    "openrouter": Mock(
        "maker/coder:floor",
        OPENAI | {"session_id", "cache_control"},
        {"id": "maker/coder", "top_provider": {}, "pricing": {"prompt": "0.000001", "completion": "0.000002"}},
    ),
    "deepseek": Mock("deepseek-v4-pro", OPENAI),
    "mistral": Mock("mistral-large-4", COMMON | {"random_seed", "prompt_cache_key"}),
    "xai": Mock("grok-4.7", OPENAI),
    "groq": Mock("openai/gpt-oss-120b", OPENAI),
    "together": Mock("Qwen/Qwen3-Coder", OPENAI),
}
Serve = Callable[..., Any]


@pytest.fixture
def service(monkeypatch: pytest.MonkeyPatch) -> Serve:
    """Starts a service's mock at the address in its variable, and yields it with the value of --model."""
    monkeypatch.setattr(RetryPolicy, "delay_s", lambda *_: 0.002)

    @contextmanager
    def serve(name: str, rule: Callable[[int, Body], Act] | None = None, **card: Any) -> Iterator[tuple[Server, str]]:
        mock, path = MOCKS[name], SERVICES[name].path or "/v1"
        listed = {"id": mock.model, **(mock.card or {"owned_by": "maker"}), **card}
        paths = tuple(f"{path}/{api}" for api in ("chat/completions", "responses", "messages"))
        with serving(rule or mock, pages={f"{path}/models": {"data": [listed]}}, paths=paths, any_name=True) as server:
            root = server.url if not SERVICES[name].path else server.url.removesuffix("/v1")
            monkeypatch.setenv(SERVICES[name].root_variable, root)
            monkeypatch.setenv(SERVICES[name].key_variables[0], "invented")
            yield server, f"{name}:{mock.model}"

    return serve


def refused(server: Server, name: str) -> list[Body]:
    return [one.body for one in server.asked if MOCKS[name](0, one.body).status != 200]


def test_every_paid_service_has_a_mock() -> None:
    assert MOCKS.keys() == {name for name, one in SERVICES.items() if not one.is_local}


@pytest.mark.parametrize("name", MOCKS)
@pytest.mark.parametrize("settings", [{"samples": 1}, {"samples": None, "agent": True}], ids=["answers", "agent"])
def test_the_first_request_is_accepted(service: Serve, name: str, settings: dict[str, Any]) -> None:
    with service(name) as (server, model):
        result, _ = run(model=model, **settings)
    assert (refused(server, name), result.passed) == ([], 2)


@pytest.mark.parametrize(
    ("name", "settings"),
    [
        ("anthropic", {"thinking": True}),
        ("openai", {"reasoning_effort": "max"}),
        ("mistral", {"greedy": True}),
        ("groq", {"thinking": True}),
    ],
)
def test_a_documented_option_needs_no_refusal(service: Serve, name: str, settings: dict[str, Any]) -> None:
    with service(name) as (server, model):
        result, _ = run(model=model, samples=1, **settings)
    assert (refused(server, name), result.passed) == ([], 2)


@pytest.mark.parametrize("name", ["openai", "mistral", "openrouter", "xai"])
def test_each_episode_has_a_cache_key_of_its_own(service: Serve, name: str) -> None:
    with service(name) as (server, model):
        run(model=model, samples=2, agent=True, limit=1)
    steps = [one for one in server.asked if "Say ok, a." in json.dumps(one.body)]
    keys = [
        one.headers.get("x-grok-conv-id") or one.body.get("session_id") or one.body["prompt_cache_key"] for one in steps
    ]
    assert sorted(map(keys.count, set(keys))) == [2, 2]


@pytest.mark.parametrize(
    "wrong",
    [
        Rules(field_names={"max_tokens": "longest_answer", "seed": "luck"}),
        Rules(cache_field="no_such_key"),
        Rules(families=(Family("", thinks=True, refuses=("top_p",), tools_need_responses=True),)),
    ],
)
@pytest.mark.parametrize("is_vague", [False, True])
def test_a_wrong_record_is_corrected(
    service: Serve, wrong: Rules, is_vague: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def strict(number: int, body: Body) -> Act:
        act = error(404, "no such route") if "input" in body else MOCKS["together"](number, body)
        return error(400, "bad request") if is_vague and act.status == 400 else act

    monkeypatch.setitem(SERVICES, "together", replace(SERVICES["together"], rules=wrong))
    with service("together", strict) as (server, model):
        result, _ = run(model=model, samples=None, agent=True)
    assert (result.passed, "max_tokens" in server.asked[-1].body) == (2, True)


def test_another_model_at_openais_variable_gets_the_plain_request(service: Serve) -> None:
    with service("openai", MOCKS["together"], id="gpt-oss-20b") as (server, _):
        run(model="openai:gpt-oss-20b", samples=1)
    assert {"max_tokens", "temperature"} <= server.asked[0].body.keys()


@pytest.mark.parametrize(
    ("name", "card", "thinking", "is_ignored"),
    [
        ("gemini", {}, None, True),
        ("deepseek", {}, None, True),
        ("openrouter", {"supported_parameters": ["seed", "top_p"]}, None, True),
        ("openrouter", {"supported_parameters": ["temperature"]}, None, False),
        ("xai", {}, None, False),
    ],
)
def test_an_ignored_temperature_is_omitted_and_not_greedy(
    service: Serve, name: str, card: Body, thinking: bool | None, is_ignored: bool
) -> None:
    with service(name, **card) as (_, model):
        result, _ = run(model=model, samples=1, greedy=True, thinking=thinking)
    assert ("temperature" in (result.run_record.model.omitted_settings or ()), is_greedy(result)) == (
        is_ignored,
        not is_ignored,
    )


@pytest.mark.parametrize(("alias", "answering"), [("flash-latest", "flash-latest"), ("pro-latest", "4-neon")])
def test_an_alias_ignores_what_its_model_ignores(service: Serve, alias: str, answering: str) -> None:
    def aliased(number: int, body: Body) -> Act:
        return MOCKS["gemini"](number, body | {"model": f"gemini-{answering}"})

    with service("gemini", aliased, id=f"models/gemini-{alias}"):
        result, _ = run(model=f"gemini:gemini-{alias}", samples=1, greedy=True)
    assert not is_greedy(result)


@pytest.mark.parametrize(
    ("name", "model", "agent", "effort"),
    [
        ("openai", "gpt-5.2", None, "medium"),
        ("openai", "gpt-5.4", True, "medium"),
        ("openai", "gpt-6-luna", None, None),
        ("mistral", "mistral-small-latest", None, "high"),
    ],
)
def test_an_effort_switches_the_thinking_on_where_nothing_else_does(
    service: Serve, name: str, model: str, agent: bool | None, effort: str | None
) -> None:
    mock = replace(MOCKS[name], fields=MOCKS[name].fields | {"reasoning_effort"})
    with service(name, mock, id=model) as (server, _):
        run(model=f"{name}:{model}", samples=1, thinking=True, agent=agent)
    bodies = [one.body for one in server.asked]
    assert {body.get("reasoning_effort") or body.get("reasoning", {}).get("effort") for body in bodies} == {effort}


def test_a_model_beyond_anthropics_first_page_gets_its_listed_cap() -> None:
    first, last = ({"id": name, "type": "model", "display_name": name, "max_tokens": 8000} for name in ("new", "tiny"))
    pages = {"/v1/models": {"data": [first], "has_more": True}, "/v1/models?limit=1000": {"data": [first, last]}}
    with serving(MOCKS["xai"], pages=pages) as server:
        run(model=f"{server.url}#tiny", samples=1)
    assert [one.body["max_tokens"] for one in server.asked] == [8000, 8000]


@pytest.mark.parametrize("name", ["gemini", "openrouter"])
@pytest.mark.parametrize("key", ["max_context_length", "context_window", "context_length"])
def test_the_card_is_found_under_its_listed_name(service: Serve, name: str, key: str) -> None:
    with service(name, **{key: 262_144}) as (_, model):
        planned = plan(model=model)
    assert "262,144" in full_text(planned)
    assert (planned.runs[0].prices is not None) == (name == "openrouter")


def test_one_forbidden_prompt_does_not_stop_the_run(service: Serve) -> None:
    def checking(number: int, body: Body) -> Act:
        return error(403, "It did not pass a check") if "ok, c." in json.dumps(body) else MOCKS["xai"](number, body)

    write_problems("abcdef")
    with service("xai", checking) as (_, model):
        result, _ = run(model=model, samples=1, concurrency=1)
    assert (sorted(passes(result)), result.unscored, result.missing) == (list("abdef"), 1, 0)


def test_a_wrong_key_with_status_400_ends_the_run_at_once(service: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refusing(*_: object) -> Act:
        asked.append(1)
        return error(400, "That key is not one of ours.")

    asked: list[int] = []
    monkeypatch.setattr(Server, "_answered", refusing)
    with service("gemini") as (_, model):
        assert "GOOGLE_API_KEY" in refusal(run, model=model)
    assert len(asked) == 3
