"""Finds testlib.h, which most checkers of Codeforces and Polygon include. It is not shipped with halo-forge.

Source: Mike Mirzayanov's testlib (MIT), version 0.9.45.
"""

from __future__ import annotations

import os
from pathlib import Path

from halo_forge._util.caching.download import DownloadError, cached_download
from halo_forge.errors import ToolchainError, os_errors, quote_path

NAME = "testlib.h"
VARIABLE = "HALO_FORGE_TESTLIB"
URL = "https://raw.githubusercontent.com/MikeMirzayanov/testlib/1e4e8a24c79c6bad3becbdb5a332ffc352b7d5dd/testlib.h"
SHA256 = "bb323e3c89285214966076e0d23d5a295c5f6126da7ff198c1276ddb95ecb1a0"


def header() -> bytes:
    """The content of testlib.h: the file that `VARIABLE` names, or else the pinned version, fetched on first use.

    Raises ToolchainError if it can't be read or fetched.
    """
    if env_value := os.environ.get(VARIABLE):
        path = Path(env_value).expanduser()
        with os_errors(ToolchainError, f"{VARIABLE} names {quote_path(env_value)}", f"name {NAME}"):
            return (path / NAME if path.is_dir() else path).read_bytes()
    try:
        return cached_download("testlib", URL, SHA256, DownloadError).read_bytes()
    except DownloadError as error:
        advice = f"set {VARIABLE} to a copy of {URL}"
        raise ToolchainError(f"a checker needs {NAME}, which could not be fetched ({error}); {advice}") from error
