"""Reads the files, settings and limits of one Kattis problem package."""

from __future__ import annotations

import math
import os
import re
from pathlib import Path
from typing import Any

from halo_forge._util.readers.decoding import NUL_MESSAGE, decode
from halo_forge.errors import first_line
from halo_forge.problems.jsonl import MAX_MEMORY_MB, MAX_TIME_S
from halo_forge.types import JSONObject, LimitOverrides

METADATA = "problem.yaml"
_CONSTANT = re.compile(r"\{\{([\w.]+)\}\}|\\constant\{([\w.]+)\}")  # {{max_n}} or \constant{max_n}
_DOMJUDGE_TIME_LIMIT = re.compile(r"""^[ \t]*timelimit[ \t]*=[ \t]*['"]?([^'"\s]+)""", re.M)


class PackageError(Exception):
    """A package cannot be judged. The message says why, and its paths are relative to the package's directory."""


class Package:
    """The directory of one package, with methods to read its files and limits.

    Attributes:
        settings: the content of ``problem.yaml``.
        types: the words of its ``type``, and of the legacy ``validation``.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self._constants: dict[str, str] = {}
        self.settings = self.yaml(path / METADATA)
        self.is_legacy = str(self.settings.get("problem_format_version", "legacy")).startswith("legacy")
        self.types = {*as_words(self.settings.get("type")), *as_words(self.settings.get("validation"))}
        for name, value in as_dict(self.settings.get("constants")).items():
            variants = value if isinstance(value, dict) else {"value": value}
            self._constants |= {f"{name}.{variant}": str(text) for variant, text in variants.items()}
            self._constants[name] = str(variants.get("value"))

    def name(self, path: Path) -> str:
        """A file's path relative to the package, as error messages show it."""
        return path.relative_to(self.path).as_posix()

    def files(self, directory: Path) -> list[Path]:
        """The sorted files at any depth below `directory`, without hidden ones; empty if there is no such directory."""
        paths = []
        for parent, subdirectories, names in os.walk(directory):
            subdirectories[:] = (name for name in subdirectories if not name.startswith("."))
            paths += [Path(parent, name) for name in names if not name.startswith(".")]
        return sorted(paths)

    def read(self, path: Path) -> bytes:
        try:
            if path.exists() and not path.is_file():
                raise PackageError(f"{self.name(path)} is no file")
            return path.read_bytes()
        except OSError as error:
            raise PackageError(f"{self.name(path)} can't be read: {error.strerror}") from error

    def exact_text(self, path: Path) -> str:
        """The text of a file with its own line endings. Raises `UnicodeDecodeError` if it is not Unicode."""
        text = decode(self.read(path))
        if "\0" in text:
            raise PackageError(f"{self.name(path)}: {NUL_MESSAGE}")
        return text

    def plain_text(self, path: Path) -> str:
        """The text of a source file or a statement. Those of old packages may be Latin-1."""
        try:
            text = self.exact_text(path)
        except UnicodeDecodeError:
            text = self.read(path).decode("latin-1")
        return text.replace("\r\n", "\n")

    def text(self, path: Path) -> str:
        """The text of a file, with the package's constants replaced by their values."""
        return _CONSTANT.sub(lambda found: self._constants.get(found[1] or found[2], found[0]), self.plain_text(path))

    def yaml(self, path: Path) -> JSONObject:
        """The settings in a YAML file; empty if the file is missing."""
        import yaml  # only packages need it

        if not path.is_file():
            return {}
        try:
            settings = yaml.safe_load(self.text(path))
        except (yaml.YAMLError, RecursionError, ValueError) as error:
            raise PackageError(f"{self.name(path)} is not valid YAML ({first_line(error)}); correct it") from error
        if settings is not None and not isinstance(settings, dict):
            raise PackageError(f"{self.name(path)} has no keys with values; correct it")
        return settings or {}

    def limits(self) -> LimitOverrides:
        """The limits in ``problem.yaml``. The time limit may also be in the files of BAPCtools and DOMjudge."""
        stated = as_dict(self.settings.get("limits"))
        time = stated.get("time_limit")
        if time is None and (path := self.path / ".timelimit").is_file():
            time = self.text(path).strip()
        if time is None and (path := self.path / "domjudge-problem.ini").is_file():
            time = next(iter(_DOMJUDGE_TIME_LIMIT.findall(self.text(path))), None)

        seconds = _parse_limit(time, "time", MAX_TIME_S, "seconds")
        memory = _parse_limit(stated.get("memory"), "memory", MAX_MEMORY_MB, "MiB")
        output = _parse_limit(stated.get("output"), "output", MAX_MEMORY_MB, "MiB")
        memory_mb = None if memory is None else math.ceil(memory)
        output_bytes = None if output is None else math.ceil(output * 1024 * 1024)
        return LimitOverrides(seconds, memory_mb, output_bytes=output_bytes)


def _parse_limit(value: object, kind: str, maximum: float, unit: str) -> float | None:
    if value is None:
        return None
    limit = as_number(value)
    if limit is None or not 0 < limit <= maximum:
        raise PackageError(f"its {kind} limit is {value!r:.40}; write a number of {unit} up to {maximum:.0f}")
    return limit


def as_number(value: object) -> float | None:
    """A number or a numeric string as a finite float; otherwise ``None``."""
    try:
        result = float(str(value))
    except ValueError:
        return None
    return result if math.isfinite(result) else None


def as_words(value: object) -> tuple[str, ...]:
    """The items of a setting, which is a list or a space-separated string, depending on the format's version."""
    if isinstance(value, list):
        return tuple(map(str, value))
    return () if value is None else tuple(str(value).split())


def as_dict(value: object) -> dict[Any, Any]:
    """The value if it is a dict, otherwise an empty dict."""
    return value if isinstance(value, dict) else {}
