"""What is made of a reply: streams, reasoning, the model that answered, stop sequences, and the other interfaces."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from halo_forge.answers.protocols import find_protocol
from halo_forge.errors import ModelError
from halo_forge.models.remote.discovery.model_names import is_other_model
from halo_forge.types import Anomaly, FinishReason, Problem, PromptStyle, Sample
from halo_forge.types.problem import SamplingOverrides
from support.servers.asking import CODE, PROBLEM, ask
from support.servers.serving import Act, Body, answer, delta, error, right, serving, stream


def sample_of(act: Act, **options: Any) -> Sample:
    with serving(lambda *_: act, **options) as server:
        return ask(server)[0]


def says(message: Body, finish: str = "stop", **more: Any) -> Act:
    return Act({"choices": [{"message": message, "finish_reason": finish}], **more})


def test_a_stream_is_put_together() -> None:
    usage = {"choices": [], "model": "tiny-v2", "provider": "A", "usage": {"prompt_tokens": 5, "completion_tokens": 4}}
    pieces = (delta(reasoning_content="h"), delta(reasoning_content="m"), delta(content="a\u2028"), delta(content="b"))
    sample = sample_of(stream(": hello", *pieces, delta("length"), usage, "data: [DONE]"))
    assert (sample.text, sample.reasoning, sample.finish_reason) == ("a\u2028b", "hm", FinishReason.LENGTH)
    assert (sample.prompt_tokens, sample.n_tokens, sample.model) == (5, 4, "tiny-v2 at A")


def test_the_choices_of_one_stream_are_told_apart() -> None:
    def vllm(_: int, body: Body) -> Act:
        events = [
            {"choices": [{"index": at, "delta": {"content": str(at)}, "token_ids": [at], "finish_reason": finish}]}
            for finish in (None, "stop")
            for at in reversed(range(body.get("n", 1)))
        ]
        return stream(*events)

    with serving(vllm, owned_by="vllm") as server:
        samples = ask(server, count=20, concurrency=2)
    assert {(sample.text, sample.token_ids) for sample in samples} == {("00", (0, 0)), ("11", (1, 1))}


def test_a_server_that_does_not_stream_is_asked_for_whole_answers() -> None:
    refusal = error(400, "Your organization must be verified to stream this model.")
    with serving(lambda n, body: refusal if "stream" in body else right(n, body)) as server:
        assert ask(server)[0].error is None
    assert "stream_options" not in server.asked[-1].body


@pytest.mark.parametrize(
    "fields",
    [
        {"reasoning_content": "hm"},
        {"reasoning": "hm", "reasoning_details": [{"type": "reasoning.text", "text": "hm"}]},
        {"reasoning": None, "reasoning_details": [{"type": "reasoning.summary", "summary": "hm"}, {"data": "secret"}]},
        {"thinking_blocks": [{"type": "thinking", "thinking": "hm"}]},
    ],
)
def test_reasoning_is_kept_and_is_never_the_answer(fields: Body) -> None:
    sample = sample_of(says({"content": "code", **fields}))
    assert (sample.text, sample.reasoning) == ("code", "hm")
    assert sample_of(says({"content": None, **fields})).text == "<think>\nhm"


@pytest.mark.parametrize(
    ("usage", "counted"),
    [
        ({"completion_tokens": 424, "total_tokens": 1016}, (20, 996, 572)),  # Gemini
        (
            {"completion_tokens": 9, "total_tokens": 59, "completion_tokens_details": {"reasoning_tokens": 30}},
            (20, 39, 30),
        ),
        ({"completion_tokens": 39, "total_tokens": 59, "reasoning_tokens": 30}, (20, 39, 30)),  # SGLang
        ({"completion_tokens": 9, "reasoning_tokens": 30}, (20, 39, 30)),
        ({"completion_tokens": 9, "total_tokens": 129, "cache_read_input_tokens": 100}, (120, 9, None)),
        ({"completion_tokens": 9, "total_tokens": 0}, (20, 9, None)),
    ],
)
def test_reasoning_is_counted_once(usage: Body, counted: tuple[int, int, int | None]) -> None:
    sample = sample_of(says({"content": "code"}, usage={"prompt_tokens": 20, **usage}))
    assert (sample.prompt_tokens, sample.n_tokens, sample.think_tokens) == counted


SAME, OTHER, OTHER_IF_ANY_NAME = (False, False), (True, True), (False, True)


@pytest.mark.parametrize(
    ("asked", "answered", "expected"),
    [
        ("gpt-4o", "gpt-4o-2024-08-06", SAME),
        ("gpt-4.1-mini", "openai/gpt-4.1-mini-2025-04-14", SAME),
        ("codestral-latest", "codestral-2508", SAME),
        ("Qwen/Qwen2.5-Coder-7B-Instruct", "/models/qwen2.5-coder-7b-instruct-q4_k_m.gguf", SAME),
        ("qwen2.5-coder:1.5b", "Qwen2.5-Coder-1.5B-Instruct-Q8_0.gguf", SAME),
        ("qwen2-5-coder-1-5b", "Qwen2.5-Coder-1.5B", SAME),
        ("tuned", "ggml-model-f16.gguf", SAME),
        ("default", "SmolLM2-135M-Instruct.Q4_1.gguf", SAME),
        ("local-model", "koboldcpp/Qwen2.5-Coder-7B-Q4_K_M", SAME),
        ("gpt-35-turbo", "gpt-3.5-turbo-0125", OTHER_IF_ANY_NAME),
        ("claude-sonnet-4-0", "claude-sonnet-4-20250514", OTHER_IF_ANY_NAME),
        ("deepseek-chat", "deepseek-v4-flash", OTHER_IF_ANY_NAME),
        ("my-deployment", "gpt-4o-2024-08-06", OTHER_IF_ANY_NAME),
        ("org/llama-3.1-8b:nitro", "accounts/x/models/llama-v3p1-8b", OTHER_IF_ANY_NAME),
        ("cycle_3", "cycle_1.gguf", OTHER_IF_ANY_NAME),
        ("qwen3-8b-tuned", "Qwen3-8B.gguf", OTHER_IF_ANY_NAME),
        ("Qwen2.5-Coder-32B", "SmolLM2-135M-Instruct.Q4_1.gguf", OTHER),
        ("qwen2.5-coder-32b", "qwen2.5-coder-3b", OTHER),
        ("qwen3-8b", "qwen2.5-8b", OTHER),
        ("gpt-4o", "gpt-4o-mini-2024-07-18", OTHER),
        ("gpt-5", "gpt-5.1", OTHER),
        ("claude-opus-latest", "claude-haiku", OTHER),
    ],
)
def test_only_a_clear_mismatch_is_another_model(asked: str, answered: str, expected: tuple[bool, bool]) -> None:
    assert tuple(is_other_model(asked, answered, answers_any_name=flag) for flag in (False, True)) == expected


@pytest.mark.parametrize(
    ("card", "replies", "is_other"),
    [
        ({"id": "base", "owned_by": "llamacpp"}, "base", True),
        ({"id": "base", "owned_by": "llamacpp"}, "tuned", True),  # it repeats the name that was asked for
        ({"id": "base", "owned_by": "llamacpp", "aliases": ["tuned"]}, "base", False),
        ({"id": "base", "owned_by": "organization_owner"}, "base", True),  # LM Studio
        ({"id": "base", "owned_by": "system"}, "base", False),  # a deployment at Azure
    ],
)
def test_a_name_that_the_server_does_not_list(card: Body, replies: str, is_other: bool) -> None:
    pages = {"/v1/models": {"data": [card]}}
    with serving(lambda _, body: Act(answer(body) | {"model": replies}), pages=pages, any_name=True) as server:
        if is_other:
            with pytest.raises(ModelError, match=r"answers with base, not with tuned; .* --model-name base "):
                ask(server, name="tuned")
        else:
            (sample,) = ask(server, name="tuned")
            assert (sample.model, sample.anomalies) == ("base", None)


@pytest.mark.parametrize(("prompt_tokens", "is_cut"), [(2048, True), (5010, False), (30, False)])
def test_too_few_tokens_for_a_prompt_mean_that_it_was_cut(prompt_tokens: int, is_cut: bool) -> None:
    with serving(lambda *_: says({"content": "x"}, usage={"prompt_tokens": prompt_tokens})) as server:
        (sample,) = ask(server, [replace(PROBLEM, prompt="word " * 5000)])
    assert sample.anomalies == ((Anomaly.PROMPT_CUT,) if is_cut else None)


@pytest.mark.parametrize(
    ("owner", "anomaly"), [("somebody", Anomaly.LOW_PROMPT_COUNT), ("koboldcpp", Anomaly.PROMPT_CUT)]
)
@pytest.mark.parametrize(
    "problem",
    [
        replace(PROBLEM, prompt="1 " * 600),
        replace(PROBLEM, prompt="word " * 200, sampling=SamplingOverrides(system_prompt="word " * 900)),
    ],
    ids=["numbers", "system-prompt"],
)
def test_a_gateways_estimate_of_the_tokens_loses_no_sample(problem: Problem, owner: str, anomaly: Anomaly) -> None:
    def estimates(_: int, body: Body) -> Act:
        return says({"content": "x"}, usage={"prompt_tokens": len(body["messages"][-1]["content"]) // 4})

    with serving(estimates, owned_by=owner) as server:
        (sample,) = ask(server, [problem])
    assert (sample.anomalies, sample.is_lost) == ((anomaly,), anomaly is Anomaly.PROMPT_CUT)


def test_a_server_that_does_not_count_cached_tokens_has_cut_nothing() -> None:
    def act(_: int, body: Body) -> Act:
        is_cached = body["messages"][0]["content"].startswith("word")
        return says({"content": "x"}, usage={"prompt_tokens": 300 if is_cached else 5010})

    with serving(act) as server:
        samples = ask(server, [replace(PROBLEM, prompt="word " * 5000)], count=3)
    assert [sample.anomalies for sample in samples] == [None] * 3
    assert len(server.asked) == 4


@pytest.mark.parametrize(
    ("owner", "text", "kept"),
    [
        ("somebody", "a ### b", "a ### b"),
        ("vllm", "a ### b", "a "),
        ("vllm", "<think>###</think>a ### b", "<think>###</think>a "),
        ("vllm", "###\n</think>a ### b", "###\n</think>a "),
        ("vllm", "[THINK]### and on", "[THINK]### and on"),
    ],
)
def test_livecodebench_stops_only_the_answers_of_local_models(owner: str, text: str, kept: str) -> None:
    problem = replace(PROBLEM, texts={"question_content": "Solve it.", "starter_code": ""})
    with serving(lambda *_: says({"content": text}), owned_by=owner) as server:
        (sample,) = ask(server, [problem], protocol=find_protocol("livecodebench"))
    assert sample.text == kept
    assert "stop" not in server.asked[0].body


def test_a_completion_whose_thinking_was_stopped_is_asked_for_without_stop_sequences() -> None:
    def act(_: int, body: Body) -> Act:
        text = "<think>" if "stop" in body else "<think>\nif so</think>    return 1\nif x"
        return Act({"choices": [{"text": text, "finish_reason": "stop"}]})

    with serving(act) as server:
        (sample,) = ask(server, [CODE], prompt_style=PromptStyle.COMPLETION)
    assert sample.text == "<think>\nif so</think>    return 1"


@pytest.mark.parametrize("name", ["tiny", "not-listed"])
def test_a_model_that_has_only_the_responses_api(name: str) -> None:
    response = {
        "model": name,
        "error": None,
        "status": "incomplete",
        "incomplete_details": {"reason": "max_output_tokens"},
        "output": [
            {"type": "reasoning", "summary": [{"type": "summary_text", "text": "hm"}]},
            {"type": "message", "content": [{"type": "output_text", "text": "code"}]},
        ],
        "usage": {"input_tokens": 5, "output_tokens": 9, "output_tokens_details": {"reasoning_tokens": 7}},
    }

    def act(_: int, body: Body) -> Act:
        if "input" not in body:
            return error(404, "This model is only supported in v1/responses and not in v1/chat/completions.")
        if "temperature" in body:
            return error(400, "Unsupported parameter: 'temperature' is not supported with this model.")
        begun = {"type": "response.created", "response": {**response, "status": "in_progress"}}
        piece = {"type": "response.output_text.delta", "delta": "code"}
        return stream("event: response.created", begun, piece, {"type": "response.incomplete", "response": response})

    with serving(act, paths=("/v1/chat/completions", "/v1/responses"), any_name=True) as server:
        (sample,) = ask(server, name=name, reasoning_effort="low")
    assert sample == Sample("p", 0, "code", sample.form, FinishReason.LENGTH, 9, 5, None, None, 7, "hm", name)
    assert server.asked[-1].body == {
        "model": name,
        "input": [{"role": "user", "content": "Say it."}],
        "max_output_tokens": 512,
        "top_p": 0.95,
        "reasoning": {"effort": "low"},
        "store": False,
        "stream": True,
    }


def ollama(prompt_tokens: int = 5, name: str = "tiny:latest", owner: str = "library") -> Any:
    def act(_: int, body: Body) -> Act:
        piece = {"response": "code"} if "prompt" in body else {"message": {"content": "code", "thinking": "hm"}}
        last = {"done": True, "done_reason": "stop", "prompt_eval_count": prompt_tokens, "eval_count": 90}
        lines = "\n".join(map(json.dumps, [{**piece, "done": False}, last]))
        return Act(lines.encode(), headers={"content-type": "application/x-ndjson"})

    pages = {"/api/version": {"version": "0.24.0"}, "/api/ps": {"models": [{"name": name, "context_length": 4096}]}}
    return serving(act, models=(name,), owned_by=owner, pages=pages, paths=("/api/chat", "/api/generate"))


@pytest.mark.parametrize(
    ("name", "owner"), [("tiny:latest", "library"), ("hf.co/me/tiny:Q4_1", "me"), ("me/a:1", "me")]
)
def test_ollama_gets_a_completion_without_its_chat_template(name: str, owner: str) -> None:
    with ollama(name=name, owner=owner) as server:
        (sample,) = ask(server, [CODE], prompt_style=PromptStyle.COMPLETION, top_k=3)
    body = server.asked[-1].body
    assert (body["raw"], body["truncate"], body["shift"], body["prompt"]) == (True, False, False, CODE.prompt)
    assert {"num_predict": 512, "top_k": 3, "seed": sample.seed}.items() <= body["options"].items()
    assert (sample.text, sample.n_tokens, sample.anomalies) == ("code", 90, None)


def test_ollama_fills_a_gap_without_its_default_penalty() -> None:
    gap = replace(CODE, suffix="\n")
    with ollama() as server:
        ask(server, [gap], prompt_style=PromptStyle.COMPLETION, fim_template="<P>{prefix}<S>{suffix}<M>", top_k=3)
    assert {"num_predict": 512, "top_k": 3, "repeat_penalty": 1.0}.items() <= server.asked[-1].body["options"].items()


def test_an_ollama_that_shifts_its_context_all_the_same_is_noticed() -> None:
    with ollama(prompt_tokens=4050) as server:
        (sample,) = ask(server)
    assert (sample.text, sample.reasoning, sample.anomalies) == ("code", "hm", (Anomaly.PROMPT_CUT,))


def test_ollama_behind_a_proxy_chats_and_refuses_the_rest() -> None:
    with serving(owned_by="library") as server:
        assert ask(server)[0].error is None
        with pytest.raises(ModelError, match="into the chat template"):
            ask(server, [CODE], prompt_style=PromptStyle.COMPLETION)
        with pytest.raises(ModelError, match="Ollama ignores --top-k"):
            ask(server, top_k=3)


LOOP = {"error": "prediction aborted, token repeat limit reached"}


def ollama_that_sends(*events: Body, whole: int | None = None) -> Any:
    """With `whole`, the reply is one object with that HTTP status."""
    lines = "\n".join(map(json.dumps, events)).encode()
    act = Act(events[0], whole) if whole else Act(lines, headers={"content-type": "application/x-ndjson"})
    pages = {"/api/version": {"version": "0.33.0"}}
    return serving(lambda *_: act, owned_by="library", pages=pages, paths=("/api/chat",))


def tokens(*texts: str, key: str = "content") -> list[Body]:
    return [{"message": {key: text}, "done": False} for text in texts]


@pytest.mark.parametrize(
    ("events", "whole", "text"),
    [
        ([*tokens("x = 1", *"0" * 101), LOOP], None, "x = 1" + "0" * 101),
        (tokens("x =", *[" 0", "0"] * 16), None, "x =" + " 00" * 16),
        (tokens(*"\n" * 30), None, "\n" * 30),
        (tokens(*["hm"] * 31, key="thinking"), None, "<think>\n" + "hm" * 31),
        ([LOOP], None, ""),
        ([LOOP], 500, ""),
        (tokens("x =" + " no" * 31), 200, "x =" + " no" * 31),
    ],
)
def test_a_loop_that_ollama_aborts_is_the_models_answer(events: list[Body], whole: int | None, text: str) -> None:
    with ollama_that_sends(*events, whole=whole) as server:
        (sample,) = ask(server)
    assert (sample.text, sample.error, sample.finish_reason) == (text, None, FinishReason.UNKNOWN)
    assert len(server.asked) == 1


@pytest.mark.parametrize(
    "events", [tokens(*"0" * 29), tokens(*"01" * 40), [*tokens(*"0" * 31), {"error": "the runner has crashed"}]]
)
def test_any_other_answer_that_ollama_breaks_off_has_no_verdict(events: list[Body]) -> None:
    with ollama_that_sends(*events) as server:
        assert ask(server)[0].finish_reason is FinishReason.ERROR


@pytest.mark.parametrize(
    "event",
    [
        {"type": "error", "code": "rate_limit_exceeded", "message": "Slow down."},
        {"type": "error", "error": {"type": "rate_limit_error", "message": "Slow down."}},
        {"type": "response.failed", "response": {"error": {"code": "rate_limit_exceeded", "message": "Slow down."}}},
    ],
)
def test_a_rate_limit_inside_a_stream_is_waited_for(event: Body) -> None:
    with serving(lambda number, body: stream(event) if number < 12 else Act(answer(body))) as server:
        assert ask(server)[0].error is None
