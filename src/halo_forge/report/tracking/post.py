"""Runs a tracker in a separate process with a time limit. Its errors are returned as text."""

from __future__ import annotations

import json
import os
import re
import subprocess
import tempfile
import threading
import time
from dataclasses import asdict

from halo_forge._util.processes.child import Child, python_module
from halo_forge.report.tracking.base import TrackerRecord

TIMEOUT_S = 120.0  # enough to upload a result's few megabytes over a slow connection
_POLL_S = 0.1
_MAX_REASON_CHARS = 300
_SECRET_NAME = re.compile(r"KEY|TOKEN|PASSWORD|SECRET|CREDENTIAL", re.IGNORECASE)  # matches environment variables
_MIN_SECRET_CHARS = 6  # a shorter value, such as 1 or true, would mask harmless text
_URL_CREDENTIALS = re.compile(r"//[^/\s@]+@")  # "//user:password@" in a URL


def post(tracker: str, record: TrackerRecord, cancel: threading.Event, timeout_s: float = TIMEOUT_S) -> str | None:
    """Log `record` to `tracker`. Returns ``None``, or why that failed, in one line without secrets."""
    try:
        reason = _run_child(tracker, record, cancel, timeout_s)
    except OSError as error:  # the process or a temporary file could not be created
        reason = str(error)
    return None if reason is None else _without_secrets(reason)


def _run_child(tracker: str, record: TrackerRecord, cancel: threading.Event, timeout_s: float) -> str | None:
    with tempfile.TemporaryFile() as stdin, tempfile.TemporaryFile() as stdout:
        stdin.write(json.dumps(asdict(record)).encode())
        stdin.seek(0)
        command = python_module("halo_forge.report.tracking.child", tracker)
        with Child(command, stdin=stdin, stdout=stdout, stderr=subprocess.DEVNULL) as child:
            deadline = time.monotonic() + timeout_s
            while child.process.poll() is None:
                if cancel.wait(_POLL_S):
                    return "stopped"
                if time.monotonic() > deadline:
                    return f"no answer within {timeout_s:g} s"
        stdout.seek(0)
        try:
            error_text: str | None = json.load(stdout)["failed"]
        except ValueError:
            return f"its process ended with status {child.process.returncode}"
        return error_text


def _without_secrets(reason: str) -> str:
    for name, value in os.environ.items():
        if _SECRET_NAME.search(name) and len(value) >= _MIN_SECRET_CHARS:
            reason = reason.replace(value, "***")
    line = " ".join(_URL_CREDENTIALS.sub("//***@", reason).split())
    return line if len(line) <= _MAX_REASON_CHARS else f"{line[:_MAX_REASON_CHARS]}…"
