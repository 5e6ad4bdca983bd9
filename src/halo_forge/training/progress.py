"""Turns the progress of a training into events for its listener. Nothing is printed here."""

from __future__ import annotations

import time

from halo_forge.report.numbers import format_seconds
from halo_forge.training.job import TrainingStep
from halo_forge.types import JSONObject
from halo_forge.types.events import Done, Listener, Note, Phase, Waiting

_STEP_NOTES_S = 10.0  # between two notes about training steps
_SHOWN_LINES = 6  # the most lines that are shown of a kept sample


class TrainingProgress:
    """Is told about the phases and steps of a RAFT or SFT run, and sends events to a listener."""

    def __init__(self, listener: Listener) -> None:
        self._listener = listener
        self._started = self._last_note = time.monotonic()
        self._first_step: tuple[int, float] | None = None  # number and time; a resumed training starts after 1

    def phase(self, title: str) -> None:
        self._listener(Phase(title, time.monotonic() - self._started))
        self._first_step = None

    def stage(self, title: str) -> None:
        """A long stage of a training starts, such as merging. It lasts until the next one, or until `ended`."""
        self._listener(Waiting(title))

    def ended(self) -> None:
        self._listener(Done())

    def note(self, text: str) -> None:
        self._listener(Note(text))

    def step(self, step: TrainingStep, steps: int) -> None:
        """One of `steps` optimiser steps is done."""
        now = time.monotonic()
        if self._first_step is None:
            self._first_step = step.number, now
        first, first_at = self._first_step
        if now - self._last_note < _STEP_NOTES_S and step.number not in (first, steps):
            return
        self._last_note = now
        line = f"step {step.number}/{steps} · loss {step.loss:.3f} · gradient norm {step.grad_norm:.2f}"
        if step.number > first:
            seconds_per_step = (now - first_at) / (step.number - first)
            line += f" · about {format_seconds(seconds_per_step * (steps - step.number))} left"
        self._listener(Note(line))

    def kept(self, selection: JSONObject) -> None:
        """A cycle has selected its training samples. `selection` is the content of its ``selection.json``."""
        dropped = ", ".join(f"{count} {why}" for why, count in selection["dropped"].items() if count)
        later = f", {selection['repaired']} of them later tries" if "repaired" in selection else ""
        kept = f"kept {selection['kept']} samples of {selection['problems']} problems{later}"
        self._listener(Note(f"{kept}; left out: {dropped or 'none'}"))
        for note in selection.get("notes", ()):
            self._listener(Note(note))
        for text in selection["shown"]:
            lines = [f"  │ {line}" for line in text.strip().splitlines()[:_SHOWN_LINES]]
            self._listener(Note("\n".join([*lines, "  ╵"])))
