"""The folder in which `support.running` works."""

from __future__ import annotations

from pathlib import Path

import pytest

from support.machine import require_sandbox
from support.running import RIGHT, WRONG, write_answers, write_problems


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Work in a folder with the problems a and b, and a model that solves a always and b every other time."""
    require_sandbox()
    monkeypatch.chdir(tmp_path)
    write_problems("ab")
    write_answers(a=[RIGHT], b=[RIGHT, WRONG])
