"""The paths of a run's outputs, which must never replace another file."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import StoreError
from halo_forge.runs.session import outputs
from halo_forge.runs.session.outputs import (
    result_file,
    validate_figures_folder,
)
from halo_forge.runs.spec import RunSpec
from halo_forge.types import Outcome, Verdict
from support.runs.running import RIGHT, read_lines, refusal, run, write_lines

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
        ("started/", "started/name.json"),
        ("pipe", "pipe"),
        ("v1.5", "v1.5/name.json"),
        ("x/.", "x/name.json"),
        ("x/..", "x/../name.json"),
    ],
)
def test_the_result_file_for_an_output(typed: str | None, path: str) -> None:
    for name in ("folder", "started", "v1.5"):
        Path(name).mkdir()
    Path("v1.5.run.json").touch()
    Path("started.run.json").touch()
    os.mkfifo("pipe")
    assert result_file(typed, "name") == Path(path)


def test_a_safe_name_has_no_unusual_characters() -> None:
    assert (outputs.safe_name(".org/größe v1.5", "a_b:"), outputs.safe_name("/")) == ("org-größe-v1.5-a_b", "run")


def declared(**settings: Any) -> outputs.Outputs:
    return outputs.Outputs.declared(RunSpec(prompts="p.jsonl", **settings), Path("r.json"))


def test_no_file_of_a_result_replaces_an_input() -> None:
    Path("r.samples.jsonl").touch()
    with pytest.raises(StoreError, match=r"--output would replace r\.samples\.jsonl, which is an input"):
        declared(model="scripted:r.samples.jsonl")


def test_a_result_with_the_extension_twice_has_files_of_its_own() -> None:
    run(samples=1)
    run(samples=2, output="r.json.json")
    assert [len(read_lines(f"{name}.samples.jsonl")) for name in ("r", "r.json")] == [2, 4]


def test_a_damaged_copy_of_the_problems_is_replaced() -> None:
    run(samples=1)
    copy = Path("r.problems.jsonl")
    intact = copy.read_bytes()
    copy.write_bytes(b"\0" + intact)
    run(samples=1)
    assert copy.read_bytes() == intact


def test_a_run_with_its_page_in_the_folder_of_tries_resumes() -> None:
    for samples in (1, 2):
        assert run(samples=samples, html="r.tries/pages/a.html")[0].samples.total == 2 * samples
    Path("r.tries/notes.txt").write_text("mine")
    assert refusal(run).startswith("r.tries exists, and is not recognised")


def test_a_page_replaces_only_our_own_page() -> None:
    Path("x.html").write_text('<!doctype html>\n<meta name="generator" content="halo-forge 0.1.0">')
    pages = [declared(model="m", html=typed).page for typed in ("x.html", None, "new/")]
    assert pages == [Path("x.html"), None, Path("new/r.html")]
    Path("x.html").write_text("<!doctype html>")
    with pytest.raises(StoreError, match=r"x\.html exists, .*; move it, or choose another --html"):
        declared(model="m", html="x.html")
    assert "is a file, not a folder" in refusal(outputs.page_output, "p.jsonl/x/y.html")
    Path("link").symlink_to("gone")
    assert "link is a broken link, not a folder" in refusal(outputs.page_output, "link/y.html")
    for too_long in ("é" * 126 + ".html", "new/" + "x" * 256 + "/y.html"):
        assert "File name too long" in refusal(outputs.page_output, too_long)
    assert outputs.page_output("x" * 250 + ".html")
    assert refusal(outputs.page_output, "").startswith("an empty --html does not name a file")


def test_a_folder_has_to_be_writable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.report.files.figures.check_installed", lambda: None)
    assert (validate_figures_folder(None), validate_figures_folder("new"), validate_figures_folder(".")) == (
        None,
        Path("new"),
        Path(),
    )
    assert refusal(validate_figures_folder, "p.jsonl").startswith("--figures p.jsonl: p.jsonl is a file, not a folder;")
    assert refusal(validate_figures_folder, "").startswith("an empty --figures does not name a folder")
    assert refusal(outputs.write_file, Path("p.jsonl/x"), b"", kind=StoreError).startswith("cannot write p.jsonl/x: ")
    outputs.write_file(Path("x/y/z"), b"text")
    assert Path("x/y/z").read_bytes() == b"text"

    monkeypatch.setattr(os, "access", lambda path, mode: mode != os.W_OK)  # root may write anywhere
    assert refusal(validate_figures_folder, "x") == "--figures x: x cannot be written to; choose another place"
    assert refusal(lambda: declared(samples_file="s.jsonl", results_jsonl=True)) == (
        "cannot write s_results.jsonl; make its folder writable, or leave out --results-jsonl"
    )


def test_the_results_of_each_sample_replace_only_their_like() -> None:
    file = Path("s_results.jsonl")
    for content in ("", '{"result": "passed", "passed": true}\n\n', '{"result": "failed: no_code", "passed": false}'):
        file.write_text(content)
        assert declared(samples_file="s.jsonl.gz", results_jsonl=True).sample_results == file
    others = ("failed: name x is not defined", "passed 3 of 5 tests", "timed out after 3 s")
    for content in ("text", "[]", '{"result": 1}', *(f'{{"result": "{text}", "passed": false}}' for text in others)):
        file.write_text(content)
        with pytest.raises(StoreError, match="move it, or leave out --results-jsonl"):
            declared(samples_file="s.jsonl.gz", results_jsonl=True)


@pytest.mark.parametrize(
    ("outcome", "detail", "result", "passed"),
    [
        (Outcome.ACCEPTED, "x", "passed", True),
        (Outcome.TIME_LIMIT, "x", "timed out", False),
        (Outcome.JUDGE_ERROR, "first\nsecond", "not judged: first", None),
        (Outcome.NO_CODE, "", "failed: no_code", False),
        (Outcome.COMPILE_ERROR, "In function 'f':\na.c:1:9: error", "failed: compile_error: a.c:1:9: error", False),
        (Outcome.RUNTIME_ERROR, "exit status 1\nTraceback:\nKeyError: 1", "failed: runtime_error: KeyError: 1", False),
        (Outcome.RUNTIME_ERROR, "exit status 3", "failed: runtime_error: exit status 3", False),
        (Outcome.WRONG_ANSWER, "x" * 201, f"failed: wrong_answer: {'x' * 200}", False),
    ],
)
def test_a_verdict_in_the_words_of_human_eval(outcome: Outcome, detail: str, result: str, passed: bool | None) -> None:
    assert outputs.to_human_eval(Verdict("a", 0, outcome, True, detail=detail)) == {"result": result, "passed": passed}


@pytest.mark.parametrize("output", ["x" * 300, f"{'x' * 300}/", "p.jsonl/x.json"], ids=["name", "folder", "in a file"])
@pytest.mark.parametrize("source", [{}, {"samples_file": "s.jsonl"}])
def test_a_path_that_the_system_refuses_is_a_users_mistake(output: str, source: dict[str, Any]) -> None:
    write_lines("s.jsonl", [{"task_id": "a", "solution": RIGHT}])
    assert refusal(run, output=output, **source).endswith("choose another --output")


def test_an_extended_run_keeps_its_whole_name_and_the_order_of_its_samples() -> None:
    run(output="v1.5", samples=1)
    assert run(output="v1.5", results_jsonl=True)[0].name == "v1.5"
    lines = [(line["task_id"], line["passed"]) for line in read_lines("v1.5_results.jsonl")]
    assert lines == [("a", True), ("a", True), ("b", True), ("b", False)]


@pytest.mark.parametrize("option", ["output", "html"])
def test_a_link_like_dev_stdout_is_refused_even_if_it_leads_to_an_empty_file(option: str) -> None:
    with Path("redirected").open("wb") as file:
        Path("stdout").symlink_to(f"/proc/self/fd/{file.fileno()}")
        assert refusal(run, **{option: "stdout"}) == f"stdout is not a regular file; choose another --{option}"


def test_a_path_through_a_folder_that_is_still_to_be_made_replaces_no_file() -> None:
    Path("mine.html").write_text("mine")
    assert refusal(run, html="new/../mine.html").startswith("new/../mine.html exists, and is not recognised")
    assert Path("mine.html").read_text() == "mine"


def test_a_name_that_is_too_long_for_the_results_of_each_sample_is_refused_before_judging() -> None:
    assert "File name too long" in refusal(declared, samples_file=f"{'s' * 245}.jsonl", results_jsonl=True)


def test_a_default_name_is_never_that_of_a_record() -> None:
    assert outputs.result_file("out/", "m-dry.run") == Path("out/m-dry-run.json")


def test_a_stored_run_is_found_through_a_folder_that_does_not_exist() -> None:
    assert outputs.result_file("new/../r.json", "name") == Path("r.json").resolve()


def test_the_name_of_a_built_in_set_is_no_input_file() -> None:
    assert RunSpec(model="scripted:m.jsonl", prompts="demo", only="ids").inputs == ["m.jsonl", "ids"]
