"""Real commands, ranks and replicas on the cards of ``support/simulated_gpu``."""

from __future__ import annotations

import json
import os
import shutil
import signal
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psutil
import pytest

from e2e.conftest import Answer, CommandLine
from e2e.fork_server import fork_server
from support.servers.loopback_hub import Trouble, hub_with

pytestmark = [pytest.mark.nightly, pytest.mark.engines("trl"), pytest.mark.timeout(1800)]

TESTS = Path(__file__).parents[2]
DIGITS = TESTS / "golden/earlier/d936599d"
SIMULATED = os.pathsep.join(filter(None, [str(TESTS / "support/simulated_gpu"), os.environ.get("PYTHONPATH")]))
SFT = "sft train -m model --data rows.jsonl --batch-size 5 --micro-batch 2 --epochs 4 --learning-rate 1e-3"
PUBLISHED = "Qwen/Qwen2.5-Coder-0.5B"  # here the folder of a tiny model that writes a few digits
FULL = f"benchmark full --model {PUBLISHED} --cycles 2 --max-tokens 8"  # once trained, it writes long answers
STEPS = 12  # an epoch has batches of 5, 5 and 1
RUN = "benchmark run -m model -p composed:12 --engine transformers --samples 4 --k 1 --max-tokens 8 --stop-after-code"


@dataclass(frozen=True)
class Machine:
    halo: CommandLine
    variables: Mapping[str, str]
    downloads: list[str]

    def __call__(self, command: str, cards: str = "0,1", status: int = 0, **variables: str) -> Answer:
        self.halo.write("cards.log")
        variables = {**self.variables, "CUDA_VISIBLE_DEVICES": cards, **variables}
        answer = CommandLine(self.halo.directory, variables)(*command.split(), timeout=1500)
        assert answer.status == status, answer.err
        return answer

    def events(self, kind: str) -> list[Any]:
        return [line for line in self.halo.lines("cards.log") if line["event"] == kind]

    def adapter_gap(self, *outputs: str) -> float:
        from safetensors.numpy import load_file

        first, second = (load_file(self.halo.directory / one / "adapter/adapter_model.safetensors") for one in outputs)
        return max(float(abs(first[name] - second[name]).max()) for name in first)

    def texts(self, run: str) -> list[tuple[str, int, str]]:
        return sorted((one["problem_id"], one["index"], one["text"]) for one in self.halo.lines(f"{run}.samples.jsonl"))

    def wait_until_cards_are_free(self) -> None:
        """A process that is left runs into the test's timeout."""
        for pid in {line["pid"] for line in self.halo.lines("cards.log")}:
            with suppress(psutil.NoSuchProcess):
                while psutil.Process(pid).status() != psutil.STATUS_ZOMBIE:
                    time.sleep(0.1)


def write_published(place: Path) -> None:
    from transformers import AutoModelForCausalLM

    shutil.copytree(DIGITS / "model", place)
    model = AutoModelForCausalLM.from_pretrained(DIGITS / "model", max_position_embeddings=8192)
    model.bfloat16().save_pretrained(place)


def large_model() -> dict[str, bytes]:
    """A hub's files, with the configuration of a model of 34 GB."""
    files = {f"org/large/{file.name}": file.read_bytes() for file in (DIGITS / "model").iterdir()}
    files["org/large/model.safetensors"] = b"damaged"  # so that a command that is not refused can't fill the memory
    sizes = {"hidden_size": 8192, "intermediate_size": 75_000, "num_hidden_layers": 8, "dtype": "bfloat16"}
    return files | {"org/large/config.json": json.dumps(json.loads(files["org/large/config.json"]) | sizes).encode()}


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    from support.models.thinkers import thinker

    halo = CommandLine(tmp_path_factory.mktemp("cards"))
    thinker(halo.directory / "model", mlp=512, layers=2)
    write_published(halo.directory / PUBLISHED)
    halo.write("rows.jsonl", *({"prompt": f"{n}?", "completion": f"x{n} " * (1 + n * n // 4)} for n in range(11)))
    with ExitStack() as stack:
        hub = Trouble()
        address = stack.enter_context(hub_with(large_model(), trouble=hub))
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("HF_ENDPOINT", address)
            patch.setenv("HF_HUB_CACHE", str(halo.directory / "hub"))
            patch.setenv("HF_HUB_OFFLINE", "0")
            patch.setenv("PYTHONPATH", SIMULATED)
            patch.setenv("OMP_NUM_THREADS", "1")
            variables = stack.enter_context(fork_server(trains=True))
        yield Machine(halo, variables | {"TMPDIR": str(tmp_path_factory.mktemp("tmp"))}, hub.sent)


@pytest.fixture(scope="module")
def alone(machine: Machine) -> int:
    """Train ``one`` in one process. Returns the bytes of its weights."""
    assert machine(f"{SFT} -o one", cards="4,5").err.count("leaves 1 of 2 GPUs idle") == 1
    assert {one["card"] for one in machine.events("training")} == {"4"}
    return int(machine.events("training")[-1]["weights"])


@pytest.mark.parametrize(("option", "cards"), [("--train-gpus 2", "0,1"), ("--gpus all", "7,0,3")])
def test_unlike_ranks_learn_what_one_process_does(machine: Machine, alone: int, option: str, cards: str) -> None:
    machine(f"{SFT} {option} -o on{cards}", cards)
    assert machine.adapter_gap("one", f"on{cards}") < 1e-4
    assert {one["dtype"] for one in machine.events("training")} == {"torch.float32"}

    exchanges = Counter(one["card"] for one in machine.events("exchange") if one["size"] > 1)
    assert exchanges == dict.fromkeys(cards.split(","), STEPS + 1)  # with the trial's
    first, second = (machine.halo.json(f"{name}/training.json") for name in ("one", f"on{cards}"))
    assert first["tokens"] == second["tokens"]
    assert [one["loss"] for one in first["steps"]] == pytest.approx([one["loss"] for one in second["steps"]], abs=1e-4)


def test_weights_that_do_not_fit_one_card_are_sharded(machine: Machine, alone: int) -> None:
    assert "sharded over 2 GPUs" in machine(f"{SFT} --gpus 2 -o sharded", SIMULATED_FAULT="small").err
    assert machine.adapter_gap("one", "sharded") < 1e-4
    assert max(one["weights"] for one in machine.events("training") if one["is_sharded"]) <= 0.65 * alone


def test_weights_in_4_bits_can_be_sharded(machine: Machine) -> None:
    machine(f"{SFT} --load-in-4bit -o packed", cards="1")
    machine(f"{SFT} --load-in-4bit --gpus 2 -o packed-sharded", SIMULATED_FAULT="small")
    assert machine.adapter_gap("packed", "packed-sharded") < 1e-4


def test_a_qlora_is_trained_and_measured_on_a_card_that_holds_only_4_bits(machine: Machine) -> None:
    from support.models.small_models import bytes_tokenizer, in_4_bits
    from support.models.thinkers import thinker

    folder = machine.halo.directory
    bytes_tokenizer(in_4_bits(thinker(folder / "nf4/wide", mlp=4096, layers=12)))
    megabytes = (folder / "nf4/wide/model.safetensors").stat().st_size / 1e6
    small = {"SIMULATED_FREE_MB": f"{0.9 * megabytes}", "HF_HUB_OFFLINE": "1"}

    training = "sft train -m nf4/packed --data rows.jsonl --epochs 1 --max-length 20 --rank 1 --load-in-4bit"
    machine(f"{training} -o qlora/checkpoint", "0", 0, **small)
    figures = json.loads((folder / "qlora/checkpoint/sft.json").read_text())["training"]
    assert (figures["kl_to_base"], figures["same_greedy"]) == (None, None)
    assert figures["weight_change"] > 0

    (folder / "qlora/checkpoint/adapter").rename(folder / "qlora/checkpoint-1")
    machine("benchmark checkpoints qlora -p composed:1 --samples 1 --max-tokens 2", "0", 0, **small)


def test_weights_that_do_not_load_get_advice(machine: Machine) -> None:
    assert "--load-in-4bit or --train-gpus 2" in machine(f"{SFT} -o full", status=2, SIMULATED_FREE_MB="0.1").complaint


@pytest.mark.parametrize("name", ["SIGINT", "SIGKILL"])
def test_a_signal_ends_all_ranks_and_one_process_resumes(machine: Machine, alone: int, name: str) -> None:
    machine.halo.write("cards.log")
    variables = {"PYTHONPATH": SIMULATED, "CUDA_VISIBLE_DEVICES": "0,1", "SIMULATED_FAULT": f"waits in {name}"}
    with machine.halo.start(*f"{SFT} --gpus 2 -o {name}".split(), env=variables) as command:
        while not machine.events("waiting"):
            assert command.poll() is None, command.communicate()
            time.sleep(0.2)
        command.send_signal(signal.Signals[name])
        command.communicate()
    machine.wait_until_cards_are_free()

    assert "resuming from the checkpoint of step 5" in machine(f"{SFT} -o {name}", cards="1").err
    assert machine.adapter_gap("one", name) < 1e-4


def test_a_rank_that_dies_ends_the_others(machine: Machine) -> None:
    machine(f"{SFT} --gpus 2 -o died", status=2, SIMULATED_FAULT="dies")
    machine.wait_until_cards_are_free()


def test_a_hung_rank_ends_with_the_others(machine: Machine) -> None:
    variables = {"PYTHONPATH": SIMULATED, "SIMULATED_FAULT": "hangs", "HALO_FORGE_HANG_TIMEOUT": "10"}
    assert "used no CPU" in machine(f"{SFT} --gpus 2 -o hung", "0,1", 2, **variables).complaint
    machine.wait_until_cards_are_free()


def test_replicas_give_the_samples_of_one_engine_even_if_one_dies(machine: Machine) -> None:
    assert machine(f"{RUN} -o single.json").err.count("leaves 1 of 2 GPUs idle") == 1
    machine(f"{RUN} --limit 2 -o two.json")
    assert "2 replicas" in machine(f"{RUN} --gpus all -o two.json", cards="5,3").err
    assert sorted(one["card"] for one in machine.events("load")) == ["3", "5"]
    machine.wait_until_cards_are_free()

    assert "the other replicas continue" in machine(f"{RUN} --gpus 2 -o lost.json", SIMULATED_FAULT="dies").err
    assert machine.texts("single") == machine.texts("two") == machine.texts("lost")


def test_replicas_play_episodes(machine: Machine) -> None:
    agent = "--agent-format text --max-steps 2 --max-tokens 4 --concurrency 3"
    machine(f"benchmark run -m model -p composed:4 --engine transformers {agent} --gpus 2 -o agent.json")
    assert len(machine.texts("agent")) == 4


@pytest.mark.extended
@pytest.mark.parametrize("command", [RUN, SFT])
def test_more_cards_than_there_are_is_a_mistake(machine: Machine, command: str) -> None:
    assert "--gpus 3: torch finds 2 GPUs" in machine(f"{command} --gpus 3", status=2).complaint


def test_the_published_command_finishes_and_loads_each_model_once(machine: Machine) -> None:
    assert "plan: main memory: about" in machine(f"{FULL} -o demo", cards="1").err
    assert machine.halo.json("demo/cycle_2/training.json")["device"] == "cuda"
    assert machine.halo.json("demo/final.json")["run"]["model"]["engine_version"].endswith("cuda float32")

    loads = Counter(one["path"] for one in machine.events("load") if not one["by_trainer"])
    assert max(count for path, count in loads.items() if "cycle_1" not in path) == 1  # that one may be tested later


def test_a_mix_up_of_devices_fails_the_published_command(machine: Machine) -> None:
    answer = machine(f"{FULL} -o mixed", cards="1", status=2, SIMULATED_FAULT="mixes devices")
    assert "Expected all tensors to be on the same device" in answer.err


def test_a_failed_trial_shows_nccls_cause_and_keeps_its_log(machine: Machine) -> None:
    message = machine(f"{SFT} --gpus 2 -o apart", status=2, SIMULATED_FAULT="no exchange").complaint
    assert "No space left" in message
    assert "Traceback" in Path(message.split()[-1].removesuffix(")")).read_text()


@pytest.mark.parametrize(
    ("command", "advice"),
    [
        ("benchmark run -p composed:2", "--gpus all"),
        ("benchmark full -p composed:20", "--gpus all"),
        ("sft train --data rows.jsonl", "with --load-in-4bit"),
    ],
)
def test_a_model_that_cannot_fit_is_refused_before_its_download(machine: Machine, command: str, advice: str) -> None:
    machine.downloads.clear()
    assert advice in machine(f"{command} -m org/large", cards="1,2", status=2).complaint
    assert "config.json" in machine.downloads
    assert "model.safetensors" not in machine.downloads


def test_a_run_keeps_its_data_type_on_another_card(machine: Machine) -> None:
    for card, limit in (("0", 1), ("1", 2)):
        machine(f"{RUN} -m {PUBLISHED} --limit {limit} -o moved.json", cards=card)
        assert {one["dtype"] for one in machine.events("pass")} == {"torch.bfloat16"}


@pytest.mark.parametrize("gpus", [1, 2])
def test_a_training_loads_each_model_once_on_each_card(machine: Machine, gpus: int) -> None:
    shutil.copytree(DIGITS / "model", machine.halo.directory / "digits", dirs_exist_ok=True)
    shared = f"-m digits -p {DIGITS / 'numbers.jsonl'} --engine transformers --max-tokens 8"
    full = f"benchmark full {shared} --cycles 1 --dev-share 0.15 --per-problem 1 --solved-above 1 -o full{gpus}"
    assert "few examples, so --batch-size is 1" in machine(f"{full} --gpus {gpus}").err
    loads = Counter((one["path"], one["card"]) for one in machine.events("load") if not one["by_trainer"])
    assert list(loads.values()) == [1, 1] * gpus  # for seven phases

    machine(f"benchmark run {shared} --only full{gpus}/test.ids --greedy -o greedy.json")
    assert machine.texts(f"full{gpus}/greedy/baseline") == machine.texts("greedy")
    machine(f"{full} --gpus {3 - gpus}")
    assert not machine.events("load")


def test_the_doctor_tries_every_card(machine: Machine) -> None:
    report = " ".join(machine("doctor --gpu", PYTHONPATH=SIMULATED).out.split())
    assert "GPU 1 ok" in report
    assert "with 2 ranks" in report
