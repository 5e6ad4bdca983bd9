"""A command's advice has to work with that command."""

from __future__ import annotations

from pathlib import Path

import pytest

from halo_forge.cli.commands.benchmark import ScoreOptions
from halo_forge.cli.commands.export import ModelExportOptions
from halo_forge.cli.commands.tools import CheckOptions
from halo_forge.cli.handlers import benchmark, data_check, models_export
from halo_forge.cli.printing import note_sampled_gain
from halo_forge.comparison import side_by_side
from halo_forge.comparison.decision import Decision
from halo_forge.comparison.interim import Evidence, Look, Question
from halo_forge.errors import Cancelled
from halo_forge.models.gguf_export.compare import PromptComparison
from halo_forge.training.exporting.model import ModelExport
from halo_forge.types import Caveat
from support.results.comparing import RUN, result
from support.runs.running import RIGHT, run, spec, write_answers, write_problems
from support.system.machine import require_sandbox


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_problems("a")


@pytest.mark.parametrize("option", ["--prompt-style", "--max-tokens"])
def test_an_exports_check_names_the_command_that_has_the_advised_prompt_style(
    option: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    write_problems("abcdefghijklmnopqrst")  # the check refuses a set that is too small for a decision
    caveats = [Caveat("other", "many answers are empty", f"give {option}")]
    comparison = side_by_side([result(name, [(1, 0)] * 20).with_caveats(caveats) for name in "ab"])
    look = Look(20, 1, 0.05)
    decision = Decision(Question(None), (look,), (Evidence(look, 0, -0.1, 0.1, False),), comparison)
    (gguf := Path("m.gguf")).touch()
    export = ModelExport("m", gguf, PromptComparison((), (), ""), Path("Modelfile"), decision)
    monkeypatch.setattr(models_export, "export_model", lambda *arguments: export)
    models_export.run_export(ModelExportOptions(model="m", check="p.jsonl", margin=5))
    command = "benchmark decide --model m --model m.gguf --prompts p.jsonl"
    assert (command in capsys.readouterr().out) == (option == "--prompt-style")


def test_the_advised_greedy_test_judges_as_the_compared_results_did(capsys: pytest.CaptureFixture[str]) -> None:
    settings = RUN | {"prompts": "p.jsonl", "verifier": "gcc", "limits": {"cpu_s": 20.0, "memory_mb": 512}}
    stages = [result(name, [(1, passed)] * 20, settings) for name, passed in (("sft", 0), ("cycle_1", 1))]
    note_sampled_gain(side_by_side(stages))
    assert (
        "--prompts p.jsonl --verifier gcc --time-limit 20.0 --memory-limit 512 --max-tokens 512"
        in capsys.readouterr().err
    )


def test_a_stopped_rejudging_says_how_to_keep_its_verdicts(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def stop(*arguments: object) -> None:
        raise Cancelled

    require_sandbox()
    write_answers(a=[RIGHT])
    run()
    monkeypatch.setattr("halo_forge.runs.from_model.generation.judge_all", stop)
    with pytest.raises(Cancelled):
        benchmark._execute(spec(rejudge=True), ScoreOptions(samples_file="unused", prompts="p.jsonl", context=None))
    assert "; leave out --rejudge too, to keep the new verdicts" in " ".join(capsys.readouterr().err.split())


def test_a_stopped_audit_is_not_resumed_with_fresh(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def stop(*arguments: object, **options: object) -> None:
        raise Cancelled

    require_sandbox()
    monkeypatch.setattr(data_check, "audit_set", stop)
    with pytest.raises(Cancelled):
        data_check.check_set(CheckOptions(problem_set="p.jsonl", fresh=True, workers=1))
    assert "without --fresh" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("name", "advised"),
    [("Sft_1.5-F16", "sft_1.5-f16"), ("modèle", "mod-le"), ("模型", "run"), (f"x-{'a' * 75}-F16", f"{'a' * 75}-f16")],
)
def test_the_advised_name_is_one_that_ollama_accepts(
    name: str, advised: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (gguf := Path("m.gguf")).touch()
    export = ModelExport(name, gguf, PromptComparison((), (), ""), Path("Modelfile"))
    monkeypatch.setattr(models_export, "export_model", lambda *arguments: export)
    models_export.run_export(ModelExportOptions(model="m"))
    assert f"ollama create {advised} -f" in capsys.readouterr().out
