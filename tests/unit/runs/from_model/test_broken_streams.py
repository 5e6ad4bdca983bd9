"""An answer whose stream breaks is continued, and thinking is continued only where the server really does so."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, replace
from typing import Any

import pytest

from halo_forge.answers.protocols import PROTOCOLS
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.remote import engine
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import Anomaly, FinishReason, PromptStyle
from support.runs.running import RIGHT, read_json, read_lines, run
from support.servers.asking import CODE, HASTY, PROBLEM, ask
from support.servers.limited import Limited, task
from support.servers.serving import Act, Body, answer, delta, error, serving, stream
from support.servers.writer import PROMPT_TOKENS, Writer, prose, tokens_of

THOUGHT, SAID = prose(150), f"Well, {prose(150)}\n{RIGHT}"
WHOLE = len(tokens_of(THOUGHT) + tokens_of(SAID))
OVERLOADED = {"error": {"message": "The server is overloaded.", "code": 503}}
CONTEXT_FULL = {"error": {"message": "Context size has been exceeded.", "code": 500}}
UNKNOWN = {"error": {"message": "Something went wrong."}}
TESTS = 100  # tokens, at most, of the tests of a server


@dataclass
class Breaking:
    """Ends `times` streams of `rule` with `last` after so many `events`, and counts the `tokens` that it has sent."""

    rule: Callable[[int, Body], Act]
    events: int
    times: int = 1
    last: Body | None = None
    tokens: int = 0

    def __call__(self, number: int, body: Body) -> Act:
        act = self.rule(number, body)
        *lines, _ = act.content.split(b"\n\n") if isinstance(act.content, bytes) else [b""]
        if self.times and len(lines) > self.events:
            self.times, lines = self.times - 1, lines[: self.events]
            last = [f"data: {json.dumps(self.last)}".encode()] if self.last else []
            act = replace(act, content=b"\n\n".join([*lines, *last, b""]))
        self.tokens += len(lines)
        return act


@pytest.mark.parametrize("events", [100, 200], ids=["in the thinking", "after it"])
@pytest.mark.parametrize("last", [None, OVERLOADED, CONTEXT_FULL, UNKNOWN])
def test_a_broken_answer_is_continued(events: int, last: Body | None) -> None:
    with serving(rule := Breaking(Writer(THOUGHT, SAID), events, last=last)) as server:
        (sample,) = ask(server)
    assert (sample.reasoning, sample.text, sample.anomalies) == (THOUGHT, SAID, (Anomaly.CONTINUED,))
    assert (sample.prompt_tokens, sample.n_tokens) == (PROMPT_TOKENS, WHOLE)
    assert rule.tokens < WHOLE + TESTS


def test_an_answer_outlasts_more_breaks_than_a_request_has_attempts() -> None:
    with serving(rule := Breaking(Writer(THOUGHT, SAID), 40, times=100)) as server:
        (sample,) = ask(server)
    assert (sample.reasoning, sample.text, sample.n_tokens, rule.times) == (THOUGHT, SAID, WHOLE, 93)
    assert rule.tokens < WHOLE + TESTS


def test_a_broken_answer_keeps_its_token_limit() -> None:
    with serving(Breaking(Writer(said=SAID), 60)) as server:
        (sample,) = ask(server, max_tokens=100)
    assert (sample.text, sample.finish_reason) == ("".join(tokens_of(SAID)[:100]), FinishReason.LENGTH)


@pytest.mark.parametrize("context", [32_768, 2500], ids=["a rest above the cap", "a rest below it"])
@pytest.mark.parametrize("owner", ["vllm", "sglang"])
def test_a_broken_answer_ends_at_a_cap_that_no_request_has_met_yet(owner: str, context: int) -> None:
    traits = Limited(cap=2000, context=context, thinks=False, continues=True)  # 50 tokens in each event
    with serving(Breaking(traits, 13), context=context, owned_by=owner) as server:
        (sample,) = ask(server, [replace(PROBLEM, prompt=task(2300))], max_tokens=4096, think_room=32_768)
    assert (sample.finish_reason, sample.n_tokens) == (FinishReason.LENGTH, 2000)


def test_a_broken_answer_ends_with_the_context_even_if_its_tokens_were_overestimated() -> None:
    traits = Limited(context=2000, refusal="server error", continues=True)  # 50 tokens in each event
    with serving(Breaking(traits, 26), context=2000) as server:
        (sample,) = ask(server, [replace(PROBLEM, prompt=task(2500))], max_tokens=4096, think_room=32_768)
    assert (sample.finish_reason, sample.prompt_tokens + sample.n_tokens) == (FinishReason.LENGTH, 2000)
    assert set(sample.anomalies) == {Anomaly.CONTINUED, Anomaly.CONTEXT_FULL}
    assert server.asked[-1].body["max_tokens"] > 1  # the rest was the last request


def test_a_broken_answer_is_drawn_again_if_the_server_fails_only_with_its_start() -> None:
    def failing_with_long_starts(number: int, body: Body) -> Act:
        is_long = len(tokens_of(body["messages"][-1].get("reasoning_content", ""))) >= 100
        return error(500, "something went wrong") if is_long else Writer(THOUGHT, SAID)(number, body)

    with serving(Breaking(failing_with_long_starts, 100)) as server:
        (sample,) = ask(server, retry=replace(HASTY, max_outage_s=10))
    assert (sample.reasoning, sample.text, sample.anomalies) == (THOUGHT, SAID, (Anomaly.REDRAWN,))


def test_a_broken_completion_is_continued() -> None:
    lines = [f"    x{number} = 0\n" for number in range(80)]

    def complete(number: int, body: Body) -> Act:
        rest = ({"choices": [{"text": line}]} for line in lines[body["prompt"].count("= 0") :][: body["max_tokens"]])
        return stream(*rest, {"choices": [{"text": "", "finish_reason": "stop"}]})

    with serving(rule := Breaking(complete, 50)) as server:
        (sample,) = ask(server, [replace(CODE, prompt="def f():\n    pass\n")], prompt_style=PromptStyle.COMPLETION)
    assert (sample.text, sample.anomalies) == ("".join(lines), (Anomaly.CONTINUED,))
    assert server.asked[-1].body["prompt"].endswith(lines[49])
    assert rule.times == 0


@pytest.mark.parametrize(("events", "continues"), [(100, False), (5, True)], ids=["impossible", "too short"])
def test_any_other_broken_answer_is_drawn_again(events: int, continues: bool) -> None:
    with serving(Breaking(Writer(THOUGHT, SAID, continues), events)) as server:
        (sample,) = ask(server)
    assert (sample.reasoning, sample.text, sample.anomalies) == (THOUGHT, SAID, (Anomaly.REDRAWN,))


@pytest.mark.parametrize(("owner", "anomalies"), [("llamacpp", None), ("a service", (Anomaly.REDRAWN,))])
def test_a_break_before_any_token_loses_nothing_unless_thinking_may_be_hidden(owner: str, anomalies: Any) -> None:
    def late(number: int, body: Body) -> Act:
        return Writer()(number, body) if number else stream(delta(role="assistant"))

    with serving(late, owned_by=owner) as server:
        (sample,) = ask(server)
    assert (sample.text, sample.anomalies) == (RIGHT, anomalies)


def test_text_that_always_makes_the_server_fail_still_counts_against_the_model() -> None:
    def failing(number: int, body: Body) -> Act:
        if len(body["messages"][-1].get("reasoning_content", "")) > 300:
            return stream(UNKNOWN)
        return Breaking(Writer(THOUGHT, SAID), 100, last=UNKNOWN)(number, body)

    with serving(failing) as server:
        (sample,) = ask(server)
    assert sample.finish_reason is FinishReason.REFUSED


def test_an_answer_that_fits_is_whole_although_its_broken_stream_was_counted_too_high() -> None:
    rule = Breaking(Limited(thinks=False, continues=True, tokens_per_event=200), events=4)  # its tokens are estimated
    with serving(rule) as server:
        (sample,) = ask(server, [replace(PROBLEM, prompt=task(1000))], max_tokens=1040, think_room=None)
    assert (sample.finish_reason, sample.anomalies) == (FinishReason.STOP, (Anomaly.CONTINUED,))
    assert sample.text.endswith(RIGHT)


def test_each_choice_of_a_broken_request_is_continued() -> None:
    def choices(number: int, body: Body) -> Act:
        if number == 0:  # token ids show that the server can be asked for several choices
            return Act(answer(body, token_ids=[1]))
        if "n" not in body:
            return Writer(said=SAID)(number, body)
        return stream(*(delta(index=n, content=token) for n in range(3) for token in tokens_of(SAID)[: 50 + n]))

    with serving(choices, owned_by="vllm") as server:
        sampler = SingleTurn(OpenAIEngine(parse_address(server.url, {}), SamplingSettings(), retry=HASTY))
        with closing(sampler):
            for request in (GenerationRequest(PROBLEM, 0, 1), GenerationRequest(PROBLEM, 1, 4)):
                samples = list(sampler.generate([request], threading.Event()))
    assert [sample.text for sample in samples] == [SAID] * 4
    assert [sample.anomalies for sample in samples] == [(Anomaly.CONTINUED,)] * 3 + [None]


@pytest.mark.extended
@pytest.mark.usefixtures("folder")
def test_the_spending_counts_a_broken_answers_tokens_once() -> None:
    with serving(rule := Breaking(Writer(THOUGHT, SAID), 100)) as server:
        result, _ = run(model=server.url, samples=1, limit=1, price_in=0, price_out=1000, max_cost=100)
    assert (result.passed, result.samples.redrawn) == (1, 0)
    assert sum(read_json("r.json")["spending"].values()) == pytest.approx(rule.tokens / 1000)


@pytest.mark.extended
@pytest.mark.usefixtures("folder")
def test_another_server_continues_the_answer_of_a_failed_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engine, "_FAILOVER_OUTAGE_S", 0.0)
    monkeypatch.setattr(RetryPolicy, "delay_s", lambda *_: 0.002)
    rule, failed = Breaking(Writer(THOUGHT, SAID), 200), []

    def act_of(name: str) -> Callable[[int, Body], Act]:
        def act(number: int, body: Body) -> Act:
            if name in failed:
                return error(503, "shutting down")
            failed.extend([name] * rule.times)
            return rule(number, body)

        return act

    with serving(act_of("a")) as first, serving(act_of("b")) as second:
        run(model=f"{first.url},{second.url}", samples=1, limit=1)
    (line,) = read_lines("r.samples.jsonl")
    assert (line["reasoning"], line["text"], line["anomalies"]) == (THOUGHT, SAID, ["continued"])
    assert rule.tokens < WHOLE + TESTS


def test_thinking_is_not_continued_by_a_template_that_closes_it() -> None:
    """The server passes the test for text, because the model thinks only briefly in it."""

    def closes(number: int, body: Body) -> Act:
        last = body["messages"][-1]
        if last["role"] != "assistant":
            return Writer("Let me see it now." if body["temperature"] == 0 else THOUGHT, SAID)(number, body)
        closed = {"messages": [{"role": "assistant", "content": last["content"]}]}
        act: Any = Writer(said=SAID)(number, body | closed)
        return replace(act, content=act.content.replace(b'"prompt_tokens": ', b'"prompt_tokens": 9'))

    with serving(Breaking(closes, 100), owned_by="vllm") as server:
        (sample,) = ask(server)
    assert (sample.reasoning, sample.text, sample.anomalies) == (THOUGHT, SAID, (Anomaly.REDRAWN,))


def sglang(start: str) -> Callable[[int, Body], Act]:
    """It appends a prefill's content to the prompt. Its parser starts in the thinking, unless that has closed it."""
    raw = tokens_of(f"{start}{THOUGHT}\n</think>\n\n{SAID}")

    def act(number: int, body: Body) -> Act:
        last = body["messages"][-1]
        prefill = last["content"] if last["role"] == "assistant" and body.get("continue_final_message") else ""
        done = len(tokens_of(prefill))
        rest = raw[done:] if "".join(raw).startswith(prefill.rstrip()) else [" astray"]
        written, parses = rest[: body["max_tokens"]], body.get("separate_reasoning", True)

        events, is_thinking = [], parses and "</think>" not in prefill
        for token in written:
            if parses and "think>" in token:
                is_thinking = "</" not in token
            else:
                events.append(delta(reasoning_content=token) if is_thinking else delta(content=token))
        usage = {"prompt_tokens": PROMPT_TOKENS + done, "completion_tokens": len(written)}
        return stream(*events, delta("stop" if written == rest else "length") | {"usage": usage})

    return act


@pytest.mark.parametrize("events", [100, 200], ids=["in the thinking", "after it"])
@pytest.mark.parametrize("start", ["<think>\n", ""], ids=["tagged", "opened by the template"])
def test_sglang_gets_the_thinking_in_the_content(start: str, events: int) -> None:
    with serving(Breaking(sglang(start), events), owned_by="sglang") as server:
        (sample,) = ask(server)
    assert ((sample.reasoning or "").strip(), sample.text.strip()) == (THOUGHT, SAID)
    assert sample.anomalies == (Anomaly.CONTINUED,)


def test_code_after_a_prefill_is_no_thinking_at_sglang() -> None:
    def parsing(number: int, body: Body) -> Act:
        name = "reasoning_content" if body.get("separate_reasoning", True) else "content"
        return stream(delta(**{name: "    return 1\n"}), delta("stop"))

    with serving(parsing, owned_by="sglang") as server:
        (sample,) = ask(server, [CODE], protocol=PROTOCOLS["lm-eval"])
    assert "    return 1\n" in sample.text
    assert not sample.thinks
