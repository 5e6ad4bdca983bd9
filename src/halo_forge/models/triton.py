"""Check that Triton can compile its C module at first use. On a GPU, torch, TRL and vLLM use Triton."""

from __future__ import annotations

import os
import shutil
import sysconfig
from pathlib import Path


def advice() -> str | None:
    """What has to be installed for Triton; ``None`` if nothing is missing."""
    missing = {}  # what is missing -> its apt package
    if not any(shutil.which(name) for name in (os.environ.get("CC", "gcc"), "gcc", "clang")):
        missing["a C compiler"] = "gcc"
    if not Path(sysconfig.get_path("include"), "Python.h").exists():
        missing["Python.h"] = f"python{sysconfig.get_python_version()}-dev"
    if not missing:
        return None
    return f"on a GPU, Triton needs {' and '.join(missing)} (apt install {' '.join(missing.values())})"
