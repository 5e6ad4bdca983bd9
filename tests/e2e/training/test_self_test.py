"""``doctor --gpu`` passes on a sound machine, and names the part in which a fault was planted."""

from __future__ import annotations

import json
import os
import re
import shutil
import threading
from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from halo_forge.cli.selftest import parts
from halo_forge.models.hardware.gpu import machine_gpu
from support.models.fixtures_models import own_llama_server

pytestmark = [pytest.mark.nightly, pytest.mark.skipif(machine_gpu() is not None, reason="this machine has a GPU")]

# Loaded by every Python process. It doubles what PEFT adds to a layer in a merge.
WRONG_MERGE = """
import sys
if "halo_forge.training.trainer" in sys.orig_argv:
    from peft.tuners.lora import Linear
    right = Linear.get_delta_weight
    Linear.get_delta_weight = lambda *given: 2 * right(*given)
"""


def outcomes(report: str) -> dict[str, str]:
    return dict(re.findall(r"^(\w[\w -]*?) +(ok|FAILED|skipped) ", report, re.MULTILINE))


@pytest.mark.engines("trl")
def test_every_part_works_on_the_cpu(halo: CommandLine) -> None:
    answer = halo("doctor", "--gpu", env={}, timeout=800)
    assert answer.status == 0, answer.out
    working = {part for part, outcome in outcomes(answer.out).items() if outcome == "ok"}
    assert working >= {"engine llamacpp", "engine transformers", "training", "merging", "trained model"}
    assert "There is no GPU, so everything is tried on the CPU." in answer.out
    assert "halo-forge-doctor-" not in answer.out


@pytest.mark.engines("trl")
def test_a_wrong_merge_is_named(halo: CommandLine) -> None:
    (halo.directory / "sitecustomize.py").write_text(WRONG_MERGE)
    answer = halo("doctor", "--gpu", env={"PYTHONPATH": str(halo.directory)})
    assert answer.status == 1
    assert "Failed: merging. Please paste this report" in answer.out


@pytest.mark.engines("transformers")
def test_a_fault_that_begins_at_token_600_is_named(tmp_path: Path) -> None:
    test = parts.SelfTest(tmp_path, False, lambda event: None, threading.Event())
    config = tmp_path / "tiny" / "config.json"  # the same model, but no token sees more than 600 others
    forgetful = {"model_type": "mistral", "architectures": ["MistralForCausalLM"], "sliding_window": 600}
    config.write_text(json.dumps(json.loads(config.read_text()) | forgetful))
    check = test.engine("transformers")
    assert not check.works
    assert check.detail.startswith("right up to 490 tokens, but wrong after prompts of 900, 2100, 4200 tokens")


# A process that ends 30 seconds after the server, however long that runs.
OUTLIVING = '[ "$1" = --model ] && setsid sh -c "tail --pid=$$ -f /dev/null; sleep 30; :" >/dev/null 2>&1 &'


@pytest.mark.parametrize(
    ("before", "options", "has_gpu", "failed"),
    [
        ("", "--rope-freq-base 2", False, "engine llama-server"),
        (OUTLIVING, "", False, "memory handover"),
        ("", "", True, "hardware metrics"),  # a GPU whose driver gives no readings
    ],
)
def test_a_planted_fault_is_named(
    before: str, options: str, has_gpu: bool, failed: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own_llama_server()
    wrapper = tmp_path / "llama-server"
    wrapper.write_text(f'#!/bin/sh\n{before}\nexec "{shutil.which("llama-server")}" "$@" {options}\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(parts, "EXTRAS", {})  # the parts that need torch take a minute
    monkeypatch.setattr(parts, "missing_packages", lambda: ["torch"])
    monkeypatch.setattr(parts, "LONG_PROMPTS", ())  # they take most of the time, and these faults show without them
    monkeypatch.setattr(parts, "_RELEASE_TIMEOUT_S", 2.0)
    checks = {check.part: check.works for check in parts.self_test(has_gpu, lambda event: None, threading.Event())}
    assert [part for part, works in checks.items() if works is False] == [failed]
    assert checks["engine llamacpp"]
