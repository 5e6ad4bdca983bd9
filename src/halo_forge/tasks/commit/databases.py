"""Starts the user's PostgreSQL or Redis inside a sandbox, for the tasks of ``data from-repo --database``.

Only the programs come from the machine. A server has its own data, and listens in the sandbox's own network.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from halo_forge._util.image_parts import require_parts
from halo_forge._util.scripts import shell_script
from halo_forge.errors import UserError
from halo_forge.sandbox.base import Tier
from halo_forge.sandbox.visible import SYSTEM
from halo_forge.tasks.dependencies.installed.base import glob_in

_URL = re.compile(  # "redis", or "postgresql+psycopg://shop:secret@localhost:5433/orders?sslmode=disable"
    r"(?P<kind>postgres(?:ql)?|redis)(?:(?:\+\w+)?://(?:(?P<user>\w[\w-]*)?(?::[^@]*)?@)?(?P<host>[\w.-]*)"
    r"(?::(?P<port>\d{1,5}))?(?:/(?P<name>\w[\w-]*)?)?(?:\?.*)?)?",
    re.ASCII,
)
_PORTS = range(1024, 65536)


class _Kind(NamedTuple):
    program: str
    port: int
    debian_package: str
    places: tuple[str, ...] = ()  # below /usr, where distributions keep the program off the PATH


_KINDS = {
    "postgresql": _Kind("initdb", 5432, "postgresql", ("lib/postgresql/*/bin/initdb", "pgsql-*/bin/initdb")),
    "redis": _Kind("redis-server", 6379, "redis-server"),
}


class _Database(NamedTuple):
    kind: str
    port: int
    user: str
    name: str

    @classmethod
    def of(cls, text: str) -> _Database:
        """Raises `UserError`. No message shows the text, because it may have a password."""
        if (url := _URL.fullmatch(text)) is None:
            raise UserError("[[--database]] takes postgresql, redis, or a URL such as postgresql://USER@localhost/NAME")
        kind = "redis" if url["kind"] == "redis" else "postgresql"
        port = int(url["port"] or _KINDS[kind].port)
        if url["host"] not in (None, "", "localhost", "127.0.0.1") or port not in _PORTS:
            raise UserError(
                "[[--database]] starts its server in the sandbox; name localhost, and a port from 1024 to 65535"
            )
        user = url["user"] or "postgres"
        return cls(kind, port, user, url["name"] or user)

    @property
    def url(self) -> str:
        if self.kind == "redis":
            return f"redis://localhost:{self.port}"
        return f"postgresql://{self.user}@localhost:{self.port}/{self.name}"


@dataclass(frozen=True, slots=True)
class Servers:
    """What a sandbox needs to run some databases: the `script` that starts them, its mounts, and clients' variables."""

    script: str = ""
    read_only: Sequence[Path] = ()
    path: Sequence[str] = ()
    env: Mapping[str, str] = field(default_factory=dict)


def normalised_urls(options: Iterable[str]) -> tuple[str, ...]:
    """The values of ``--database`` as whole URLs without passwords. Raises `UserError` if one is wrong."""
    databases = set(map(_Database.of, options))
    if len({(database.kind, database.port) for database in databases}) > len({database.port for database in databases}):
        raise UserError("[[--database]] names the same port for PostgreSQL and Redis; give each its own")
    return tuple(sorted({database.url for database in databases}))


def find_servers(urls: Sequence[str], tier: Tier) -> Servers:
    """Raises `UserError` if a server is not installed, or if this kind of sandbox cannot run it safely."""
    if not urls:
        return Servers()
    if tier is not Tier.STRICT:
        raise UserError(
            "[[--database]] needs the strict sandbox, because only that has a network apart from this machine's "
            "databases; halo-forge doctor says how to get it"
        )
    databases = list(map(_Database.of, urls))
    directories = {database.kind: _program_directory(database.kind) for database in databases}

    lines = [shell_script(__package__, "databases.sh")]
    env: dict[str, str] = {}
    for kind, port, user, name in databases:
        lines.append(shlex.join(["start", kind, str(directories[kind]), str(port), user, name]))
        if kind == "postgresql" and not env:  # clients would look for a socket in /var/run
            env = {"PGHOST": "localhost", "PGPORT": str(port), "PGUSER": user, "PGDATABASE": name}

    # The whole prefix of an installation may also have the data and the socket of the user's own server.
    prefixes = [directory.parent for directory in directories.values() if not directory.is_relative_to(SYSTEM)]
    mounts = glob_in(prefixes, ["bin", "lib", "share"])
    # Debian's /usr/bin/psql needs files of /etc. But a shared directory would hide the project's Python or Node.
    path = [str(directory) for directory in directories.values() if not glob_in([directory], ["python*", "node", "sh"])]
    return Servers("\n".join(lines), mounts, path, env)


def _program_directory(name: str) -> Path:
    kind = _KINDS[name]
    program = shutil.which(kind.program) or max(glob_in([SYSTEM], kind.places), default=None)
    if program is None:
        require_parts(kind.debian_package)
        advice = f"put it on PATH, or install it (Debian: apt install {kind.debian_package})"
        raise UserError(f"[[--database {name}]] needs the program {kind.program}; {advice}")
    directory = Path(os.path.realpath(program)).parent
    if (Path.home() / ".local/share").resolve().is_relative_to(directory.parent):
        raise UserError(
            f"[[--database {name}]]: {directory} is among your own files; install it into a directory of its own"
        )
    return directory
