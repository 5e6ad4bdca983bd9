"""llama.cpp's cache follows the work, and no token is computed twice when it changes its size."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from halo_forge.models.base import SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine, kv_cache, library, sizing
from halo_forge.models.llamacpp.build import RunningModel, ServerPlan
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.messages import Message, Prompt, Reply, Request
from halo_forge.models.weights.gguf import file_size, read_header
from halo_forge.types import JSONObject, SamplingOverrides
from support.models.small_gguf import talkative_gguf

pytestmark = pytest.mark.nightly

SETTINGS = SamplingSettings(temperature=1.0, max_tokens=4096)
ONE_THREAD = LlamaOptions(threads=1)
LONGEST_PROMPT = 20
FIRST_CONTEXT = LONGEST_PROMPT + 1024


@dataclass
class Work:
    """What llama.cpp was loaded with, and what it has computed by its own counts."""

    plans: list[ServerPlan] = field(default_factory=list)
    tokens: list[int] = field(default_factory=list)
    slots_of_segments: list[int] = field(default_factory=list)

    @property
    def sizes(self) -> list[tuple[int, int]]:
        return [(plan.slots, plan.context // FIRST_CONTEXT) for plan in self.plans]


@pytest.fixture
def work(monkeypatch: pytest.MonkeyPatch) -> Work:
    seen, load, generate = Work(), library.LoadedModel.__init__, library.LoadedModel.generate

    def counted(model: library.LoadedModel, body: JSONObject, receive: Callable[[JSONObject], bool]) -> None:
        timings = {"prompt_n": 0, "predicted_n": 0}
        generate(model, body, lambda chunk: timings.update(chunk.get("timings", {})) or receive(chunk))
        seen.tokens.append(timings["prompt_n"] + timings["predicted_n"])
        if body.get("verbose"):
            seen.slots_of_segments.append(body["id_slot"])

    monkeypatch.setattr(library.LoadedModel, "__init__", lambda *call: seen.plans.append(call[1]) or load(*call))
    monkeypatch.setattr(library.LoadedModel, "generate", counted)
    return seen


def asking_for(lengths: Iterable[int]) -> list[Request]:
    """The small models never end an answer, so each is as long as its limit."""
    question = (Message("user", "Write on."),)
    prompts = (
        Prompt(f"p{number}", question, seed=number, sampling=SamplingOverrides(max_tokens=length))
        for number, length in enumerate(lengths)
    )
    return [Request(prompt) for prompt in prompts]


def replies(
    file: Path, requests: list[Request], options: LlamaOptions = ONE_THREAD, settings: SamplingSettings = SETTINGS
) -> list[Reply]:
    with closing(LlamaCppEngine(file, settings, LONGEST_PROMPT, options=options)) as engine:
        return sorted(engine.reply(requests, threading.Event()), key=lambda reply: reply.prompt_id)


def leave_room_for(slots: int, file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the available memory hold this many slots of the first size."""
    room = slots * kv_cache.slot_bytes(read_header(file), FIRST_CONTEXT, ONE_THREAD, on_gpu=False)
    monkeypatch.setattr(sizing, "free_memory", lambda: file_size(file) + 1 + room / sizing._FREE_FRACTION)


@pytest.mark.quick
def test_a_cache_that_grows_twice_computes_each_token_once(small_file: Path, work: Work) -> None:
    lengths = [2600, 100, 1400, 2300]
    found = replies(small_file, asking_for(lengths))

    assert [reply.n_tokens for reply in found] == lengths
    assert work.sizes == [(4, 1), (3, 2), (2, 4)]
    assert sum(work.tokens) <= 1.05 * sum(reply.prompt_tokens + reply.n_tokens for reply in found)


def test_a_text_depends_neither_on_its_slots_nor_on_the_size_of_the_cache(small_file: Path) -> None:
    requests = asking_for([2300, 100, 1400, 700, 1900])
    fixed = replies(small_file, requests, replace(ONE_THREAD, slots=1, context=4096))
    assert replies(small_file, requests) == fixed
    assert len({reply.text[-200:] for reply in fixed}) == len(requests)


def test_a_text_stays_the_same_if_no_slot_can_be_saved(small_file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    requests = asking_for([1400, 600, 1200])
    usual = replies(small_file, requests)
    monkeypatch.setattr(RunningModel, "slot_action", lambda *_: {"error": "the disk is full"})
    assert replies(small_file, requests) == usual


def test_segments_change_no_greedy_text(small_file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SamplingSettings, "ends_loops", False)
    greedy = replace(SETTINGS, temperature=0, repetition_penalty=1.3)
    in_segments = replies(small_file, asking_for([1400]), settings=greedy)

    monkeypatch.setattr(LlamaCppEngine, "_can_split_answers", lambda *_: False)
    assert replies(small_file, asking_for([1400]), settings=greedy) == in_segments


def test_a_character_of_several_tokens_survives_the_end_of_a_segment(
    model_path: Path, tmp_path: Path, work: Work
) -> None:
    # The tokens Ã and © are the two bytes of é.
    shares = {"": {"Ã": 0.8, "X": 0.1, "Y": 0.1}, "Ã": {"©": 1.0}}
    file = talkative_gguf(model_path, tmp_path / "m.gguf", shares)
    found = replies(file, asking_for([1500] * 4))

    assert {character for reply in found for character in reply.text} == set("éXY")
    assert all(len(reply.text.encode()) in (1499, 1500) for reply in found)  # the limit may cut the last one
    assert sum(work.tokens) <= 1.05 * sum(reply.prompt_tokens + reply.n_tokens for reply in found)


def test_a_large_budget_ends_the_thinking_in_a_later_segment(model_path: Path, tmp_path: Path, work: Work) -> None:
    shares = {"": dict.fromkeys("XYZ", 1 / 3), "</think>": {"A": 1.0}, "A": {"<|im_end|>": 1.0}}
    renamed = {"<issue_start>": "<think>", "<issue_comment>": "</think>"}
    template = "{{ messages[0].content }}{{ '<think>' if add_generation_prompt }}"
    file = talkative_gguf(model_path, tmp_path / "m.gguf", shares, renamed, template)
    (reply,) = replies(file, asking_for([50]), settings=replace(SETTINGS, think_budget=4200))

    thought, answer = reply.text.removeprefix("<think>").split("</think>")
    assert (len(thought), answer) == (4200, "A")
    assert sum(work.tokens) <= 1.05 * 4200


def test_the_slots_return_after_a_long_answer(
    small_file: Path, work: Work, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    leave_room_for(4, small_file, monkeypatch)
    lengths = [1500, *[300] * 24]
    found = replies(small_file, asking_for(lengths))

    assert sorted(reply.n_tokens for reply in found) == sorted(lengths)
    assert work.sizes == [(4, 1), (2, 2), (4, 1)]
    assert sum(work.tokens) <= 1.05 * sum(reply.prompt_tokens + reply.n_tokens for reply in found)
    assert caplog.messages == ["while long answers fill the memory, 2 run at once, instead of 4"]


def test_an_answer_moves_into_an_idle_slot_between_busy_ones(small_file: Path, work: Work) -> None:
    replies(small_file, asking_for([2000, 400, 400, 2000]), replace(ONE_THREAD, context=4096))
    assert set(work.slots_of_segments[-4:]) == {0, 1}


def test_a_model_is_loaded_for_the_expected_samples_and_again_for_more(small_file: Path, work: Work) -> None:
    with closing(LlamaCppEngine(small_file, SETTINGS, LONGEST_PROMPT, options=ONE_THREAD)) as engine:
        engine.expect(2)
        engine.load_model(threading.Event())
        for count in (2, 1, 5, 40):
            assert len(list(engine.reply(asking_for([2] * count), threading.Event()))) == count
    assert work.sizes == [(2, 1), (5, 1), (16, 1)]
