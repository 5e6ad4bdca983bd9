"""Ollama's context starts short, and no answer is lost by that."""

from __future__ import annotations

import json
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from halo_forge.types import Anomaly, FinishReason, Language, Problem, Sample
from support.runs.running import RIGHT, read_json, run, write_problems
from support.servers.asking import ask
from support.servers.limited import task
from support.servers.local_ollama import Model, Ollama

WHOLE = 40_960


def answers(model: Model, *prompts: str, **settings: bool) -> tuple[list[Sample], list[int]]:
    problems = [Problem(str(number), prompt, Language.BASH) for number, prompt in enumerate(prompts)]
    with closing(Ollama({"tiny": model})) as server:
        limits: dict[str, Any] = {"max_tokens": 4096, "think_room": 32_768}
        return ask(server, problems, **limits | settings), server.contexts


def test_short_answers_keep_ollamas_own_context() -> None:
    assert answers(Model(), task(5))[1] == [4096]


def test_a_thinking_model_and_an_agent_get_the_whole_context_at_once() -> None:
    assert answers(Model(("completion", "thinking")), task(5))[1] == [WHOLE]
    assert answers(Model(), task(5), reuses_prompts=True)[1] == [WHOLE]


@pytest.mark.parametrize("continues", [True, False])
def test_cut_answers_end_as_they_would_in_the_whole_context(continues: bool) -> None:
    prompts = (task(5000), task(5), task(9000), task(5001))
    grown, contexts = answers(Model(continues=continues), *prompts)
    whole, _ = answers(Model(("completion", "thinking")), *prompts)
    assert [(s.text, s.n_tokens, s.anomalies) for s in grown] == [(s.text, s.n_tokens, None) for s in whole]
    assert contexts == [4096, 8192, 16_384]


def test_an_answer_that_can_be_neither_continued_nor_repeated_counts_as_drawn_again() -> None:
    (sample,), _ = answers(Model(continues=False, repeats=False), task(5000))
    assert (sample.error, sample.text.endswith(RIGHT.rstrip())) == (None, True)
    assert sample.anomalies == (Anomaly.REDRAWN,)


@pytest.mark.parametrize(("tokens", "first"), [(5000, 4096), (12_000, 8192)])
def test_a_long_prompt_gets_room_even_if_it_was_underestimated(tokens: int, first: int) -> None:
    (sample,), contexts = answers(Model(), "7" * tokens)
    assert (sample.finish_reason, contexts) == (FinishReason.STOP, [first, 2 * first])


def test_an_answer_stays_cut_where_the_memory_ends() -> None:
    (sample,), contexts = answers(Model(most_context=7000), task(9000))
    assert (sample.anomalies, contexts) == ((Anomaly.CONTEXT_FULL,), [4096, 6144])


@pytest.mark.extended
def test_a_stored_run_keeps_its_context(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_problems("a")
    with closing(Ollama({"tiny": Model()})) as server:
        for samples in (1, 2, 3):
            run(model=server.url, samples=samples)
        assert server.contexts == [4096]

        record = read_json("r.run.json")
        del record["model"]["grows_context"]  # as up to version 1.6
        Path("r.run.json").write_text(json.dumps(record))
        run(model=server.url, samples=4)
        assert server.contexts == [4096, WHOLE]
