"""Fixtures around the real sandboxes. A machine that has none skips what needs it, and says why."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest

from halo_forge.sandbox.base import Sandbox
from halo_forge.sandbox.registry import open_sandbox
from support.judge.judging import Judges
from support.system.machine import require_sandbox


@pytest.fixture(scope="session")
def sandbox() -> Iterator[Sandbox]:
    """The strict sandbox, as a run opens it."""
    require_sandbox()
    opened = open_sandbox()
    with contextlib.closing(opened):
        yield opened


@pytest.fixture(scope="session")
def judges(sandbox: Sandbox) -> Judges:
    """The verifiers that judge in the strict sandbox."""
    return Judges(sandbox)
