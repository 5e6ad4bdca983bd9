"""A program that follows the manual works: both today's manual, and that of the last release."""

from __future__ import annotations

import importlib.util
import io
import re
import subprocess
import tarfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from pkgutil import resolve_name

import pytest
import typer

from halo_forge.cli.app import app

ROOT = Path(__file__).parents[2]
PAGES = ("README.md", "docs/guide/*.md", "docs/reference/*.md", "examples/*.py")
IMPORT = re.compile(r"^\s*from (halo_forge[\w.]*) import (\([^)]*\)|[^#\n]*)", re.M)
DOTTED = re.compile(r"(?:(?<![\w/.-])|(?<=pkg://))(?:halo_forge|hf)((?:\.[A-Za-z_]\w*)+)")  # hf.run
NO_PYTHON = {"co", "engines", "formats", "id", "json", "jsonl", "yaml"}  # hf.co, groups of entry points, and files
COMMAND_SECTION = re.compile(r"^## `?([a-z][a-z -]*)`?\n(.*?)(?=^## |\Z)", re.M | re.S)


@pytest.fixture(scope="module", params=["today", "last-release"])
def manual(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """The text of each page, by its file name."""
    root = ROOT
    if request.param == "last-release":
        release = tomllib.loads((ROOT / "tools/upgrade/announced.toml").read_text())["release"]
        command = ["git", "archive", release, "README.md", "docs", "examples"]
        archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
        if archive.returncode != 0:
            pytest.skip("this clone lacks the commit of the last release")
        with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as tar:
            tar.extractall(root := tmp_path_factory.mktemp("release"), filter="data")
    return {str(page.relative_to(root)): page.read_text() for pattern in PAGES for page in root.glob(pattern)}


def python_names(text: str) -> Iterator[str]:
    for module, names in IMPORT.findall(text):
        yield from (f"{module}.{item.split()[0]}" for item in names.strip("() ").split(",") if item.strip())
    yield from (f"halo_forge{path}" for path in DOTTED.findall(text) if path[1:] not in NO_PYTHON)


def exists(name: str) -> bool:
    try:
        resolve_name(name)
    except (ImportError, AttributeError):
        return is_a_field(name) or is_in_a_module_that_needs_an_extra(name)
    return True


def is_a_field(name: str) -> bool:
    owner, _, field = name.rpartition(".")
    return field in getattr(resolve_name(owner), "__annotations__", ()) if owner.split(".")[-1].istitle() else False


def is_in_a_module_that_needs_an_extra(name: str) -> bool:
    module, _, last = name.rpartition(".")
    if importlib.util.find_spec(module).submodule_search_locations is not None:
        return importlib.util.find_spec(name) is not None
    source = Path(importlib.util.find_spec(module).origin).read_text()
    return re.search(rf"^(?:def|class) {last}\b", source, re.M) is not None


def test_the_python_names_exist(manual: dict[str, str]) -> None:
    names = {name for text in manual.values() for name in python_names(text)}
    assert "halo_forge.rewards.code_reward" in names
    assert sorted(name for name in names if not exists(name)) == []


def test_the_commands_have_their_options(manual: dict[str, str]) -> None:
    sections = dict(COMMAND_SECTION.findall(manual["docs/reference/options.md"]))
    assert "benchmark run" in sections

    for name, table in sections.items():
        command = typer.main.get_command(app)
        for word in name.split():
            command = command.commands[word]
        options = {option for parameter in command.params for option in (*parameter.opts, *parameter.secondary_opts)}
        first_cells = " ".join(re.findall(r"^\| (`.*?) \|", table, re.M))
        assert set(re.findall(r"(?<![\w-])--[a-z][a-z0-9-]*", first_cells)) <= options, name


def test_the_environment_variables_are_used(manual: dict[str, str]) -> None:
    shown = set(re.findall(r"^\| `(HALO_FORGE_\w+)`", manual["docs/reference/environment.md"], re.M))
    assert "HALO_FORGE_SANDBOX" in shown

    source = "".join(file.read_text() for file in (ROOT / "src").rglob("*.py") if file.name != "variables.py")
    assert sorted(name for name in shown if name not in source) == []
