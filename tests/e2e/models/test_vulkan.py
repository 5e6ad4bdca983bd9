"""llama.cpp's Vulkan backend, on Mesa's software driver. conda-forge has them as llama.cpp and mesa-lavapipe."""

from __future__ import annotations

import os
import shutil
import threading
from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from halo_forge.cli.selftest import model, parts

pytestmark = pytest.mark.nightly

# halo-forge ignores the software driver by its name. That driver takes up to half a minute to compile a shader, and
# each size of a batch needs other shaders, as does flash attention.
WRAPPER = """#!/bin/sh
export VK_ICD_FILENAMES={driver} GGML_VK_VISIBLE_DEVICES=0
case $1 in
    --list-devices) {server} "$@" | sed s/llvmpipe/lavapipe/;;
    *) exec {server} --ubatch-size 1 --flash-attn off "$@" $MORE_OPTIONS;;
esac
"""


@pytest.fixture(autouse=True)
def vulkan(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    server = Path(shutil.which("llama-server") or "/none/none").resolve()
    if (driver := next(server.parents[1].glob("share/vulkan/icd.d/lvp_icd*.json"), None)) is None:
        pytest.skip("there is no llama-server with lavapipe beside it (conda-forge has it as mesa-lavapipe)")
    (tmp_path / "llama-server").write_text(WRAPPER.format(driver=driver, server=server))
    (tmp_path / "llama-server").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")


def run(halo: CommandLine, more_options: str = "") -> str:
    model.write_models(model.random_weights(), halo.directory)
    halo.write("prompts.jsonl", {"prompt": "Write a C++ program"})
    words = "benchmark run --model tiny.gguf --prompts prompts.jsonl --verifier gcc --samples 3 --k 1 --max-tokens 4"
    answer = halo(*words.split(), "--output", "r.json", env={"MORE_OPTIONS": more_options})
    assert answer.status == 0, answer.err
    return answer.err


def test_a_result_names_the_gpu_and_its_layers(halo: CommandLine) -> None:
    run(halo)
    result = halo.json("r.json")
    (device,) = result["run"]["model"]["devices"]
    assert device["device"].startswith("Vulkan0 (lavapipe")
    assert (device["gpu_layers"], device["layers"]) == (3, 3)
    assert result["samples"]["total"] == 3
    assert result["timing"]["load_time"] > 0


def test_a_model_that_llama_cpp_leaves_on_the_cpu_is_reported_there(halo: CommandLine) -> None:
    assert "WARNING: running on CPU, 0 of 3 layers offloaded" in run(halo, "--gpu-layers 0")
    assert halo.json("r.json")["run"]["model"]["devices"] == [{"device": "CPU", "gpu_layers": 0, "layers": 3}]


@pytest.mark.parametrize("size", ["small", "whole"])
def test_its_tokens_agree_with_the_cpu(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, size: str) -> None:
    if size == "small":
        monkeypatch.setattr(parts, "LONG_PROMPTS", ())
    else:  # the driver miscalculates batches of more than 64 tokens
        monkeypatch.setenv("MORE_OPTIONS", "--ubatch-size 64 --flash-attn auto")
    check = parts.SelfTest(tmp_path, True, lambda event: None, threading.Event()).engine("llama-server")
    assert (check.works, check.used_gpu) == (True, True), check.detail
