"""What modules load and know. The layers themselves are a contract in pyproject.toml, which `make check` holds."""

import ast
import re
import subprocess
import sys
from pathlib import Path

import pytest

import halo_forge
from support.results.comparing import discordant, write_result

pytestmark = pytest.mark.extended


_COMMAND = "from halo_forge.cli.main import main; main()"
_ALWAYS_HEAVY = "scipy.stats aiohttp jinja2 .training .runs.spec .judge .verifiers.registry"


def modules_after(code: str, *arguments: str, folder: Path | None = None) -> set[str]:
    program = f"import atexit, sys; atexit.register(lambda: print(*sys.modules, file=sys.stderr)); {code}"
    command = [sys.executable, "-c", program, *arguments]
    return set(subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True).stderr.split())


def among(loaded: set[str], names: str) -> set[str]:
    """Those of `names` that are loaded. A name that starts with a dot is one of ours."""
    return loaded & {f"halo_forge{name}" if name.startswith(".") else name for name in names.split()}


@pytest.mark.parametrize(
    ("command", "needless"),
    [
        ("manual results", "numpy rich .types .store .problems .results"),
        ("cache", "numpy .types .store .problems .results"),
        ("data list", "numpy .results .comparison .sandbox.registry"),
        ("benchmark report a.json", "markdown_it .sandbox.registry"),
        ("benchmark compare a.json b.json", "markdown_it .sandbox.registry"),
    ],
)
def test_a_small_command_imports_only_what_it_needs(
    command: str, needless: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    for name, pairs in zip(("a.json", "b.json"), discordant(12, 1, 5), strict=True):
        write_result(tmp_path / name, pairs)
    assert among(modules_after(_COMMAND, *command.split(), folder=tmp_path), f"{_ALWAYS_HEAVY} {needless}") == set()


def test_loading_a_result_imports_nothing_that_computes_or_shows_one(tmp_path: Path) -> None:
    write_result(tmp_path / "a.json", [(2, 1), (2, 0)])
    loaded = modules_after("import halo_forge; halo_forge.load_result('a.json')", folder=tmp_path)
    assert among(loaded, f"{_ALWAYS_HEAVY} numpy rich .results.summary .problems.jsonl .models") == set()


def test_the_judging_process_imports_no_reader_of_problems() -> None:
    assert among(modules_after("import halo_forge.judge.process"), "pydantic asyncio .problems.rows .models") == set()


def test_a_trainer_gets_no_store_models_or_sandbox_with_the_rewards() -> None:
    loaded = modules_after("import halo_forge.rewards")
    assert "halo_forge.judge" in loaded
    assert not {f"halo_forge.{name}" for name in ("store", "models", "sandbox", "runs")}.intersection(loaded)


def test_a_run_starts_without_the_comparisons() -> None:
    assert "halo_forge.comparison" not in modules_after("import halo_forge.cli.handlers.benchmark")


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
