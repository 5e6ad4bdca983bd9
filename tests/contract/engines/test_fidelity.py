"""For the same weights, an engine writes what transformers writes in float32, up to near ties (see `fidelity`)."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path

import pytest

from halo_forge.models.base import FewShot, GenerationRequest, Sampler, SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.solvers.prompts import prompt_for
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import FinishReason, Language, Problem, PromptStyle, Sample
from support.models.fixtures_models import LLAMA_KEY, llama_serving, own_llama_server
from support.patience import LONG_S

pytest.importorskip("torch", reason="engine transformers is not installed (torch)")
pytest.importorskip("peft", reason="engine transformers is not installed (peft)")
pytest.importorskip("gguf", reason="the model cannot be unpacked for transformers (gguf)")

import gguf
import httpx2
import numpy as np
import transformers

from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.transformers.engine import TransformersEngine
from halo_forge.solvers.prompts import chat_messages
from support.models.fidelity import Parting, Reference, problems
from support.models.small_gguf import Reader, rewritten

pytestmark = [pytest.mark.nightly, pytest.mark.engines]

TOKENS = 40
STYLES = (PromptStyle.CHAT, PromptStyle.COMPLETION)
# Prompts by style: every tenth of them, and all in the nightly tests.
TENTH = {style: problems(style)[::10] for style in STYLES}
ALL = {style: problems(style) for style in STYLES}
prompts = pytest.mark.parametrize("asked", [TENTH, pytest.param(ALL, marks=pytest.mark.nightly)], ids=["some", "all"])
both_styles = pytest.mark.parametrize("style", STYLES)

type Asked = dict[PromptStyle, list[Problem]]


@pytest.fixture(scope="module")
def reference(model_directory: Path) -> Reference:
    """The built-in model, its weights unpacked to float32."""
    model = transformers.AutoModelForCausalLM.from_pretrained(model_directory, dtype="float32")
    return Reference(model, transformers.AutoTokenizer.from_pretrained(model_directory))


def settings_for(style: PromptStyle) -> SamplingSettings:
    """Revision 1 holds nothing back from a prompt, so a sample's text is all that the model wrote."""
    return SamplingSettings(temperature=0.0, max_tokens=TOKENS, prompt_style=style, prompt_revision=1)


def answers(sampler: Sampler, asked: list[Problem]) -> dict[str, Sample]:
    """The greedy answer to each prompt, all at once."""
    requests = [GenerationRequest(problem, 0, 1) for problem in asked]
    with contextlib.closing(sampler):
        return {sample.problem_id: sample for sample in sampler.generate(requests, threading.Event())}


def words(directory: Path, style: PromptStyle) -> PromptTokenizer:
    tokenizer = transformers.AutoTokenizer.from_pretrained(directory)
    return PromptTokenizer(tokenizer, set(), settings_for(style), str(directory))


def parting(reference: Reference, known: PromptTokenizer, problem: Problem, sample: Sample) -> Parting | None:
    prompt = known.encode(prompt_for(problem, known.settings))
    assert sample.prompt_tokens == len(prompt)
    ended = sample.finish_reason is FinishReason.STOP
    return reference.compare(problem, prompt, sample.text, TOKENS, ended=ended)


SHOTS = tuple(Problem(f"s/{i}", f"Do {i}.", Language.PYTHON, solution=f"print({i})\n") for i in "ab")
CONVERSATIONS = {
    "plain": SamplingSettings(),
    "system": SamplingSettings(system_prompt="Answer with code only.\n\n  Indented <|im_end|> \u00e4"),
    "examples": SamplingSettings(few_shot=FewShot("f", 2, SHOTS)),
}


@pytest.mark.extended
@pytest.mark.parametrize("settings", CONVERSATIONS.values(), ids=CONVERSATIONS)
def test_llama_cpp_renders_the_same_prompt(
    settings: SamplingSettings, small_directory: Path, small_server: str
) -> None:
    """llama.cpp has a reader of chat templates of its own; what both make of a conversation is compared as text."""
    known = PromptTokenizer(transformers.AutoTokenizer.from_pretrained(small_directory), set(), settings, "here")
    for problem in problems(PromptStyle.CHAT):
        answer = httpx2.post(
            f"{small_server}/apply-template", json={"messages": chat_messages(problem, settings)},
            headers={"Authorization": f"Bearer {LLAMA_KEY}"}, timeout=LONG_S,
        )  # fmt: skip
        assert answer.json()["prompt"] == known.render(prompt_for(problem, known.settings))


@prompts
@both_styles
def test_transformers_says_the_same(
    asked: Asked, style: PromptStyle, reference: Reference, model_directory: Path
) -> None:
    said = answers(
        SingleTurn(TransformersEngine(model_directory, settings_for(style), 400, dtype="float32")), asked[style]
    )
    known = words(model_directory, style)
    for problem in asked[style]:
        expected, _ = reference.greedy(known.encode(prompt_for(problem, known.settings)), TOKENS)
        found = parting(reference, known, problem, said[problem.id])
        assert found is None or found.near_tie, found
        assert found is not None or said[problem.id].token_ids == tuple(expected)


@prompts
@both_styles
def test_openvino_says_the_same(asked: Asked, style: PromptStyle, reference: Reference, model_directory: Path) -> None:
    pytest.importorskip("openvino", reason="engine openvino is not installed")
    from halo_forge.models.openvino.engine import OpenVinoEngine

    said = answers(SingleTurn(OpenVinoEngine(model_directory, settings_for(style), 400)), asked[style])
    known = words(model_directory, style)
    for problem in asked[style]:
        found = parting(reference, known, problem, said[problem.id])
        assert found is None or found.near_tie, found
        expected, _ = reference.greedy(known.encode(prompt_for(problem, known.settings)), TOKENS)
        assert found is not None or said[problem.id].token_ids == tuple(expected)


@pytest.fixture(scope="module")
def unpacked(model_path: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The built-in model as a GGUF file of the same weights in float32."""
    place = tmp_path_factory.mktemp("gguf") / "float32.gguf"
    source = Reader(model_path)
    tensors = ((t.name, gguf.dequantize(t.data, t.tensor_type).astype(np.float32)) for t in source.tensors)
    rewritten(source, tensors, place)
    yield place
    place.unlink()


@pytest.mark.extended
@prompts
@both_styles
@pytest.mark.parametrize("engine", ["llamacpp", "llama-server"])
def test_llamacpp_says_the_same(
    engine: str, asked: Asked, style: PromptStyle, reference: Reference, model_directory: Path, unpacked: Path
) -> None:
    """With the weights in float32: with the packed ones llama.cpp rounds what goes into each product too (below)."""
    build = own_llama_server() if engine == "llama-server" else None
    said = answers(SingleTurn(LlamaCppEngine(unpacked, settings_for(style), 400, build=build)), asked[style])
    known = words(model_directory, style)
    for problem in asked[style]:
        found = parting(reference, known, problem, said[problem.id])
        assert found is None or found.near_tie, found
        if found is None:
            assert said[problem.id].n_tokens == len(
                reference.greedy(known.encode(prompt_for(problem, known.settings)), TOKENS)[0]
            )


@prompts
@pytest.mark.parametrize("style", [PromptStyle.CHAT, PromptStyle.COMPLETION])
def test_openai_says_the_same(
    asked: Asked, style: PromptStyle, reference: Reference, model_directory: Path, unpacked: Path
) -> None:
    """A server of llama.cpp with the weights in float32."""
    with llama_serving(unpacked) as url:
        said = answers(
            SingleTurn(OpenAIEngine(parse_address(url, {}), settings_for(style), key=LLAMA_KEY)), asked[style]
        )
    known = words(model_directory, style)
    for problem in asked[style]:
        found = parting(reference, known, problem, said[problem.id])
        assert found is None or found.near_tie, found


@pytest.mark.skipif(find_spec("vllm") is None, reason="engine vllm is not installed (vllm)")
@prompts
@both_styles
def test_vllm_says_the_same(asked: Asked, style: PromptStyle, reference: Reference, model_directory: Path) -> None:
    from halo_forge.models.vllm.engine import VllmEngine

    said = answers(
        SingleTurn(VllmEngine(model_directory, settings_for(style), 400, options={"dtype": "float32"})), asked[style]
    )
    known = words(model_directory, style)
    for problem in asked[style]:
        found = parting(reference, known, problem, said[problem.id])
        assert found is None or found.near_tie, found


PACKED_FAR = 4  # of 16 prompts; 3 were found


def test_llamacpp_rounds_with_packed_weights(reference: Reference, model_directory: Path, model_path: Path) -> None:
    """Most partings of the Q4_1 file are near ties as well; how many are not is kept from growing."""
    far = []
    for style in STYLES:
        said = answers(SingleTurn(LlamaCppEngine(model_path, settings_for(style), 400)), ALL[style])
        known = words(model_directory, style)
        partings = [parting(reference, known, problem, said[problem.id]) for problem in ALL[style]]
        far += [found for found in partings if found is not None and not found.near_tie]
    assert len(far) <= PACKED_FAR, far
