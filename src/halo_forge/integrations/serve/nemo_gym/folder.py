"""Writes the folder of ``serve --nemo-gym``, in which NeMo Gym's command line collects rollouts from this server."""

from __future__ import annotations

import json
from collections.abc import Iterable
from importlib.resources import files
from pathlib import Path

from halo_forge.errors import UserError, quote_path
from halo_forge.types import JSONObject

CONFIG, ROWS = "halo_forge.yaml", "halo_forge.jsonl"
AGENT = "halo_forge_agent"
_SERVER = "resources_servers/halo_forge"  # NeMo Gym looks for a server at this path below its working directory


def write_folder(folder: Path, url: str, rows: Iterable[JSONObject], max_steps: int) -> None:
    """Write the data set, the configuration and the relay. Other files in `folder` stay, and the token is in none.

    Raises:
        UserError: they can't be written.
    """
    shipped = files(__package__)
    config = shipped.joinpath("config.yaml").read_text(encoding="utf-8")
    texts = {
        ROWS: "".join(f"{json.dumps(row)}\n" for row in rows),
        CONFIG: config.format(url=json.dumps(url), max_steps=max_steps, agent=AGENT),
        f"{_SERVER}/app.py": shipped.joinpath("relay.py").read_text(encoding="utf-8"),
        f"{_SERVER}/requirements.txt": "nemo-gym\n",  # without this file, NeMo Gym does not take the folder as a server
    }
    try:
        (folder / _SERVER).mkdir(parents=True, exist_ok=True)
        for name, text in texts.items():
            (folder / name).write_text(text, encoding="utf-8")
    except OSError as error:
        raise UserError(f"--nemo-gym {quote_path(str(folder))} cannot be written: {error.strerror}") from error
