"""Paths as people type them, and files that no option may write over."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from e2e.conftest import CommandLine

pytestmark = pytest.mark.nightly

PROBLEM = {"id": "one", "prompt": "Print 1.", "language": "python", "expected_output": "1\n"}
RUN = ("benchmark", "run", "--model=scripted:~/samples.jsonl", "--prompts=~/problems.jsonl", "--samples=1", "--k=1")


@pytest.fixture
def home(halo: CommandLine, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A home directory with problems and answers in it."""
    monkeypatch.setenv("HOME", str(halo.directory / "home"))
    halo.write("home/problems.jsonl", PROBLEM)
    halo.write("home/samples.jsonl", {"problem_id": "one", "text": "print(1)"})
    return halo.directory / "home"


def test_a_tilde_that_the_shell_leaves_alone(halo: CommandLine, home: Path) -> None:
    answer = halo(*RUN, "--output=~/x.json", "--html=~/x.html")
    assert answer.status == 0, answer.err
    assert (home / "x.json").is_file()
    assert (home / "x.html").is_file()
    again = halo("benchmark", "report", "~/x.json", "--html=~/again.html")
    assert again.status == 0, again.err
    assert not (halo.directory / "~").exists()


def test_a_directory_gets_files_with_the_names_of_the_run(halo: CommandLine, home: Path) -> None:
    (halo.directory / "there").mkdir()
    assert halo(*RUN, "--output", "there", "--html", "new/").status == 0
    assert (halo.directory / "there/samples-problems.json").is_file()
    assert (halo.directory / "new/samples-problems.html").is_file()
    assert halo(*RUN, "--output", "there/below/").status == 0
    assert (halo.directory / "there/below/samples-problems.json").is_file()
    (halo.directory / "compared").mkdir()
    assert halo("benchmark", "compare", "there", "there/below", "--output", "compared").status == 0
    assert (halo.directory / "compared/comparison.json").is_file()


def test_a_run_goes_on_where_a_directory_has_its_name(halo: CommandLine, home: Path) -> None:
    assert halo(*RUN, "--output", "x").status == 0
    (halo.directory / "x").mkdir()
    assert halo(*RUN, "--output", "x").status == 0
    assert os.listdir(halo.directory / "x") == []


@pytest.mark.extended
def test_a_result_that_is_kept_elsewhere_is_not_written_over(halo: CommandLine, home: Path) -> None:
    assert halo(*RUN, "--output", "x.json").status == 0
    kept = halo.directory / "keep.json"
    for copy in (kept, halo.directory / "y.json"):
        shutil.copy(halo.directory / "x.json", copy)
    for words in (
        (*RUN, "--output", "x.json", "--html", "keep.json"),
        ("benchmark", "compare", "x.json", "y.json", "--output", "keep.json"),
        ("benchmark", "report", "x.json", "--html", "keep.json"),
    ):
        answer = halo(*words)
        assert answer.status == 2
        assert "keep.json" in answer.complaint
        assert kept.read_bytes() == (halo.directory / "x.json").read_bytes()
