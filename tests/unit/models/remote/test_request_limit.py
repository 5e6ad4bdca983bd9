"""Whatever a server does with a token limit, an answer that fits arrives whole, and any other is reported as cut."""

from __future__ import annotations

import itertools
import math
import os
import random
from dataclasses import replace
from typing import Any

import pytest

from halo_forge.models.remote.server_limits import ServerLimits
from halo_forge.types import FinishReason, Language, Problem, Sample
from halo_forge.types.usage import Usage
from support.runs.running import RIGHT
from support.servers.asking import HASTY, ask
from support.servers.limited import REFUSALS, Limited, Noisy, task
from support.servers.serving import Act, Body, Server, delta, error, serving, stream

pytestmark = pytest.mark.extended

DEFAULT = {"max_tokens": 4096, "think_room": 32_768}
FIRST_SEED = int(os.environ.get("FIRST_SEED", "0"))
MARGIN = 150  # the prompt, the code after the thinking, and the client's margin


def answers(server: Server, lengths: list[int], **settings: Any) -> list[Sample]:
    problems = [Problem(f"p{number:02}", task(length), Language.PYTHON) for number, length in enumerate(lengths)]
    return ask(server, problems, **DEFAULT | settings)


def drawn_server(draw: random.Random) -> tuple[Limited, dict[str, Any]]:
    """A server's traits, and what it lists of them."""
    traits = Limited(
        cap=draw.choice([math.inf, 4096, draw.randint(600, 9000)]),
        context=draw.choice([math.inf, 32_768, draw.randint(600, 9000)]),
        default=draw.choice([math.inf, 256, 2048]),
        quota=draw.choice([math.inf, 30_000, draw.randint(3000, 9000)]),
        refusal=draw.choice(list(REFUSALS)),
        tokens_per_event=draw.choice([1, 3, 50, 5000]),
        thinks=draw.random() < 0.5,
        continues=draw.random() < 0.5,
    )
    listed = draw.choice([{}, {"context": traits.context}, {"context": traits.context, "owned_by": "sglang"}])
    return traits, listed if traits.context < math.inf else {}


def may_lack_verdict(traits: Limited, length: int) -> bool:
    """A quota without a number is only halved, and a longer answer than that needs a server that continues it."""
    return not (traits.continues and traits.repeats) and length + MARGIN > traits.quota / 2


@pytest.mark.nightly(after=30)
@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + 500))
def test_an_answer_is_whole_if_it_fits_and_else_reported_as_cut(seed: int) -> None:
    draw = random.Random(seed)
    traits, listed = drawn_server(draw)
    room = int(min(traits.cap, traits.context, traits.quota, 6000))
    lengths = draw.sample([5, draw.randint(5, room), room - MARGIN, room + MARGIN], k=4)
    with serving(traits, **listed) as server:
        samples = answers(server, lengths, concurrency=draw.choice([1, 4]), temperature=draw.choice([0, 0.7]))

    for length, sample in zip(lengths, samples, strict=True):
        is_whole = sample.finish_reason is FinishReason.STOP and sample.text.endswith(RIGHT)
        is_cut = sample.finish_reason is FinishReason.LENGTH and sample.is_cut_before_limit
        fits = length + MARGIN <= min(traits.cap, traits.context, traits.quota)
        is_explained = may_lack_verdict(traits, length) and all(
            word in str(sample.error) for word in ("slow down", "--max-tokens")
        )
        assert is_whole or (is_cut and not fits) or is_explained, (
            traits,
            listed,
            length,
            sample.n_tokens,
            sample.error,
        )


def final_answers(noisy: Noisy, listed: dict[str, Any], lengths: list[int], temperature: float) -> dict[str, Sample]:
    """The samples with a verdict. Like a user, it repeats the command for the others."""
    problems = [Problem(str(n), f"{n}. {task(length)}", Language.PYTHON) for n, length in enumerate(lengths)]
    final: dict[str, Sample] = {}
    with serving(noisy, **listed) as server:
        for _ in range(3):
            noisy.drawn.clear()
            missing = [problem for problem in problems if problem.id not in final]
            samples = ask(server, missing, retry=replace(HASTY, max_attempts=10), temperature=temperature, **DEFAULT)
            assert max(noisy.drawn.values(), default=0) <= HASTY.max_failed_answers
            final |= {sample.problem_id: sample for sample in samples if sample.error is None}
    return final


@pytest.mark.nightly(after=12)
@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + 1000))
def test_chance_failures_change_no_verdict(seed: int) -> None:
    draw = random.Random(seed)
    traits, listed = drawn_server(draw)
    traits = replace(traits, repeats=draw.random() < 0.5, tokens_per_event=max(50, traits.tokens_per_event))
    room = int(min(traits.cap, traits.context, traits.quota, 6000))
    lengths = [room - MARGIN, room + MARGIN, draw.randint(5, room - MARGIN), *draw.choices([5, 300], k=17)]
    draw.shuffle(lengths)
    temperature = draw.choice([0, 0.7])
    noisy = Noisy(traits, *(draw.uniform(0, 0.2) for _ in range(3)), rate=draw.choice([math.inf, 5, 15]), draw=draw)
    noisy = replace(noisy, gap_s=draw.choice([0, 0, 0.004]), booked=draw.choice([math.inf, traits.quota]))
    noisy.gap_status = draw.choice([429, 503])

    expected = final_answers(Noisy(traits, booked=noisy.booked), listed, lengths, temperature)
    observed = final_answers(noisy, listed, lengths, temperature)
    for number, length in enumerate(lengths):
        pair = expected.get(str(number)), observed.get(str(number))
        verdicts = {sample and sample.text.endswith(RIGHT) for sample in pair}
        # The order of requests differs between runs, so a failure has to show how the samples have ended.
        ends = [sample and (sample.finish_reason, sample.n_tokens, sample.anomalies, sample.refusal) for sample in pair]
        case = f"{noisy}, {listed}, length {length}: {ends}"
        # A quota that is booked first can hide the cap behind it. A longer answer is then continued to its real end.
        may_pass_cap = noisy.booked < math.inf and traits.continues and length > traits.cap
        assert verdicts != {True, False} or may_pass_cap, case
        assert None not in verdicts or may_lack_verdict(traits, length), case
        assert False not in verdicts or length + MARGIN > room, case


def test_a_quota_that_holds_two_requests_is_recognised() -> None:
    def two_at_once(number: int, body: Body) -> Act:
        if 2 <= number < 8 and body.get("max_tokens", 0) > 1000:
            return error(429, "slow down", Retry_After="30")
        return replace(Limited()(number, body), after_s=0.2)

    with serving(two_at_once) as server:
        answers(server, [5] * 10, concurrency=8)
    assert sum("max_tokens" not in one.body for one in server.asked) >= 5


def test_frequent_rate_limits_do_not_turn_a_cap_into_a_quota() -> None:
    traits = Limited(cap=600, refusal="in the stream", continues=True)
    is_throttled = itertools.cycle([True, True, False])

    def throttling(number: int, body: Body) -> Act:
        is_above = 600 < body.get("max_tokens", 0) < 700
        return error(429, "slow down") if is_above and next(is_throttled) else traits(number, body)

    with serving(throttling) as server:
        assert not answers(server, [900])[0].text.endswith(RIGHT)


@pytest.mark.parametrize("default", [math.inf, 2048])
def test_an_answer_without_a_limit_is_not_continued_beyond_a_cap_that_is_still_unknown(default: float) -> None:
    traits = Limited(cap=3000, context=4000, default=default, continues=True)
    with serving(traits, context=4000, owned_by="vllm") as server:
        (sample,) = answers(server, [3200])
    assert sample.is_cut_before_limit


@pytest.mark.parametrize("statuses", [(429, 503), (503, 503), (500, 502)])
def test_chance_failures_do_not_end_the_search_for_that_cap(statuses: tuple[int, int]) -> None:
    traits, failures = Limited(cap=3000, context=4000, continues=True), list(statuses)

    def failing_controls(number: int, body: Body) -> Act:
        return error(failures.pop(0), "try again") if failures and "OK" in str(body) else traits(number, body)

    with serving(failing_controls, context=4000, owned_by="vllm") as server:
        (sample,) = answers(server, [3200])
    assert sample.is_cut_before_limit


@pytest.mark.parametrize("throttled", [3, 5, 7, 9])
def test_a_quota_that_was_only_chance_does_not_hide_that_cap(throttled: int) -> None:
    traits, count = Limited(cap=3000, context=4000, continues=True), itertools.count()

    def throttling_at_first(number: int, body: Body) -> Act:
        is_throttled = body.get("max_tokens", 0) > 32 and next(count) < throttled
        return error(429, "slow down") if is_throttled else traits(number, body)

    with serving(throttling_at_first, context=4000, owned_by="vllm") as server:
        (sample,) = answers(server, [3200])
    assert sample.is_cut_before_limit


def test_a_bound_is_withdrawn_when_the_server_takes_more() -> None:
    def capped_at_first(number: int, body: Body) -> Act:
        return Limited(cap=math.inf if task(900) in str(body) else 600)(number, body)

    with serving(capped_at_first) as server:
        assert all(sample.text.endswith(RIGHT) for sample in answers(server, [5, 900], concurrency=1))


@pytest.mark.parametrize("later_cap", [3000, math.inf])
def test_a_quota_that_is_suspected_during_a_capped_answer_shortens_no_answer(
    later_cap: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    known = ServerLimits("the server")
    monkeypatch.setattr(ServerLimits, "of", lambda model, base: ServerLimits(base) if known.books else known)

    def suspected_meanwhile(number: int, body: Body) -> Act:
        act = Limited(cap=later_cap if known.books else 3000, default=256)(number, body)
        if known.cap and not known.books:  # as another request would conclude from a few rate limits
            known.books = True
            known.revision += 1
        return act

    with serving(suspected_meanwhile) as server:
        samples = answers(server, [3200, 2800], concurrency=1)
    assert [sample.n_tokens for sample in samples] == [min(later_cap, 3204), 2804]


@pytest.mark.parametrize("rise", [1, 3, 16, 17])
def test_a_guessed_quota_that_rises_a_little_during_an_answer_is_not_taken_for_the_context(
    rise: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    known, rises = ServerLimits("the server"), [rise]
    monkeypatch.setattr(ServerLimits, "of", lambda model, base: ServerLimits(base) if known.books else known)

    def guessed_again_meanwhile(number: int, body: Body) -> Act:
        if known.cap and rises and body.get("max_tokens") == known.cap and "OK" not in str(body):
            known.cap += rises.pop()  # as another request with a shorter prompt would conclude
            known.revision += 1
        return Limited(quota=3000, default=256)(number, body)

    with serving(guessed_again_meanwhile) as server:
        (sample,) = answers(server, [2900])
    assert not rises
    assert "slow down" in str(sample.error)


def test_a_silent_context_does_not_explain_another_answer_that_a_low_default_has_cut() -> None:
    at_context, at_default = Usage(2500, completion=1596), Usage(10, completion=2048)
    assert ServerLimits("", own_cuts={at_context}, own_end=at_context).may_omit(4096)
    assert not ServerLimits("", own_cuts={at_context, at_default}, own_end=at_context).may_omit(4096)


def test_a_lost_token_count_does_not_turn_a_low_default_into_a_cap() -> None:
    def without_count(number: int, body: Body) -> Act:
        if task(3200) in str(body) and "OK" not in str(body) and 2900 < body.get("max_tokens", 0) <= 3000:
            return stream(delta(content="so then"), delta("length"))
        return Limited(quota=3000, default=256)(number, body)

    with serving(without_count) as server:
        assert answers(server, [3200, 900], concurrency=1)[1].text.endswith(RIGHT)


def test_a_test_of_continuing_that_got_no_answer_is_repeated() -> None:
    failures = iter([stream(delta(content="so"))] * HASTY.max_failed_answers)
    traits = Limited(quota=3000, default=256, continues=True)

    def broken_at_first(number: int, body: Body) -> Act:
        is_test = body.get("max_tokens") == 32 and "OK" not in str(body)
        return (is_test and next(failures, None)) or traits(number, body)

    with serving(broken_at_first) as server:
        assert answers(server, [3500])[0].text.endswith(RIGHT)


def test_chance_failures_before_one_empty_reply_are_no_refusal() -> None:
    failures = iter([*[error(503, "oops")] * 4, replace(stream(), content=b"")])

    def unlucky(number: int, body: Body) -> Act:
        is_sample = task(5) in str(body) and body["max_tokens"] == 200
        return (is_sample and next(failures, None)) or Limited()(number, body)

    with serving(unlucky) as server:
        (sample,) = answers(server, [5], max_tokens=200, think_room=None, retry=replace(HASTY, max_attempts=10))
    assert sample.text.endswith(RIGHT)


def test_streams_that_always_break_are_paid_for_five_times() -> None:
    noisy = Noisy(Limited(), broken=1)
    with serving(noisy) as server:
        assert all(sample.error for sample in answers(server, list(range(100, 108))))
    assert list(noisy.paid.values()) == [5] * 8


def test_streams_that_always_break_do_not_repeat_the_test_of_continuing() -> None:
    with serving(Noisy(Limited(tokens_per_event=1), broken=1)) as server:
        assert all(sample.error for sample in answers(server, list(range(400, 404))))
    tests = [asked for asked in server.asked if asked.body["max_tokens"] == 32]
    assert 0 < len(tests) <= 2 * HASTY.max_failed_answers


def test_a_rate_limit_after_a_streams_opening_event_uses_up_no_paid_attempt() -> None:
    attempts = itertools.count()

    def throttled_at_first(number: int, body: Body) -> Act:
        if task(5) in str(body) and next(attempts) < HASTY.max_failed_answers:
            return stream(delta(role="assistant"), {"error": {"code": 429, "message": "slow down"}})
        return Limited()(number, body)

    with serving(throttled_at_first) as server:
        (sample,) = answers(server, [5], max_tokens=200, think_room=None)
    assert sample.text.endswith(RIGHT)


@pytest.mark.quick
@pytest.mark.parametrize("traits", [Limited(cap=8192), Limited(context=2048), Limited(quota=30_000)], ids=str)
def test_a_limit_is_found_once(traits: Limited) -> None:
    with serving(traits) as server:
        answers(server, list(range(10, 30)), concurrency=1)
    assert sum(task(10) not in str(one.body) and "Think" in str(one.body) for one in server.asked) == 19


def test_a_quota_is_found_for_a_continued_answer_that_may_fill_the_context() -> None:
    traits = Limited(context=32_768, default=2048, quota=30_000, refusal="server error", continues=True)
    with serving(traits, context=32_768) as server:
        (sample,) = answers(server, [3000])
    assert sample.text.endswith(RIGHT)


def test_a_server_that_allows_the_rest_of_its_context_gets_no_limit() -> None:
    with serving(Limited(context=8192), context=8192, owned_by="vllm") as server:
        answers(server, [5])
    assert ["max_tokens" in one.body for one in server.asked] == [False]


@pytest.mark.parametrize(("draws", "expected"), [([300, 20, 400], 404), ([300, 20, 20, 20, 20], None)])
def test_only_an_equally_long_draw_replaces_an_answer_that_a_low_default_has_cut(
    draws: list[int], expected: int | None
) -> None:
    traits = Limited(quota=30_000, default=256, repeats=False)
    lengths = iter(draws)

    def with_next_length(number: int, body: Body) -> Act:
        is_sample = "OK" not in str(body) and 32 < body.get("max_tokens", 256) <= 30_000
        return traits(number, body | {"messages": [{"content": task(next(lengths))}]} if is_sample else body)

    with serving(with_next_length) as server:
        (sample,) = answers(server, [5])
    assert (None if sample.error else sample.n_tokens) == expected


def test_a_full_context_is_not_taken_for_a_low_default() -> None:
    def silently_full(number: int, body: Body) -> Act:
        if body.get("max_tokens", 0) > 30_000:
            return error(429, "slow down")
        return Limited()(number, body | {"max_tokens": min(body.get("max_tokens", 600), 600)})

    with serving(silently_full) as server:
        cut, _ = answers(server, [700, 5], concurrency=1)
    assert (cut.error, cut.n_tokens, cut.is_cut_before_limit) == (None, 600, True)
    assert "max_tokens" not in server.asked[-1].body


@pytest.mark.parametrize("status", [429, 500, 503])
def test_a_passing_failure_lowers_no_limit(status: int) -> None:
    with serving(lambda number, body: error(status, "oops") if number < 3 else Limited()(number, body)) as server:
        answers(server, [5])
    assert server.asked[-1].body["max_tokens"] == 36_864


def test_a_chosen_limit_that_is_refused_in_the_stream_is_not_the_models_failure() -> None:
    with serving(Limited(cap=1000, refusal="in the stream")) as server:
        (sample,) = answers(server, [5], think_room=None)
    assert sample.finish_reason is FinishReason.ERROR


def test_a_prompt_that_is_too_long_takes_one_control_request() -> None:
    with serving(lambda number, body: error(400, "the prompt is too long: 40000 tokens")) as server:
        (sample,) = answers(server, [5])
    assert (sample.finish_reason, len(server.asked)) == (FinishReason.CONTEXT, 2)


def test_a_server_that_would_cut_the_prompt_gets_the_exact_rest() -> None:
    props = {"/props": {"default_generation_settings": {"n_ctx": 8192}}}
    with serving(Limited(), owned_by="koboldcpp", pages=props) as server:
        (sample,) = answers(server, [5])
    assert server.asked[-1].body["max_tokens"] == 8192 - sample.prompt_tokens


@pytest.mark.parametrize(
    ("loads", "on_gpu", "expected"), [(99_999, 0, 40_960), (13_000, 0, 12_288), (99_999, 9000, 8192)]
)
def test_ollama_gets_the_context_that_fits_where_the_model_was(
    loads: int, on_gpu: int, expected: int, caplog: pytest.LogCaptureFixture
) -> None:
    thinker = {"template": "", "capabilities": ["thinking"]}
    pages: dict[str, Body] = {"/api/version": {"version": "0.24.0"}, "/api/show": thinker}

    def load(number: int, body: Body) -> Act:
        if (size := body["options"].get("num_ctx", 4096)) > loads:
            return error(500, "not enough memory")
        loaded = {"name": "tiny", "context_length": size, "size": size, "size_vram": min(size, on_gpu)}
        pages["/api/ps"] = {"models": [loaded]}
        return Act({"message": {"content": RIGHT}, "done": True})

    with serving(load, owned_by="library", pages=pages, paths=("/api/chat", "/api/generate")) as server:
        answers(server, [5])
    assert server.asked[-1].body["options"]["num_ctx"] == expected
    assert ("instead of 40,960" in caplog.text) is (expected < 40_960)
