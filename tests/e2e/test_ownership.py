"""No command replaces, moves or deletes a file that it did not write. A real run shows which paths it writes."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import typer

from e2e.conftest import Answer, CommandLine
from halo_forge.cli.app import app
from halo_forge.cli.selftest.model import random_weights, write_directory
from support.episodes.agents import said, scripted
from support.judge.environments import add_pytest, make_environment
from support.problems.histories import counting_history
from support.problems.instances import FIXED, SOURCE, Shapes, prediction
from support.servers.serving import serving
from support.system.written_paths import recorded, recording

pytestmark = pytest.mark.extended

EARLIER = Path(__file__).parents[1] / "golden" / "earlier"
FOREIGN = b'{"id": "mine", "prompt": "Keep this."}\n'
HEAVY = [pytest.mark.nightly, pytest.mark.engines("trl"), pytest.mark.timeout(3600)]

RUN = "benchmark run -m scripted:answers.jsonl -p stdin.jsonl -n 2"
SHARDS = [f"{RUN} --shard {number}/2 -o s{number}" for number in (1, 2)]
AGENT = "benchmark run --agent -m {url} -p projects.jsonl --limit 1"
FROM_REPO = """data from-repo count --limit 1 --test 'PYTHONPATH=. "$PYTHON" tests/check.py >"$REPORT"'"""
TRAINING = "-m model --epochs 1 --batch-size 1 --export gguf -o out"
RAFT = f"{TRAINING} -p names.jsonl --cycles 1 -n 1 --train-samples 1 --max-tokens 2 --teacher scripted:teacher.jsonl"

# The last line of each case is tested, and those before it make its inputs.
WRITERS = [
    pytest.param([f"{RUN} -o v1.5 --html r.html --results-jsonl"], id="run"),
    pytest.param([f"{AGENT} -o r --track tensorboard"], id="agent", marks=pytest.mark.nightly),
    pytest.param(["benchmark run -m {url} -p projects.jsonl -n 1 --tries 2"], id="tries", marks=pytest.mark.nightly),
    pytest.param(["benchmark score samples.jsonl -p stdin.jsonl --shard 1/2 --results-jsonl -o r"], id="score"),
    pytest.param(["benchmark score fix.jsonl -p swe.jsonl --python env"], id="swe-bench", marks=pytest.mark.nightly),
    pytest.param(["benchmark suite suite.toml --html r.html"], id="suite", marks=pytest.mark.nightly),
    pytest.param(
        [*SHARDS, "benchmark merge s1.json s2.json -o r --html r.html"], id="merge", marks=pytest.mark.nightly
    ),
    pytest.param([f"{RUN} -o a", f"{RUN} -o b", "benchmark compare a.json b.json -o c --html c.html"], id="compare"),
    pytest.param([f"{RUN} -o a", "benchmark report a.json --figures ."], id="figures", marks=pytest.mark.nightly),
    pytest.param([f"{AGENT} -o a", "benchmark report a.json --atif out --html r.html"], id="report"),
    pytest.param(
        ["benchmark decide -m scripted:right.jsonl -m {url} -p names.jsonl --greedy -o out"],
        id="decide",
        marks=pytest.mark.nightly,
    ),
    pytest.param(["data check stdin.jsonl"], id="check"),
    pytest.param(["data strengthen stdin.jsonl"], id="strengthen"),
    pytest.param([f"{FROM_REPO} -o out"], id="from-repo", marks=pytest.mark.nightly),
    pytest.param([f"{RUN} -o a", "data export a.json -o sft.jsonl"], id="export"),
    pytest.param(["serve --port 0 --prompts projects.jsonl --nemo-gym gym"], id="serve", marks=pytest.mark.nightly),
    pytest.param([f"sft train {TRAINING} --data pairs.jsonl"], id="sft", marks=HEAVY),
    pytest.param([f"raft train {RAFT} --engine transformers"], id="raft", marks=HEAVY),
    pytest.param([f"benchmark full {RAFT} --engine transformers --control sham --html r.html"], id="full", marks=HEAVY),
    pytest.param(
        ["benchmark checkpoints trained -p stdin.jsonl --greedy --max-tokens 2 --engine transformers --html r.html"],
        id="checkpoints",
        marks=HEAVY,
    ),
    pytest.param(["models export model -q Q8_0 -o out"], id="models-export", marks=HEAVY),
]
# These write at most to the cache, which test_cache.py covers.
WITHOUT_OUTPUTS = {
    "cache", "data list", "data prepare", "data show", "doctor", "manual", "models build-engine", "models list",
    "models pull", "verifiers list", "view",
}  # fmt: skip


def commands(group: Any, words: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    for name, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from commands(command, (*words, name))
        elif not command.hidden:
            yield " ".join((*words, name)), command


COMMANDS = dict(commands(typer.main.get_command(app)))


def command_of(line: str) -> str:
    return next(name for name in COMMANDS if line.startswith(f"{name} "))


@pytest.mark.quick
def test_every_command_has_a_case() -> None:
    assert COMMANDS.keys() == {
        "benchmark update",
        *WITHOUT_OUTPUTS,
        *(command_of(case.values[0][-1]) for case in WRITERS),
    }


@pytest.fixture
def halo(tmp_path: Path) -> CommandLine:
    halo = CommandLine(tmp_path / "work")
    names = [f"value_{first}{second}" for first in "abc" for second in "defg"]
    problem = {"language": "python", "prompt_is_code": True}
    halo.write("names.jsonl", *({"id": name, "prompt": f"{name} = ", **problem} for name in names))
    halo.write("teacher.jsonl", *({"problem_id": name, "text": "1"} for name in names))
    halo.write("right.jsonl", *({"problem_id": name, "text": f"```python\n{name} = 1\n```"} for name in names))
    halo.write("pairs.jsonl", *({"prompt": name, "completion": "abc"} for name in names))
    for name in ("answers", "projects", "samples", "stdin"):
        shutil.copy(EARLIER / f"{name}.jsonl", halo.directory)
    suite = 'models = ["scripted:answers.jsonl"]\nbenchmarks = ["stdin.jsonl"]\nsamples = 1\n'
    (halo.directory / "suite.toml").write_text(suite)
    return halo


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    play = scripted({"": ["true"]})
    with serving(lambda number, body: play(number, body) if "tools" in body else said("?"), context=40_000) as server:
        yield server.url


def add_large_inputs(halo: CommandLine, line: str, monkeypatch: pytest.MonkeyPatch) -> None:
    words = line.split()
    if "count" in words:
        counting_history(halo.directory / "count")
    if "model" in words:
        write_directory(random_weights(), halo.directory / "model")
    if "trained" in words:
        (halo.directory / "trained").mkdir()
        write_directory(random_weights(), halo.directory / "trained" / "checkpoint-1")
    if "swe.jsonl" in words:
        shapes = Shapes.make(halo.directory / "clones")
        add_pytest(make_environment(halo.directory / "env"))
        monkeypatch.setenv("HALO_FORGE_REPOS", str(shapes.clones))
        halo.write("swe.jsonl", shapes.record())
        halo.write("fix.jsonl", prediction(shapes.patch({SOURCE: FIXED})))


def execute(halo: CommandLine, line: str, env: dict[str, str] | None = None) -> Answer:
    if not line.startswith("serve"):
        return halo(*shlex.split(line), env=env, timeout=1800)
    with halo.start(*line.split(), env=env) as process:
        last = next((text for text in process.stderr if text.startswith(("listening", "error"))), "")
        if last.startswith("listening"):
            os.killpg(process.pid, signal.SIGKILL)
            return Answer(0, "", last)
        return Answer(process.wait(), "", last)


def contents(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.parametrize("lines", WRITERS)
def test_a_foreign_file_survives_at_every_path(
    halo: CommandLine, lines: list[str], url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    *preparation, line = (text.format(url=url) for text in lines)
    add_large_inputs(halo, line, monkeypatch)
    for earlier in preparation:
        assert execute(halo, earlier).status == 0
    clean = shutil.copytree(halo.directory, tmp_path / "clean", symlinks=True)
    inputs = contents(halo.directory)

    first = execute(halo, line, env=recording(tmp_path / "log"))
    assert first.status == 0, first.err
    written = (contents(halo.directory).keys() - inputs.keys()) | recorded(tmp_path / "log", halo.directory)
    assert written
    assert contents(halo.directory).items() >= inputs.items()

    # The command recognises its own files, and --fresh keeps the work in them.
    options = {option for parameter in COMMANDS[command_of(line)].params for option in parameter.opts}
    line += " --fresh" if "--fresh" in options else ""
    work = {data for path, data in contents(halo.directory).items() if path.suffix in (".jsonl", ".safetensors")}
    again = execute(halo, f"{line} --overwrite" if "--overwrite" in options else line)
    assert again.status == 0, again.err
    assert not {data for data in work if b'"result"' not in data} - set(contents(halo.directory).values())

    for path in sorted(written):
        if path.match(".*-*.tmp") or any(part.startswith(("tmp.trial-", ".export-")) for part in path.parts):
            continue  # a new random name each time
        shutil.rmtree(halo.directory)
        shutil.copytree(clean, halo.directory, symlinks=True)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(FOREIGN)
        answer = execute(halo, line)
        assert path.read_bytes() == FOREIGN, path
        if answer.status != 0:
            assert answer.status == 2, answer.err
            assert path.relative_to(halo.directory).parts[0] in answer.complaint
            assert contents(halo.directory) == {**inputs, path: FOREIGN}


@pytest.mark.nightly
def test_an_update_rewrites_only_the_files_of_its_run(halo: CommandLine) -> None:
    assert execute(halo, f"{RUN} -o a").status == execute(halo, "benchmark update a.json --rejudge").status == 0
    (halo.directory / "a.problems.jsonl").write_bytes(FOREIGN.replace(b"prompt", b"question"))
    before = contents(halo.directory)
    assert execute(halo, "benchmark update a.json --rejudge").status == 2
    assert contents(halo.directory) == before


@pytest.mark.parametrize(
    ("first", "second", "path"),
    [
        (f"{RUN} -o v1.5", f"{RUN} -o v1.5.json", "v1.5.json"),
        (f"{RUN} -o r", f"{RUN} -o r", "r.json"),
        (f"{RUN} -o r", f"{RUN} -o r --fresh", "r.problems.jsonl"),
        ("data check stdin.jsonl -o a.txt", "data check stdin.jsonl -o a.jsonl", "a.jsonl"),
        ("data check stdin.jsonl -o a.txt", "data check stdin.jsonl -o a.txt", "a.txt"),
    ],
)
def test_our_files_beside_it_do_not_make_a_file_ours(halo: CommandLine, first: str, second: str, path: str) -> None:
    assert execute(halo, first).status == 0
    (halo.directory / path).write_bytes(FOREIGN)
    assert execute(halo, second).complaint.startswith(f"error: {path} exists")
    assert (halo.directory / path).read_bytes() == FOREIGN


def test_dotted_names_and_shards_share_no_file(halo: CommandLine) -> None:
    for number in (1, 2):
        execute(halo, f"data check stdin.jsonl -o out/v0.{number}b")
        score = f"benchmark score samples.jsonl -p stdin.jsonl --shard {number}/2"
        execute(halo, f"{score} --results-jsonl -o v0.{number}b --html out/")
    for pattern in ("out/*.audit.jsonl", "out/*.html", "*_results.jsonl"):
        assert len(list(halo.directory.glob(pattern))) == 2
    assert "would share its files with v0.1b" in execute(halo, f"{RUN} -o v0.1b.json --fresh").complaint


def test_a_failed_set_leaves_the_other_sets_of_its_repository_alone(halo: CommandLine) -> None:
    counting_history(halo.directory / "count")
    for name in ("good", "empty"):
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", halo.directory / name], check=True)
    (next(halo.directory.glob("good/lib/*/site-packages")) / "needed.py").touch()
    make = FROM_REPO.replace("PYTHONPATH=.", '"$PYTHON" -c "import needed" && PYTHONPATH=.')
    env = {"XDG_CACHE_HOME": str(halo.directory / "cache")}
    assert execute(halo, f"{make} --python good -o first", env).status == 0
    assert execute(halo, f"{make} --python empty -o second", env).status == 2
    assert execute(halo, "data check first", env).status == 0


def test_half_a_surrogate_pair_is_read_again(halo: CommandLine, url: str) -> None:
    problem = halo.lines("projects.jsonl")[0]
    halo.write("projects.jsonl", problem | {"prompt": "Fix \ud83d it."})
    run = f"{AGENT.format(url=url)} -o r"
    for line in (run, f"{run} --rejudge", "benchmark report r.json --html r.html --atif out --show a --full"):
        answer = execute(halo, line)
        assert answer.status == 0, answer.err
    assert "Fix \\ufffd it." in json.dumps(halo.json("out/a-0.json"))
