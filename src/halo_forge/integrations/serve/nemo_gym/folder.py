"""Writes the folder of ``serve --nemo-gym``, in which NeMo Gym's command line collects rollouts from this server."""

from __future__ import annotations

import json
from collections.abc import Iterable
from importlib.resources import files
from pathlib import Path

from halo_forge.errors import UserError, os_errors, quote_path
from halo_forge.store.ownership import Output, head_matches, lines_with
from halo_forge.types import JSONObject

CONFIG, ROWS = "halo_forge.yaml", "halo_forge.jsonl"
AGENT = "halo_forge_agent"
_SERVER_DIR = "resources_servers/halo_forge"  # NeMo Gym looks for a server at this path below its working directory
_RELAY, _REQUIREMENTS = f"{_SERVER_DIR}/app.py", f"{_SERVER_DIR}/requirements.txt"


def outputs(folder: Path) -> list[Output]:
    """The files that `write_folder` writes."""
    evidence = {
        ROWS: lines_with("responses_create_params", "problem_id"),
        CONFIG: head_matches(rb"\A# `halo-forge serve --nemo-gym` writes this file"),
        _RELAY: head_matches(rb'\A"""A NeMo Gym resources server that forwards each episode to ``halo-forge serve``'),
        _REQUIREMENTS: head_matches(rb"\Anemo-gym\n\Z"),
    }
    return [Output(folder / name, is_ours, "--nemo-gym") for name, is_ours in evidence.items()]


def write_folder(folder: Path, url: str, rows: Iterable[JSONObject], max_steps: int) -> None:
    """Write the data set, the configuration and the relay. Other files are kept. The token is never written."""
    package_files = files(__package__)
    config = package_files.joinpath("config.yaml").read_text(encoding="utf-8")
    texts = {
        ROWS: "".join(f"{json.dumps(row)}\n" for row in rows),
        CONFIG: config.format(url=json.dumps(url), max_steps=max_steps, agent=AGENT),
        _RELAY: package_files.joinpath("relay.py").read_text(encoding="utf-8"),
        _REQUIREMENTS: "nemo-gym\n",  # NeMo Gym recognises a server by this file
    }
    with os_errors(UserError, f"--nemo-gym {quote_path(str(folder))} cannot be written"):
        (folder / _SERVER_DIR).mkdir(parents=True, exist_ok=True)
        for name, text in texts.items():
            (folder / name).write_text(text, encoding="utf-8")
