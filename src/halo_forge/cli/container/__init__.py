"""Runs a command of halo-forge in Docker or podman: with ``--container``, and on macOS and Windows.

`launcher` runs on the user's system. It asks `sharing` what the command needs of that system, and `image` for the
image. In the container, `supervisor` starts the command. The two talk over a `channel`. The image starts with only
Python. `checks` runs before each build, and ``install.sh`` adds the parts that a command needs.

The container only provides Linux and the toolchains. Programs are isolated by the usual sandbox inside it.
"""

from __future__ import annotations

import os
import shutil
import sys

from halo_forge.errors import UserError, quote
from halo_forge.host import container_host

VARIABLE = "HALO_FORGE_CONTAINER"
ENGINES = ("docker", "podman")


def is_wanted(option: bool | None, *, needs_linux: bool) -> bool:
    """Whether a command runs in the container, given the value of ``--container``."""
    if container_host() is not None:
        return False
    setting = os.environ.get(VARIABLE, "")
    if setting not in ("", "0", "1", *ENGINES):
        raise UserError(f"{VARIABLE} is {quote(setting)}; give 1, 0, docker or podman")
    if option is not None:
        return option
    return setting != "0" if setting else needs_linux and not sys.platform.startswith("linux")


def has_engine() -> bool:
    return any(map(shutil.which, ENGINES))
