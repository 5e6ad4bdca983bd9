"""The files that people publish name neither their home directory nor their virtual environment."""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from e2e.training.test_full import QUICK, TRAINABLE, begun
from support.episodes.agents import FIX, project, scripted
from support.judge.environments import add_pytest, make_environment
from support.problems.instances import FIXED, SOURCE, Shapes, prediction
from support.results.reporting import text_of
from support.servers.serving import serving

pytestmark = pytest.mark.extended

NAME = "ada-lovelace"
FOR_RESUMING = (".run.json", ".samples.jsonl", ".generated.jsonl", ".problems.jsonl", ".hardware.jsonl", ".steps.jsonl")


@pytest.fixture
def home(halo: CommandLine, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A home directory with two problems, and an answer whose error names it and the environment."""
    home = halo.directory / NAME
    monkeypatch.setenv("HOME", str(home))
    names = ("one", "two")
    halo.write(
        f"{NAME}/set.jsonl",
        *({"id": name, "prompt": name, "language": "python", "expected_output": "1"} for name in names),
    )
    failing = f"raise OSError('{home}/x and {sys.prefix}/lib')"
    halo.write(f"{NAME}/a.jsonl", {"problem_id": "one", "text": "print(1)"}, {"problem_id": "two", "text": failing})
    return home


def assert_public(folder: Path, *expected: str) -> None:
    files = [file for file in folder.rglob("*") if file.is_file() and not file.name.endswith(FOR_RESUMING)]
    assert set(expected) <= {file.name for file in files}
    for file in files:
        assert re.findall(f".*(?:{NAME}|{re.escape(sys.prefix)}/).*", text_of(file)) == [], file


def succeed(halo: CommandLine, *words: str | Path, env: dict[str, str] | None = None) -> str:
    answer = halo("benchmark", *map(str, words), env=env)
    assert answer.status == 0, answer.err
    return answer.out


def test_results_comparisons_and_reports(halo: CommandLine, home: Path) -> None:
    out = home / "out"
    run = ("run", "-m", f"scripted:{home}/a.jsonl", "-p", home / "set.jsonl", "-n", "1")
    run += ("--system-prompt", f"Files are in {home}.")
    for part in (1, 2):
        succeed(halo, *run, "--shard", f"{part}/2", "-o", out / f"part{part}.json")
    succeed(halo, "merge", out / "part1.json", out / "part2.json", "-o", out / "a.json", "--html", out / "a.html")
    succeed(halo, *run, "-o", out / "b.json")
    earlier = home / "earlier.json"  # as an earlier version wrote it
    earlier.write_text((out / "b.json").read_text().replace("~", str(home)).replace("$VIRTUAL_ENV", sys.prefix))
    assert NAME in earlier.read_text()
    compare = ("compare", out / "a.json", earlier)
    succeed(halo, *compare, "-o", out / "c.json", "--html", out / "c.html")
    (out / "c.csv").write_text(succeed(halo, *compare, "--format", "csv"))
    succeed(halo, *run, "-o", out / "b.json")
    assert_public(out, "a.json", "a.html", "c.json", "c.html")
    assert "~/x and $VIRTUAL_ENV/lib" in text_of(out / "a.html")


@pytest.mark.nightly
def test_an_agents_trajectories(halo: CommandLine, home: Path) -> None:
    out, problems = home / "out", halo.write(f"{NAME}/projects.jsonl", project("a"))
    with serving(scripted({"[a]": [f"echo {home}/x {sys.prefix}/bin", FIX]}), context=40_000) as server:
        succeed(halo, "run", "--agent", "-m", server.url, "-p", problems, "-o", out / "r.json")
    succeed(halo, "report", out / "r.json", "--atif", out / "atif", "--html", out / "r.html")
    assert_public(out, "r.json", "r.html", "a-0.json")


@pytest.mark.nightly
def test_the_official_files_of_swe_bench(halo: CommandLine, home: Path) -> None:
    out, shapes = home / "out", Shapes.make(home / "clones")
    add_pytest(make_environment(home / "env"))
    problems = halo.write(f"{NAME}/swe.jsonl", shapes.record(), shapes.record(2, base_commit="0" * 40))
    answers = halo.write(f"{NAME}/preds.jsonl", *(prediction(shapes.patch({SOURCE: FIXED}), n) for n in (1, 2)))
    env = {"HALO_FORGE_REPOS": str(shapes.clones), "XDG_CACHE_HOME": str(home / "cache")}
    options = ("-p", problems, "--python", home / "env", "-o", out / "r.json", "--html", out / "r.html")
    assert halo("benchmark", "score", *map(str, (answers, *options)), env=env).status == 3
    assert_public(out, "r.json", "r.html", "report.json")
    assert "~/clones" in json.dumps(halo.json(f"{NAME}/out/r.swe-bench/report.json")["failure_reasons"])


@TRAINABLE
@pytest.mark.nightly
@pytest.mark.timeout(1500)
def test_the_summary_of_a_training(halo: CommandLine, request: pytest.FixtureRequest) -> None:
    home = halo.directory / NAME
    home.mkdir()
    begun(home, request)
    out, env = home / "out", {"HOME": str(home)}
    paths = ("-m", home / "model", "-p", home / "test.jsonl", "--train-prompts", home / "train.jsonl", "-o", out)
    full = ("benchmark", "full", *map(str, paths), *QUICK, "--html", str(out / "page.html"))
    answer = halo(*full, env=env, timeout=1200)
    assert answer.status == 0, answer.err
    assert answer.err.count("plan: 7 runs, 104 samples") == 1
    for name in ("summary.json", "baseline.json", "final.json", "page.html"):
        assert NAME not in text_of(out / name)
    assert json.loads(halo(*full, "--dry-run", "--json", env=env, timeout=300).out)["completion_tokens"] == 0
