"""Keeps released names importable after they have moved. New code never imports them.

A module that moved as a whole is in `MODULES`, and a single name that moved is in `NAMES`. A module whose names went to
several places is a file in this folder, and `MODULES` points to it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

_PREFIX = "halo_forge."

MODULES = {
    "benchmark": "former.benchmark",
    "cache": "_util.cache",
    "compare": "former.compare",
    "download": "_util.download",
    "hub": "_util.hub_errors",
    "hub_errors": "_util.hub_errors",
    "judging_client": "judge.client",
    "models.llamacpp.sampler": "former.samplers",
    "models.openai.sampler": "former.samplers",
    "models.openvino.sampler": "former.samplers",
    "models.transformers.sampler": "former.samplers",
    "models.vllm.sampler": "former.samplers",
    "optional_metrics": "metrics",
    "problems.files": "_util.files",
    "problems.records": "_util.records",
    "problems.spreadsheets": "_util.spreadsheets",
    "problems.tables": "_util.tables",
    "raft.record": "results.raft_run",
    "recent": "_util.lru",
    "report.raft_run": "results.raft_run",
    "runs.check": "experiments.check",
    "runs.contenders": "experiments.contenders",
    "runs.decide": "experiments.decide",
    "runs.decide_settings": "experiments.decide_settings",
    "runs.events": "events",
    "runs.suite": "experiments.suite",
    "runs.suite_file": "experiments.suite_file",
    "summary": "former.summary",
    "verifiers.describe": "verifiers.python.describe",
    "verifiers.interpreter": "verifiers.python.interpreter",
    "verifiers.python_batches": "verifiers.python.batches",
    "verifiers.python_reports": "verifiers.python.reports",
    "verifiers.python_suites": "verifiers.python.suites",
    "verifiers.shipped": "verifiers.python.shipped",
}
"""The released name of a module -> its current name."""

NAMES = {
    "_util.lru.Recent": "_util.lru.LruCache",
    "models.base.AgentSettings": "solvers.base.AgentSettings",
    "models.base.AgentSupport": "models.base.Capabilities",
    "models.base.agent_support": "models.base.capabilities",
    "models.llamacpp.LlamaCppSampler": "former.samplers.LlamaCppSampler",
    "models.messages.BASH": "solvers.conversation.BASH",
    "models.messages.conversation": "solvers.conversation.conversation",
    "models.prompting.answer_start": "solvers.prompts.answer_start",
    "models.prompting.chat_messages": "solvers.prompts.chat_messages",
    "models.prompting.completion_text": "solvers.prompts.completion_text",
    "models.prompting.longest_answer": "solvers.prompts.longest_answer",
    "models.prompting.longest_prompt": "solvers.prompts.longest_prompt",
    "models.prompting.stop_sequences": "solvers.prompts.stop_sequences",
    "models.prompting.sample_form": "models.base.sample_form",
    "models.registry.open_sampler": "solvers.single.open_sampler",
    "raft.enums.Dropped": "results.raft_run.Dropped",
    "verifiers.python.PythonVerifier": "verifiers.python.verifier.PythonVerifier",
}
"""A released name -> its current name. Its former module needs ``__getattr__ = former.moved_names(__name__)``."""

ATTRIBUTES = {"capabilities": "agent_support"}
"""An optional attribute of a plug-in's object -> its released name."""


def renamed_attribute(owner: object, name: str) -> Any:
    """An attribute in `ATTRIBUTES`, under its released name or its current one; ``None`` if `owner` has neither."""
    return getattr(owner, ATTRIBUTES[name], None) or getattr(owner, name, None)


def moved_names(module: str) -> Callable[[str], object]:
    """A module-level ``__getattr__`` that keeps names importable from `module` after they have moved (see `NAMES`)."""

    def find(name: str) -> object:
        current = NAMES.get(f"{module.removeprefix(_PREFIX)}.{name}")
        if current is None:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        current_module, _, current_name = current.rpartition(".")
        return getattr(import_module(_PREFIX + current_module), current_name)

    return find


def moved_module(name: str) -> ModuleSpec | None:
    """The import spec that makes a moved module importable by its old `name`; ``None`` if that is not in `MODULES`."""
    if name.removeprefix(_PREFIX) not in MODULES:
        return None
    return ModuleSpec(name, _Alias())  # type: ignore[arg-type]  # importlib.abc.Loader is slow to import


class _Alias:
    """A loader that puts the current module under the released name."""

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create an empty module, which `exec_module` replaces."""

    def exec_module(self, module: ModuleType) -> None:
        current = MODULES[module.__name__.removeprefix(_PREFIX)]
        sys.modules[module.__name__] = import_module(_PREFIX + current)
