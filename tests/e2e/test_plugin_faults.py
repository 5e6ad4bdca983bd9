"""A plug-in that fails gives a clear message or a judge error, never a sample's failure."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from e2e.conftest import CommandLine
from e2e.scoring import SCORE, outcomes, ready, sample

pytestmark = pytest.mark.nightly

__all__ = ["ready"]  # fixtures


PLUGIN = """
import json
from pathlib import Path
from halo_forge.types import Language, Outcome, Verdict

FAULTS = Path(__file__).with_name("faults.txt").read_text().split()
FAULT = FAULTS[0]

class Words:
    name = "words"
    languages = frozenset({Language.PYTHON})

    def prepare(self, languages):
        if FAULT == "prepare":
            raise ValueError("no licence\\nfor this machine")
        if FAULT == "ctrl-c":
            raise KeyboardInterrupt
        return {}

    def verify(self, problem, sample):
        right = Verdict(problem.id, sample.index, Outcome.ACCEPTED, True)
        if sample.index % 2 == 0:
            return right
        fault = FAULTS[sample.index // 2 % len(FAULTS)]
        if fault == "raise":
            raise KeyError("oops")
        if fault == "exit":
            raise SystemExit(0)
        if fault == "interrupt":
            raise KeyboardInterrupt
        return {
            "nothing": None,
            "dict": {"outcome": "accepted"},
            "word": Verdict(problem.id, sample.index, "accepted", True),
            "index": Verdict(problem.id, sample.index + 1, Outcome.ACCEPTED, True),
            "problem": Verdict("another", sample.index, Outcome.ACCEPTED, True),
            "bytes": Verdict(problem.id, sample.index, Outcome.ACCEPTED, True, detail=b"x"),
            "nan": Verdict(problem.id, sample.index, Outcome.ACCEPTED, True, cpu_s=float("nan")),
            "compiled": Verdict(problem.id, sample.index, Outcome.ACCEPTED, "yes"),
            "fine": right,
        }[fault]

def make(context):
    if FAULT == "load":
        raise RuntimeError("no licence")
    return 3 if FAULT == "number" else Words()
"""


def plugged(ready: CommandLine, faults: str, target: str = "hf_words:make") -> dict[str, str]:
    """A directory with an installed package that has a verifier: every second sample meets a fault, in turn."""
    place = ready.directory / "packages"
    information = place / "hf_words-1.0.dist-info"
    information.mkdir(parents=True, exist_ok=True)
    (information / "METADATA").write_text("Metadata-Version: 2.1\nName: hf-words\nVersion: 1.0\n")
    (information / "entry_points.txt").write_text(f"[halo_forge.verifiers]\nwords = {target}\n")
    (place / "hf_words.py").write_text(PLUGIN)
    (place / "faults.txt").write_text(faults)
    return {"PYTHONPATH": os.pathsep.join(filter(None, (str(place), os.environ.get("PYTHONPATH"))))}


@pytest.mark.parametrize(
    ("fault", "target", "says"),
    [
        ("load", "hf_words:make", "no licence"),
        ("number", "hf_words:make", "hf_words:make"),
        ("prepare", "hf_words:make", "no licence for this machine"),
        ("fine", "hf_nowhere:make", "hf_nowhere"),
        ("fine", "hf_words:nothing", "nothing"),
    ],
)
def test_a_plug_in_that_does_not_start(ready: CommandLine, fault: str, target: str, says: str) -> None:
    answer = ready(*SCORE, "x.json", "--verifier", "words", env=plugged(ready, fault, target))
    assert answer.status == 2
    assert says in answer.complaint
    assert "'words'" in answer.complaint
    assert not (ready.directory / "x.samples.jsonl").exists()


def test_a_plug_in_is_not_blamed_for_ctrl_c(ready: CommandLine) -> None:
    answer = ready(*SCORE, "x.json", "--verifier", "words", env=plugged(ready, "ctrl-c"))
    assert answer.status == 130, answer.err


def test_a_plug_in_that_fails_on_samples(ready: CommandLine) -> None:
    faults = ["raise", "exit", "interrupt", "nothing", "dict", "word", "index", "problem", "bytes", "nan", "compiled"]
    count = 2 * len(faults)
    ready.write("samples.jsonl", *(sample(number) for number in range(count)))
    command = (*SCORE, "x.json", "--verifier", "words")
    answer = ready(*command, env=plugged(ready, " ".join(faults)))
    assert answer.status == 3, answer.err
    assert f"{len(faults)} samples could not be judged" in answer.err
    assert "Traceback" not in answer.err
    assert outcomes(ready, "x.samples.jsonl") == {n: "judge_error" if n % 2 else "accepted" for n in range(count)}
    assert all(line["detail"] for line in ready.lines("x.samples.jsonl") if line["index"] % 2)
    answer = ready(*command, env=plugged(ready, "fine"))
    assert answer.status == 0, answer.err
    assert outcomes(ready, "x.samples.jsonl") == dict.fromkeys(range(count), "accepted")


def test_a_plug_in_says_where_it_failed(ready: CommandLine) -> None:
    ready(*SCORE, "x.json", "--verifier", "words", env=plugged(ready, "raise"))
    details = {line["detail"] for line in ready.lines("x.samples.jsonl") if line["outcome"] == "judge_error"}
    (detail,) = details
    assert detail.startswith("KeyError: 'oops' (hf_words.py:")


@pytest.mark.quick
def test_a_file_that_a_plug_in_leaves_open_is_flushed_at_exit(halo: CommandLine) -> None:
    """A module and its functions refer to each other, so only the garbage collector closes the file."""
    (halo.directory / "logs.py").write_text("log = open('log', 'w')\ndef note():\n    log.write('kept')\n")
    script = "__import__('logs').note(); from halo_forge.cli.main import main; main()"
    subprocess.run([sys.executable, "-c", script, "--help"], cwd=halo.directory, capture_output=True, check=True)
    assert (halo.directory / "log").read_text() == "kept"
