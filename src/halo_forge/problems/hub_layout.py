"""Says which files of a data set on the hub belong to a configuration and a split. Nothing is fetched here.

The data set's card may list them. Otherwise the files' names decide, as they do for the library ``datasets``.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any

from halo_forge._util.files import stem
from halo_forge.errors import ProblemFileError

_NO_DATA = frozenset({"dataset_infos", "dataset_info", "dataset_dict", "state"})  # what the library datasets writes
_SPLITS = {"test": "test", "eval": "test", "validation": "validation", "valid": "validation", "dev": "validation"}
_DEFAULT = "default"  # the name of a configuration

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
            splits = _splits_by_name(files, config.get("data_dir", "")) if listed is None else _splits(files, listed)
            self._configs[config.get("config_name", _DEFAULT)] = splits
            if config.get("default"):
                self._configs[_DEFAULT] = splits

    def choose(self, parts: Sequence[str], usual_configs: Sequence[str], usual_split: str) -> list[str]:
        """The files that the user's ``CONFIG``, ``SPLIT`` or ``CONFIG:SPLIT`` in `parts` names.

        What `parts` leaves out comes from `usual_configs`, or else the data set's own default, and from `usual_split`.
        """
        if not usual_configs or (parts and parts[0] in self._configs):
            return self._files(parts, usual_split)
        configs = self._configs_with(parts[0], usual_configs) if parts else usual_configs
        return [file for config in configs for file in self._files([config, *parts], usual_split)]

    def _configs_with(self, split: str, usual: Sequence[str]) -> Sequence[str]:
        """The `usual` configurations. If there are several, and not all have `split`: all that do have it."""
        having = [name for name, splits in self._configs.items() if split in splits and name != _DEFAULT]
        return having if len(usual) > 1 and having and not set(usual) <= set(having) else usual

    def _files(self, parts: Sequence[str], usual_split: str) -> list[str]:
        """The files of one split of one configuration."""
        repository, rest = self._repository, list(parts)
        names_config = bool(rest) and rest[0] in self._configs
        splits = self._configs[rest.pop(0) if names_config else _default_part(_DEFAULT, self._configs, repository)]
        split = rest.pop(0) if rest else _default_part(usual_split, splits, ":".join([repository, *parts]))
        if rest or split not in splits:
            known = ", ".join(f"{config}:{name}" for config, its_splits in self._configs.items() for name in its_splits)
            raise ProblemFileError(f"data set '{repository}' has no '{':'.join(parts)}'; there are: {known}")
        if not splits[split]:
            raise _has_no_files(repository)
        return splits[split]


def _splits(files: Sequence[str], data_files: Any) -> Splits:
    """The splits that a card's ``data_files`` lists. Bare patterns are those of the split ``train``."""
    if isinstance(data_files, list) and all(isinstance(part, dict) for part in data_files):
        return {part["split"]: _matching(part["path"], files) for part in data_files}
    return {"train": _matching(data_files, files)}


def _splits_by_name(files: Sequence[str], directory: str) -> Splits:
    """The splits of the data files in `directory`, going by the words in their paths."""
    splits: Splits = {}
    for file in files:
        has_data_extension = stem(file) != os.path.basename(file)
        if has_data_extension and stem(file) not in _NO_DATA and file.startswith(directory):
            words = re.split(r"[^a-z]+", file.lower())
            split = next((_SPLITS[word] for word in words if word in _SPLITS), "train")
            splits.setdefault(split, []).append(file)
    return splits


def _matching(patterns: str | list[str], files: Sequence[str]) -> list[str]:
    globs = [patterns] if isinstance(patterns, str) else patterns
    return [file for file in files if any(fnmatchcase(file, pattern) for pattern in globs)]


def _default_part(usual: str, names: Collection[str], what: str) -> str:
    """Choose a configuration or split when the user names none: `usual` if it exists, or else the only one."""
    if usual in names:
        return usual
    if len(names) == 1:
        return next(iter(names))
    if not names:
        raise _has_no_files(what)
    raise ProblemFileError(f"data set '{what}' has several parts; add one: {', '.join(f'{what}:{n}' for n in names)}")


def _has_no_files(what: str) -> ProblemFileError:
    return ProblemFileError(f"data set '{what}' has no file of problems; choose another one, or give a file")
