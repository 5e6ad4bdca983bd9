"""Converts what an earlier release has stored about the tasks that it made from a repository."""

from __future__ import annotations

from halo_forge.types import JSONObject


def upgraded_commit_origin(origin: JSONObject, fallback_key: str) -> JSONObject:
    """Version 1.0 stored one setup for all tasks. It becomes the entry of ``setups`` under `fallback_key`."""
    current = dict(origin)
    setup, files = current.pop("setup", ""), current.pop("setup_files", {})
    if setup or files:
        current["setups"] = {fallback_key: (setup, files), **current.get("setups", {})}
    return current
