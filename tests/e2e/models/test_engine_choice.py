"""A run samples with the engine that was installed for it. `.ci/extras` runs these with the newest packages."""

from pathlib import Path

import pytest

from e2e.conftest import CommandLine

pytestmark = pytest.mark.nightly


def engine_of_a_run(halo: CommandLine, model: Path, *options: str) -> str:
    answer = halo(
        "benchmark", "run", "--model", str(model), "--prompts", "humaneval", "--limit", "2", "--greedy",
        "--max-tokens", "8", "--output", "result.json", *options,
    )  # fmt: skip
    assert answer.status == 0, answer.err
    assert "using engine" not in answer.err, answer.err
    return str(halo.json("result.json")["run"]["model"]["engine"])


def test_a_gguf_file_runs_with_llamacpp(halo: CommandLine, model_path: Path) -> None:
    assert engine_of_a_run(halo, model_path, "--engine", "llamacpp", "--sandbox", "strict") == "llamacpp"


@pytest.mark.engines
def test_a_directory_runs_with_transformers(halo: CommandLine, model_directory: Path) -> None:
    assert engine_of_a_run(halo, model_directory, "--engine", "transformers") == "transformers"


@pytest.mark.engines("openvino")
def test_a_directory_runs_with_openvino(
    halo: CommandLine, model_directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))  # a cached graph would hide a broken export
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "")  # with a GPU, another engine is chosen
    assert engine_of_a_run(halo, model_directory) == "openvino"
