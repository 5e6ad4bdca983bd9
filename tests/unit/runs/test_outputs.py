"""The paths of a run's outputs, which must never replace another file."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from halo_forge.errors import StoreError
from halo_forge.runs import outputs
from halo_forge.runs.outputs import (
    reject_overwriting_inputs,
    result_file,
    sample_results_file,
    validate_figures_folder,
    validate_report_path,
)
from halo_forge.types import Outcome, Verdict
from support.running import refusal

pytestmark = pytest.mark.usefixtures("folder")


@pytest.mark.parametrize(
    ("typed", "path"),
    [
        (None, "results/name.json"),
        ("-", "results/name.json"),
        ("x", "x.json"),
        ("x.txt", "x.txt"),
        ("x/", "x/name.json"),
        (".", "name.json"),
        ("folder", "folder/name.json"),
        ("started", "started.json"),
        ("pipe", "pipe"),
    ],
)
def test_the_result_file_for_an_output(typed: str | None, path: str) -> None:
    for name in ("folder", "started"):
        Path(name).mkdir()
    Path("started.run.json").touch()
    os.mkfifo("pipe")
    assert result_file(typed, "name") == Path(path)


def test_a_safe_name_has_no_unusual_characters() -> None:
    assert (outputs.safe_name(".org/größe v1.5", "a_b:"), outputs.safe_name("/")) == ("org-größe-v1.5-a_b", "run")


def test_no_file_of_a_result_replaces_an_input() -> None:
    reject_overwriting_inputs("-", ["results/result.json"])
    reject_overwriting_inputs("r", [None, "p.jsonl"])
    assert refusal(reject_overwriting_inputs, "r", ["scripted:r.samples.jsonl"]) == (
        "--output r would replace r.samples.jsonl; choose another --output"
    )


def test_a_page_replaces_only_a_page() -> None:
    for content in ("", " <!DOCTYPE HTML>", "<html>"):
        Path("x.html").write_text(content)
        assert validate_report_path("x.html", []) == Path("x.html")
    assert (validate_report_path(None, []), validate_report_path("new/", [])) == (None, Path("new/report.html"))
    Path("x/report.html").mkdir(parents=True)
    os.mkfifo("pipe")
    for typed, reason in {
        "x": "a directory; name a file, such as report.html",
        "pipe": "not a regular file; name one, such as report.html",
        "p.jsonl": "the existing file is not an HTML page; name another one",
        "p.jsonl/x/y.html": f"{Path('p.jsonl').absolute()} is a file, not a folder; choose another place",
    }.items():
        assert refusal(validate_report_path, typed, []) == f"--html {typed}: {reason}"


def test_a_folder_has_to_be_writable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.report.figures.check_installed", lambda: None)
    assert (validate_figures_folder(None), validate_figures_folder("new"), validate_figures_folder(".")) == (
        None,
        Path("new"),
        Path(),
    )
    assert refusal(validate_figures_folder, "p.jsonl").startswith("--figures p.jsonl: not a folder;")
    assert refusal(outputs.write_file, Path("p.jsonl/x"), b"", kind=StoreError).startswith("cannot write p.jsonl/x: ")
    outputs.write_file(Path("x/y/z"), b"text")
    assert Path("x/y/z").read_bytes() == b"text"

    monkeypatch.setattr(os, "access", lambda path, mode: mode != os.W_OK)  # root may write anywhere
    assert refusal(validate_figures_folder, "x") == "--figures x: x cannot be written to; choose another place"
    assert refusal(sample_results_file, Path("s.jsonl"), Path("r.json")) == (
        "cannot write s_results.jsonl; make its folder writable, or leave out --results-jsonl"
    )


def test_the_results_of_each_sample_replace_only_their_like() -> None:
    samples, result, file = Path("s.jsonl.gz"), Path("r.json"), Path("s_results.jsonl")
    for content in ("", '{"result": "passed", "passed": true}'):
        file.write_text(content)
        assert sample_results_file(samples, result) == file
    for content in ("text", "[]", '{"result": 1}'):
        file.write_text(content)
        assert refusal(sample_results_file, samples, result).startswith(f"{file} is there, and --results-jsonl did not")
    assert refusal(sample_results_file, samples, file).startswith(f"{file} is among the files of the result {file};")


@pytest.mark.parametrize(
    ("outcome", "detail", "result", "passed"),
    [
        (Outcome.ACCEPTED, "x", "passed", True),
        (Outcome.TIME_LIMIT, "x", "timed out", False),
        (Outcome.JUDGE_ERROR, "first\nsecond", "not judged: first", None),
        (Outcome.NO_CODE, "", "failed: no_code", False),
        (Outcome.WRONG_ANSWER, "x" * 201, f"failed: wrong_answer: {'x' * 200}", False),
    ],
)
def test_a_verdict_in_the_words_of_human_eval(outcome: Outcome, detail: str, result: str, passed: bool | None) -> None:
    assert outputs.to_human_eval(Verdict("a", 0, outcome, True, detail=detail)) == {"result": result, "passed": passed}
