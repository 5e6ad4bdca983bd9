"""A result has ``~`` where an id contains the home directory. Its run's files and its problems have the whole id."""

from __future__ import annotations

import json
import re
import threading
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison import tabulate
from halo_forge.errors import UserError
from halo_forge.experiments.decide import decide
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.report.html import evidences_of, to_html, to_served_html
from halo_forge.results.reading.companion_files import evidence_of
from halo_forge.results.reading.find import load_results
from halo_forge.results.reading.inspecting import samples_of
from halo_forge.training.exporting.sources import load_sources
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.training.raft import summary
from support.runs.running import NO_CODE, RIGHT, Events, read_json, run, write_answers, write_problems

SHORT = [f"~/{letter}" for letter in "abcdefgh"]


@pytest.fixture(autouse=True)
def ids(calls: list[Any], monkeypatch: pytest.MonkeyPatch) -> list[str]:
    monkeypatch.setenv("HOME", str(Path.cwd()))
    names = [str(Path(name).expanduser()) for name in SHORT]
    write_problems(names)
    write_answers(**dict.fromkeys(names, (NO_CODE,)))
    return names


@pytest.mark.parametrize("is_moved", [False, True])
def test_the_samples_are_found(ids: list[str], monkeypatch: pytest.MonkeyPatch, is_moved: bool) -> None:
    result, _ = run(samples=1, tries=2)
    if is_moved:
        monkeypatch.setenv("HOME", "/home/another")
    assert [record["problem_id"] for record in result.records(later_tries=True)] == sorted(ids * 2)
    assert evidence_of(result).gaps == ()
    with pytest.raises(UserError, match="has no such problem"):  # and not "no reply yet"
        samples_of(result, SHORT[0])


def test_a_page_lists_each_problem_once(ids: list[str]) -> None:
    table = tabulate([run(samples=1)[0]])
    saved = to_html(table, evidences_of(table))
    served = to_served_html(table, evidences_of(table), dict, has_list=False, baseline=None)
    for page, names in ((saved, SHORT), (served, ids)):  # a served page asks the server for a problem by its id
        (index,) = re.findall(rb'>(\{"models":.*?)</script>', page)
        assert [entry["id"] for entry in json.loads(index)["problems"]] == names


def test_a_stopped_run_has_the_ids_of_a_finished_one(ids: list[str]) -> None:
    for output in ("finished.json", "stopped.json"):
        run(samples=1, tries=2, output=output)
    Path("stopped.json").unlink()
    finished, stopped = load_results(["finished.json", "stopped.json"], unfinished=True).results
    assert list(stopped.problems or ()) == list(finished.problems or ()) == SHORT
    assert [record["problem_id"] for record in stopped.records()] == ids
    assert len(evidence_of(stopped).answers) == len(ids)


def test_they_are_exported(ids: list[str]) -> None:
    run(samples=1)
    (source,) = load_sources(ExportSpec(sources=["r.json"], output="e.jsonl"), Events())
    assert [problem.id for problem in source.problem_set.problems] == ids


def test_a_decision_covers_them(ids: list[str]) -> None:
    run(samples=1)
    write_answers("good.jsonl", **dict.fromkeys(ids, (RIGHT,)))
    settings = DecideSettings(max_samples=1, workers=1, hardware_metrics=False)
    decision = decide(["r.json", "scripted:good.jsonl"], "p.jsonl", settings, Events(), threading.Event())
    assert sorted(decision.baseline.problems or ()) == SHORT
    assert decision.looks[-1].difference == 1


def test_a_training_groups_and_compares_them(ids: list[str]) -> None:
    for output in ("a.json", "b.json"):
        run(samples=1, output=output)
        summary.record_groups(Path(output), dict.fromkeys(ids, "one concept"))
    assert {count["group"] for count in read_json("a.json")["problems"].values()} == {SHORT[0]}
    assert summary._compare(Path("a.json"), Path("b.json")).differences["strict_pass_at_1"]["value"] == 0
