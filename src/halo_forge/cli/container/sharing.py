"""Finds what a command names of the user's system: paths, local servers and variables. The container gets no more."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

from halo_forge._util.loader_names import is_loader, without_function
from halo_forge.errors import UserError, os_errors, quote_path
from halo_forge.host import PATH_MARKS
from halo_forge.models.remote.services import named_service, provider_at

MODEL_OPTIONS = frozenset({"model", "models", "teacher", "base", "describe"})
OUTPUT_OPTIONS = frozenset({"output", "html", "nemo_gym"})
INPUT_OPTIONS = MODEL_OPTIONS | {
    *("prompts", "benchmarks", "problem_set", "few_shot", "data", "train_prompts", "also_test", "check"),
    *("file", "config", "only", "train_only", "agent_config", "agent_program", "python", "cluster"),
    *("samples_file", "results", "result", "sources", "folder", "repository", "gguf", "imatrix", "llama_cpp"),
}
"""With `OUTPUT_OPTIONS`, the options and the keys of TOML files whose value may be a path."""

_TOML_OPTIONS = ("file", "config")
_NESTED_OPTIONS = ("engine_option", "teacher_option")  # KEY=VALUE
_PASSED_VARIABLES = (
    *("HALO_FORGE_*", "OPENAI_API_KEY", "OPENAI_BASE_URL", "OLLAMA_CONTEXT_LENGTH", "OLLAMA_NUM_PARALLEL"),
    *("HF_TOKEN", "HF_ENDPOINT", "HF_HUB_OFFLINE", "HF_HUB_DISABLE_*", "HF_HUB_*_TIMEOUT"),
    *("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY", "TERM", "COLORTERM", "NO_COLOR", "FORCE_COLOR", "COLUMNS"),
)
_PATH_VARIABLES = {
    "HALO_FORGE_BWRAP",
    "HALO_FORGE_PYTHON",
    "HALO_FORGE_REPOS",
    "HALO_FORGE_SOURCES",
    "HALO_FORGE_TESTLIB",
}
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
    """

    paths: dict[str, bool] = field(default_factory=dict)
    ports: set[int] = field(default_factory=set)
    variables: set[str] = field(default_factory=set)
    local_models: list[str] = field(default_factory=list)
    trackers: set[str] = field(default_factory=set)


def shared_by(values: Mapping[str, object], *, output_is_folder: bool) -> Shared:
    """What a command with these options needs."""
    with os_errors(UserError, "cannot use the working directory"):
        finder = _Finder(Shared({os.getcwd(): True}), output_is_folder)
    finder.add_table(values)
    if values.get("results_jsonl") and (samples := values.get("samples_file")):  # it is written beside the samples
        finder.add_path(Path(str(samples)).absolute().parent, is_writable=True)

    shared = finder.shared
    patterns = [*_PASSED_VARIABLES, *(f"{tracker.upper()}_*" for tracker in shared.trackers)]
    shared.variables |= {name for name in os.environ if any(fnmatchcase(name.upper(), one) for one in patterns)}
    for name in shared.variables - _PATH_VARIABLES:
        if name.upper() != "NO_PROXY":
            finder.add_servers(os.environ.get(name, ""))
    shared.variables = {name for name in shared.variables - _PATH_VARIABLES if name in os.environ}

    shared.paths = {
        path: is_writable
        for path, is_writable in sorted(shared.paths.items())
        if not any(_is_below(path, other) and shared.paths[other] >= is_writable for other in shared.paths)
    }
    return shared


@dataclass(slots=True)
class _Finder:
    shared: Shared
    output_is_folder: bool
    folder: str = ""  # of the TOML file that is being read, where its inputs are looked up first
    names_served_models: bool = False  # with --engine openai

    def add_table(self, table: Mapping[str, object], section: str = "") -> None:
        names_served_models = self.names_served_models or table.get("engine") == "openai"
        finder = _Finder(self.shared, self.output_is_folder, self.folder, names_served_models)
        for key, value in table.items():
            for item in value if isinstance(value, list | tuple) else [value]:
                name = section or key.replace("-", "_")
                if isinstance(item, Mapping):
                    has_free_keys = name in ("header", "engine_option", "models", "benchmarks") and item is value
                    finder.add_table(item, name if has_free_keys and not section else "")
                elif isinstance(item, str) and item and "\0" not in item:
                    finder._add_option(name, item)

    def _add_option(self, name: str, value: str) -> None:
        if name in OUTPUT_OPTIONS and value != "-":
            path = _plain(os.path.expanduser(value))
            is_folder = name == "nemo_gym" or (name == "output" and self.output_is_folder) or value[-1] in "/\\"
            self.add_path(path if is_folder else path.parent, is_writable=True)
        elif name in INPUT_OPTIONS:
            self._add_input(name, value)
        elif name in _NESTED_OPTIONS:
            key, _, rest = value.partition("=")
            self._add_option("header" if key == "header" else "data", rest or value)
        elif name == "compile_flags":
            with suppress(ValueError):  # the command says what is wrong with the quotes
                for word in filter(None, (re.sub("^-(I|L|isystem)", "", word) for word in shlex.split(value))):
                    if os.path.exists(word) and not word.startswith("/usr/"):  # the image has its own
                        self.add_path(_plain(word), is_writable=False)
        elif name == "header":
            self.shared.variables.update(re.findall(r"\$\{?(\w+)", value))
        elif name == "env":
            self.shared.variables.add(value)
        elif name == "track":
            self.shared.trackers.update(re.findall(r"\w+", value))

    def _add_input(self, name: str, value: str) -> None:
        self.add_servers(value)
        if name in MODEL_OPTIONS and (service := named_service(value)) is not None:
            self.shared.variables.update(service.key_variables, [service.root_variable])
            self.add_servers(service.url(os.environ))
            return
        if "://" in value or (name in MODEL_OPTIONS and self.names_served_models):
            return

        mark = next(mark for mark in PATH_MARKS if value.startswith(mark))
        typed = os.path.expanduser(without_function(value.removeprefix(mark)))
        beside = os.path.join(self.folder, typed)
        path = _plain(beside if os.path.exists(beside) else typed)
        is_result = os.path.exists(f"{str(path).removesuffix('.json')}.run.json")
        if name in MODEL_OPTIONS and not mark and not value.endswith(".json"):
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
                self.add_servers(path.read_text(errors="replace").replace("\0", ""))  # PowerShell saves UTF-16
            elif name in _TOML_OPTIONS and not self.folder:
                self._add_toml(path)

    def _add_toml(self, path: Path) -> None:
        from halo_forge._util.files import read_toml

        table = read_toml(str(path), manual="")
        is_suite = "models" in table
        _Finder(self.shared, self.output_is_folder or is_suite, str(path.parent)).add_table(table)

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
