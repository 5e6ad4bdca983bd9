"""Makes errors and events offer only those remedies that the running command has."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from halo_forge.advice import Wording

CURRENT_WORDING = ContextVar[Wording | None]("wording", default=None)


@contextmanager
def as_current_command(wording: Wording) -> Iterator[None]:
    """Word the errors of the block, and the events that it passes through `halo_forge.cli.work_output.for_command`."""
    token = CURRENT_WORDING.set(wording)
    try:
        with wording.errors():
            yield
    finally:
        CURRENT_WORDING.reset(token)
