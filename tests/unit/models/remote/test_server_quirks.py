"""What tests/servers/ has shown of real servers, imitated so that CI guards it too."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.errors import ModelError
from halo_forge.models.prompts.token_healing import PROBE_TOKENS
from halo_forge.results.caveats.answer_faults import AnswerFault, fault_of
from halo_forge.types import Outcome, PromptStyle, Sample, Verdict
from support.servers.asking import CODE, PROBLEM, ask
from support.servers.serving import Act, Body, answer, delta, serving, stream
from support.servers.thinking_forms import is_question


def listing(**card: object) -> dict[str, Body]:
    return {"/v1/models": {"data": [{"id": "/models/coder", "object": "model", "created": 0, **card}]}}


@pytest.mark.parametrize(("name", "asked_as"), [("", "default_model"), ("/models/coder", "/models/coder")])
def test_mlx_answers_with_the_model_that_it_was_started_with(name: str, asked_as: str) -> None:
    with serving(
        lambda _, body: Act(answer(body) | {"model": body["model"]}), pages=listing(), any_name=True
    ) as server:
        (sample,) = ask(server, name=name)
    assert (server.asked[-1].body["model"], sample.model, sample.anomalies) == (asked_as, "/models/coder", None)


@pytest.mark.parametrize("temperature", [0, 0.7])
def test_transformers_serve_is_told_to_sample(temperature: float) -> None:
    with serving(pages=listing(owned_by="local", status={"value": "loaded"}), any_name=True) as server:
        ask(server, temperature=temperature)
    assert ("do_sample" in str(server.asked[0].body)) is (temperature > 0)


def test_litellm_is_told_not_to_copy_an_answer() -> None:
    with serving(lambda _, body: Act(answer(body), headers={"X-LiteLLM-Call-Id": "1"})) as server:
        ask(server, count=2, concurrency=1)
    assert server.asked[1].body["cache"] == {"no-cache": True}


def test_a_server_that_counts_no_streamed_tokens_still_shows_its_tokenizer() -> None:
    def counts_only_whole_replies(number: int, body: Body) -> Act:
        reply = {"choices": [{"text": "\n    pass", "finish_reason": "stop"}]}
        return stream(reply) if body.get("stream") else Act(reply | {"usage": {"prompt_tokens": PROBE_TOKENS[0]}})

    with serving(counts_only_whole_replies) as server:
        ask(server, [CODE], prompt_style=PromptStyle.COMPLETION)
    assert server.asked[-1].body["prompt"] == CODE.prompt.rstrip()


def test_vllm_gets_the_budget_for_thinking() -> None:
    with serving(owned_by="vllm") as server:
        ask(server, think_budget=100)
    assert server.asked[0].body["thinking_token_budget"] == 100


def test_streams_that_break_beside_others_are_sent_one_at_a_time() -> None:
    def only_alone(number: int, body: Body) -> Act:
        end = [delta("stop")] if server.at_once == 1 else []
        return replace(stream(delta(content="Yes"), *end), after_s=0.2 if end else 0)

    with serving(only_alone) as server:
        assert [sample.error for sample in ask(server, count=4)] == [None] * 4


def test_the_question_after_a_cut_answer_breaks_no_stream_that_runs_alone() -> None:
    def only_alone(number: int, body: Body) -> Act:
        if is_question(body):
            return Act(answer(body, message={"content": "OK"}), after_s=0.2)
        end = [delta("length")] if server.at_once == 1 else []
        return replace(stream(delta(content="Yes"), *end), after_s=0.2 if end else 0)

    with serving(only_alone) as server:
        assert [sample.error for sample in ask(server, count=4)] == [None] * 4
    assert any(is_question(one.body) for one in server.asked)


def test_the_shortcut_for_plain_events_changes_no_sample(monkeypatch: pytest.MonkeyPatch) -> None:
    parts = [
        {"role": "assistant"},
        {"reasoning": "Hm"},
        {"reasoning_content": ".", "reasoning": "."},
        {"content": "\u2028é"},
    ]
    events = [{"model": "tiny", "choices": [{"delta": part, "token_ids": [n]}]} for n, part in enumerate(parts)]
    with serving(lambda *_: stream(*events, delta("stop"))) as server:
        (fast,) = ask(server, max_tokens=4096)
        monkeypatch.setenv("HALO_FORGE_SPEEDUPS", "off")
        assert ask(server, max_tokens=4096) == [fast]
    assert (fast.reasoning, fast.text, fast.token_ids) == ("Hm.", "\u2028é", (0, 1, 2, 3))


def test_undecoded_tokens_are_blamed_on_the_tokenizer() -> None:
    sample = Sample("p", 0, "def\u0120f():\u010a\u0120pass")
    assert fault_of(PROBLEM, sample, Verdict("p", 0, Outcome.NO_CODE, compiled=False)) is AnswerFault.TOKEN_MARKERS


def test_the_stream_of_another_model_is_not_read_to_its_end() -> None:
    first = {"model": "qwen3-32b", "choices": [{"delta": {"content": "a"}}]}
    with serving(lambda *_: stream(first, "data: no JSON"), models=("qwen3-8b",)) as server:
        with pytest.raises(ModelError, match="answers with qwen3-32b, not with qwen3-8b"):
            ask(server, name="qwen3-8b")
        assert len(server.asked) == 1
