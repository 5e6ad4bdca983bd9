"""A base model's prompt ends where its tokenizer lets it continue."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from halo_forge.answers.protocols import find_protocol
from halo_forge.types import Language, Problem, PromptStyle
from support.servers.asking import ask
from support.servers.serving import Act, Body, serving

FUNCTION = Problem("p", 'def f():\n    """Seven."""\n', Language.PYTHON, entry_point="f", prompt_is_code=True)
WHOLE = f"{FUNCTION.prompt}    seven = 7\n    return seven\n\ndef g():\n"


def base_model(*, joins: bool) -> Callable[[int, Body], Act]:
    """It writes `WHOLE`, and has a token for each character, or one for a line break with three spaces."""

    def act(number: int, body: Body) -> Act:
        prompt = body["prompt"]
        text = WHOLE.removeprefix(prompt)
        for stop in body.get("stop", ()):
            text = text.partition(stop)[0]
        usage = {"prompt_tokens": len(prompt.replace("\n   ", "\n") if joins else prompt), "completion_tokens": 1}
        return Act({"choices": [{"index": 0, "text": text, "finish_reason": "stop"}], "usage": usage})

    return act


def sent_and_text(problem: Problem, *, joins: bool, **settings: Any) -> tuple[str, str]:
    with serving(base_model(joins=joins)) as server:
        (sample,) = ask(server, [problem], prompt_style=PromptStyle.COMPLETION, **settings)
    return server.asked[-1].body["prompt"], sample.text


@pytest.mark.parametrize("joins", [True, False])
def test_the_tokenizer_decides_about_the_last_line_break(joins: bool) -> None:
    sent = FUNCTION.prompt.rstrip() if joins else FUNCTION.prompt
    assert sent_and_text(FUNCTION, joins=joins) == (sent, "    seven = 7\n    return seven\n")


@pytest.mark.parametrize("joins", [True, False])
def test_a_last_space_is_left_to_the_next_word(joins: bool) -> None:
    indented = replace(FUNCTION, prompt=f"{FUNCTION.prompt}    ")
    assert sent_and_text(indented, joins=joins) == (indented.prompt[:-1], "seven = 7\n    return seven\n")


def test_a_stop_sequence_does_not_match_what_was_held_back() -> None:
    assert sent_and_text(FUNCTION, joins=True, stop=("\n",))[1] == "    seven = 7"


@pytest.mark.parametrize("prompt", ["import math\n", "def g():\n    return 1\n\n\n"])
def test_a_line_break_before_a_new_statement_stays(prompt: str) -> None:
    assert sent_and_text(replace(FUNCTION, prompt=prompt, entry_point=None), joins=True)[0] == prompt


@pytest.mark.parametrize("settings", [{"prompt_revision": 1}, {"protocol": find_protocol("lm-eval")}])
def test_protocols_and_the_first_revision_keep_their_prompts(settings: dict[str, Any]) -> None:
    assert sent_and_text(FUNCTION, joins=True, **settings)[0] == FUNCTION.prompt


def test_the_tokenizer_is_tested_once() -> None:
    with serving(base_model(joins=True)) as server:
        ask(server, [FUNCTION], count=6, prompt_style=PromptStyle.COMPLETION)
    assert len(server.asked) == 2 + 6
