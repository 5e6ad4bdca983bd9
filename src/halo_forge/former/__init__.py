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
    "dependencies.swe_bench": "tasks.swe_bench",
    "dependencies.swe_bench.build": "tasks.swe_bench.build",
    "dependencies.swe_bench.cache": "tasks.swe_bench.cache",
    "dependencies.swe_bench.clones": "tasks.swe_bench.clones",
    "dependencies.swe_bench.environments": "tasks.swe_bench.environments",
    "dependencies.swe_bench.recipes": "tasks.swe_bench.recipes",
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
    "precision": "runs.precision",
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
    "runs.instances": "tasks.swe_bench.set_up",
    "runs.suite": "experiments.suite",
    "runs.suite_file": "experiments.suite_file",
    "summary": "former.summary",
    "verifiers.describe": "verifiers.python.describe",
    "verifiers.extract": "answers.extract",
    "verifiers.extract.blocks": "answers.extract.blocks",
    "verifiers.extract.choice": "answers.extract.choice",
    "verifiers.extract.code": "answers.extract.code",
    "verifiers.extract.literals": "answers.extract.literals",
    "verifiers.extract.syntax": "answers.extract.syntax",
    "verifiers.extract.turn": "answers.extract.turn",
    "verifiers.interpreter": "verifiers.python.interpreter",
    "verifiers.opening": "tasks.opening",
    "verifiers.project": "tasks.project",
    "verifiers.project.answers": "answers.edits.finding",
    "verifiers.project.changes": "answers.edits.changes",
    "verifiers.project.command": "tasks.project.command",
    "verifiers.project.diffs": "answers.edits.diffs",
    "verifiers.project.edits": "answers.edits",
    "verifiers.project.expected": "tasks.project.expected",
    "verifiers.project.forgery": "tasks.project.forgery",
    "verifiers.project.git_patches": "tasks.project.applying",
    "verifiers.project.instance": "tasks.swe_bench",
    "verifiers.project.instance.checkout": "tasks.swe_bench.checkout",
    "verifiers.project.instance.logs": "tasks.swe_bench.logs",
    "verifiers.project.instance.patches": "tasks.swe_bench.predictions",
    "verifiers.project.instance.script": "tasks.swe_bench.script",
    "verifiers.project.instance.verifier": "tasks.swe_bench.verifier",
    "verifiers.project.instance.workspace": "tasks.swe_bench.task",
    "verifiers.project.messages": "tasks.project.messages",
    "verifiers.project.own_tests": "tasks.project.own_tests",
    "verifiers.project.patching": "answers.edits.patching",
    "verifiers.project.places": "answers.edits.places",
    "verifiers.project.recaps": "answers.edits.recaps",
    "verifiers.project.replacements": "answers.edits.replacements",
    "verifiers.project.reports": "tasks.project.reports",
    "verifiers.project.setup": "tasks.project.setup",
    "verifiers.project.verifier": "tasks.project.verifier",
    "verifiers.python_batches": "verifiers.python.batches",
    "verifiers.python_reports": "verifiers.python.reports",
    "verifiers.python_suites": "verifiers.python.suites",
    "verifiers.repository": "tasks.repository",
    "verifiers.repository.jobs": "tasks.repository.jobs",
    "verifiers.repository.originals": "tasks.repository.originals",
    "verifiers.repository.origins": "tasks.repository.origins",
    "verifiers.repository.verifier": "tasks.repository.verifier",
    "verifiers.shipped": "verifiers.python.shipped",
    "verifiers.workspaces": "tasks.shell",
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
    "verifiers.registry.open_verifier": "tasks.registry.open_verifier",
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
