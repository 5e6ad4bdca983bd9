"""A result records its date, its note and the command that repeats it, and a folder of them can be listed."""

from __future__ import annotations

import contextlib
import csv
import shlex
import shutil
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.cli import app
from halo_forge.errors import Cancelled
from halo_forge.runs.execute import execute
from halo_forge.types.events import Progress
from support.runs.run_folder import folder, shared_self_tests
from support.runs.running import RIGHT, read_json, read_lines, run, spec, write_lines, write_problems
from support.runs.tuned_model import TunedModel

__all__ = ["folder", "shared_self_tests"]

pytestmark = pytest.mark.usefixtures("folder")

LONG_AGO = "2001-09-09T01:46:40+00:00"
Command = Callable[[str], str]


@pytest.fixture
def command(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Command:
    """Runs a command line in this process, and returns what it has printed."""

    def printed(line: str) -> str:
        monkeypatch.setattr("sys.argv", shlex.split(line))
        app.run()
        return "".join(capsys.readouterr())

    return printed


def make_old(name: str = "r") -> None:
    """Move the answers and the result of a run to `LONG_AGO`."""
    times = {"generation_started_at": 1e9 - 1, "generated_at": 1e9}
    lines = read_lines(f"{name}.samples.jsonl")
    moved = (line | {"times": line["times"] | times} if line["times"].get("generated_at") else line for line in lines)
    write_lines(f"{name}.samples.jsonl", moved)
    result = read_json(f"{name}.json")
    write_lines(f"{name}.json", [result | {"run": result["run"] | {"date": LONG_AGO}}])


def test_a_colleague_with_the_json_the_model_and_the_problems_gets_the_same_run(
    command: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_problems("abcd")
    sampling = {"temperature": 0.3, "seed": 7, "top_k": 5, "system_prompt": "It's\n\tbrief.", "prompt_revision": 1}
    others = {"shuffle": 1, "limit": 3, "time_limit": 2, "request_field": {"a": {"b": [True]}}, "note": "lr 1e-4"}
    with contextlib.closing(TunedModel()) as server:
        mine, _ = run(model=server.url, **sampling, **others)
        my_requests = sorted(repr(request.body) for request in server.asked if "messages" in (request.body or {}))
        server.asked.clear()

        Path("colleague").mkdir()
        shutil.copy("r.json", "colleague"), shutil.copy("p.jsonl", "colleague")
        monkeypatch.chdir("colleague")
        report = command("halo-forge benchmark report r.json")
        command(report.partition("repeat it: ")[2].partition("\n\n")[0])
        requests = sorted(repr(request.body) for request in server.asked if "messages" in (request.body or {}))

    (theirs,) = hf.load_results("results")
    assert "note: lr 1e-4" in report
    assert requests == my_requests
    assert (theirs.problems, theirs.verdict_digests) == (mine.problems, mine.verdict_digests)
    own = dict.fromkeys(("date", "note", "workers"))
    assert theirs.run | own == mine.run | own


def test_the_command_keeps_a_default_that_a_resumed_run_has_kept() -> None:
    run(prompt_revision=1)
    assert "--prompt-revision=1" in run()[0].run["options"]


@pytest.mark.parametrize(
    "settings",
    [
        {"model": "http://ada:s3cret@localhost:8000/v1#m"},
        {"model": "http://localhost:8000/v1?key=s3cret#m"},
        {"header": {"X-Key": "s3cret"}},
        {"request_field": {"extra": {"api_key": "s3cret"}}},
        {"engine_option": {"hf_token": "s3cret"}},
        {"cluster": "http://ada:s3cret@localhost:8000"},
    ],
    ids=str,
)
def test_the_command_has_no_secret(settings: dict[str, Any]) -> None:
    words = spec(**settings).command_line()
    assert words is not None
    assert "s3cret" not in " ".join(words)


def test_the_command_and_the_note_have_no_home_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(Path.cwd()))
    result, _ = run(model=f"scripted:{Path.cwd()}/m.jsonl", prompts=str(Path.cwd() / "p.jsonl"), note=f"{Path.cwd()}/x")
    assert result.run["options"][:2] == ["--model=scripted:~/m.jsonl", "--prompts=~/p.jsonl"]
    assert str(Path.cwd()) not in Path("r.json").read_text()


def test_only_new_answers_change_the_date(command: Command) -> None:
    run(samples=1, note="first")
    make_old()
    assert run(samples=1)[0].run["date"] == run(samples=1, rejudge=True)[0].run["date"] == LONG_AGO

    command("halo-forge benchmark update r.json --time-limit 3")
    updated = read_json("r.json")["run"]
    assert (updated["date"], updated["note"]) == (LONG_AGO, "first")
    assert {"--model=scripted:m.jsonl", "--time-limit=3.0"} <= set(updated["options"])
    assert run(samples=2)[0].run["date"] > LONG_AGO


def test_scored_samples_keep_the_date_of_their_first_score(command: Command) -> None:
    write_lines("s.jsonl", [{"task_id": name, "solution": RIGHT} for name in "ab"])
    run(samples_file="s.jsonl")
    make_old()
    assert run(samples_file="s.jsonl", time_limit=3)[0].run["date"] == LONG_AGO
    assert "halo-forge benchmark score s.jsonl --prompts=p.jsonl" in command("halo-forge benchmark report r.json")


def test_a_note_stays_until_another_is_given_and_changes_no_sample() -> None:
    cancel = threading.Event()
    with pytest.raises(Cancelled):
        execute(spec(note="first"), lambda event: cancel.set() if isinstance(event, Progress) else None, cancel)
    assert run()[0].run["note"] == run(time_limit=3)[0].run["note"] == "first"

    samples = Path("r.samples.jsonl").read_bytes()
    assert run(time_limit=3, note="second")[0].run["note"] == "second"
    assert Path("r.samples.jsonl").read_bytes() == samples
    assert "note" not in run(time_limit=3, note="")[0].run
    run(time_limit=3, note="third")
    assert "note" not in run(fresh=True)[0].run


def test_results_that_cannot_be_compared_are_listed_by_date(command: Command) -> None:
    run(output="results/a.json", note="more\x1b[2J data", temperature=0.2)
    run(output="results/week1/b.json", time_limit=3, limit=1)
    make_old("results/week1/b")

    _, older, newer = command("halo-forge benchmark report results --list").splitlines()
    assert older.split()[2:5] == ["results/week1/b.json", "p", "1"]
    assert newer.rstrip().endswith(r"more\u001b[2J data")
    records = hf.load_results("results").records()
    assert [(record["total"], record["temperature"]) for record in records] == [(1, 0.7), (2, 0.2)]
    lines = command("halo-forge benchmark report results --list --format csv").splitlines()
    assert [row["date"] for row in csv.DictReader(lines)] == [LONG_AGO, records[1]["date"]]
    assert "leave it or --html out" in command("halo-forge benchmark report results --list --html x.html")
