"""After any edits, swaps of weights and stops, a command gives what an empty folder gives, and repeats no request."""

from __future__ import annotations

import contextlib
import random
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from halo_forge import load_result
from halo_forge.errors import Cancelled, StoreError
from halo_forge.experiments.suite import run_suite
from halo_forge.experiments.suite_file import read_suite
from halo_forge.results.schema import Result
from halo_forge.runs.execute import execute
from halo_forge.runs.updating import update_spec
from halo_forge.store import RunFiles, read_samples_file
from halo_forge.store.reopening import stored_samples
from halo_forge.store.tries import read_tries
from halo_forge.types.events import ignore
from support.runs.running import problem, spec, write_lines
from support.runs.tuned_model import TunedModel

pytestmark = [pytest.mark.usefixtures("calls"), pytest.mark.extended]

OUTPUT = Path("out/p/coder.json")
NAMES = "abc"


class History:
    """A seeded series of changes and commands. All commands work on the run at `OUTPUT`."""

    def __init__(self, seed: int, server: TunedModel) -> None:
        self.log: list[str] = []
        self._random, self._server = random.Random(seed), server
        self._wordings, self._expected = dict.fromkeys(NAMES, 0), dict.fromkeys(NAMES, 0)
        self._settings: dict[str, Any] = {"samples": 1, "time_limit": 3}
        self._settings |= {"tries": 3, "feedback": "full"} if seed % 2 else {}
        self._stored_weights = 0
        self._generated_at: dict[tuple[str, int], float | None] = {}  # by the text and the index of an answer

    def play(self, steps: int) -> None:
        changes = [self._reword, self._reword, self._retest, self._retest, self._swap, self._change_settings]
        commands = [self._run, self._run, self._stop, self._update, self._suite]
        self._write_problems()
        self._run()

        for _ in range(steps):
            for change in self._random.choices(changes, k=self._random.randint(1, 2)):
                change()
            self._write_problems()
            self._random.choice(commands)()
        self._suite()

    def _reword(self) -> None:
        self._wordings[name := self._random.choice(NAMES)] ^= 1
        self.log.append(f"reword {name}")

    def _retest(self) -> None:
        name = self._random.choice(NAMES)
        self._expected[name] = (self._expected[name] + self._random.randint(1, 2)) % 3  # no answer prints 2
        self.log.append(f"expect {self._expected[name]} of {name}")

    def _swap(self) -> None:
        self._server.weights ^= 1
        self.log.append("swap")

    def _change_settings(self) -> None:
        name, both = self._random.choice([("samples", 1 + 2), ("time_limit", 3 + 4)])
        self._settings[name] = both - self._settings[name]
        self.log.append(f"{name} {self._settings[name]}")

    def _run(self, cancel: threading.Event | None = None) -> None:
        self.log.append("run")
        try:
            result = self._execute(cancel or threading.Event())
        except StoreError as refusal:
            self._check_refusal(str(refusal), may_be_for_weights=True)
        else:
            self._check(result)

    def _stop(self) -> None:
        cancel, answers = threading.Event(), len(self._server.answered) + self._random.randint(1, 3)
        self._server.on_answer = lambda: cancel.set() if len(self._server.answered) >= answers else None
        self.log.append("stop the next")
        with contextlib.suppress(Cancelled):
            self._run(cancel)
        self._server.on_answer = lambda: None
        self._check_nothing_was_repeated()

    def _update(self) -> None:
        self.log.append("update")
        if RunFiles.of(OUTPUT).pending.exists():  # a stopped run has no result to update
            return
        answers, stored = len(self._server.answered), load_result(OUTPUT)
        with contextlib.suppress(StoreError), update_spec(stored, {"workers": 1}) as update:
            result = execute(update, ignore, threading.Event())
            assert len(self._server.answered) == answers, self.log

            settings = self._settings | {"samples": stored.run_record.samples, "time_limit": update.time_limit}
            if not result.total_missing:
                assert _figures(result) == self._fresh_figures(settings, self._stored_weights), self.log

    def _suite(self) -> None:
        self.log.append("suite")
        shared = {"workers": 1, "concurrency": 1, "hardware_metrics": False, "output": "out", **self._settings}
        suite = read_suite({"models": {"coder": self._server.url}, "benchmarks": ["p.jsonl"], **shared})
        try:
            measured = run_suite(suite, ignore, threading.Event())
        except StoreError as refusal:
            self._check_refusal(str(refusal), may_be_for_weights=False)
            return

        if self._stored_weights != self._server.weights:  # the earlier run is in another folder now
            self._stored_weights, self._generated_at = self._server.weights, {}
        self._check(measured.results["coder", "p"])

    def _execute(self, cancel: threading.Event, **settings: Any) -> Result:
        asked = spec(model=self._server.url, output=OUTPUT, concurrency=1, **(settings or self._settings))
        return execute(asked, ignore, cancel)

    def _check_refusal(self, message: str, *, may_be_for_weights: bool) -> None:
        has_most_reworded = "prompt or sampling of 2 " in message or "prompt or sampling of 3 " in message
        has_other_weights = self._stored_weights != self._server.weights and "other weights" in message
        assert has_most_reworded or (may_be_for_weights and has_other_weights), (message, self.log)

    def _check(self, result: Result) -> None:
        assert _figures(result) == self._fresh_figures(self._settings, self._server.weights), self.log
        self._check_nothing_was_repeated()

    def _check_nothing_was_repeated(self) -> None:
        """A text shows its request. So an answer that was stored once must keep the time at which it was generated."""
        files = RunFiles.of(OUTPUT)
        for one in (files, *files.of_all_tries()):
            for stored in stored_samples(one, lambda sample: True):
                first = self._generated_at.setdefault(
                    (stored.sample.text, stored.sample.index), stored.times.generated_at
                )
                assert stored.times.generated_at == first, self.log

    def _fresh_figures(self, settings: dict[str, Any], weights: int) -> object:
        served, self._server.weights = self._server.weights, weights
        with tempfile.TemporaryDirectory() as empty, contextlib.chdir(empty):
            self._write_problems()
            figures = _figures(self._execute(threading.Event(), **settings))
        self._server.weights = served
        return figures

    def _write_problems(self) -> None:
        prompts = {name: f"Print a digit for {name}{'.!'[self._wordings[name]]}" for name in NAMES}
        cases = {name: [{"expected_output": str(self._expected[name])}] for name in NAMES}
        write_lines("p.jsonl", (problem(name, prompt=prompts[name], cases=cases[name]) for name in NAMES))


def _figures(result: Result) -> object:
    """The rates of a result, and each try that it counts."""
    files = RunFiles.of(Path(result.path))
    first_tries = result.scope(NAMES).of(read_samples_file(files.samples))
    tries = read_tries(files, result.feedback, result.max_tries, first_tries)
    counted = sorted((number, one.sample.key, one.sample.text, one.verdict.outcome) for number, one in tries)
    return result.pass_at_k, result.pass_after_tries, counted


@pytest.fixture
def server() -> Iterator[TunedModel]:
    with contextlib.closing(TunedModel()) as started:
        yield started


@pytest.mark.nightly(after=2)
@pytest.mark.parametrize("seed", range(60))
def test_a_repeated_command_equals_a_fresh_one_and_asks_only_for_what_is_missing(seed: int, server: TunedModel) -> None:
    History(seed, server).play(steps=6)
