"""llama.cpp with a SentencePiece vocabulary, as Code Llama and Codestral have, and with weights that are NaN."""

from __future__ import annotations

import threading
from contextlib import closing
from pathlib import Path

import gguf
import numpy as np
import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine
from halo_forge.models.messages import Reply, Request
from halo_forge.models.prompts import fim
from halo_forge.solvers.prompts import prompt_for
from halo_forge.types import Language, Problem

pytestmark = pytest.mark.extended

TYPES = gguf.TokenType
WIDTH = 32
CODE_LLAMA = ["\u2581<PRE>", "\u2581<SUF>", "\u2581<MID>", "\u2581<EOT>"]


def write_model(file: Path, kind: gguf.TokenType = TYPES.NORMAL, scale: float = 1.0) -> Path:
    """A model that writes x and then Code Llama's end token. `kind` is the type of Code Llama's tokens."""
    tokens = dict.fromkeys(["<unk>", "<s>", "</s>", "[SUFFIX]", "[PREFIX]"], TYPES.CONTROL)
    tokens |= {f"<0x{byte:02X}>": TYPES.BYTE for byte in range(256)}
    tokens |= dict.fromkeys(["\u2581", "x"], TYPES.NORMAL) | dict.fromkeys(CODE_LLAMA, kind)
    ids = {token: number for number, token in enumerate(tokens)}

    embeddings, output = np.zeros((2, len(tokens), WIDTH), np.float32)
    embeddings[:, 0] = output[ids["x"], 0] = output[ids[CODE_LLAMA[-1]], 1] = scale
    embeddings[ids["x"]] = np.eye(WIDTH)[1]
    tensors = {"token_embd": embeddings, "output": output}
    tensors |= dict.fromkeys(["output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"], np.ones(WIDTH, np.float32))
    for name in ("attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"):
        tensors[f"blk.0.{name}"] = np.zeros((WIDTH, WIDTH), np.float32)

    writer = gguf.GGUFWriter(file, "llama")
    writer.add_context_length(256)
    writer.add_block_count(1)
    writer.add_embedding_length(WIDTH)
    writer.add_feed_forward_length(WIDTH)
    writer.add_head_count(1)
    writer.add_layer_norm_rms_eps(1e-5)
    writer.add_tokenizer_model("llama")
    writer.add_token_list(list(tokens))
    writer.add_token_types(list(tokens.values()))
    for name, tensor in tensors.items():
        writer.add_tensor(f"{name}.weight", tensor)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    return file


def fill(file: Path, template: str, suffix: str = "\n", temperature: float = 0) -> Reply:
    settings = SamplingSettings(temperature=temperature, top_k=1, max_tokens=2, fim_template=template)
    prompt = prompt_for(Problem("p", "a=", Language.PYTHON, suffix=suffix), settings)
    with closing(LlamaCppEngine(file, settings, 100)) as engine:
        assert not fim.missing_tokens(engine, template)
        (reply,) = engine.reply([Request(prompt)], threading.Event())
    return reply


@pytest.mark.parametrize("kind", [TYPES.NORMAL, TYPES.CONTROL, TYPES.USER_DEFINED])
def test_nothing_of_code_llamas_end_token_stays_in_the_answer(tmp_path: Path, kind: gguf.TokenType) -> None:
    assert fill(write_model(tmp_path / "m.gguf", kind), "code-llama").text == "x"


@pytest.mark.parametrize("temperature", [0, 0.7])
def test_codestrals_suffix_gains_no_space(tmp_path: Path, temperature: float) -> None:
    reply = fill(write_model(tmp_path / "m.gguf"), "codestral", "    b", temperature)
    assert reply.prompt_tokens == len(["<s>", "[SUFFIX]", *"    b", "[PREFIX]", *" a="])  # as in Mistral's tokenizer


def test_a_diverged_model_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ModelError, match=r"m\.gguf computes logits that are NaN"):
        fill(write_model(tmp_path / "m.gguf", scale=np.nan), "codestral")
