"""Templates for fill-in-the-middle: their text, and the choice by a model's tokens."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import pytest

from halo_forge.errors import ModelError, UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.prompts import fim
from halo_forge.solvers.prompts import prompt_for
from halo_forge.types import Language, Problem


@dataclass
class Model:
    vocabulary: Sequence[str] | None

    def known_tokens(self, texts: Sequence[str]) -> list[str] | None:
        return None if self.vocabulary is None else fim.in_vocabulary(texts, self.vocabulary)


@pytest.mark.parametrize("name", sorted(fim.TEMPLATES.keys() - {"starcoder", "mellum"}))
def test_a_template_is_chosen_by_its_tokens(name: str) -> None:
    assert fim.choose(Model(["<s>", *fim.tokens_of(name)]), "m") == name


def test_code_llamas_tokens_start_with_a_space() -> None:
    assert fim.choose(Model(["\u2581<PRE>", "\u2581<SUF>", "\u2581<MID>"]), "m") == "code-llama"


@pytest.mark.parametrize(
    ("engine", "says"),
    [
        (Model(fim.tokens_of("starcoder")), "fit starcoder and mellum; see its model card, and give --fim-template"),
        (Model(["<|fim_prefix|>"]), "has none of the known tokens"),
        (Model(None), "does not report its tokens; give --fim-template"),
        (object(), "does not report its tokens"),
    ],
)
def test_nothing_is_guessed(engine: object, says: str) -> None:
    with pytest.raises(ModelError, match=says):
        fim.choose(engine, "m")


def test_a_prompt_is_raw_and_code_that_looks_like_a_placeholder_stays() -> None:
    problem = Problem("p", 'a = f"{suffix}" + ', Language.PYTHON, prompt_is_code=True, suffix="\n# {prefix}\n")
    prompt = prompt_for(problem, SamplingSettings(fim_template="codestral"))
    assert (prompt.text, prompt.ends_before_code) == ('[SUFFIX]\n# {prefix}\n[PREFIX]a = f"{suffix}" + ', False)
    assert {"[PREFIX]", "<|file_sep|>"} <= set(prompt.completion_stop)
    assert not [stop for stop in prompt.completion_stop if "\n" in stop]


def test_a_users_text_is_a_template_if_it_has_the_prefix() -> None:
    assert fim.parse_template(fim.TEMPLATES["glm"]) == "glm"
    assert fim.render(fim.parse_template("<a>{suffix}<b>{prefix}"), "p", "s") == "<a>s<b>p"
    with pytest.raises(UserError, match="did you mean 'starcoder'"):
        fim.parse_template("starcodr")
