"""`hf.Workspace` names an argument of a wrong type, and stays usable."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.sandbox.base import Sandbox


@pytest.fixture(scope="module")
def workspace(sandbox: Sandbox) -> Iterator[hf.Workspace]:
    with hf.Workspace({"a": "1"}, sandbox=sandbox) as opened:
        yield opened


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("files", ["a.py"]),
        ("files", {"a.py": 1}),
        ("files", {1: "a"}),
        ("path", 1),
        ("python", 3.12),
        ("env", {"A": 1}),
        ("env", ["A=1"]),
        ("read_only", 1),
        ("read_only", [None]),
        ("programs", ["gcc"]),
        ("sandbox", True),
        ("timeout_s", "10"),
        ("timeout_s", None),
        ("memory_mb", "1G"),
        ("disk_mb", 0.5),
        ("processes", True),
    ],
)
def test_opening(name: str, value: Any) -> None:
    with pytest.raises(hf.UserError, match=r"must be|there is no sandbox"):
        hf.Workspace(**{name: value})


@pytest.mark.parametrize(
    ("method", "arguments"),
    [
        ("run", {"command": ["ls", "-l"]}),
        ("run", {"command": "ls", "stdin": 1}),
        ("run", {"command": "ls", "cwd": 1}),
        ("run", {"command": "ls", "env": {"A": None}}),
        ("run", {"command": "ls", "cpu_s": "1"}),
        ("run", {"command": "ls", "output_bytes": 1e3}),
        ("read", {"path": None}),
        ("read", {"path": "a", "max_bytes": "1"}),
        ("write", {"path": "a", "content": None}),
        ("changes", {"include": "*.py"}),
    ],
)
def test_methods(workspace: hf.Workspace, method: str, arguments: dict[str, Any]) -> None:
    with pytest.raises(hf.UserError, match="must be"):
        getattr(workspace, method)(**arguments)
    assert workspace.read("a") == b"1"


def test_one_path_is_a_list_of_that_path_and_paths_may_be_objects(sandbox: Sandbox, tmp_path: Path) -> None:
    (shown := tmp_path / "shown").mkdir(mode=0o755)
    (shown / "file").write_text("seen")
    with hf.Workspace({Path("sub/a"): "1"}, read_only=str(shown), sandbox=sandbox) as opened:
        opened.write(Path("sub/b"), "2")
        assert opened.run(f"cat a b {shown}/file", cwd=Path("sub")).stdout == b"12seen"
