"""Finds what a command names of the user's system: paths, local servers and variables. The container gets no more."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from halo_forge._util.readers.decoding import decode
from halo_forge._util.readers.loader_names import is_loader, without_function
from halo_forge.cli.variables import Entry, variables_set
from halo_forge.errors import UserError, os_errors, quote_path
from halo_forge.host import PATH_MARKS
from halo_forge.models.remote.services import named_service, provider_at
from halo_forge.settings.roles import Role

_SUITE_ROLES = {"models": Role.MODEL, "model": Role.MODEL, "benchmarks": Role.SET, "prompts": Role.SET}  # in its file
_LOCAL_SERVER = re.compile(
    r"(?:^|(?P<scheme>\w+)://(?:[^/\s]*@)?)(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\])(?::(?P<port>\d{1,5}))?(?![\w.:-])",
    re.IGNORECASE,
)
_URL = re.compile(r"https?://[^\s,]+", re.IGNORECASE)
_DEFAULT_PORTS = {"http": 80, "https": 443}
_MAX_PORT = 65_535


@dataclass(slots=True)
class Shared:
    """What the container gets.

    Attributes:
        paths: an absolute path -> whether the command may write there. A folder for output may not exist yet.
        ports: those of the servers on this machine's loopback address.
        variables: the names of environment variables.
        local_models: the models that are not behind a server.
        trackers: the values of ``--track``.
        named: the values that `checks` can test on the host, each with its role.
        has_headers: whether a server gets headers of the user, which may replace its key.
    """

    paths: dict[str, bool] = field(default_factory=dict)
    ports: set[int] = field(default_factory=set)
    variables: set[str] = field(default_factory=set)
    local_models: list[str] = field(default_factory=list)
    trackers: set[str] = field(default_factory=set)
    named: list[tuple[Role, str]] = field(default_factory=list)
    has_headers: bool = False


def shared_by(values: Mapping[str, object], roles: Mapping[str, Role]) -> Shared:
    """What a command with these options needs."""
    with os_errors(UserError, "cannot use the working directory"):
        finder = _Finder(Shared({os.getcwd(): True}), roles)
    finder.add_table(values)
    for folder in ("results", "models") if "output" in values and not values["output"] else ():
        if os.path.isdir(folder):  # the default output is in one of these, which may be a link
            finder.add_path(_plain(folder), is_writable=True)
    if values.get("results_jsonl") and (samples := values.get("samples_file")):  # it is written beside the samples
        finder.add_path(Path(str(samples)).absolute().parent, is_writable=True)

    shared = finder.shared
    prefixes = tuple(f"{tracker.upper()}_" for tracker in shared.trackers)
    shared.variables |= {name for name in os.environ if name.upper().startswith(prefixes)}
    shared.variables.update(variables_set(Entry.PASSED, Entry.NETWORK))
    for name in shared.variables:
        if name.upper() != "NO_PROXY":
            finder.add_servers(os.environ.get(name, ""))
    shared.variables = {name for name in shared.variables if name in os.environ}

    shared.paths = {
        path: is_writable
        for path, is_writable in sorted(shared.paths.items())
        if not any(_is_below(path, other) and shared.paths[other] >= is_writable for other in shared.paths)
    }
    return shared


@dataclass(slots=True)
class _Finder:
    shared: Shared
    roles: Mapping[str, Role]
    folder: str = ""  # of the TOML file that is being read, where its inputs are looked up first
    names_served_models: bool = False  # with --engine openai

    def add_table(self, table: Mapping[str, object], section: str = "") -> None:
        names_served_models = self.names_served_models or table.get("engine") == "openai"
        finder = replace(self, names_served_models=names_served_models)
        for key, value in table.items():
            for item in value if isinstance(value, list | tuple) else [value]:
                name = section or key.replace("-", "_")
                role = self.roles.get(name, Role.TEXT)
                if isinstance(item, Mapping):
                    has_free_keys = item is value and (
                        role in (Role.HEADER, Role.SETTING) or name in ("models", "benchmarks")
                    )
                    finder.add_table(item, name if has_free_keys and not section else "")
                elif isinstance(item, str) and item and "\0" not in item:
                    finder._add_option(role, item)

    def _add_option(self, role: Role, value: str) -> None:
        if role is Role.TEXT or value == "-":
            return

        if role in (Role.OUTPUT_FILE, Role.OUTPUT_FOLDER):
            path = _plain(os.path.expanduser(value))
            is_folder = role is Role.OUTPUT_FOLDER or value[-1] in "/\\"
            self.add_path(path if is_folder else path.parent, is_writable=True)
        elif role is Role.VERIFIER:
            self.shared.named.append((role, value))
        elif role is Role.SETTING:
            key, _, rest = value.partition("=")
            self._add_option(Role.HEADER if key == "header" else Role.PATH, rest or value)
        elif role is Role.FLAGS:
            with suppress(ValueError):  # the command says what is wrong with the quotes
                for word in filter(None, (re.sub("^-(I|L|isystem)", "", word) for word in shlex.split(value))):
                    if os.path.exists(word) and not word.startswith("/usr/"):  # the image has its own
                        self.add_path(_plain(word), is_writable=False)
        elif role is Role.HEADER:
            self.shared.has_headers = True
            self.shared.variables.update(re.findall(r"\$\{?(\w+)", value))
        elif role is Role.VARIABLE:
            self.shared.variables.add(value)
        elif role is Role.TRACKER:
            self.shared.trackers.update(re.findall(r"\w+", value))
        else:
            self._add_input(role, value)

    def _add_input(self, role: Role, value: str) -> None:
        if not self.folder:  # the command line may override what a file says
            self.shared.named.append((role, value))
        self.add_servers(value)
        if role is Role.MODEL and (service := named_service(value)) is not None:
            self.shared.variables.update(service.key_variables, [service.root_variable])
            self.add_servers(service.url(os.environ))
            return
        if "://" in value or (role is Role.MODEL and self.names_served_models):
            return

        mark = next(mark for mark in PATH_MARKS if value.startswith(mark))
        typed = os.path.expanduser(without_function(value.removeprefix(mark)))
        beside = os.path.join(self.folder, typed)
        path = _plain(beside if os.path.exists(beside) else typed)
        is_result = os.path.exists(f"{str(path).removesuffix('.json')}.run.json")
        if role is Role.MODEL and not mark and not value.endswith(".json"):
            self.shared.local_models.append(value)
            for part in _files_of_model(path):
                self.add_path(part, is_writable=part.is_dir())
        if is_result:  # its samples are beside it
            self.add_path(path.parent, is_writable=True)
        elif is_loader(str(path)):  # its data is beside it
            self.add_path(path.parent, is_writable=False)
        elif os.path.exists(path):
            self.add_path(path, is_writable=path.is_dir())

        with suppress(OSError, UserError):  # the command says what is wrong with the file
            if mark == "@":
                self.add_servers(decode(path.read_bytes(), "replace"))
            elif role is Role.TOML and not self.folder:
                self._add_toml(path)

    def _add_toml(self, path: Path) -> None:
        from halo_forge._util.readers.files import read_toml

        table = read_toml(str(path), manual="")
        _Finder(self.shared, {**_SUITE_ROLES, **self.roles}, str(path.parent)).add_table(table)

    def add_path(self, path: Path, *, is_writable: bool) -> None:
        paths = self.shared.paths
        is_in_mount = any(_is_below(str(path), other) for other in paths)
        for name in (str(path), os.path.realpath(path)) if is_in_mount else [str(path)]:  # a link may lead out of it
            paths[name] = is_writable or paths.get(name, False)

    def add_servers(self, text: str) -> None:
        for provider in filter(None, map(provider_at, _URL.findall(text))):
            self.shared.variables.update(provider.key_variables)
        for found in _LOCAL_SERVER.finditer(text):
            port = int(found["port"] or _DEFAULT_PORTS.get(str(found["scheme"]).lower(), 0))
            if 0 < port <= _MAX_PORT:
                self.shared.ports.add(port)


def _plain(typed: str) -> Path:
    """The absolute path of something that can be mounted, if it exists."""
    path = Path(os.path.abspath(typed))
    if Path(typed).anchor and not Path(typed).is_absolute():  # \data or D:data, which depend on the current drive
        raise UserError(f"the container needs the whole path; write {quote_path(str(path))} for {quote_path(typed)}")

    is_special = os.path.exists(path) and not (path.is_file() or path.is_dir())
    if is_special or typed.startswith(("/dev/std", "/dev/fd/", "/proc/")):
        raise UserError(f"{quote_path(typed)} is a pipe or a device, which the container cannot use; name a file")
    return path


def _files_of_model(path: Path) -> Iterator[Path]:
    """What a model's name stands for: all parts of a split GGUF file, or the training that has ``cycle_3_final``."""
    if split := re.fullmatch(r"(.+-)\d{5}-of-\d{5}\.gguf", path.name):
        yield from (part for part in path.parent.glob("*.gguf") if part.name.startswith(split[1]))
    elif re.fullmatch(r"cycle_\d+_final", path.name) and os.path.isdir(path.parent):
        yield path.parent


def _is_below(path: str, folder: str) -> bool:
    """Letter case counts also on Windows, because it does in the container."""
    return path != folder and path.startswith(os.path.join(folder, ""))
