"""Says which files of a data set on the hub belong to a configuration and a split. Nothing is fetched here.

The data set's card may list them. Otherwise the files' names decide, as they do for the library ``datasets``.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any

from halo_forge._util.readers.files import stem
from halo_forge.errors import ProblemFileError

_METADATA_STEMS = frozenset({"dataset_infos", "dataset_info", "dataset_dict", "state"})  # written by `datasets`
_SPLITS = {"test": "test", "eval": "test", "validation": "validation", "valid": "validation", "dev": "validation"}
_DEFAULT_CONFIG = "default"

Splits = dict[str, list[str]]
"""The files of each split of one configuration."""


class Layout:
    """The data files of a repository, by configuration and split."""

    def __init__(self, repository: str, files: Sequence[str], card_configs: Sequence[Mapping[str, Any]] | None) -> None:
        """`card_configs` is the key ``configs`` of the data set's card, if it has one."""
        self._repository = repository
        self._configs: dict[str, Splits] = {}
        for config in card_configs or [{}]:
            listed = config.get("data_files")
            directory = config.get("data_dir", "")
            splits = _splits_by_name(files, directory) if listed is None else _card_splits(files, listed)
            self._configs[config.get("config_name", _DEFAULT_CONFIG)] = splits
            if config.get("default"):
                self._configs[_DEFAULT_CONFIG] = splits

    def choose(self, parts: Sequence[str], default_configs: Sequence[str], default_split: str) -> list[str]:
        """The files that the user's ``CONFIG``, ``SPLIT`` or ``CONFIG:SPLIT`` in `parts` names.

        A missing configuration defaults to `default_configs`, or else to the data set's own default.
        """
        names_config = bool(parts) and parts[0] in self._configs
        if names_config or not default_configs:
            return self._files(parts, default_split)
        configs = self._configs_with(parts[0], default_configs) if parts else default_configs
        return [file for config in configs for file in self._files([config, *parts], default_split)]

    def _configs_with(self, split: str, defaults: Sequence[str]) -> Sequence[str]:
        """The `defaults`. But if there are several and some lack `split`, every configuration that has `split`."""
        available = [name for name, splits in self._configs.items() if split in splits and name != _DEFAULT_CONFIG]
        return available if len(defaults) > 1 and available and not set(defaults) <= set(available) else defaults

    def _files(self, parts: Sequence[str], default_split: str) -> list[str]:
        repository, rest = self._repository, list(parts)
        has_config = bool(rest) and rest[0] in self._configs
        config_name = rest.pop(0) if has_config else _default_part(_DEFAULT_CONFIG, self._configs, repository)
        splits = self._configs[config_name]
        split = rest.pop(0) if rest else _default_part(default_split, splits, ":".join([repository, *parts]))
        if rest or split not in splits:
            known = ", ".join(f"{config}:{name}" for config, its_splits in self._configs.items() for name in its_splits)
            raise ProblemFileError(f"data set '{repository}' has no '{':'.join(parts)}'; there are: {known}")
        if not splits[split]:
            raise _no_files_error(repository)
        return splits[split]


def _card_splits(files: Sequence[str], data_files: Any) -> Splits:
    """The splits that a card's ``data_files`` lists. Bare patterns are those of the split ``train``."""
    if isinstance(data_files, list) and all(isinstance(part, dict) for part in data_files):
        return {part["split"]: _matching(part["path"], files) for part in data_files}
    return {"train": _matching(data_files, files)}


def _splits_by_name(files: Sequence[str], directory: str) -> Splits:
    """The splits of the data files in `directory`, going by the words in their paths."""
    splits: Splits = {}
    for file in files:
        has_data_extension = stem(file) != os.path.basename(file)
        if has_data_extension and stem(file) not in _METADATA_STEMS and file.startswith(directory):
            words = re.split(r"[^a-z]+", file.lower())
            split = next((_SPLITS[word] for word in words if word in _SPLITS), "train")
            splits.setdefault(split, []).append(file)
    return splits


def _matching(patterns: str | list[str], files: Sequence[str]) -> list[str]:
    globs = [patterns] if isinstance(patterns, str) else patterns
    return [file for file in files if any(fnmatchcase(file, pattern) for pattern in globs)]


def _default_part(default: str, names: Collection[str], what: str) -> str:
    """Choose a configuration or split when the user names none: `default` if it exists, or else the only one."""
    if default in names:
        return default
    if len(names) == 1:
        return next(iter(names))
    if not names:
        raise _no_files_error(what)
    raise ProblemFileError(f"data set '{what}' has several parts; add one: {', '.join(f'{what}:{n}' for n in names)}")


def _no_files_error(what: str) -> ProblemFileError:
    return ProblemFileError(f"data set '{what}' has no file of problems; choose another one, or give a file")
