"""Lets a command in our container ask for a part that the image lacks, such as a language or an extra.

The launcher then ends the container, adds the part, and starts the command again. So ask before any work is done.
``cli/container/install.sh`` says what each part is. Outside the container, asking does nothing.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable

from halo_forge.host import container_host

REQUESTS = "/run/halo-forge-parts"  # a named pipe to the supervisor

PROGRAMS = {
    "cpp": ("gcc", "g++"),
    "clang": ("clang", "clang++"),
    "mingw": ("x86_64-w64-mingw32-gcc", "x86_64-w64-mingw32-g++"),
    "rust": ("rustc", "cargo"),
    "go": ("go",),
    "java": ("javac", "java"),
    "node": ("node", "npm", "tsc"),
    "csharp": ("mcs", "mono"),
    "php": ("php",),
    **{name: (name,) for name in ("cmake", "git", "uv", "pnpm", "yarn")},
}
_BUILDS_ON = {"clang": "cpp", "mingw": "cpp", "cmake": "cpp", "pnpm": "node", "yarn": "node"}


def parts_with(programs: Iterable[str]) -> list[str]:
    """The parts that install these programs."""
    return [part for program in programs for part, names in PROGRAMS.items() if program in names]


def require_parts(*parts: str) -> None:
    """Return only if the image has these parts, or if the command only inspects the image."""
    if (host := container_host()) is None or host.parts is None:
        return

    needed = dict.fromkeys(name for part in parts for name in (_BUILDS_ON.get(part, part), part))
    if missing := [part for part in needed if part not in host.parts]:
        with open(REQUESTS, "w") as pipe:
            pipe.write(" ".join(missing) + "\n")
        threading.Event().wait()  # an exception could be caught, and become a verdict
