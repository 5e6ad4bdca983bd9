"""Which files of a repository ``owner/name:TYPE`` refers to."""

from __future__ import annotations

import pytest

from halo_forge.errors import ModelError
from halo_forge.models.registry import find_model
from halo_forge.models.weights.hub_gguf import HubGGUF, models_among

SPLIT = ["Q8_0/Coder-Q8_0-00001-of-00002.gguf", "Q8_0/Coder-Q8_0-00002-of-00002.gguf"]
NAMES = (
    "README.md", "Coder-BF16.gguf", "mmproj-F16.gguf", "mtp-Coder-Q4_K_M.gguf", "Coder-UD-Q4_K_M.gguf",
    "Coder-Q4_K_M.gguf", "Coder-UD-Q4_K_XL.gguf", "coder.iq4_xs.gguf", *SPLIT, "Q8_0/Coder-Q8_0.gguf",
    "Coder-1B-Q2_K.gguf", "Coder-3B-Q2_K.gguf", "Q6_K/model.gguf", "Coder-Q5_0-00001-of-00002.gguf",
)  # fmt: skip
FILES = dict.fromkeys(NAMES, 10**9)


@pytest.mark.parametrize(
    ("tag", "parts"),
    [
        ("Q4_K_M", ["Coder-Q4_K_M.gguf"]),
        ("q4_k_m", ["Coder-Q4_K_M.gguf"]),
        ("UD-Q4_K_M", ["Coder-UD-Q4_K_M.gguf"]),
        ("UD-Q4_K_XL", ["Coder-UD-Q4_K_XL.gguf"]),
        ("Q4_K_XL", ["Coder-UD-Q4_K_XL.gguf"]),
        ("IQ4_XS", ["coder.iq4_xs.gguf"]),
        ("Q8_0", SPLIT),
        ("Q6_K", ["Q6_K/model.gguf"]),
        ("3B-Q2_K", ["Coder-3B-Q2_K.gguf"]),
        ("Coder-1B-Q2_K.gguf", ["Coder-1B-Q2_K.gguf"]),
    ],
)
def test_a_type_selects_its_files(tag: str, parts: list[str]) -> None:
    assert HubGGUF("org/Coder", tag).parts_among(FILES) == parts


@pytest.mark.parametrize("tag", ["Q4_K", "F16", "Q4_XS", "Q5_0"])
def test_a_type_that_is_not_there_gets_the_list(tag: str) -> None:
    with pytest.raises(ModelError, match=rf"has no {tag}; .* org/Coder:Q4_K_M\. .*Q8_0 \(2\.0 GB\)$"):
        HubGGUF("org/Coder", tag).parts_among(FILES)


def test_a_type_of_two_models_is_refused() -> None:
    with pytest.raises(ModelError, match=r"matches Coder-1B-Q2_K\.gguf, Coder-3B-Q2_K\.gguf; name one file"):
        HubGGUF("org/Coder", "Q2_K").parts_among(FILES)


def test_every_listed_tag_selects_its_model() -> None:
    models = models_among(FILES)
    assert len(models) == 9
    assert {tag: HubGGUF("org/Coder", tag).parts_among(FILES) for tag in models} == models


@pytest.mark.parametrize("prefix", ["", "hf.co/", "huggingface.co/"])
def test_the_names_of_llama_cpp_and_ollama(prefix: str) -> None:
    source = find_model(f"{prefix}org/Coder-1.5B-GGUF:q4_k_m", "llamacpp")
    assert (source.hub_gguf, source.name) == (HubGGUF("org/Coder-1.5B-GGUF", "q4_k_m"), "Coder-1.5B-Q4_K_M")
    assert find_model(f"{prefix}org/Coder").hub_id == "org/Coder"


def test_a_revision_and_a_missing_type_get_advice() -> None:
    with pytest.raises(ModelError, match="hf download org/Coder --revision v2`"):
        find_model("org/Coder@v2")
    with pytest.raises(ModelError, match="name its type, as in org/Coder:Q4_K_M"):
        find_model("org/Coder", "llamacpp")


def test_a_model_whose_name_looks_like_a_companion_can_be_named() -> None:
    assert HubGGUF("org/Coder", "mtp-Coder-Q4_K_M.gguf").parts_among(FILES) == ["mtp-Coder-Q4_K_M.gguf"]
    files = dict.fromkeys(["coder-mtp-Q4_K_M.gguf", "mmproj-F16.gguf", "imatrix.gguf"], 1)
    assert models_among(files) == {"Q4_K_M": ["coder-mtp-Q4_K_M.gguf"]}


def test_ollamas_latest_is_its_default_type() -> None:
    assert HubGGUF.parse("org/Coder:latest") == HubGGUF("org/Coder", "Q4_K_M")
