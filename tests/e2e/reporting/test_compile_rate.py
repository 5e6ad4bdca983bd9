"""What the summary of a run without tests says beside its compile rate."""

from __future__ import annotations

import subprocess
import sys

import pytest

from e2e.conftest import CommandLine

pytestmark = pytest.mark.extended

FORKS_WITH_A_MODEL = """
import os, signal
from halo_forge.results.hardware.sampler import read_host
weights = b"w" * 200_000_000
alone = read_host().memory_bytes
if (child := os.fork()) == 0:
    signal.pause()
print(read_host().memory_bytes / alone)
os.kill(child, signal.SIGKILL)
"""


def test_the_summary_counts_missing_libraries_and_explains_missing_gpu_figures(halo: CommandLine) -> None:
    answers = ["int main() {}", "#include <absent.h>\nint main() {}", "int main() { x; }"]
    halo.write("p.jsonl", {"id": "p", "prompt": "Write a C program."})
    halo.write("s.jsonl", *({"task_id": "p", "solution": answer} for answer in answers))
    command = ("benchmark", "score", "s.jsonl", "-p", "p.jsonl", "-o", "r.json")

    by_default = halo(*command)
    assert "1 of 3 samples lack a library" in by_default.out
    assert "GPU figures" not in by_default.err

    reason = halo.json("r.json")["hardware"]["reasons"].get("gpu_energy_wh")
    assert reason is None or f"GPU figures are missing: {reason}" in halo(*command, "--hardware-metrics").err


def test_a_child_that_has_not_called_exec_does_not_double_the_memory() -> None:
    ratio = float(subprocess.check_output([sys.executable, "-c", FORKS_WITH_A_MODEL]))
    assert ratio < 1.2
