"""A server's failure is never the model's: it is asked again, and if it stays, the sample has no answer."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.errors import EngineError, ModelError
from halo_forge.types import Anomaly, FinishReason
from support.servers.asking import HASTY, ask, problems
from support.servers.serving import Act, Body, End, answer, delta, error, prompt_of, right, serving, stream


def reply(text: str | None, finish: str | None, tokens: int = 7, **choice: object) -> Act:
    usage = {"prompt_tokens": 5, "completion_tokens": tokens}
    return Act({"choices": [{"message": {"content": text}, "finish_reason": finish, **choice}], "usage": usage})


FAILURES = {
    "DeepSeek is short of resources": reply("half", "insufficient_system_resource"),
    "aborted": reply("half", "aborted"),
    "a word of its own": reply("half", "upstream_hiccup"),
    "a provider's failure called stop": reply("half", "stop", native_finish_reason="network_error"),
    "an error in the choice": reply("half", None, error={"code": 502, "message": "gone"}),
    "an error beside the choice": Act({**answer({"prompt": "half"}), "error": "gone"}),
    "no token": reply("", "stop", 0),
    "no token up to the limit": reply(None, "length", 0),
    "nothing, and no count": Act({"choices": [{"message": {"content": None}, "finish_reason": "stop"}]}),
    "a line break of no token": reply("\n", "stop", 0),
    "tokens without a choice": Act({"choices": [], "usage": {"completion_tokens": 7}}),
    "half a block without a reason": reply("```python\ndef f(", None),
    "the same in a stream": stream(delta(content="```c\nint"), {"choices": [], "usage": {"completion_tokens": 7}}),
    "nothing at all": Act({"choices": [{"message": {}}]}),
    "an error in a stream": stream(delta(content="half"), {"error": {"message": "gone"}}),
    "the same from an older llama-server": stream(delta(content="half"), 'error: {"code": 500, "message": "gone"}'),
    "a stream without its end": stream(delta(content="half"), "data: [DONE]"),
    "a stream that breaks": stream(*[delta(content="half")] * 9, delta("stop"), end=End.CUT),
    "a stream with half an event": stream(delta(content="half"), 'data: {"choi', delta("stop")),
    "a failed response": stream({"type": "response.failed", "response": {"error": {"message": "gone"}, "output": []}}),
    "a cancelled response": Act({"status": "cancelled", "output": [{"content": [{"text": "half"}]}]}),
    "OpenAI's moderation": error(400, "Invalid prompt", "invalid_prompt"),
    "OpenRouter's moderation": error(403, "Your input was flagged"),
    "LM Studio's full context": Act({"error": "Context size has been exceeded."}, 400),
    "a full context behind a gateway": error(400, 'Error 500: {"message": "Context size has been exceeded."}'),
    "llama-server's full context": error(500, "Context size has been exceeded."),
    "a full context in a stream": stream(delta(content="half"), {"error": {"message": "Context size exceeded"}}),
}


@pytest.mark.parametrize("failure", FAILURES.values(), ids=FAILURES.keys())
def test_a_failure_is_asked_again_and_is_no_answer_if_it_stays(failure: Act) -> None:
    def act(number: int, body: Body) -> Act:
        return failure if number < 2 or prompt_of(body) == "1" else right(number, body)

    with serving(act) as server:
        passing, staying, untouched = ask(server, problems(3), concurrency=1)
    assert [(one.finish_reason, one.text[0]) for one in (passing, untouched)] == [("stop", "0"), ("stop", "2")]
    assert (staying.finish_reason, staying.text) == (FinishReason.ERROR, "")
    assert staying.error


@pytest.mark.parametrize("refused", ["0", "2"])
def test_a_refusal_of_one_prompt_in_unknown_words_does_not_end_the_run(refused: str) -> None:
    with serving(lambda n, body: error(400, "no") if prompt_of(body) == refused else right(n, body)) as server:
        samples = ask(server, problems(3), concurrency=1)
    assert [sample.error is not None for sample in samples] == [str(number) == refused for number in range(3)]


@pytest.mark.parametrize("empty", [stream(), stream(": ping"), stream("data: [DONE]")], ids=["bare", "ping", "done"])
def test_streams_without_an_event_are_not_the_fault_of_the_model(empty: Act) -> None:
    def act(number: int, body: Body) -> Act:
        return empty if prompt_of(body) == "0" and body["max_tokens"] > 32 else right(number, body)

    with serving(act) as server:
        (sample,) = ask(server, problems(1), retry=replace(HASTY, max_attempts=10))
    assert (sample.finish_reason, sample.refusal) == (FinishReason.ERROR, None)


def test_a_last_prompt_on_which_the_server_fails_is_no_outage() -> None:
    with serving(lambda n, body: error(500, "no") if prompt_of(body).startswith("1") else right(n, body)) as server:
        samples = ask(server, problems(2), concurrency=1, retry=replace(HASTY, max_outage_s=10))
    assert [sample.finish_reason for sample in samples] == [FinishReason.STOP, FinishReason.ERROR]


def test_a_refusal_of_all_prompts_ends_the_run_soon() -> None:
    with serving(lambda *_: error(400, "no")) as server, pytest.raises(ModelError, match="refuses: HTTP 400: no"):
        ask(server, problems(99), concurrency=2)
    assert len(server.asked) < 15


def test_a_server_that_stops_answering_ends_the_run() -> None:
    with (
        serving(lambda n, body: FAILURES["aborted"] if n else right(n, body)) as server,
        pytest.raises(EngineError, match="no answer for 10 samples in a row"),
    ):
        ask(server, problems(99), concurrency=1)


def test_many_moderated_prompts_in_a_row_do_not_end_the_run() -> None:
    refusal = FAILURES["OpenAI's moderation"]
    with serving(lambda n, body: right(n, body) if prompt_of(body) == "11" else refusal) as server:
        assert ask(server, problems(12), concurrency=1)[-1].error is None


def test_an_empty_answer_that_the_model_chose_is_its_answer() -> None:
    with serving(lambda *_: reply("", "stop", 1)) as server:
        (sample,) = ask(server)
    assert (sample.text, sample.finish_reason, len(server.asked)) == ("", FinishReason.STOP, 1)


@pytest.mark.parametrize(
    ("text", "tokens", "finish"),
    [("```c\nint a;\n```", 7, FinishReason.UNKNOWN), ("```c\nint", 9999, FinishReason.LENGTH)],
)
def test_a_server_without_finish_reasons_is_usable(text: str, tokens: int, finish: FinishReason) -> None:
    with serving(lambda *_: reply(text, None, tokens)) as server:
        (sample,) = ask(server)
    assert (sample.text, sample.finish_reason) == (text, finish)


@pytest.mark.parametrize(
    "message",
    [
        "The input token count (1200000) exceeds the maximum number of tokens allowed (1048576).",
        "Input validation error: `inputs` must have less than 4096 tokens. Given: 5000",
        "Input is too long for requested model.",
        "Range of input length should be [1, 30720]",
    ],
)
def test_a_prompt_that_is_too_long_in_other_words(message: str) -> None:
    with serving(lambda *_: error(400, message)) as server:
        assert ask(server)[0].finish_reason is FinishReason.CONTEXT


@pytest.mark.parametrize("word", ["model_length", "model_context_window_exceeded"])
def test_a_finish_reason_may_say_that_the_context_is_full(word: str) -> None:
    with serving(lambda *_: reply("half", word)) as server:
        assert ask(server)[0].anomalies == (Anomaly.CONTEXT_FULL,)


def test_requests_that_overflow_a_shared_context_are_sent_apart() -> None:
    def act(number: int, body: Body) -> Act:
        is_alone = server.at_once == 1
        return replace(right(number, body) if is_alone else FAILURES["llama-server's full context"], after_s=0.02)

    with serving(act) as server:
        samples = ask(server, problems(12), concurrency=8)
    assert {sample.finish_reason for sample in samples} == {FinishReason.STOP}


@pytest.mark.parametrize(("prompt_tokens", "finish"), [(300, FinishReason.CONTEXT), (30, FinishReason.ERROR)])
def test_a_prompt_is_too_long_only_if_it_exceeds_the_context(prompt_tokens: int, finish: FinishReason) -> None:
    details = {"type": "exceed_context_size_error", "message": "no", "n_prompt_tokens": prompt_tokens, "n_ctx": 256}
    with serving(lambda *_: Act({"error": details}, 400)) as server:
        assert ask(server)[0].finish_reason is finish


@pytest.mark.extended
def test_nothing_times_out_while_tokens_arrive() -> None:
    """The server has one slot, so the second request hears nothing while the first one is answered."""
    slow = stream(*[delta(content="x")] * 30, delta("stop"), gap_s=0.05)
    with serving(lambda n, body: replace(right(n, body), after_s=3.0) if n else slow) as server:
        samples = ask(server, count=2, retry=replace(HASTY, timeout_s=2.0))
    assert "x" * 30 in {sample.text for sample in samples}
    assert len(server.asked) == 2


@pytest.mark.extended
def test_comments_that_keep_a_connection_open_are_silence() -> None:
    idle = stream(*[": PROCESSING"] * 10_000, gap_s=0.05)
    with serving(lambda n, body: right(n, body) if n else idle) as server:
        assert ask(server, retry=replace(HASTY, timeout_s=1.0))[0].finish_reason is FinishReason.STOP
