"""Translates the paths of a workspace that has no sandbox (``--unsafe``), where nothing can be mounted or redirected.

In commands and their variables, ``/workspace/a.py`` becomes the real path of that file on the host. In output and
files, it is translated back. Limits: a path inside a file that no command wrote is not translated, and a command that
searches for such a path searches for the real one.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from pathlib import Path


class RealPaths:
    """Translates the mount points in `mounts` to real paths, and back. Paths below `kept` are left unchanged."""

    def __init__(self, mounts: Mapping[str, Path], kept: Iterable[Path] = ()) -> None:
        self._mounts = mounts
        self._real = {str(path): str(path) for path in kept} | {name: str(real) for name, real in mounts.items()}
        names = "|".join(map(re.escape, sorted(self._real, key=len, reverse=True)))
        # Matches /tmp in "cd /tmp/x", but not in "/var/tmp", "${HOME}/tmp" or "/tmp2".
        self._mount_point_pattern = re.compile(rf"(?<![\w.~/)}}])(?:{names})(?![\w.-])")

    def to_real(self, text: str) -> str:
        return self._mount_point_pattern.sub(lambda match: self._real[match[0]], text) if self._mounts else text

    def from_real(self, content: bytes) -> bytes:
        for name, real in self._mounts.items():
            content = content.replace(bytes(real), name.encode())
        return content
