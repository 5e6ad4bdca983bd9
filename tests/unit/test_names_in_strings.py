"""Names that only a string holds, so that no type checker notices when they move."""

from __future__ import annotations

import re
import sys
from importlib.util import find_spec
from pathlib import Path
from pkgutil import resolve_name

import pytest

import halo_forge

pytestmark = pytest.mark.extended

SOURCE = Path(halo_forge.__file__).parent
DOTTED = re.compile(r"\bhalo_forge(?:\.\w+)+(?::\w+)?")  # halo_forge.runs.dry_run:dry_run
NO_MODULES = {  # file names, groups of entry points, and a tracker's tag
    *("halo_forge.json", "halo_forge.jsonl", "halo_forge.yaml"),
    *("halo_forge.engines", "halo_forge.formats", "halo_forge.id"),
}
EXTRAS = ("torch", "transformers", "ray", "inspect_ai", "nemo_gym", "fastapi", "vllm", "openvino", "peft", "trl")


@pytest.fixture(scope="module")
def texts() -> list[str]:
    files = [*SOURCE.rglob("*.py"), *SOURCE.rglob("*.sh"), SOURCE.parents[1] / "pyproject.toml"]
    return [file.read_text() for file in files]


def is_found(name: str) -> bool:
    digits = sys.get_int_max_str_digits()
    try:
        resolve_name(name if ":" in name else _with_colon(name))
    except ModuleNotFoundError as error:
        return error.name in EXTRAS  # the module is there, and needs an extra
    except AttributeError:
        return False
    finally:
        sys.set_int_max_str_digits(digits)  # the helpers of test suites lift it for their own process
    return True


def _with_colon(name: str) -> str:
    """``module:attribute`` for a dotted name. Only in this form does `resolve_name` report a failed import."""
    module = name
    while not _is_module(module):
        module = module.rpartition(".")[0]
    return f"{module}:{name.removeprefix(module).lstrip('.')}"


def _is_module(name: str) -> bool:
    try:
        return find_spec(name) is not None
    except ModuleNotFoundError:  # its parent is no package
        return False


def test_every_module_that_a_string_or_a_comment_names_can_be_imported(texts: list[str]) -> None:
    lines = (line for text in texts for line in text.splitlines() if not re.match(r" *(from|import) halo_forge", line))
    names = {name for line in lines for name in DOTTED.findall(line)} - NO_MODULES
    assert len(names) > 100
    assert [name for name in sorted(names) if not is_found(name)] == []


def test_every_command_has_its_handler() -> None:
    handlers = re.findall(r'"(\w+:\w+)"', (SOURCE / "cli" / "app.py").read_text())
    assert len(handlers) > 20
    assert [name for name in handlers if not is_found(f"halo_forge.cli.handlers.{name}")] == []


def test_every_public_name_can_be_imported() -> None:
    assert all(getattr(halo_forge, name).__name__ == name for name in halo_forge.__all__ if name != "compare")
