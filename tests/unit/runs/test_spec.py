"""What a spec accepts, and what is derived from it."""

from __future__ import annotations

import pickle
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.runs.spec import RunSpec
from halo_forge.types import PromptStyle


def spec(**settings: Any) -> RunSpec:
    return RunSpec(**{"model": "m", "prompts": "demo"} | settings)


def test_values_may_be_written_as_options_or_as_python_has_them() -> None:
    typed = spec(k="5,1", metrics="pass^2,same@2", compile_flags="-O1 -w", engine_option=["a=1"], stop=["ab"], html="x")
    native = spec(
        k=[1, 5],
        metrics=["pass^2", "same@2"],
        compile_flags=["-O1", "-w"],
        engine_option={"a": 1},
        stop="ab",
        html=Path("x"),
    )
    assert typed == native == RunSpec(**native.given()) == pickle.loads(pickle.dumps(native))
    assert spec(prompt_style="chat").sampling_settings().prompt_style is PromptStyle.CHAT
    assert spec(output="~/x/").output == f"{Path.home()}/x/"


def test_a_metric_keeps_the_digits_of_its_threshold() -> None:
    names = ("g-pass@3_0.6666666", "g-pass@3_0.00001", "g-pass@10_1")  # 0.666667 of 3 samples would be all three
    assert spec(metrics=names).metrics == names


def test_the_user_comes_before_the_protocol_and_that_before_the_defaults() -> None:
    assert spec().sampling_settings() == SamplingSettings(max_tokens=4096, think_room=32_768)
    given = spec(protocol="evalplus", top_p=0.5, seed=0)
    found = given.sampling_settings()
    assert (found.top_p, found.temperature, found.max_tokens, given.samples_each) == (0.5, 0.0, 768, 1)
    assert given.chosen_sampling() == {"top_p": "--top-p", "seed": "--seed"}
    assert spec(greedy=True).chosen_sampling() == {"temperature": "--greedy"}
    assert spec(request_field=["a=1"]).chosen_sampling() == {}


def test_a_list_of_servers_is_an_input() -> None:
    assert {"models.txt", f"{Path.home()}/judges.txt"} <= set(spec(model="@models.txt", cluster="@~/judges.txt").inputs)


@pytest.mark.parametrize(
    ("settings", "complaint"),
    [
        ({"smaples": 3}, "there is no setting 'smaples' (did you mean 'samples'?)"),
        ({"samples": "many"}, "--samples 'many': give a valid integer"),
        ({"seed": [1, 2]}, "--seed [1, 2]: give one value; only a suite takes several, at its top or for a model"),
        ({"samples": 2.5}, "--samples 2.5: give a valid integer"),
        ({"samples": True}, "--samples True: give a number"),
        ({"temperature": float("nan")}, "--temperature nan is out of range"),
        ({"time_limit": 3600.001}, "--time-limit 3600.001 is out of range"),
        ({"stop": None}, "--stop None: give a list"),
        ({"model": str, "protocol": "evalplus", "samples": 2}, "--protocol cannot be applied to a model that is a"),
        ({"k": []}, "--k [] is not a list of numbers"),
        ({"k": 5, "samples": 2}, "pass@5 needs 5 samples"),
        ({"shard": (1, 2)}, "--shard (1, 2): give for example 3/10"),
        ({"price_in": 1}, "--price-out is missing"),
        ({"model": None}, "--model is missing"),
        ({"model": None, "samples_file": "s.jsonl", "seed": 1}, "--seed is for sampling from a model"),
    ],
)
def test_a_mistake_is_one_line_that_names_the_option(settings: dict[str, Any], complaint: str) -> None:
    with pytest.raises(UserError) as caught:
        spec(**settings)
    assert str(caught.value).startswith(complaint)


def test_a_protocol_of_completions_takes_tries_if_the_user_chooses_a_chat() -> None:
    sampling = RunSpec(model="m", prompts="p", protocol="bigcode", prompt_style="chat", tries=2).sampling_settings()
    assert (sampling.prompt_style, sampling.tries) == ("chat", 2)
