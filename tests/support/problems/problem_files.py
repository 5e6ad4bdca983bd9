"""Writes problem files for tests, and reads the message for a wrong one."""

import json
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems


def write(path: Path, *records: dict[str, Any]) -> str:
    path.write_text("".join(json.dumps(record) + "\n" for record in records), encoding="utf-8")
    return str(path)


def fault(path: str | Path) -> str:
    with pytest.raises(ProblemFileError) as caught:
        load_problems(str(path))
    text = str(caught.value)
    assert len(text.splitlines()) == 1
    return text
