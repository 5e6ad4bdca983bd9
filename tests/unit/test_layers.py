"""Imports point down only."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

import halo_forge

SOURCE = Path(halo_forge.__file__).parent
MODULES = {".".join(path.relative_to(SOURCE).with_suffix("").parts): path for path in SOURCE.rglob("*.py")}


def imported_by(module: str) -> set[str]:
    """Also what a function imports, and the modules that `cli.options.command` is given by name."""
    text = MODULES[module].read_text()
    names = {f"cli.{name}" for name in re.findall(r'Options, "(\w+):\w+"', text)}
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import):
            names.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            names.update([str(node.module), *(f"{node.module}.{alias.name}" for alias in node.names)])
    return {name.removeprefix("halo_forge.") for name in names} & MODULES.keys()


@pytest.mark.parametrize("package", ["cli", "runs"])
def test_there_is_no_import_circle(package: str) -> None:
    graph = {module: imported_by(module) for module in MODULES if module.startswith(f"{package}.")}
    assert "runs.spec" in set(TopologicalSorter(graph).static_order())


def test_nothing_else_imports_the_command_line() -> None:
    others = (module for module in MODULES if not module.startswith(("cli.", "__main__")))
    assert [module for module in others if any(name.startswith("cli.") for name in imported_by(module))] == []


def test_a_trainer_gets_no_store_models_or_sandbox_with_the_rewards() -> None:
    code = "import sys, halo_forge.rewards; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert "halo_forge.judge" in loaded
    assert not {f"halo_forge.{name}" for name in ("store", "models", "sandbox", "runs")}.intersection(loaded)
