"""A model learns reference solutions: beside its own samples in RAFT, or alone with `sft train`."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from e2e.conftest import CommandLine

pytestmark = [pytest.mark.nightly, pytest.mark.engines("trl"), pytest.mark.timeout(1800)]

DIGITS = Path(__file__).parents[2] / "golden/earlier/d936599d/model"  # its tokens are ASCII codes, and then the end
TRAINING = ("-m", "model", "--epochs", "1", "-o", "out")


@pytest.fixture
def halo(tmp_path: Path) -> CommandLine:
    """The model solves only `easy`, and the reference of `broken` fails."""
    shutil.copytree(DIGITS, tmp_path / "model")
    halo, shared = CommandLine(tmp_path), {"language": "python", "prompt_is_code": True}
    tests = {"easy": "assert easy != 'y'", "hard": "assert hard == 'x'", "broken": "assert broken == 'y'"}
    rows = [{"id": name, "prompt": f"{name}=", "tests": tests[name], "solution": f"{name}='x'"} for name in tests]
    halo.write("set.jsonl", *(row | shared for row in rows))
    return halo


def learned(halo: CommandLine, folder: str) -> dict[str, bytes]:
    return {line["problem_id"]: bytes(line["answer"][:-1]) for line in halo.lines(f"{folder}/examples.jsonl")}


def test_raft_adds_the_passing_references_of_unsolved_problems(halo: CommandLine) -> None:
    options = "--cycles 1 --dev-share 0 --per-problem 1 --max-tokens 8 --engine transformers --references unsolved"
    answer = halo("raft", "train", *TRAINING, "-p", "set.jsonl", *options.split(), timeout=900)
    assert answer.status == 0, answer.err
    assert "1 reference can be learned; left out: 1 failing" in answer.err  # that of `easy` is not judged
    answers = learned(halo, "out/cycle_1")
    assert answers.pop("easy").isdigit()
    assert answers == {"hard": b"'x'"}
    assert "learned 1 own sample, 0 of a teacher, and 1 reference" in answer.out


def test_sft_learns_a_problem_set_and_a_run_warns_of_it(halo: CommandLine) -> None:
    answer = halo("sft", "train", *TRAINING, "--data", "set.jsonl", timeout=900)
    assert "2 references can be learned; left out: 1 failing" in answer.err
    assert learned(halo, "out") == {"easy": b"'x'", "hard": b"'x'"}
    run = "benchmark run -m out -p set.jsonl --greedy --max-tokens 1 --engine transformers"
    assert "the model was trained on 2 of 3 problems" in halo(*run.split()).out


@pytest.mark.parametrize("option", ["--stop-after-code", "--agent-format=text"])
def test_a_dry_run_refuses_a_base_model_where_the_run_would(halo: CommandLine, option: str) -> None:
    answer = halo("benchmark", "full", *TRAINING, "-p", "set.jsonl", "--engine", "transformers", option, "--dry-run")
    assert "this model gets completion prompts" in answer.complaint


def test_a_dry_run_asks_the_teacher_in_the_students_style(halo: CommandLine) -> None:
    shutil.copytree(DIGITS, halo.directory / "teacher")
    (halo.directory / "model/chat_template.jinja").write_text("{% for m in messages %}{{ m.content }}{% endfor %}")
    options = "-p set.jsonl --engine transformers --teacher teacher --dry-run"
    complaint = halo("benchmark", "full", *TRAINING, *options.split()).complaint
    assert "asked with the student's chat prompts" in complaint
    assert "has no chat template" in complaint
