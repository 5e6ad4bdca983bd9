"""Reads the ``.sh`` files that are shipped in halo-forge's packages."""

from __future__ import annotations

import functools
from importlib import resources


@functools.cache
def shell_script(package: str | None, *names: str) -> str:
    """The text of these files in `package`, one after the other. A module passes its ``__package__``."""
    assert package is not None
    return "\n".join((resources.files(package) / name).read_text(encoding="utf-8") for name in names)
