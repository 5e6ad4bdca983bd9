"""`benchmark full` from the command line to the files: trained, killed and gone on with, and every mistake in a line.

The model that is trained here writes digits, the problems are assignments that lack their number, and a number that
Python takes is right: so a model of a few kilobytes has something to learn from. With a real model: the nightly test.
"""

from __future__ import annotations

import shutil
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from e2e.conftest import Answer, CommandLine
from halo_forge.training import done_marker
from halo_forge.training.raft.phases import missing_packages
from support.patience import LONG_S

pytestmark = pytest.mark.extended

WHOLE_RUN_S = 1200  # of a real model on a busy machine
TRAINABLE = pytest.mark.engines("trl")
WORDS = ["apples", "pears", "plums", "figs", "dates", "limes", "kiwis", "melons", "nuts", "beans", "peas", "leeks"]
NUMBERS = [{"id": word, "prompt": f"{word} = ", "language": "python", "prompt_is_code": True} for word in WORDS]
FULL = ("benchmark", "full", "--model", "model", "--prompts", "test.jsonl", "--train-prompts", "train.jsonl")
QUICK = (
    "--cycles", "1", "--samples", "4", "--train-samples", "8", "--max-tokens", "8", "--dev-share", "0.25",
    "--batch-size", "4", "--solved-above", "1", "--train-temperature", "1", "--engine", "transformers",
)  # fmt: skip
SWAPPED = ("--prompts", "./train.jsonl", "--train-prompts", "test.jsonl")
CALM = (*FULL, *QUICK, "--control", "sham", "--limit", "3", "--keep-merged", "chosen", "--output", "out")


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> CommandLine:
    """The same for all tests, each of which has its own `--output`."""
    halo = begun(tmp_path_factory.mktemp("shared"), request)
    return CommandLine(halo.directory, request.getfixturevalue("warm_torch"))


@pytest.fixture(scope="module")
def calm(shared: CommandLine) -> tuple[CommandLine, Answer]:
    """A run that nobody disturbed, in `out`; and what it said."""
    return shared, shared(*CALM, timeout=800)


def begun(place: Path, request: pytest.FixtureRequest) -> CommandLine:
    """A directory with the model, problems to train on, and others to test with."""
    directory = request.getfixturevalue("small_directory")  # skips where it cannot be made
    from support.models.small_models import talker

    digits = range(32, 42)  # tokens of the tokenizer
    talker({2: 0.4, **dict.fromkeys(digits, 0.06)}, directory, place / "model", num_hidden_layers=1)
    halo = CommandLine(place)
    halo.write("train.jsonl", *NUMBERS[:8])
    halo.write("test.jsonl", *NUMBERS[8:])
    return halo


def contents(root: Path) -> dict[str, bytes]:
    return {str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*") if path.is_file()}


def losses(halo: CommandLine, output: str) -> Any:
    return [step["loss"] for step in halo.json(f"{output}/cycle_1/training.json")["steps"]]


@TRAINABLE
@pytest.mark.parametrize(
    ("options", "says"),
    [
        (("--batch-size", "64"), "even if every sample is right, 24 examples are 10 steps"),
        pytest.param(("--train-gpus", "4"), "--train-gpus 4: torch finds", marks=pytest.mark.nightly),
    ],
)
def test_what_training_lacks_is_said_before_the_first_sample(
    shared: CommandLine, options: tuple[str, ...], says: str
) -> None:
    answer = shared(*FULL, *QUICK, *options, "--output", "never", timeout=600)
    assert answer.status == 2
    assert says in answer.err
    assert not (shared.directory / "never").exists()


@TRAINABLE
@pytest.mark.timeout(1500)
def test_from_the_first_sample_to_the_summary(calm: tuple[CommandLine, Answer]) -> None:
    talker, answer = calm
    assert answer.status == 0, answer.err
    assert "the test set has 3 problems; a gain is hard to tell from luck" in answer.err
    assert "6 problems to train on, 2 to choose the cycle, 3 to test" in answer.err
    root = talker.directory / "out"
    for made in ("cycle_1", "sham"):
        assert done_marker.is_complete(root / made)
        done_marker.verify(root / made)
    summary = talker.json("out/summary.json")
    (cycle,) = summary["cycles"]
    kept = cycle["selection"]
    assert cycle["drawn"]["generated"] == kept["kept"] + sum(kept["dropped"].values())
    assert 6 * 4 < cycle["drawn"]["generated"] <= 6 * 8
    assert summary["base_dev"]["problems"] == 2
    assert max(kept["per_problem"].values()) <= 4
    trained_on = {line["problem_id"] for line in talker.lines("out/cycle_1/examples.jsonl")}
    assert trained_on <= set(WORDS[:8])
    lines = {(line["problem_id"], line["index"]): line for line in talker.lines("out/cycle_1/samples.samples.jsonl")}
    for example in talker.lines("out/cycle_1/examples.jsonl"):
        sample = lines[example["problem_id"], example["index"]]
        assert sample["passed"]
        assert example["answer"] == sample["token_ids"]
        assert len(example["prompt"]) == sample["prompt_tokens"]
    first_round = [line for line in lines.values() if line["index"] < 4 and line["finish_reason"] == "stop"]
    assert summary["sham"]["selection"]["kept"] == min(kept["kept"], len(first_round))
    assert "plan: time: about" in answer.err
    assert "under greedy decoding" in answer.out
    moved = shutil.copytree(root / "cycle_1" / "final_model", talker.directory / "moved")
    assert "the model's training includes" in talker(*FULL[:3], str(moved), *SWAPPED, "--dry-run").complaint
    assert summary["problems"] == {"train": 6, "dev": 2, "test": 3}
    for name in ("baseline", "final", "sham"):
        assert summary["test"][name]["generated"] == 12
        assert summary["greedy"][name]["generated"] == 3
    assert set(summary["test"]["differences"]) == {"final - baseline", "final - sham", "sham - baseline"}
    assert (root / "cycle_1" / "final_model" / "model.safetensors").exists()
    assert [path.parent.parent.name for path in root.rglob("model.safetensors")] == ["cycle_1"]
    (pair,) = hf.compare(root / "baseline.json", root / "final.json").pairs
    gain = summary["test"]["differences"]["final - baseline"]["pass_at_1"]
    assert (gain["low"], gain["high"]) == (pair.low, pair.high)
    base, final = (talker.json(f"out/{name}.json")["run"]["model"] for name in ("baseline", "final"))
    assert base["sha256"].startswith(final["stages"][0])
    assert not list(root.rglob("tmp.*"))
    assert summary["resumed"] == 0
    before = contents(root)
    again = talker(*CALM)  # nothing is left to do
    assert again.status == 0, again.err
    changed = {name for name, content in contents(root).items() if before.get(name) != content}
    assert changed <= {"sessions.jsonl", "summary.json"}
    assert talker.json("out/summary.json")["test"] == summary["test"]
    _another_plan(talker, CALM, root)


def _another_plan(halo: CommandLine, command: tuple[str, ...], root: Path) -> None:
    """Other settings in the same directory: refused, with what is different, and nothing is touched."""
    before = contents(root)
    for option, value, said in (
        ("--batch-size", "2", "training.batch: 4 there, 2 now"),
        ("--keep", "best", 'rules.keep: "accepted" there, "best" now'),
        ("--seed", "1", "seed: 0 there, 1 now"),
    ):
        answer = halo(*command, option, value)
        assert answer.status == 2
        assert said in answer.complaint
        assert "--fresh" in answer.complaint
    assert contents(root) == before


def killed_when(halo: CommandLine, command: tuple[str, ...], there: Callable[[], bool]) -> None:
    """The command, killed with no chance to tidy up as soon as something is there."""
    with halo.start(*command) as process:
        end = time.monotonic() + WHOLE_RUN_S
        while not (is_there := there()) and time.monotonic() < end:
            assert process.poll() is None, process.communicate()
            time.sleep(0.01)
        process.kill()
        process.communicate()
    assert is_there


def killed_and_gone_on(halo: CommandLine, command: tuple[str, ...], calm: str) -> None:
    """A run that is killed while it draws samples and again while it trains ends as the one in `calm`."""
    here = halo.directory / "rough" / "cycle_1"
    rough = (*command, "--output", "rough")
    killed_when(halo, rough, (here / "samples.run.json").exists)
    killed_when(halo, rough, (here / "tmp.training").exists)
    assert not done_marker.is_complete(here)
    drawn = (here / "samples.samples.jsonl").read_bytes()
    answer = halo(*rough, timeout=WHOLE_RUN_S)  # the whole training is still to do
    assert answer.status == 0, answer.err
    assert (here / "samples.samples.jsonl").read_bytes() == drawn
    for name in ("selection.json", "examples.jsonl"):
        assert (here / name).read_bytes() == (halo.directory / calm / "cycle_1" / name).read_bytes()
    assert losses(halo, "rough") == pytest.approx(losses(halo, calm), rel=1e-4)
    assert halo.json("rough/summary.json")["resumed"] == 2
    done_marker.verify(here)


@pytest.mark.nightly
@TRAINABLE
@pytest.mark.timeout(1500)
def test_killed_twice(calm: tuple[CommandLine, Answer]) -> None:
    """Trained on the same problems, but with none to choose a cycle, and no limit."""
    halo, answer = calm
    assert answer.status == 0, answer.err
    trained_on = (halo.directory / "out" / "train.ids").read_text().split()
    halo.write("six.jsonl", *(one for one in NUMBERS if one["id"] in trained_on))
    others = ("--train-prompts", "six.jsonl", "--dev-share", "0", "--no-hardware-metrics", "--no-greedy-test")
    killed_and_gone_on(halo, (*FULL[:6], *QUICK, *others), "out")
    assert halo.json("rough/summary.json")["problems"] == {"train": 6, "dev": 0, "test": 4}


@pytest.mark.nightly
@TRAINABLE
@pytest.mark.timeout(3600)
def test_killed_twice_with_a_real_model(halo: CommandLine) -> None:
    command = (
        "benchmark", "full", "--model", "smollm2-135m", "--prompts", "composed:12", "--cycles", "1",
        "--max-tokens", "96", "--samples", "2", "--keep", "best", "--batch-size", "2", "--micro-batch", "2",
        "--solved-above", "1", "--dev-share", "0", "--test-share", "0.34",
    )  # fmt: skip
    answer = halo(*command, "--output", "calm", timeout=WHOLE_RUN_S)
    assert answer.status == 0, answer.err
    killed_and_gone_on(halo, command, "calm")


@TRAINABLE
@pytest.mark.timeout(600)
@pytest.mark.parametrize("follows_advice", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_where_nothing_is_right_nothing_is_trained(shared: CommandLine, follows_advice: bool) -> None:
    """And what was drawn is there the next time, also for the command that the error advises."""
    shared.write("never.jsonl", *({**one, "expected_output": "never"} for one in NUMBERS[:8]))
    command = (*FULL[:6], "--train-prompts", "never.jsonl", *QUICK, "--dev-share", "0", "--output", "never")
    drawn: list[dict[str, bytes]] = []
    for _ in range(2):
        answer = shared(*command, timeout=LONG_S)
        assert answer.status == 3
        assert "no sample was kept" in answer.complaint
        found = contents(shared.directory / "never")
        assert len(shared.lines("never/cycle_1/samples.samples.jsonl")) == 8 * 8
        assert shared.json("never/cycle_1/selection.json")["kept"] == 0
        assert not any("final_model" in name for name in found)
        drawn.append({name: what for name, what in found.items() if "samples" in name or "baseline" in name})
    assert drawn[0] == drawn[1] != {}
    advised = answer.complaint.partition("resume the run (without --fresh) with ")[2].split()
    assert advised[:2] == ["--keep", "best"]
    if follows_advice:
        followed = shared(*command, *advised, timeout=600)
        assert followed.status == 0, followed.err
        assert contents(shared.directory / "never").items() >= drawn[0].items()


# Mistakes


@pytest.fixture
def ready(halo: CommandLine) -> CommandLine:
    """Problems, and a script that would answer them."""
    halo.write("train.jsonl", *NUMBERS[:8])
    halo.write("test.jsonl", *NUMBERS[8:])
    halo.write("samples.jsonl", {"problem_id": "nuts", "text": "1"})
    return halo


SCRIPTED = (*FULL[:2], "--model", "scripted:samples.jsonl", *FULL[4:])


def refused(halo: CommandLine, *words: str) -> Answer:
    """A mistake: one line, status 2, and nothing is left behind."""
    before = sorted(halo.directory.rglob("*"))
    answer = halo(*words)
    assert answer.status == 2, answer.err
    assert answer.complaint
    assert sorted(halo.directory.rglob("*")) == before
    return answer


@pytest.mark.parametrize(
    ("option", "value", "says"),
    [
        ("--prompts", "demoo", "demo"),
        ("--train-prompts", "nowhere.jsonl", "nowhere.jsonl"),
        ("--train-prompts", "test.jsonl", "has the wording or the concept of 'nuts'"),
        ("--cycles", "0", "--cycles 0"),
        ("--cycles", "-1", "--cycles -1"),
        ("--samples", "0", "--samples 0"),
        ("--train-samples", "0", "--train-samples 0"),
        ("--dev-share", "1", "--dev-share 1: give 0 or more, below 1"),
        ("--dev-share", "-0.1", "--dev-share -0.1"),
        ("--dev-share", "nan", "--dev-share nan"),
        ("--test-share", "1", "--test-share 1"),
        ("--per-problem", "0", "--per-problem 0"),
        ("--solved-above", "0", "--solved-above 0"),
        ("--solved-above", "1.1", "--solved-above 1.1"),
        ("--epochs", "0", "--epochs 0"),
        ("--epochs", "nan", "--epochs nan"),
        ("--batch-size", "0", "--batch-size 0"),
        ("--micro-batch", "0", "--micro-batch 0"),
        ("--rank", "0", "--rank 0"),
        ("--learning-rate", "0", "--learning-rate 0"),
        ("--learning-rate", "2", "--learning-rate 2"),
        ("--learning-rate", "nan", "--learning-rate nan"),
        ("--temperature", "-1", "--temperature -1"),
        ("--train-temperature", "11", "--train-temperature 11"),
        ("--keep", "some", "--keep"),
        ("--control", "none", "--control"),
        ("--limit", "0", "limit"),
        ("--train-prompts", "demo", "--train-prompts demo: these problems only test; train on demo-train"),
        ("--verifier", "gc", "verifier 'gc'"),
        ("--verifier", "gcc", "cannot judge python"),
        ("--top-p", "2", "--top-p 2"),
        ("--max-tokens", "0", "--max-tokens 0"),
        ("--time-limit", "-1", "--time-limit -1"),
        ("--memory-limit", "1", "--memory-limit 1"),
        ("--workers", "0", "--workers 0"),
        ("--engine-option", "slots", "--engine-option"),
        ("--compile-flags", "'", "--compile-flags"),
        ("--smaples", "3", "--smaples"),
    ],
)
def test_a_wrong_option(ready: CommandLine, option: str, value: str, says: str) -> None:
    words = list(SCRIPTED)
    if option in words:
        words[words.index(option) + 1] = value
    else:
        words += [option, value]
    assert says in refused(ready, *words).complaint


def test_shares_that_leave_nothing_to_train_on(ready: CommandLine) -> None:
    assert "leave nothing to train on" in refused(ready, *SCRIPTED[:6], "--dev-share", "0.8").complaint


def test_a_control_that_is_not_tested(ready: CommandLine) -> None:
    words = [*SCRIPTED[:6], "--test-share", "0", "--control", "sham"]
    assert "--test-share 0 tests nothing" in refused(ready, *words).complaint


def test_the_demo_is_not_learnt(ready: CommandLine) -> None:
    answer = refused(ready, "raft", "train", "--model", "smollm2-135m", "--prompts", "demo")
    assert "--prompts demo: these problems only test; train on demo-train" in answer.complaint


def test_one_set_of_one_concept_cannot_be_split(ready: CommandLine) -> None:
    ready.write("test.jsonl", *({**NUMBERS[0], "id": str(n), "prompt": f"apples = {n}"} for n in range(1, 9)))
    words = (*SCRIPTED[:6],)
    assert "8 problems of 1 concept cannot be split" in refused(ready, *words).complaint


def test_no_model_is_named(ready: CommandLine) -> None:
    assert "--model" in refused(ready, "benchmark", "full", "--prompts", "demo").complaint


@TRAINABLE
@pytest.mark.parametrize("model", ["scripted:samples.jsonl", "http://127.0.0.1:9/v1"])
def test_a_model_without_weights_cannot_be_trained(ready: CommandLine, model: str) -> None:
    words = [*SCRIPTED[:3], model, *SCRIPTED[4:]]
    answer = ready(*words)
    assert answer.status == 2, answer.err
    assert not (ready.directory / "results").exists()
    if model.startswith("scripted"):
        assert "has no weights here that could be trained" in answer.complaint


@pytest.mark.skipif(not missing_packages(), reason="everything that trains is installed")
def test_training_is_not_installed(ready: CommandLine) -> None:
    assert "pip install 'halo-forge[train]'" in refused(ready, *SCRIPTED).complaint


@TRAINABLE
def test_a_limit_is_the_tests_alone(calm: tuple[CommandLine, Answer]) -> None:
    """All of the other set is trained on."""
    halo, _ = calm
    assert len((halo.directory / "out" / "test.ids").read_text().splitlines()) == 3
    assert len((halo.directory / "out" / "train.ids").read_text().splitlines()) == 6
    assert halo.json("out/baseline.json")["total"] == 3


@TRAINABLE
@pytest.mark.nightly
def test_a_second_run_in_the_same_directory_and_ctrl_c(shared: CommandLine) -> None:
    """The second one is refused, whatever it asks for; the first stops with the status that is Ctrl-C's."""
    command = (*FULL, *QUICK, "--output", "stopped")
    with shared.start(*command) as process:
        work = shared.directory / "stopped" / "baseline.run.json"
        end = time.monotonic() + LONG_S
        while not work.exists():
            assert process.poll() is None, process.communicate()
            assert time.monotonic() < end
            time.sleep(0.02)
        for more in ((), ("--fresh",)):
            answer = shared(*command, *more)
            assert answer.status == 2
            assert "another process is writing" in answer.complaint
            assert process.poll() is None
        process.send_signal(signal.SIGINT)
        _, err = process.communicate(timeout=LONG_S)
    assert process.returncode == 130
    assert "Traceback" not in err
    aside = shared.directory / "stopped.old-1" / "plan.json"
    killed_when(shared, (*command, "--fresh"), lambda: aside.exists() and work.exists())  # nobody holds it any more


@TRAINABLE
def test_from_python_it_resumes_the_commands_run(
    calm: tuple[CommandLine, Answer], monkeypatch: pytest.MonkeyPatch
) -> None:
    halo, _ = calm
    monkeypatch.chdir(halo.directory)
    for name, value in (halo.warm_torch or {}).items():
        monkeypatch.setenv(name, value)
    settings = {
        name.removeprefix("--").replace("-", "_"): value for name, value in zip(CALM[6::2], CALM[7::2], strict=True)
    }
    trained = hf.full("model", "test.jsonl", **settings)
    assert trained.model == Path("out/cycle_1/final_model")
    assert trained.summary == halo.json("out/summary.json")
    assert trained.summary["resumed"] > 0
    assert (trained.baseline.path, trained.final.path) == ("out/baseline.json", "out/final.json")
    with pytest.raises(hf.UserError, match=r"top_k.*fresh=True"):
        hf.full("model", "test.jsonl", **settings, top_k=5)


@TRAINABLE
@pytest.mark.nightly
def test_only_chooses_the_problems_to_train_on(shared: CommandLine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(shared.directory)
    Path("keep.txt").write_text("\n".join(WORDS[2:8]))
    settings = {
        name.removeprefix("--").replace("-", "_"): value for name, value in zip(QUICK[::2], QUICK[1::2], strict=True)
    }
    trained = hf.train_raft("model", "train.jsonl", **settings | {"dev_share": 0}, only="keep.txt", top_k=11)
    assert (trained.model, trained.baseline) == (Path("models/raft/cycle_1/final_model"), None)
    assert set(shared.json("models/raft/plan.json")["train"]) == set(WORDS[2:8])
    assert shared.json("models/raft/cycle_1/samples.json")["run"]["sampling"]["top_k"] == 11


@TRAINABLE
def test_a_switch_that_the_model_lacks_is_refused_before_anything_is_written(shared: CommandLine) -> None:
    answer = shared("raft", "train", "-m", "model", "-p", "train.jsonl", "--thinking", "off", "-o", "refused")
    assert answer.complaint.startswith("error: --thinking")
    assert not (shared.directory / "refused").exists()


@TRAINABLE
@pytest.mark.nightly
def test_a_teacher_writes_the_first_cycle_and_the_student_the_second(shared: CommandLine) -> None:
    texts = ["= =", "5" * 5000, "1", "2", "3", "4"]  # one is wrong, and one does not fit into the student's context
    counts = {"n_tokens": 2, "prompt_tokens": 3}
    shared.write("big.jsonl", *({"problem_id": word, "text": text, **counts} for word in WORDS for text in texts))
    prices = ("--teacher-option", "price-in=1000", "--teacher-option", "price-out=2000")
    sizes = ("--cycles", "2", "--train-samples", "6", "--dev-share", "0", "--solved-above", "0.5", "--control", "sham")
    command = (*FULL, *QUICK, *sizes, *prices, "--output", "taught", "--teacher")
    assert "--teacher" in shared(*command, "scripted:misspelt.jsonl").complaint
    done = shared(*command, "scripted:big.jsonl", timeout=600)
    assert done.status == 0, done.err
    summary = shared.json("taught/summary.json")
    cost = {"name": "big", "prompt_tokens": 144, "completion_tokens": 96, "usd": pytest.approx(0.336)}
    assert {name: summary["teacher"][name] for name in cost} == cost
    assert "The teacher big wrote the samples of cycle 1. Their cost: 144 prompt tokens" in done.out
    first, second = summary["cycles"]
    assert (first["drawn"]["model"]["name"], second["drawn"]["model"]["name"]) == ("big", "cycle_1")
    assert first["selection"]["kept"] == 32  # although the teacher solves each problem more often than --solved-above
    assert {cycle for _, cycle, _ in summary["sham"]["selection"]["samples"]} == {1}
    assert summary["sham"]["selection"]["dropped"]["too long for the student"] == 8
    assert "teacher.model" in shared(*command, "scripted:./big.jsonl").complaint


@TRAINABLE
@pytest.mark.nightly
@pytest.mark.timeout(1800)
def test_cycles_that_kept_only_their_adapters_are_models_and_stages(shared: CommandLine) -> None:
    options = ("--cycles", "3", "--dev-share", "0", "--continue", "--keep-merged", "chosen", "--output", "lean")
    answer = shared(
        "raft", "train", "--model", "model", "--prompts", "train.jsonl", *QUICK, *options, timeout=WHOLE_RUN_S
    )
    assert answer.status == 0, answer.err
    assert [path.parts[-3] for path in (shared.directory / "lean").rglob("model.safetensors")] == ["cycle_3"]
    run = ("benchmark", "run", "--prompts", "test.jsonl", "--max-tokens", "8", "--engine", "transformers")
    for file, model in {
        "a": "lean/cycle_3",
        "b": "lean/cycle_2_final",
        "c": "lean/cycle_1/final_model",
        "d": "model",
    }.items():
        assert shared(*run, "--model", model, "--output", f"stages/{file}.json").status == 0
    rows = hf.compare(shared.directory / "stages").rows
    assert [row.result.name for row in rows] == ["model", "cycle_1", "cycle_2", "cycle_3"]


@pytest.mark.nightly
@TRAINABLE
def test_a_model_that_needs_generate_is_sampled_for_training(shared: CommandLine, model_directory: Path) -> None:
    from support.models.families import write_family

    write_family("Nemotron 3", model_directory, shared.directory / "mamba")
    answer = shared("raft", "train", "-m", "mamba", "-p", "train.jsonl", *QUICK, "-o", "sampled")
    assert "this model runs through transformers' generate()" in answer.err
    # Its weights are random, so no answer ends.
    assert (answer.status, "48 of 48 samples were cut at a limit" in answer.err) == (3, True)
