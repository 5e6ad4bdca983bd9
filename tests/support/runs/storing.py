"""What the tests of a run on disk share: samples, verdicts, and a place for them."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.store import (
    JudgedSample,
    RunStore,
    Times,
)
from halo_forge.store.lines import encode_judged
from halo_forge.types import FinishReason, Outcome, Sample, SampleForm, Verdict

IDENTITY = {"model": "m", "sampling": {"temperature": 0.7, "seed": 0}, "limits": [1, 2]}
MADE = Times(generation_started_at=100.0, generated_at=101.5)
TIMES = replace(MADE, judging_started_at=102.0, judged_at=103.25)


def sample(index: int, problem: str = "p", text: str | None = None) -> Sample:
    return Sample(
        problem_id=problem,
        index=index,
        text=f"größe {index} 😀\n" if text is None else text,
        form=SampleForm.COMPLETION,
        finish_reason=FinishReason.STOP,
        n_tokens=3,
        prompt_tokens=7,
        token_ids=(1, 2, 3),
        seed=index,
    )


def verdict(of: Sample, outcome: Outcome = Outcome.ACCEPTED) -> Verdict:
    return Verdict(of.problem_id, of.index, outcome, True, 2, 3, "détail\nmore", 0.25, 1)


def judge(store: RunStore, of: Sample, outcome: Outcome = Outcome.ACCEPTED) -> None:
    store.add_judged(of, verdict(of, outcome), TIMES)


def files_in(folder: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in folder.iterdir()}


@pytest.fixture
def output(tmp_path: Path) -> Path:
    return tmp_path / "x.json"


@pytest.fixture
def quick_folder(tmp_path: Path) -> Iterator[Path]:
    """In memory where there is such a place: thousands of openings would wait for a disk."""
    if not os.access("/dev/shm", os.W_OK):
        yield tmp_path
        return
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        yield Path(folder)


def run_python(code: str, *arguments: str | Path) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-c", code, *map(str, arguments)], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )


def judged_line(index: int, text: str = "t", outcome: Outcome = Outcome.ACCEPTED) -> bytes:
    of = sample(index, text=text)
    return encode_judged(JudgedSample(of, verdict(of, outcome), TIMES))
