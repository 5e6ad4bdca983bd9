"""A hub's models and data sets on the command line, with a small hub on this machine or with none."""

from __future__ import annotations

import io
import json
import os
import subprocess
import sys
from pathlib import Path

import pyarrow
import pytest
from pyarrow import parquet

from e2e.conftest import CommandLine
from halo_forge.problems.sets.benchmarks import BENCHMARKS
from support.servers.loopback_hub import REVISION, hub_with

pytestmark = pytest.mark.nightly

MBPP_PLUS = Path(__file__).parents[2] / "golden" / "formats" / "mbpp-plus-hub.jsonl"


def halo_forge(cache: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "HF_HUB_CACHE": str(cache), "HF_HUB_OFFLINE": "1", "COLUMNS": "200"}
    command = [sys.executable, "-m", "halo_forge", *arguments]
    return subprocess.run(command, capture_output=True, text=True, env=environment, timeout=120, check=False)


@pytest.fixture
def cache(tmp_path: Path) -> Path:
    """With one model, org/tiny."""
    model = tmp_path / "models--org--tiny"
    snapshot = model / "snapshots" / REVISION
    snapshot.mkdir(parents=True)
    (snapshot / "config.json").write_text("{}")
    (snapshot / "model.safetensors").write_bytes(b"\0" * 2_000_000)
    (model / "refs").mkdir()
    (model / "refs" / "main").write_text(REVISION)
    return tmp_path


@pytest.mark.quick
def test_what_was_fetched_is_listed(cache: Path) -> None:
    done = halo_forge(cache, "models", "list")
    assert done.returncode == 0
    (line,) = [line for line in done.stdout.splitlines() if "org/tiny" in line]
    assert line.split()[1:3] == ["2", "MB"]


def test_what_was_fetched_is_not_fetched_again(cache: Path) -> None:
    done = halo_forge(cache, "models", "pull", "org/tiny")
    assert (done.returncode, done.stdout.strip()) == (0, str(cache / "models--org--tiny" / "snapshots" / REVISION))


def test_a_hub_that_cannot_be_reached(tmp_path: Path) -> None:
    done = halo_forge(tmp_path, "models", "pull", "org/other")
    assert done.returncode == 2
    assert done.stderr.count("\n") == 1
    assert "org/other" in done.stderr
    assert "the hub cannot be reached" in done.stderr


def test_a_benchmark_by_its_name_is_run_with_the_hub_and_then_without(halo: CommandLine) -> None:
    rows = [json.loads(line) for line in MBPP_PLUS.read_text().splitlines()]
    halo.write("answers.jsonl", *({"problem_id": f"Mbpp/{row['task_id']}", "text": row["code"]} for row in rows))
    content = io.BytesIO()
    parquet.write_table(pyarrow.Table.from_pylist(rows), content)
    benchmark = BENCHMARKS["mbpp+"]
    command = (
        "benchmark", "run", "--model", "scripted:answers.jsonl", "--prompts", "mbpp+", "--limit", "3", "--samples", "1",
        "--k", "1", "--no-hardware-metrics", "--output",
    )  # fmt: skip
    environment = {"HF_HOME": str(halo.directory / "hub")}
    with hub_with({f"datasets/{benchmark.repository}/{benchmark.files[0]}": content.getvalue()}) as address:
        environment["HF_ENDPOINT"] = address
        assert halo(*command, "fetched.json", env=environment).status == 0
    assert halo(*command, "offline.json", env=environment).status == 0
    for file in ("fetched.json", "offline.json"):
        result = halo.json(file)
        assert (result["total"], result["solved"]) == (3, 3)
        problems = result["run"]["problems"]
        assert (problems["source"], problems["revision"]) == (benchmark.repository, benchmark.revision)


def test_a_gguf_model_by_its_type_is_run_with_the_hub_and_then_without(halo: CommandLine, small_file: Path) -> None:
    command = (
        "benchmark", "run", "--model", "hf.co/org/Small-GGUF:Q4_1", "--prompts", "composed", "--limit", "1", "--greedy",
        "--max-tokens", "4", "--engine", "llamacpp", "--no-hardware-metrics", "--output",
    )  # fmt: skip
    environment = {"HF_HOME": str(halo.directory / "hub")}
    with hub_with({"org/Small-GGUF/small.q4_1.gguf": small_file.read_bytes()}) as address:
        environment["HF_ENDPOINT"] = address
        assert halo(*command, "fetched.json", env=environment).status == 0
    assert halo(*command, "offline.json", env=environment).status == 0
    for file in ("fetched.json", "offline.json"):
        model = halo.json(file)["run"]["model"]
        assert (model["name"], model["source"]) == ("Small-Q4_1", "org/Small-GGUF:Q4_1")


def test_benchmarks_are_listed_with_their_size_and_licence(halo: CommandLine) -> None:
    lines = halo("data", "list").out.splitlines()
    assert ["mbpp+", "378", "1.1", "MB", "apache-2.0", "evalplus/mbppplus"] in [line.split() for line in lines]
