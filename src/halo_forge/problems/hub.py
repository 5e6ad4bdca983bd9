"""Data sets of the Hugging Face hub as problem sets.

A named benchmark (`halo_forge.problems.benchmarks`) says which files it consists of, and at which commit. For any other
data set, `find` asks the hub when it is used for the first time, and remembers the answer. So the problems stay the
same, and a set that was fetched once works without a network. The files are in the hub's own cache.

Limits: the files have to be JSON, JSONL, CSV, Parquet or Arrow. Loading scripts are not run.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path
from typing import Any

from halo_forge.cache import cached_directory
from halo_forge.errors import ProblemFileError, UserError
from halo_forge.hub_errors import hub_errors
from halo_forge.problems.base import Format
from halo_forge.problems.files import Record, Source, open_file, read_records, stem
from halo_forge.types import JSONObject

_NAME = re.compile(
    r"(?P<repository>[\w-][\w.-]*/[\w-][\w.-]*)(@(?P<revision>[^:]+))?(?P<parts>(:[\w.+-]+){0,2})", re.ASCII
)
_ENTRY = "files.json"
_TIMEOUT_S = 20
_SPLITS = {"test": "test", "eval": "test", "validation": "validation", "valid": "validation", "dev": "validation"}


@dataclass(frozen=True, slots=True)
class HubSet:
    """The files of a data set at one commit that make up a problem set.

    Attributes:
        revision: the commit.
        form: the format of the records; ``None`` if it has to be recognised.
        licence: as the hub names it.
        count: number of problems.
        size_mb: size of the download.
    """

    repository: str
    revision: str
    files: tuple[str, ...]
    form: Format | None = None
    licence: str | None = None
    count: int | None = None
    size_mb: float | None = None

    def records(self, columns: frozenset[str] = frozenset()) -> Iterator[Record]:
        """Fetch the files that are not cached, and read their records, which are numbered throughout."""
        with hub_errors(f"data set '{self.repository}'", ProblemFileError, "try again with a network, or give a file"):
            paths = self._fetch()
        before = 0
        for path, file in zip(paths, self.files, strict=True):
            source = Source(f"{self.repository}/{file}", ProblemFileError, columns)
            last = 0
            with open_file(path, source) as stream:
                for record in read_records(stream, source):
                    last = record.number
                    record.number += before
                    yield record
            before += last

    def _fetch(self) -> list[str]:
        """The paths of the files in the hub's cache."""
        from huggingface_hub import HfApi, hf_hub_download
        from huggingface_hub.errors import LocalEntryNotFoundError

        def fetch(*, cached: bool) -> list[str]:
            of_commit = partial(hf_hub_download, repo_type="dataset", revision=self.revision, local_files_only=cached)
            return [of_commit(self.repository, file) for file in self.files]

        try:
            return fetch(cached=True)
        except LocalEntryNotFoundError:
            # Without a network this fails at once, while a download is tried again for half a minute.
            HfApi().dataset_info(self.repository, revision=self.revision, timeout=_TIMEOUT_S)
            return fetch(cached=False)


def find(name: str) -> HubSet | None:
    """The data set that ``OWNER/DATASET[@REVISION][:CONFIG][:SPLIT]`` names; ``None`` if `name` names a file."""
    found = _NAME.fullmatch(name)
    # ``data/problems.jsonl`` and ``data/problems`` have the form of a data set too
    if found is None or os.path.isdir(os.path.dirname(name)) or stem(name) != os.path.basename(name):
        return None
    repository, revision, parts = found["repository"], found["revision"], found["parts"].split(":")[1:]

    def ask(directory: Path) -> None:
        (directory / _ENTRY).write_text(json.dumps(_ask(repository, revision, parts)), encoding="utf-8")

    directory = cached_directory("datasets", (repository, revision, parts), ask, _not_writable)
    entry = json.loads((directory / _ENTRY).read_text(encoding="utf-8"))
    return HubSet(repository, entry["revision"], tuple(entry["files"]))


def _not_writable(directory: Path, fault: OSError) -> UserError:
    return ProblemFileError(f"{directory}: {fault.strerror}; make room there, or set XDG_CACHE_HOME")


def _ask(repository: str, revision: str | None, parts: Sequence[str]) -> JSONObject:
    """The commit that the hub has now, and the files of the wanted configuration and split."""
    from huggingface_hub import HfApi

    try:
        with hub_errors(f"data set '{repository}'", ProblemFileError, "check the name"):
            info = HfApi().dataset_info(repository, revision=revision, timeout=_TIMEOUT_S)
    except ProblemFileError as fault:
        raise ProblemFileError(f"no such file, and {fault}") from fault
    files = [file.rfilename for file in info.siblings or ()]
    card = info.card_data.to_dict() if info.card_data is not None else {}
    return {"revision": info.sha, "files": _choose(repository, _configurations(card.get("configs"), files), parts)}


def _configurations(configs: Any, files: Sequence[str]) -> dict[str, dict[str, list[str]]]:
    """The data files by configuration and split: as the data set's card lists them, or else by their names."""
    data = [file for file in files if stem(file) != os.path.basename(file)]
    found = {}
    for config in configs or [{}]:
        listed = config.get("data_files")
        if listed is None:
            inside = [file for file in data if file.startswith(config.get("data_dir", ""))]
            splits: dict[str, list[str]] = {}
            for file in inside:
                splits.setdefault(_split_of(file), []).append(file)
        else:
            if not isinstance(listed, list) or not all(isinstance(part, dict) for part in listed):
                listed = [{"split": "train", "path": listed}]
            splits = {part["split"]: _matching(part["path"], files) for part in listed}
        found[config.get("config_name", "default")] = splits
        if config.get("default"):
            found["default"] = splits
    return found


def _split_of(file: str) -> str:
    words = re.split(r"[^a-z]+", file.lower())
    return next((_SPLITS[word] for word in words if word in _SPLITS), "train")


def _matching(patterns: str | list[str], files: Sequence[str]) -> list[str]:
    wanted = [patterns] if isinstance(patterns, str) else patterns
    return [file for file in files if any(fnmatchcase(file, pattern) for pattern in wanted)]


def _choose(repository: str, configurations: dict[str, dict[str, list[str]]], parts: Sequence[str]) -> list[str]:
    """The files that ``CONFIG``, ``SPLIT`` or ``CONFIG:SPLIT`` name. By default, the split is ``test``."""
    rest = list(parts)
    config = rest.pop(0) if rest and rest[0] in configurations else _only("default", configurations, repository)
    splits = configurations[config]
    split = rest.pop(0) if rest else _only("test", splits, ":".join([repository, *parts]))
    if rest or split not in splits:
        known = [f"{name}:{split}" for name, splits in configurations.items() for split in splits]
        raise ProblemFileError(f"data set '{repository}' has no '{':'.join(parts)}'; there are: {', '.join(known)}")
    if not splits[split]:
        raise ProblemFileError(f"data set '{repository}' has no file of problems; choose another one, or give a file")
    return splits[split]


def _only(usual: str, names: dict[str, Any], what: str) -> str:
    """The usual name, or the only one."""
    if usual in names or len(names) == 1:
        return usual if usual in names else next(iter(names))
    if not names:
        raise ProblemFileError(f"data set '{what}' has no file of problems; choose another one, or give a file")
    raise ProblemFileError(f"data set '{what}' has several parts; add one: {', '.join(f'{what}:{n}' for n in names)}")
