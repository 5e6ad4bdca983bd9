"""Engine openai with services that answer as their documentation describes them."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace

import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import GenerationRequest, SamplingSettings, omitted_settings
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import FinishReason, Language, Problem, PromptStyle, Sample, SamplingOverrides
from support.servers.services import KEY, SERVICES, TEXT, Service, ServiceServer, running
from support.servers.serving import Act, Body, error

pytestmark = pytest.mark.extended

PROBLEMS = [Problem(name, f"Write {name}.", Language.CPP) for name in "ab"]
CODE = Problem("code", "def f():\n", Language.PYTHON, prompt_is_code=True)
HASTY = RetryPolicy(timeout_s=60.0, max_outage_s=1.0, max_attempts=3, first_delay_s=0.01, max_delay_s=0.05)


def sampled(
    server: ServiceServer, settings: SamplingSettings, chosen: Mapping[str, str] | None = None, *problems: Problem
) -> tuple[list[Sample], tuple[str, ...]]:
    """Six samples a problem, and the settings that were left out."""
    address = parse_address(server.url, {})
    requests = [GenerationRequest(problem, 0, 6) for problem in problems or PROBLEMS]
    with closing(SingleTurn(OpenAIEngine(address, settings, key=KEY, retry=HASTY, chosen=chosen))) as sampler:
        return list(sampler.generate(requests, threading.Event())), omitted_settings(sampler.engine)


def names() -> list[object]:
    return [pytest.param(name, marks=pytest.mark.extended) if name == "broken list" else name for name in SERVICES]


@pytest.mark.parametrize("name", names())
def test_every_service_gives_its_samples(name: str) -> None:
    with running(SERVICES[name]) as server:
        samples, omitted = sampled(server, SamplingSettings())
    assert len({sample.key for sample in samples}) == 12
    assert omitted == SERVICES[name].omitted
    assert {sample.seed is None for sample in samples} == {"seed" in omitted}
    if name != "hidden thinking":
        assert {(sample.text, sample.finish_reason) for sample in samples} == {(TEXT, FinishReason.STOP)}


def test_vllm_is_asked_for_one_sample_at_a_time_if_it_is_greedy() -> None:
    own = replace(PROBLEMS[1], sampling=SamplingOverrides(temperature=0.5))
    with running(SERVICES["vLLM"]) as server:
        samples, _ = sampled(server, SamplingSettings(temperature=0.0), None, PROBLEMS[0], own)
    assert len(samples) == 12
    assert {asked.body["temperature"] for asked in server.asked if asked.body.get("n", 1) == 1} >= {0.0}
    assert {asked.body["temperature"] for asked in server.asked if "n" in asked.body} <= {0.5}


def test_thinking_that_is_not_shown_is_counted() -> None:
    with running(SERVICES["hidden thinking"]) as server:
        samples, _ = sampled(server, SamplingSettings())
    assert {(s.text, s.finish_reason, s.n_tokens, s.think_tokens) for s in samples} == {
        ("<think>\n", FinishReason.LENGTH, 512, 512)
    }


def test_thinking_that_used_up_the_limit_may_be_a_refusal() -> None:
    words = "Could not finish the message because max_tokens or model output limit was reached."
    with running(Service(refuses=lambda _: error(400, words))) as server:
        samples, omitted = sampled(server, SamplingSettings())
    assert {(sample.text, sample.finish_reason, sample.n_tokens) for sample in samples} == {
        ("<think>\n", FinishReason.LENGTH, None)
    }
    assert omitted == ()


def test_a_refused_stop_sequence_is_applied_here() -> None:
    completion = SamplingSettings(prompt_style=PromptStyle.COMPLETION, stop=("() {}",))
    with running(SERVICES["no stop"]) as server:
        samples, omitted = sampled(server, completion, None, CODE)
    assert {sample.text for sample in samples} == {"```cpp\nint main"}
    assert omitted == ("stop",)


TOP_P, TEMPERATURE = {"top_p": "--top-p"}, {"temperature": "--temperature"}


@pytest.mark.parametrize(
    ("name", "chosen", "says"),
    [
        ("gpt-5", TOP_P, "leave out --top-p$"),
        ("gpt-5", {"temperature": "--greedy"}, "leave out --greedy$"),
        ("Anthropic", TOP_P | TEMPERATURE, "leave out --top-p or --temperature$"),
        ("no seed", {"seed": "--seed"}, "leave out --seed$"),
        ("no limit", {"max_tokens": "--max-tokens"}, "leave out --max-tokens$"),
    ],
)
def test_a_setting_that_the_user_chose_is_insisted_on(name: str, chosen: dict[str, str], says: str) -> None:
    with running(SERVICES[name]) as server, pytest.raises(ModelError, match=says):
        sampled(server, SamplingSettings(), chosen)


@pytest.mark.parametrize(("chosen", "omitted"), [(TEMPERATURE, "top_p"), (TOP_P, "temperature")])
def test_of_two_settings_the_one_that_the_user_chose_is_kept(chosen: dict[str, str], omitted: str) -> None:
    with running(SERVICES["Anthropic"]) as server:
        assert sampled(server, SamplingSettings(), chosen)[1] == (omitted,)


def test_a_value_that_is_too_large_does_not_remove_the_limit() -> None:
    too_large = error(400, "max_tokens is too large: 512. This model has at most 256 completion tokens.")
    with (
        running(Service(refuses=lambda _: too_large)) as server,
        pytest.raises(ModelError, match="at most 256"),
    ):
        sampled(server, SamplingSettings())


@pytest.mark.parametrize(
    ("name", "says"),
    [
        (
            "Azure",
            r"no model 'wrong'; it has gpt-4o-2024-08-06, org/m \(HTTP 404: The API deployment for this resource",
        ),
        ("OpenRouter", r"no model 'wrong'; it has .* \(HTTP 400: wrong is not a valid model ID"),
    ],
)
def test_a_wrong_name_is_found_before_the_run(name: str, says: str) -> None:
    with running(replace(SERVICES[name], model="wrong")) as server, pytest.raises(ModelError, match=says):
        SingleTurn(OpenAIEngine(parse_address(server.url, {}), SamplingSettings(), key=KEY))


def test_a_wrong_key_is_found_before_the_run() -> None:
    with running(SERVICES["Azure"]) as server, pytest.raises(ModelError, match="no such key; give it a valid key"):
        SingleTurn(OpenAIEngine(parse_address(server.url, {}), SamplingSettings(), key="wrong"))


# Forms of an answer that halo-forge cannot make sense of, with the text that it takes from them
FORMS: dict[str, tuple[Body, str]] = {
    "no text": ({"message": {"role": "assistant"}}, ""),
    "no message": ({"message": None}, ""),
    "a number": ({"message": {"content": 3}}, ""),
    "texts": ({"message": {"content": ["a", {"type": "output_text", "text": "b"}, {"type": "image"}, None]}}, "ab"),
    "no reason for its end": ({"message": {"content": "a"}, "finish_reason": None}, "a"),
}


@pytest.mark.parametrize(("choice", "text"), FORMS.values(), ids=FORMS.keys())
def test_an_answer_is_never_asked_for_again_because_of_its_form(choice: Body, text: str) -> None:
    with running(Service(choice=choice)) as server:
        samples, _ = sampled(server, SamplingSettings())
    assert {sample.text for sample in samples} == {text}
    assert len(server.asked) == len(samples)


def test_thinking_in_parts_is_shown_if_there_is_no_answer() -> None:
    parts = [{"type": "thinking", "thinking": [{"type": "text", "text": "hm"}]}]
    with running(Service(choice={"message": {"content": parts}, "finish_reason": "length"})) as server:
        samples, _ = sampled(server, SamplingSettings())
    assert {(sample.text, sample.think_tokens) for sample in samples} == {("<think>\nhm", 20)}


ERRORS = {
    "text": (b"no way", "HTTP 400: no way;"),
    "nothing": (b"", "HTTP 400: Bad Request;"),
    "page": (b"<html><style>a {b: c}</style><h1>Bad\n gateway</h1></html>", "HTTP 400: Bad gateway;"),
    "list": (b'[{"error": {"code": 400, "message": "no way"}}]', "HTTP 400: no way;"),
    "word": (b'{"error": "no way"}', "HTTP 400: no way;"),
    "nested": (b'{"object": "error", "message": {"detail": "no way"}}', "HTTP 400: no way;"),
    "null": (b'{"error": null, "message": "no way"}', "HTTP 400: no way;"),
    "unknown": (b'{"fault": {"faultstring": "no way"}}', 'HTTP 400: {"fault": {"faultstring": "no way"}};'),
    "empty": (b'{"error": {}}', 'HTTP 400: {"error": {}};'),
    "number": (b"7", "HTTP 400: 7;"),
    "control characters": (b"\x1b[31mno\x00 way\x07", "HTTP 400: [31mno way;"),
}


@pytest.mark.parametrize(("content", "says"), ERRORS.values(), ids=ERRORS.keys())
def test_any_error_gives_one_clear_line(content: bytes, says: str) -> None:
    with running(Service(refuses=lambda _: Act(content, 400))) as server, pytest.raises(ModelError) as caught:
        sampled(server, SamplingSettings())
    assert f"refuses: {says}" in str(caught.value)
    assert str(caught.value).isprintable()
