"""No history of commands lets stored work stand in for other inputs. See `support.runs.state_machine`."""

from __future__ import annotations

import datetime

import pytest

from support.runs.state_machine import History, Model
from support.servers.serving import serving

pytestmark = [pytest.mark.usefixtures("calls"), pytest.mark.nightly]


def play(seed: int, steps: int = 6) -> list[str]:
    model = Model()
    with serving(model, models=("a", "b")) as server:
        history = History(seed, server.url, model)
        history.play(steps)
    return history.log


@pytest.mark.parametrize("seed", range(4))
def test_each_command_is_refused_or_gives_what_an_empty_folder_gives(seed: int) -> None:
    assert play(seed)


@pytest.mark.parametrize("number", range(100))
def test_the_histories_of_todays_seeds_hold_too(number: int) -> None:
    assert play(seed=datetime.date.today().toordinal() * 100 + number)


@pytest.mark.parametrize(
    ("digest", "seed"), [("from_model.model_request.prompt_digest", 1), ("resuming.identity.verdict_digest", 54)]
)
def test_a_history_notices_a_missing_digest(digest: str, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(f"halo_forge.runs.{digest}", lambda *_, **__: "")
    with pytest.raises(AssertionError, match="an empty folder gives another result"):
        play(seed)
