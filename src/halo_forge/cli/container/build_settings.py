"""Gives a build the user's proxy, package indexes and certificates. They are secrets, which no image keeps."""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from halo_forge._util.pip_settings import pip_settings
from halo_forge.cli.variables import Entry, variables_set

_LOOPBACK = re.compile(r"(?<![\w.-])(?:localhost|127\.0\.0\.1)(?![\w.-])")


def certificates() -> Iterator[tuple[str, str]]:
    """Each variable that names a file of certificates, with that file's content."""
    for name, path in variables_set(Entry.CERTIFICATES).items():
        if text := _read(path):
            yield name, text


def build_settings(engine: str) -> tuple[dict[str, str], list[str]]:
    """The secrets that ``install.sh`` reads, by name, and the options of the build that they need."""
    variables = pip_settings() | variables_set(Entry.NETWORK)
    trusted = [*dict(certificates()).values(), _read(variables.pop("PIP_CERT", ""))]
    if index := variables.get("UV_DEFAULT_INDEX") or variables.get("UV_INDEX_URL"):
        variables.setdefault("PIP_INDEX_URL", re.sub(r"^[\w-]+=", "", index))  # uv's may have a name
    for name in [name for name in variables if name.endswith("_PROXY")]:
        variables.setdefault(name.lower(), variables[name])  # apt reads only these

    # A build has no channel through which it could reach a proxy or an index on this machine.
    local = [name for name, value in variables.items() if name.upper() != "NO_PROXY" and _LOOPBACK.search(value)]
    is_linux = sys.platform.startswith("linux")
    if not is_linux:
        machine = "host.docker.internal" if engine == "docker" else "host.containers.internal"
        variables |= {name: _LOOPBACK.sub(machine, variables[name]) for name in local}

    exports = (f"export {name}={shlex.quote(value)}\n" for name, value in variables.items() if name.isidentifier())
    secrets = {"variables": "".join(exports), "certificates": "".join(f"{t}\n" for t in dict.fromkeys(trusted) if t)}
    return {name: text for name, text in secrets.items() if text}, ["--network=host"] if local and is_linux else []


def _read(path: str) -> str:
    with suppress(OSError):
        return Path(path).read_text(encoding="ascii", errors="ignore")
    return ""
