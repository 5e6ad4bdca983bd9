"""Takes apart the name of a loader, ``load.py`` or ``load.py:NAME``. `problems.own_files.loaders` runs it."""

from __future__ import annotations

import os


def without_function(name: str) -> str:
    """The file of ``load.py:NAME``. Any other name is returned unchanged."""
    file, _, function = name.rpartition(":")
    return file if file.endswith(".py") and function.isidentifier() else name


def is_loader(name: str) -> bool:
    """Whether a set's name means a Python file. A folder, or a data set of the hub, may end in ``.py`` too."""
    file = without_function(name)
    return file.endswith(".py") and os.path.isfile(file)
