"""A list of values for a setting of sampling gives a row for each, and no answer is generated twice."""

from __future__ import annotations

import contextlib
import csv
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.cli import app
from halo_forge.errors import UserError
from halo_forge.experiments.suite import SuiteResult, run_suite
from halo_forge.experiments.suite_file import read_suite, suite_of
from halo_forge.report.files.comparison_formats import to_csv
from halo_forge.types.events import ignore
from support.runs.running import read_json
from support.runs.tuned_model import TunedModel

pytestmark = pytest.mark.usefixtures("calls")

QUICK = {"samples": 1, "workers": 1, "hardware_metrics": False}


@pytest.fixture
def server() -> Iterator[TunedModel]:
    with contextlib.closing(TunedModel()) as started:
        yield started


def measured(*models: str, **settings: Any) -> SuiteResult:
    result = run_suite(suite_of(models, ["p.jsonl"], QUICK | settings), ignore, threading.Event())
    assert not result.failures
    return result


def rows(**settings: Any) -> list[str]:
    return list(read_suite({"models": ["m.gguf"], "benchmarks": ["demo"], **settings}).models)


def test_repeated_options_give_a_row_for_each_combination(
    server: TunedModel, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    sweep = ["--temperature", "0.2", "--temperature=0.8", "--system-prompt", "Be brief.", "--system-prompt", "Think."]
    words = ["benchmark", "suite", "-m", server.url, "-p", "p.jsonl", "-n", "5", "-n", "1", "--workers", "1", *sweep]
    monkeypatch.setattr("sys.argv", ["halo-forge", *words])
    assert app.run() == 0

    printed = capsys.readouterr()
    assert (printed.out.count("coder temperature=0.8"), printed.out.count('system_prompt="Be brief."')) == (2, 2)
    assert "the last --samples applies" in printed.err
    combinations = [(0.2, "Be brief."), (0.2, "Think."), (0.8, "Be brief."), (0.8, "Think.")]
    records = hf.compare("results/ranking").records()
    assert sorted((record["temperature"], record["system_prompt"]) for record in records) == combinations
    assert len(server.answered) == 8


def test_only_the_settings_that_differ_are_columns(server: TunedModel) -> None:
    table = measured(server.url, temperature=[0.2, 0.8], top_p=[0.5]).table
    records = list(csv.DictReader(to_csv(table).splitlines()))
    assert [(record["name"], record["temperature"]) for record in records] == [
        ("coder temperature=0.2", "0.2"),
        ("coder temperature=0.8", "0.8"),
    ]
    assert "top_p" not in records[0]
    assert not [remark for remark in table.remarks if "temperature" in remark]


def test_a_sweep_that_grows_or_shrinks_generates_nothing_twice(server: TunedModel) -> None:
    def new_runs(**settings: Any) -> int:
        server.answered.clear()
        measured(f"{server.url}#coder", **settings)
        return len(server.answered) // 2

    assert new_runs(temperature=0.2) == 1
    assert new_runs(temperature=["0.20", "0.8", "0.8"]) == 1
    assert new_runs(temperature=[0.8, 0.2]) == 0
    assert new_runs(temperature=[0.2, 0.8], system_prompt=[None, "Be brief."]) == 2
    assert new_runs(temperature=0.8, system_prompt="Be brief.") == 0
    assert len(hf.load_results("results/ranking")) == 4


def test_the_variants_of_a_model_do_not_take_turns_so_new_weights_are_measured(server: TunedModel) -> None:
    measured(server.url, seed=[1, 2])
    server.weights = 1
    measured(server.url, seed=[1, 2])
    assert [weights for weights, _ in server.answered] == [0] * 4 + [1] * 4


def test_a_model_whose_name_ends_in_a_setting_is_no_variant() -> None:
    for name in ("m-seed-0.jsonl", "m.jsonl"):
        Path(name).write_text(Path("m.jsonl").read_text())
        measured(f"scripted:{name}")
    assert [Path(result.path).stem for result in hf.load_results("results/ranking")].count("m") == 1
    assert len(hf.load_results(["results/ranking"])) == 2


def test_a_complete_run_gets_a_note_without_its_server_and_keeps_it() -> None:
    with contextlib.closing(TunedModel()) as server:
        measured(server.url)
    (file,) = (result.path for result in hf.load_results("results/ranking"))
    before = read_json(file)

    measured(server.url, note="lr 1e-4")
    measured(server.url, note="of a later command")
    measured(server.url)
    assert read_json(file) == before | {"run": before["run"] | {"note": "lr 1e-4"}}


def test_long_texts_are_named_where_they_differ() -> None:
    start = "You are a careful programmer who writes C++. "
    assert rows(system_prompt=[f"{start}Be brief.", f"{start}Think first."], thinking=[True]) == [
        'm system_prompt="…writes C++. Be brief."',
        'm system_prompt="…writes C++. Think first."',
    ]
    assert len(rows(system_prompt=["a b", "a\nb", "A b", ""])) == 4


def test_a_models_own_value_replaces_the_list_at_the_top() -> None:
    models = [{"model": "a.gguf", "temperature": 0.6}, {"model": "b.gguf", "thinking": ["on", "off"], "greedy": True}]
    assert rows(models=models, temperature=[0.2, 0.8]) == ["a", "b thinking=on", "b thinking=off"]


@pytest.mark.parametrize(
    ("settings", "says"),
    [
        ({"temperature": []}, "temperature is an empty list"),
        ({"temperature": [0.2, 11]}, "--temperature 11 is out of range"),
        ({"temperature": [0.2, 0.8], "greedy": True}, "--greedy is temperature 0"),
    ],
)
def test_a_mistake_in_a_sweep_is_refused(settings: dict[str, Any], says: str) -> None:
    with pytest.raises(UserError, match=says):
        rows(**settings)
