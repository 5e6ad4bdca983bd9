"""What `benchmark full` shows and writes at its end, and refuses before anything slow. Nothing is trained here."""

from __future__ import annotations

import os
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.cli.commands.training import FullOptions
from halo_forge.cli.handlers.training import run_raft
from halo_forge.errors import PhaseFailed, PhaseNeedsNewRun, UserError
from halo_forge.models.registry import ModelSource
from halo_forge.report.tracking.base import TrackerRecord
from halo_forge.runs import fields
from halo_forge.runs.session import publish
from halo_forge.training.raft import execute
from halo_forge.training.raft.plan import RunPaths
from halo_forge.training.raft.preview import preview
from support.results.raft_summaries import SUMMARY, summary

pytestmark = pytest.mark.extended


def request(folder: Path, **given: Any) -> FullOptions:
    """The command's defaults, and what is given."""
    return FullOptions(**{"model": "m", "prompts": "composed", "output": str(folder)} | given)


@pytest.fixture
def slow(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The run is replaced by one that is there; what would take a while is listed when it begins."""
    begun: list[str] = []

    def fetch(*_: object) -> Path:
        begun.append("fetching")
        return Path("base")

    def run(cycles: Any, resumed: int) -> Any:
        begun.append("training")
        place: RunPaths = cycles.paths
        place.summary.write_bytes(SUMMARY.read_bytes())
        return summary()

    monkeypatch.setattr(execute, "check_installed", lambda: None)
    monkeypatch.setattr(execute, "find_model", lambda *_: ModelSource("m", engine=""))
    monkeypatch.setattr(execute, "preflight", lambda setup, _: preview(setup))
    monkeypatch.setattr(execute, "fetch", fetch)
    monkeypatch.setattr(execute, "run", run)
    monkeypatch.setattr(execute, "gguf_file", lambda *_: None)
    return begun


@pytest.mark.parametrize("given", [{"html": "out/final.json"}, {"track": ["nothing"]}, {"output": ""}])
def test_mistakes_are_seen_before_anything_slow(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, slow: list[str], given: dict[str, Any]
) -> None:
    monkeypatch.chdir(tmp_path)
    (option,) = given
    with pytest.raises(UserError, match=f"^--{option} "):
        run_raft(request(Path("out"), **given))
    assert slow == []
    assert not Path("out").exists()


@pytest.mark.quick
def test_a_wrong_llama_cpp_is_seen_before_the_model_is_fetched_or_unpacked(tmp_path: Path, slow: list[str]) -> None:
    with pytest.raises(UserError, match=r"^--llama-cpp .* is not a directory"):
        run_raft(request(tmp_path / "out", export="gguf", llama_cpp=str(tmp_path / "nothing")))
    assert slow == []


def test_the_end_of_a_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], slow: list[str]
) -> None:
    logged: list[TrackerRecord] = []
    monkeypatch.setattr(fields, "find_spec", lambda name: SimpleNamespace(origin=name))
    monkeypatch.setattr(publish, "post", lambda tracker, record, cancel: logged.append(record))
    monkeypatch.chdir(tmp_path)
    run_raft(request(tmp_path / "out", html="page.html", track=["wandb"]))
    assert slow == ["fetching", "training"]
    out, err = capsys.readouterr()
    assert "Headroom" in out
    assert f"summary  {tmp_path / 'out' / 'summary.json'}" in out
    assert "report   page.html" in err
    assert "wandb: logged as run" in err
    assert "Headroom" in Path("page.html").read_text("utf-8")
    assert [record.step for record in logged] == list(range(len(summary()["cycles"]) + 1))
    assert {record.file for record in logged} == {str(tmp_path / "out" / "summary.json")}


def test_a_tracker_that_fails_is_a_note(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], slow: list[str]
) -> None:
    monkeypatch.setattr(fields, "find_spec", lambda name: SimpleNamespace(origin=name))
    monkeypatch.setattr(publish, "post", lambda *_: "no route")
    run_raft(request(tmp_path / "out", track=["wandb"]))
    assert "wandb: not logged: no route" in capsys.readouterr().err


def test_the_advice_to_resume_does_not_start_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, slow: list[str]
) -> None:
    def fail(*_: object) -> None:
        raise PhaseFailed("baseline.json is not complete")

    monkeypatch.setattr(execute, "run", fail)
    with pytest.raises(PhaseFailed, match="without --fresh, to resume"):
        run_raft(request(tmp_path / "out", fresh=True))


def test_a_run_that_has_to_start_over_is_not_advised_to_resume(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, slow: list[str]
) -> None:
    def fail(*_: object) -> None:
        raise PhaseNeedsNewRun("the script has no answer; add one and start over (--fresh)")

    monkeypatch.setattr(execute, "run", fail)
    with pytest.raises(PhaseFailed, match=r"\(--fresh\)$"):
        run_raft(request(tmp_path / "out"))


def test_other_settings_are_refused_before_the_trial(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, slow: list[str]
) -> None:
    run_raft(request(tmp_path / "out"))
    (tmp_path / "out/run.lock").unlink()  # the lock lasts as long as this process
    monkeypatch.setattr(execute, "preflight", lambda *_: slow.append("trial"))
    with pytest.raises(UserError, match="max_tokens: absent there, 9 now"):
        run_raft(request(tmp_path / "out", max_tokens=9))
    assert "trial" not in slow


@pytest.mark.quick
@pytest.mark.parametrize("option", ["prompts", "train_prompts", "also_test"])
def test_problems_from_a_pipe_are_refused_at_once(tmp_path: Path, slow: list[str], option: str) -> None:
    reader, writer = os.pipe()
    os.close(writer)
    pipe = f"/dev/fd/{reader}"
    with open(reader), pytest.raises(UserError, match="can't be a pipe"):
        run_raft(request(tmp_path, **{option: [pipe] if option == "also_test" else pipe}))
    assert slow == []
