"""Lets experiments do their runs and checks in this process."""

from __future__ import annotations

import threading
from pkgutil import resolve_name
from typing import Any

import pytest

from halo_forge.experiments import check
from halo_forge.runs import child
from halo_forge.types.events import Listener
from support.runs.run_folder import folder, shared_self_tests

__all__ = ["folder", "shared_self_tests"]


@pytest.fixture
def calls(folder: None, monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """The `RunSpec` or `CheckRequest` of each call that would have gone to a child process."""
    arguments = []

    def call_here(task: str, argument: Any, listener: Listener, cancel: threading.Event, function: Any = None) -> Any:
        assert callable(listener)
        if function is not None:
            argument = argument.model_copy(update={"model": function})
        arguments.append(argument)
        return resolve_name(task)(argument, listener, cancel)

    monkeypatch.setattr(child, "call_in_child", call_here)
    monkeypatch.setattr(check, "call_in_child", call_here)
    return arguments
