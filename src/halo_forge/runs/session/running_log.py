"""Stores the running answers while a model writes them, so that a viewer sees them and a stop keeps them."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from halo_forge._util.processes.threads import periodically
from halo_forge.errors import StoreError
from halo_forge.runs.session.counts import Counts
from halo_forge.store import RunStore, Times
from halo_forge.store.files import store_errors
from halo_forge.store.running import Pace, RunningLog
from halo_forge.types.running import RunningAnswers

_STORE_EVERY_S = 2.0  # what a kill loses, and how far a viewer is behind


@contextmanager
def storing(running: RunningAnswers, store: RunStore, counts: Counts) -> Iterator[None]:
    """Write `running` to the run's files until the context ends, and give it the answers that are kept there."""
    with store_errors(store.files.running):
        log = RunningLog(store.files.running, store.has_answer)
    running.stopped, started = log.stopped, time.time()

    def write() -> None:
        times = Times(generation_started_at=started, generated_at=time.time(), generation_session=store.session)
        with suppress(StoreError):  # the next sample that is stored reports a full disk
            log.add(running.changes(), Pace(times, counts.tokens_per_second, counts.seconds_left, counts.outage_s()))

    try:
        with periodically(_STORE_EVERY_S, write):
            yield
    finally:
        write()
        with suppress(StoreError):
            log.close()
