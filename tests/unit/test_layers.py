"""What modules load and know. The layers themselves are a contract in pyproject.toml, which `make check` holds."""

import ast
import re
import subprocess
import sys
from pathlib import Path

import pytest

import halo_forge

pytestmark = pytest.mark.extended


def test_a_trainer_gets_no_store_models_or_sandbox_with_the_rewards() -> None:
    code = "import sys, halo_forge.rewards; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert "halo_forge.judge" in loaded
    assert not {f"halo_forge.{name}" for name in ("store", "models", "sandbox", "runs")}.intersection(loaded)


def test_a_run_starts_without_the_comparisons() -> None:
    code = "import sys, halo_forge.cli.handlers.benchmark; sys.exit('halo_forge.comparison' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_few_files_outside_the_tasks_know_the_built_in_kinds() -> None:
    """A file that reads these attributes may need another branch for a new kind. Use `Problem.work`, or a `Kind`."""

    def asks(path: Path) -> bool:
        names = {node.attr for node in ast.walk(ast.parse(path.read_bytes())) if isinstance(node, ast.Attribute)}
        return not names.isdisjoint({"project", "instance", "blank", "own_work"})

    source = Path(halo_forge.__file__).parent
    asking = [path.name for path in source.rglob("*.py") if source / "tasks" not in path.parents and asks(path)]
    assert len(asking) <= 8, asking


def test_only_two_modules_know_how_earlier_versions_hashed_a_run() -> None:
    source = Path(halo_forge.__file__).parent
    statement = "from halo_forge.runs.resuming.earlier_versions import"
    importers = {file.relative_to(source).as_posix() for file in source.rglob("*.py") if statement in file.read_text()}
    assert importers == {"runs/resuming/stored_run.py", "training/raft/execute.py"}


def test_a_run_never_asks_who_has_called_it() -> None:
    """A caller says what it needs in a `RunPolicy`."""
    asks = re.compile(r"isinstance\([\w.]+, (?!RunSpec\))\w+Spec\b|type\([\w.]+\) is (not )?\w+Spec\b")
    files = Path(halo_forge.__file__).parent.glob("runs/**/*.py")
    assert [file.name for file in files if asks.search(file.read_text())] == []
