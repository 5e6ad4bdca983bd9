"""Works on the problems of a set in parallel, for the commands that keep a journal of finished problems."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor, as_completed

from halo_forge._util.processes.threads import periodically
from halo_forge.errors import stop_if_cancelled
from halo_forge.types import Problem
from halo_forge.types.events import REDRAW_S


def for_each_problem[Found](
    problems: Iterable[Problem],
    work: Callable[[Problem], Found],
    *,
    keep: Callable[[Found], None],
    show_progress: Callable[[], None],
    workers: int,
    cancel: threading.Event,
) -> None:
    """Run `work` on each problem, and `keep` its result in this thread. Raises `Cancelled` if `cancel` is set."""
    show_progress()  # from the main thread, so that the view redirects other output
    with periodically(REDRAW_S, show_progress):
        pool = ThreadPoolExecutor(workers)
        try:
            for future in as_completed([pool.submit(work, problem) for problem in problems]):
                found = future.result()
                stop_if_cancelled(cancel)  # before `keep`, because the stop may have spoiled this result
                keep(found)
        finally:
            pool.shutdown(cancel_futures=True)
