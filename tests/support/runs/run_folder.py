"""The folder in which `support.runs.running` works."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable, Hashable
from importlib.metadata import entry_points
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.sandbox import registry
from halo_forge.sandbox.base import Sandbox
from halo_forge.verifiers.compiled import CompiledVerifier
from support.runs.running import RIGHT, WRONG, write_answers, write_problems
from support.system.machine import require_sandbox

_cached_entry_points = functools.cache(entry_points)  # the search for plug-ins would take half the time of a run


_passed_self_tests: set[Hashable] = set()


def _pass_once(self_test: Callable[[], object], *settings: Hashable) -> None:
    key = (*settings, os.environ.get("PATH"), os.environ.get("HALO_FORGE_BWRAP"))
    if key not in _passed_self_tests:
        self_test()
        _passed_self_tests.add(key)


@pytest.fixture
def shared_self_tests(monkeypatch: pytest.MonkeyPatch) -> None:
    """Test each sandbox and toolchain once in this process. Their self-tests would take half the time of a run."""
    test_sandbox, test_toolchain = registry._smoke_tested, CompiledVerifier._require_working

    def sandbox_once(sandbox: Sandbox) -> Sandbox:
        _pass_once(lambda: test_sandbox(sandbox), type(sandbox))
        return sandbox

    def toolchain_once(verifier: CompiledVerifier, spec: Any) -> None:
        context = verifier.context
        _pass_once(lambda: test_toolchain(verifier, spec), spec.compiler, context.compile_flags, context.limits)

    monkeypatch.setattr(registry, "_smoke_tested", sandbox_once)
    monkeypatch.setattr(CompiledVerifier, "_require_working", toolchain_once)


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, shared_self_tests: None) -> None:
    """Work in a folder with the problems a and b, and a model that solves a always and b every other time."""
    require_sandbox()
    monkeypatch.setattr("halo_forge.problems.registry.metadata", SimpleNamespace(entry_points=_cached_entry_points))
    monkeypatch.chdir(tmp_path)
    write_problems("ab")
    write_answers(a=[RIGHT], b=[RIGHT, WRONG])


@pytest.fixture
def same_function(monkeypatch: pytest.MonkeyPatch) -> None:
    """Resume a finished run of a function, as that of any other model. A function makes a test's model short."""
    monkeypatch.setattr("halo_forge.runs.from_model.model_request._asks_function_again", lambda spec: False)
