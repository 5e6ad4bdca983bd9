"""Our own engines with models whose marks around thinking are special tokens, and with the switches of templates."""

from __future__ import annotations

import contextlib
import itertools
import re
import shutil
import threading
from collections.abc import Callable
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

import pytest

from halo_forge.answers.protocols import lm_eval
from halo_forge.errors import ModelError
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.registry import EngineRequest, find_model
from halo_forge.solvers.single import open_sampler
from halo_forge.types import FinishReason, Language, Problem, Sample, thinking
from support.models.small_gguf import Shares, talkative_gguf

pytestmark = pytest.mark.extended

PROBLEM = Problem("p", "Say hello.", Language.PYTHON)
SETTINGS = SamplingSettings(temperature=0.0, max_tokens=16)
STOPPING = replace(SETTINGS, protocol=replace(lm_eval.PROTOCOL, task="Hello.", answer_start="", chat_stop=(" b",)))
# Special tokens that get the names of marks.
SPARE = ("<repo_name>", "<reponame>", "<file_sep>", "<filename>", "<issue_start>", "<issue_comment>")
TURN = "<gh_stars>"  # the special token that ends a prompt
TEMPLATE = "{% for m in messages %}{{ m.content }}{% endfor %}{% if add_generation_prompt %}" + TURN + "@{% endif %}"
LOOP = {"": {"Ġa": 1.0}, "Ġa": {"Ġb": 1.0}}
# The tokens with which each form starts.
STARTS = [["<|channel|>", "an", "al", "ysis", "<|message|>"], ["[THINK]"], ["<|START_THINKING|>"], ["<think>"]]

Writer = Callable[[SamplingSettings], Sample]
Maker = Callable[[Shares, dict[str, str], str], Writer]


@pytest.fixture(params=["llamacpp", pytest.param("transformers", marks=pytest.mark.engines), "vllm"])
def model(request: pytest.FixtureRequest, model_path: Path, tmp_path: Path) -> Maker:
    """From the shares of tokens, new names of special tokens and a template to a model that writes a sample."""
    engine = request.param
    if engine == "vllm" and find_spec("vllm") is None:
        pytest.skip("engine vllm is not installed (vllm)")

    def make(shares: Shares, renamed: dict[str, str], template: str) -> Writer:
        if engine == "llamacpp":
            path = talkative_gguf(model_path, tmp_path / "model.gguf", shares, renamed, template)
        else:
            path = _directory(request.getfixturevalue("small_directory"), tmp_path, shares, renamed, template)

        def write(settings: SamplingSettings) -> Sample:
            with contextlib.closing(open_sampler(EngineRequest(find_model(str(path), engine), settings, 50))) as opened:
                return next(iter(opened.generate([GenerationRequest(PROBLEM, 0, 2)], threading.Event())))

        return write

    return make


def _directory(small: Path, place: Path, shares: Shares, renamed: dict[str, str], template: str) -> Path:
    from support.models.small_models import talkative_model

    words = Path(shutil.copytree(small, place / "words"))
    for file in words.glob("tokenizer*.json"):
        for old, new in renamed.items():
            file.write_text(file.read_text().replace(old, new))
    talkative_model(words, place / "model", shares)
    (place / "model" / "chat_template.jinja").write_text(template)
    return place / "model"


def spare(*names: str) -> dict[str, str]:
    return dict(zip(SPARE, names, strict=False))


def chain(*tokens: str) -> Shares:
    """A model that writes `tokens` after the prompt, and then " a b" for ever."""
    return LOOP | {token: {following: 1.0} for token, following in itertools.pairwise((TURN, *tokens))}


@pytest.mark.parametrize(("start", "by_template"), list(zip(STARTS, (False, False, True, True), strict=True)), ids=str)
def test_the_budget_ends_the_thinking_and_a_stop_sequence_the_answer(
    model: Maker, start: list[str], by_template: bool, request: pytest.FixtureRequest
) -> None:
    marks = thinking.marks_of("".join(start))
    assert marks is not None
    special = list(dict.fromkeys(re.findall(r"<[^>]+>|\[/?THINK\]", marks.start + marks.closing)))
    special += ["<|return|>", "<|call|>"]  # without these, llama.cpp takes <|end|> for Phi's end of a text
    write = model(chain(*start), spare(*special), TEMPLATE.replace("@", marks.start if by_template else ""))

    unlimited = write(STOPPING)
    assert unlimited.text.startswith(f"{marks.start} a b a b")
    assert (unlimited.finish_reason, unlimited.think_tokens) == (FinishReason.LENGTH, SETTINGS.max_tokens)

    if "vllm" not in request.node.name:  # which cannot insert tokens
        limited = write(replace(STOPPING, max_tokens=24, think_budget=4))
        assert limited.text.replace("\n", "") == f"{marks.start} a b a b{marks.between}{marks.end} a"
        assert limited.finish_reason is FinishReason.STOP
        assert limited.think_tokens is not None
        assert limited.n_tokens in (limited.think_tokens + 2, limited.think_tokens + 3)  # perhaps with an empty line


def test_marks_stay_in_the_text_and_other_special_tokens_do_not(model: Maker) -> None:
    tokens = ("[THINK]", "Ġc", "<other>", "[/THINK]", "Ġd", "<|im_end|>")
    sample = model(chain(*tokens), spare("[THINK]", "[/THINK]", "<other>"), TEMPLATE.replace("@", ""))(SETTINGS)
    assert (sample.text, sample.finish_reason) == ("[THINK] c[/THINK] d", FinishReason.STOP)


def test_an_end_of_text_that_others_use_as_a_mark_is_not_in_the_text(model: Maker) -> None:
    write = model(chain("Ġd", "<|end|>"), {"<|im_end|>": "<|end|>"}, TEMPLATE.replace("@", ""))
    assert write(SETTINGS).text == " d"


def test_the_switches_reach_the_template(model: Maker) -> None:
    switches = "{% if enable_thinking is true %}<think>{% elif reasoning_effort == 'high' %} a{% endif %}"
    write = model(LOOP, {}, TEMPLATE.replace("@", switches))
    assert write(replace(SETTINGS, thinking=True)).text.startswith("<think> a b")
    assert write(replace(SETTINGS, thinking=False)).text.startswith(" a b")
    assert write(replace(SETTINGS, thinking=False, reasoning_effort="high")).text.startswith(" b a")
    with pytest.raises(ModelError, match=r"--reasoning-effort low: .* ignores it; give high"):
        write(replace(SETTINGS, thinking=False, reasoning_effort="low"))


def test_the_template_gets_a_fixed_date(model: Maker) -> None:
    on_that_day = "{% if strftime_now('%Y-%m-%d') == '2027-01-01' %}<think>{% endif %}"
    assert model(LOOP, {}, TEMPLATE.replace("@", on_that_day))(SETTINGS).text.startswith("<think>")


def test_a_switch_that_the_template_lacks_is_refused(model: Maker) -> None:
    write = model(LOOP, {}, TEMPLATE.replace("@", ""))
    with pytest.raises(ModelError, match="has no switch for thinking"):
        write(replace(SETTINGS, thinking=False))
    with pytest.raises(ModelError, match="ignores it; leave the option out"):
        write(replace(SETTINGS, reasoning_effort="high"))
