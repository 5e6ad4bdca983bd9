"""The folder in which `support.running` works."""

from __future__ import annotations

import functools
from importlib.metadata import entry_points
from pathlib import Path
from types import SimpleNamespace

import pytest

from support.machine import require_sandbox
from support.running import RIGHT, WRONG, write_answers, write_problems

_cached_entry_points = functools.cache(entry_points)  # the search for plug-ins would take half the time of a run


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Work in a folder with the problems a and b, and a model that solves a always and b every other time."""
    require_sandbox()
    monkeypatch.setattr("halo_forge.problems.registry.metadata", SimpleNamespace(entry_points=_cached_entry_points))
    monkeypatch.chdir(tmp_path)
    write_problems("ab")
    write_answers(a=[RIGHT], b=[RIGHT, WRONG])
