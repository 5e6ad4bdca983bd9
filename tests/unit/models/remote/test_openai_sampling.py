"""Sampling settings beyond temperature and top-p reach a server, or are refused."""

from __future__ import annotations

from contextlib import closing
from typing import Any

import pytest

from halo_forge.errors import ModelError, UserError
from halo_forge.models.base import SamplingSettings, capabilities
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.connecting.credentials import Credentials
from halo_forge.models.remote.engine import OpenAIEngine, default_sampling
from halo_forge.runs.fields import parse_request_fields
from halo_forge.types import Anomaly
from support.servers.asking import ask
from support.servers.services import KEY, SERVICES, running
from support.servers.serving import Act, Body, answer, error, right, serving

THOUGHTS = {
    "apart": {"content": "code", "reasoning_content": "hm"},
    "in the text": {"content": "<think>hm</think>code"},
    "opened by the template": {"content": "hm\n</think>\ncode"},
    "other marks": {"content": "[THINK]hm[/THINK]code"},
}


def sent(owner: str, **settings: Any) -> Body:
    with serving(owned_by=owner) as server:
        ask(server, **settings)
    return server.asked[-1].body


@pytest.mark.parametrize(
    ("owner", "penalty"), [("llamacpp", "repeat_penalty"), ("vllm", "repetition_penalty"), ("me", "repetition_penalty")]
)
def test_each_server_gets_the_settings_by_its_names(owner: str, penalty: str) -> None:
    body = sent(owner, top_k=20, presence_penalty=1.5, repetition_penalty=1.1)
    assert (body["top_k"], body["presence_penalty"], body[penalty]) == (20, 1.5, 1.1)
    assert owner != "llamacpp" or body["samplers"][:3] == ["penalties", "temperature", "top_k"]


def test_llama_server_drops_negligible_tokens_first() -> None:
    body = sent("llamacpp", temperature=0.5)
    assert (body["samplers"], body["min_p"]) == (["min_p", "temperature", "top_p"], 2.0**-22)


@pytest.mark.parametrize(
    "settings", [{"temperature": 0.0}, {"presence_penalty": 1.0}, {"request_fields": {"temperature": 2}}]
)
def test_no_tokens_are_dropped_if_that_could_change_the_answer(settings: Body) -> None:
    assert sent("llamacpp", **settings)["min_p"] == 0.0


@pytest.mark.parametrize("owner", ["vllm", "me"])
@pytest.mark.parametrize(
    ("settings", "field", "option"),
    [
        ({"top_k": 20}, "top_k", "--top-k"),
        ({"reasoning_effort": "low"}, "reasoning_effort", "--reasoning-effort"),
        ({"request_fields": {"provider": {}}}, "provider", "--request-field provider"),
    ],
)
def test_a_setting_that_a_server_refuses_is_an_error(owner: str, settings: Body, field: str, option: str) -> None:
    with (
        serving(
            lambda n, body: error(400, f"Unknown: {field}") if field in body else right(n, body), owned_by=owner
        ) as server,
        pytest.raises(ModelError, match=f"leave out {option}$"),
    ):
        ask(server, **settings)


def test_what_is_left_to_the_server_is_neither_sent_nor_switched_off() -> None:
    left = ("temperature", "top_p", "top_k", "min_p", "repetition_penalty")
    assert not sent("vllm", left_to_server=left).keys() & set(left)


def test_llama_server_shows_its_defaults() -> None:
    params = {"temperature": 0.800000011920929, "top_k": 40, "repeat_penalty": 1.0, "mirostat": 0}
    with serving(pages={"/props": {"default_generation_settings": {"params": params}}}) as server:
        found = default_sampling(parse_address(server.url, {}), Credentials())
    assert found == {"temperature": 0.8, "top_k": 40, "repetition_penalty": 1.0}
    with serving() as server:
        assert default_sampling(parse_address(server.url, {}), Credentials()) is None


def test_request_fields_are_merged_into_the_request() -> None:
    fields = {"chat_template_kwargs": {"style": "short"}, "stream": False, "min_p": None}
    body = sent("vllm", thinking=False, request_fields=fields)
    assert body["chat_template_kwargs"] == {"enable_thinking": False, "thinking": False, "style": "short"}
    assert not body.keys() & {"min_p", "stream_options"}


@pytest.mark.parametrize("message", THOUGHTS.values(), ids=THOUGHTS.keys())
def test_the_reply_shows_whether_the_thinking_switch_works(message: Body) -> None:
    with serving(lambda _, body: Act(answer(body, message=message))) as server:
        assert len(ask(server, count=5, thinking=True)) == 5
        with pytest.raises(ModelError, match="ignores --thinking off"):
            ask(server, thinking=False)


@pytest.mark.parametrize("count", [1, 50])
def test_a_model_that_never_thinks(count: int) -> None:
    with serving(lambda _, body: Act(answer(body, message={"content": "<think>\n\n</think>\n\ncode"}))) as server:
        with pytest.raises(ModelError, match="ignores --thinking on"):
            ask(server, count=count, concurrency=1, thinking=True)
        assert len(server.asked) <= 3
        assert ask(server, thinking=False)[0].anomalies is None


def test_a_model_that_thinks_only_at_times() -> None:
    def act(number: int, body: Body) -> Act:
        return Act(answer(body, message=THOUGHTS["apart"])) if number % 3 == 1 else right(number, body)

    with serving(act) as server:
        assert len(ask(server, count=3, concurrency=1, thinking=True)) == 3
        samples = ask(server, count=3, concurrency=1, thinking=False)
    assert [sample.anomalies for sample in samples] == [None, (Anomaly.THOUGHT_ANYWAY,), None]


def test_a_service_keeps_the_thinking_switch_that_it_knows() -> None:
    def openai(number: int, body: Body) -> Act:
        unknown = next((name for name in ("chat_template_kwargs", "thinking") if name in body), None)
        return right(number, body) if unknown is None else error(400, f"Unknown parameter: '{unknown}'.")

    with serving(openai) as server:
        ask(server, thinking=False)
    assert server.asked[-1].body["reasoning_effort"] == "none"


def test_an_effort_that_the_template_does_not_know_is_refused() -> None:
    with (
        serving(owned_by="llamacpp", pages={"/props": {"chat_template": "{{ messages }}"}}) as server,
        pytest.raises(ModelError, match="has no reasoning effort"),
    ):
        ask(server, reasoning_effort="high")
    assert not server.asked


def test_request_fields_are_json_or_a_word() -> None:
    fields = {"a": {"b": [1]}, "tier": "flex", "effort": "none", "on": True, "text": "x=y z", "gone": None}
    texts = ['a={"b": [1]}', "tier=flex", "effort=none", "on=true", 'text="x=y z"', "gone=null"]
    assert parse_request_fields(texts) == parse_request_fields(fields) == fields


@pytest.mark.parametrize(
    ("given", "says"),
    [
        ("provider", "give KEY=JSON"),
        ("a={b: 1}", "no JSON"),
        ("a=False", "no JSON"),
        ("a=[NaN]", "no JSON"),
        ("a=", "no JSON"),
        ({"a": {1, 2}}, "no JSON"),
        (["a=1", "a=2"], "twice"),
        ("temperature=1", "use --temperature"),
    ],
)
def test_a_wrong_request_field_is_refused(given: object, says: str) -> None:
    with pytest.raises(UserError, match=says):
        parse_request_fields(given)


def claude(takes: str) -> Any:
    """Anthropic's API, which hides the thinking."""

    def act(number: int, body: Body) -> Act:
        sent = body.get("thinking", {})
        if sent == {"type": "enabled"}:
            return error(400, "thinking.enabled.budget_tokens: Field required")
        if sent and sent["type"] != takes:
            return error(400, '"thinking.type.enabled" is not supported. Use "thinking.type.adaptive".')
        if sent.get("budget_tokens", 0) >= body["max_tokens"]:
            return error(400, "`max_tokens` must be greater than `thinking.budget_tokens`.")
        if sent and "temperature" in body:
            return error(400, "`temperature` may only be set to 1 when thinking is enabled or in adaptive mode.")
        return right(number, body)

    return serving(act)


@pytest.mark.parametrize("sent", [{"type": "enabled", "budget_tokens": 2000}, {"type": "adaptive"}])
def test_anthropic_gets_the_thinking_switch_that_its_model_takes(sent: Body) -> None:
    with claude(sent["type"]) as server:
        assert [sample.error for sample in ask(server, count=4, thinking=True, max_tokens=4000)] == [None] * 4
    assert server.asked[-1].body["thinking"] == sent


def test_anthropic_without_room_for_thinking_says_so() -> None:
    with claude("enabled") as server, pytest.raises(ModelError, match="add --think-budget 1024"):
        ask(server, thinking=True)
    assert not any("budget_tokens" in asked.body["thinking"] for asked in server.asked)


def test_an_effort_that_anthropic_would_ignore_is_refused() -> None:
    with running(SERVICES["Anthropic"]) as server, pytest.raises(ModelError, match="ignores --reasoning-effort"):
        OpenAIEngine(
            parse_address(server.url.replace("#", "/chat/completions#"), {}),
            SamplingSettings(reasoning_effort="high"),
            key=KEY,
        )


def test_claudes_single_answers_get_their_effort_through_the_messages_api() -> None:
    pages = {"/v1/models": {"data": [{"id": "tiny", "type": "model", "display_name": "Tiny"}]}}
    message = {"type": "message", "content": [{"type": "text", "text": "ok"}], "stop_reason": "end_turn"}
    with serving(lambda *_: Act(message), pages=pages, paths=("/v1/messages",)) as server:
        ask(server, reasoning_effort="low")
    assert [asked.body["output_config"] for asked in server.asked] == [{"effort": "low"}]


def test_the_reason_for_a_refused_thinking_switch_is_shown() -> None:
    def act(number: int, body: Body) -> Act:
        return error(400, "thinking: not on your plan") if "thinking" in body else right(number, body)

    with serving(act) as server, pytest.raises(ModelError, match="not on your plan"):
        ask(server, thinking=True)


def test_openrouter_gets_its_own_thinking_switch() -> None:
    def act(number: int, body: Body) -> Act:
        thinks = body.get("reasoning") == {"enabled": True}
        return Act(answer(body, message=THOUGHTS["apart"])) if thinks else right(number, body)

    with serving(act) as server:
        assert all(sample.reasoning for sample in ask(server, count=4, thinking=True))


def test_a_claude_that_can_not_disable_thinking_gets_the_type_that_it_asks_for() -> None:
    def act(number: int, body: Body) -> Act:
        if body.get("thinking") == {"type": "disabled"}:
            return error(400, '"thinking.type.disabled" is not supported. Use "thinking.type.between_tools".')
        return right(number, body)

    with serving(act) as server:
        assert [sample.error for sample in ask(server, thinking=False)] == [None]
    assert server.asked[-1].body["thinking"] == {"type": "between_tools"}


def test_thinking_that_claude_only_counts_is_noticed() -> None:
    def act(number: int, body: Body) -> Act:
        usage = {"input_tokens": 5, "output_tokens": 2700, "output_tokens_details": {"thinking_tokens": 2500}}
        return Act(answer(body) | {"usage": usage})

    with serving(act) as server:
        assert [sample.think_tokens for sample in ask(server)] == [2500]
        with pytest.raises(ModelError, match="still thinks"):
            ask(server, thinking=False)


def test_the_context_is_read_from_anthropics_list_of_models() -> None:
    card = {"id": "tiny", "type": "model", "display_name": "Tiny", "max_input_tokens": 1_000_000}
    with (
        serving(pages={"/v1/models": {"data": [card]}}) as server,
        closing(OpenAIEngine(parse_address(server.url, {}), SamplingSettings())) as engine,
    ):
        assert capabilities(engine).context == 1_000_000
