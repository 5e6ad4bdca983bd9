"""Turns the progress of a training into events for its listener. Nothing is printed here."""

from __future__ import annotations

import time

from halo_forge.errors import pluralise
from halo_forge.report.numbers import format_seconds
from halo_forge.training.job import TrainingStep
from halo_forge.types import JSONObject
from halo_forge.types.events import Listener, Note, Phase

_STEP_NOTE_INTERVAL_S = 10.0  # the minimum time between two notes about training steps
_SHOWN_LINES = 6  # the most lines to show of each kept sample


class TrainingProgress:
    """Converts the phases and steps of a RAFT or SFT run into events for a listener."""

    def __init__(self, listener: Listener) -> None:
        self.listener = listener
        self._started = self._last_note = time.monotonic()
        self._first_step: tuple[int, float] | None = None  # its number (above 1 on resuming) and its time

    def phase(self, title: str) -> None:
        self.listener(Phase(title, time.monotonic() - self._started))

    def step(self, step: TrainingStep, steps: int) -> None:
        now = time.monotonic()
        first_number, first_time = self._first_step or (step.number, now)
        self._first_step = None if step.number == steps else (first_number, first_time)  # another training may follow
        if now - self._last_note < _STEP_NOTE_INTERVAL_S and step.number not in (first_number, steps):
            return
        self._last_note = now
        line = f"step {step.number}/{steps} · loss {step.loss:.3f} · gradient norm {step.grad_norm:.2f}"
        if first_number < step.number < steps:
            seconds_per_step = (now - first_time) / (step.number - first_number)
            line += f" · about {format_seconds(seconds_per_step * (steps - step.number))} left"
        self.listener(Note(line))

    def kept(self, selection: JSONObject) -> None:
        """Report a cycle's training samples. `selection` is the content of its ``selection.json``."""
        dropped = ", ".join(f"{count} {why}" for why, count in selection["dropped"].items() if count)
        later_tries_note = f", {selection['repaired']} of them from later tries" if "repaired" in selection else ""
        kept = f"{pluralise(selection['kept'], 'sample')} of {pluralise(selection['problems'], 'problem')}"
        self.listener(Note(f"kept {kept}{later_tries_note}; left out: {dropped or 'none'}"))
        for note in selection.get("notes", ()):
            self.listener(Note(note))
        for text in selection["shown"]:
            lines = [f"  │ {line}" for line in text.strip().splitlines()[:_SHOWN_LINES]]
            self.listener(Note("\n".join([*lines, "  ╵"])))
