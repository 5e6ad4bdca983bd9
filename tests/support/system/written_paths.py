"""Finds out which paths a command writes, also those that it removes again and those of its child processes."""

from __future__ import annotations

from pathlib import Path

_AUDIT_HOOK = """
import os, sys

log = os.open(os.path.join(os.path.dirname(__file__), "paths"), os.O_WRONLY | os.O_APPEND | os.O_CREAT)

def record(event, arguments):
    if event == "open" and arguments[2] & os.O_CREAT and not arguments[2] & os.O_EXCL:
        path = arguments[0]
    elif event == "os.rename":
        path = arguments[1]
    else:
        return
    if not isinstance(path, int):
        os.write(log, os.fsencode(os.path.abspath(path)) + b"\\n")

sys.addaudithook(record)
"""


def recording(folder: Path) -> dict[str, str]:
    """The variables with which Python processes record in the new `folder` what they write."""
    folder.mkdir()
    (folder / "sitecustomize.py").write_text(_AUDIT_HOOK)
    return {"PYTHONPATH": str(folder)}


def recorded(folder: Path, below: Path) -> set[Path]:
    paths = map(Path, (folder / "paths").read_text().splitlines())
    return {path for path in paths if path.is_relative_to(below) and not path.is_dir()}
