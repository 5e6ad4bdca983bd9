"""Whatever a server does with a token limit, an answer that fits arrives whole, and any other is reported as cut."""

from __future__ import annotations

import math
import random
from typing import Any

import pytest

from halo_forge.types import FinishReason, Language, Problem, Sample
from support.asking import ask
from support.limited import REFUSALS, Limited, task
from support.running import RIGHT
from support.serving import Act, Body, Server, error, serving

DEFAULT = {"max_tokens": 4096, "think_room": 32_768}
MARGIN = 150  # the prompt, the code after the thinking, and the client's margin


def answers(server: Server, lengths: list[int], **settings: Any) -> list[Sample]:
    problems = [Problem(f"p{number:02}", task(length), Language.PYTHON) for number, length in enumerate(lengths)]
    return ask(server, problems, **DEFAULT | settings)


@pytest.mark.repeats(30)
@pytest.mark.parametrize("seed", range(500))
def test_an_answer_is_whole_if_it_fits_and_else_reported_as_cut(seed: int) -> None:
    draw = random.Random(seed)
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
    room = int(min(traits.cap, traits.context, traits.quota, 6000))
    lengths = draw.sample([5, draw.randint(5, room), room - MARGIN, room + MARGIN], k=4)
    with serving(traits, **listed if traits.context < math.inf else {}) as server:
        samples = answers(server, lengths, concurrency=draw.choice([1, 4]), temperature=draw.choice([0, 0.7]))

    for length, sample in zip(lengths, samples, strict=True):
        is_whole = sample.finish_reason is FinishReason.STOP and sample.text.endswith(RIGHT)
        is_cut = sample.finish_reason is FinishReason.LENGTH and sample.is_cut_before_limit
        fits = length + MARGIN <= min(traits.cap, traits.context, traits.quota)
        assert is_whole or (is_cut and not fits), (traits, listed, length, sample.n_tokens, sample.error)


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


def test_another_draw_never_replaces_an_answer_that_a_low_default_has_cut() -> None:
    with serving(Limited(quota=30_000, default=256, repeats=False)) as server:
        cut, later = answers(server, [300, 300], concurrency=1)
    assert (cut.n_tokens, cut.is_cut_before_limit) == (256, True)
    assert later.finish_reason is FinishReason.STOP


def test_a_full_context_is_not_taken_for_a_low_default() -> None:
    def silently_full(number: int, body: Body) -> Act:
        if body.get("max_tokens", 0) > 30_000:
            return error(429, "slow down")
        return Limited()(number, body | {"max_tokens": min(body.get("max_tokens", 600), 600)})

    with serving(silently_full) as server:
        answers(server, [700, 5], concurrency=1)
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
    pages: dict[str, Body] = {"/api/version": {"version": "0.24.0"}}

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
