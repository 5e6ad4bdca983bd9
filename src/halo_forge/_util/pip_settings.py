"""Reads the network settings in pip's own files."""

from __future__ import annotations

import re
import subprocess
import sys

_SETTING = re.compile(r"^(?:global|install)\.(index-url|extra-index-url|trusted-host|proxy|cert)='(.*)'\s*$", re.M)


def pip_settings() -> dict[str, str]:
    """The settings under the names of pip's variables, such as ``PIP_INDEX_URL``. Without pip, there are none."""
    listing = subprocess.run([sys.executable, "-P", "-m", "pip", "config", "list"], capture_output=True).stdout
    return {
        f"PIP_{key.upper().replace('-', '_')}": value if key == "cert" else value.replace("\\n", " ").strip()
        for key, value in _SETTING.findall(listing.decode(errors="replace"))
    }
