"""Reads and plays the tasks that ``data from-repo --commits`` has made."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf


def needs(tool: str) -> pytest.MarkDecorator:
    return pytest.mark.skipif(shutil.which(tool) is None, reason=f"needs {tool}")


def play(problems: Path, name: str, commands: list[str], directory: Path, **settings: Any) -> tuple[list[str], Any]:
    """Let an agent run these commands on one task. Returns their outputs, and the sample's record."""
    waiting = list(commands)

    def model(messages: list[dict[str, str]]) -> str:
        return f"```bash\n{waiting.pop(0)}\n```" if waiting else "Done."

    (directory / "only.txt").write_text(name)
    files = {"only": directory / "only.txt", "output": directory / "result.json"}
    (record,) = hf.run(model, str(problems), fresh=True, **files, **settings).records()
    return [message["content"] for message in record["messages"][3::2]], record


def lines_of(file: Path) -> dict[str, Any]:
    return {record["id"]: record for record in map(json.loads, file.read_text().splitlines())}
