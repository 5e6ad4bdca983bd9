"""From a directory to the weights that have to be loaded."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path

import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import is_hub_id
from halo_forge.models.weights.adapter_caveats import adapter_caveats
from halo_forge.models.weights.directories import Checkpoint, resolve


def no_hub(hub_id: str) -> Path:
    raise ModelError(f"asked for {hub_id}")


def adapter(place: Path, base: object) -> Path:
    place.mkdir(parents=True)
    (place / "adapter_config.json").write_text(json.dumps({"base_model_name_or_path": base}))
    return place


def full(place: Path) -> Path:
    place.mkdir(parents=True)
    (place / "config.json").write_text("{}")
    return place


def test_adapters_are_followed_to_the_base(tmp_path: Path) -> None:
    base = full(tmp_path / "sft" / "final_model")
    adapter(tmp_path / "first", str(tmp_path / "sft"))
    second = adapter(tmp_path / "second", "../first")
    found = resolve(second, no_hub)
    assert (found.base, [path.name for path in found.adapters]) == (base, ["first", "second"])
    assert found.path == second
    assert resolve(base, no_hub) == Checkpoint(base)


def test_a_base_on_the_hub_is_asked_for(tmp_path: Path) -> None:
    place = adapter(tmp_path / "a", "org/base")
    base = full(tmp_path / "fetched")
    assert resolve(place, lambda hub_id: {"org/base": base}[hub_id]).base == base
    with pytest.raises(ModelError, match="asked for org/base"):
        resolve(place, no_hub)


@pytest.mark.parametrize(
    ("base", "said"), [(None, "names no base"), ("/no/such/place", "is not there"), (".", "its own base")]
)
def test_a_base_that_cannot_be_had(base: object, said: str, tmp_path: Path) -> None:
    with pytest.raises(ModelError, match=said) as caught:
        resolve(adapter(tmp_path / "a", base), no_hub)
    assert "adapter_config.json" in str(caught.value)
    assert "\n" not in str(caught.value)


def test_an_adapter_file_that_is_no_json(tmp_path: Path) -> None:
    (tmp_path / "adapter_config.json").write_text("{")
    with pytest.raises(ModelError, match="PEFT"):
        resolve(tmp_path, no_hub)


def test_the_hash_is_of_the_weights(tmp_path: Path) -> None:
    base, top = full(tmp_path / "base"), adapter(tmp_path / "top", "../base")
    with pytest.raises(ModelError, match="no weights"):
        Checkpoint(base).sha256()
    (base / "model.safetensors").write_bytes(b"numbers")
    assert Checkpoint(base).sha256() == hashlib.sha256(b"numbers").hexdigest()
    (top / "adapter_model.safetensors").write_bytes(b"more")
    both = Checkpoint(base, (top,)).sha256()
    assert both not in (Checkpoint(base).sha256(), Checkpoint(top).sha256())
    (base / "model.safetensors").write_bytes(b"other numbers")
    assert Checkpoint(base, (top,)).sha256() != both


def test_the_hash_of_what_is_beside_the_weights(tmp_path: Path) -> None:
    base, top = full(tmp_path / "base"), adapter(tmp_path / "top", "../base")
    weights = Checkpoint(base, (top,))
    found = [weights.config_sha256()]
    for place, name in ((base, "chat_template.jinja"), (base, "config.json"), (top, "tokenizer.json")):
        (place / name).write_text('{"changed": true}')
        found.append(weights.config_sha256())
    (base / "README.md").write_text("nobody samples with it")
    assert weights.config_sha256() == found[-1]
    assert len(set(found)) == len(found)


def test_what_a_hub_id_looks_like() -> None:
    assert is_hub_id("Qwen/Qwen2.5-Coder-0.5B-Instruct")
    assert not [
        text for text in ("name", "a/b/c", "./a", "../a", "/a", "a/", "https://x/y", "a b/c") if is_hub_id(text)
    ]


def test_a_checkpoint_without_a_tokenizer_gets_that_of_its_run_or_else_of_its_base(tmp_path: Path) -> None:
    base, checkpoint = full(tmp_path / "base"), full(tmp_path / "run" / "checkpoint-5")
    (tmp_path / "run" / "README.md").write_text("---\nbase_model: org/base\n---\n# A model card\n")
    assert resolve(checkpoint, lambda hub_id: {"org/base": base}[hub_id]).tokenizer == base
    (checkpoint / "args.json").write_text(json.dumps({"model": str(base)}))
    assert resolve(checkpoint, no_hub).tokenizer == base

    (tmp_path / "run" / "tokenizer_config.json").write_text("{}")
    borrowing = resolve(checkpoint, no_hub)
    assert borrowing.tokenizer == tmp_path / "run"
    assert borrowing.config_sha256() != Checkpoint(checkpoint).config_sha256()  # so a run without it does not resume
    (checkpoint / "tokenizer_config.json").write_text("{}")
    assert resolve(checkpoint, no_hub) == Checkpoint(checkpoint)


def test_verls_adapter_lies_unused_in_its_base_and_has_no_alpha(tmp_path: Path) -> None:
    model = full(tmp_path / "merged")
    adapter(model / "checkpoint-5", None)
    inside = adapter(model / "lora_adapter", None)
    (caveat,) = adapter_caveats(resolve(model, no_hub))
    assert caveat.advice.endswith(f"--model {inside}")

    (inside / "adapter_config.json").write_text('{"lora_alpha": 0}')
    assert resolve(inside, no_hub) == Checkpoint(model, (inside,))
    (caveat,) = adapter_caveats(resolve(inside, no_hub))
    assert "changes nothing: its lora_alpha is 0" in caveat.what
