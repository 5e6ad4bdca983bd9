"""Which cards a process gets, and how replicas stop and fail. tests/e2e/training/test_gpus.py has real models."""

from __future__ import annotations

import threading
from contextlib import closing, nullcontext
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import EngineError, EngineUnfit, UserError
from halo_forge.models.hardware.cards import card_variables, check_launcher
from halo_forge.models.messages import Prompt, Request
from support.models.delayed_engine import delayed_replicas, install

NEVER = threading.Event()


@pytest.fixture(autouse=True)
def plug_in(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", install(tmp_path))


def test_groups_of_cards_share_a_queue_and_forget_cancelled_work(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "7,6,GPU-3f,2")
    cancel = threading.Event()
    with closing(delayed_replicas(2, cards_each=2)) as engine:
        cards = set()
        for reply in engine.reply([Request(Prompt("first", ()), count=1000)], cancel):
            cards.add(reply.text)
            if len(cards) == 2:
                cancel.set()
        assert cards == {"7,6", "GPU-3f,2"}
        assert [reply.key for reply in engine.reply([Request(Prompt("second", ()))], NEVER)] == [("second", 0)]


@pytest.mark.extended
@pytest.mark.parametrize(("cards", "error"), [("full,full", EngineUnfit), ("full,broken", EngineError)])
def test_a_run_fails_with_its_last_replica(monkeypatch: pytest.MonkeyPatch, cards: str, error: type[Exception]) -> None:
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", cards)
    with closing(delayed_replicas(2)) as engine, pytest.raises(error):
        list(engine.reply([Request(Prompt("p", ()))], NEVER))


@pytest.mark.extended
def test_each_conversation_gets_a_slot_of_its_own_on_unlike_replicas(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "small,full,large")
    with closing(delayed_replicas(3)) as engine:
        replies = engine.reply([Request(Prompt(str(lane), (), lane=lane)) for lane in range(6)], NEVER)
        slots = {f"{card} slot {slot}" for card, count in (("small", 2), ("large", 4)) for slot in range(count)}
        assert {reply.text for reply in replies} == slots
        assert (engine.capabilities.lanes, engine.capabilities.replicas) == (6, 2)


def test_rocms_variable_chooses_the_cards_too() -> None:
    assert set(card_variables({"HIP_VISIBLE_DEVICES": "3,5"}, range(1, 2)).values()) == {"5"}
    assert card_variables({}, range(2, 4)) == {"CUDA_VISIBLE_DEVICES": "2,3"}


@pytest.mark.parametrize("variable", ["TORCHELASTIC_RUN_ID", "SLURM_STEP_NUM_TASKS"])
def test_under_a_launcher_only_a_training_by_torchrun_is_refused(
    monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    for of_a_whole_job in ("SLURM_NTASKS", "WORLD_SIZE"):
        monkeypatch.setenv(of_a_whole_job, "2")
    notes: list[Any] = []
    check_launcher(None, notes.append, trains=True)

    monkeypatch.setenv(variable, "2")
    check_launcher(1, notes.append, trains=True)
    assert notes == []
    check_launcher(None, notes.append, trains=False)
    assert "run it once with --gpus all" in notes[0].text
    with pytest.raises(UserError, match="--gpus all") if variable == "TORCHELASTIC_RUN_ID" else nullcontext():
        check_launcher(2, notes.append, trains=True)
