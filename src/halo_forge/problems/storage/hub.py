"""Locates and downloads data sets of the Hugging Face hub, and reads their records.

A named benchmark (`problems.sets.benchmarks`) says which files it consists of, and at which commit. For any other
data set, `find` asks the hub when it is used for the first time, and remembers the answer. So the problems stay the
same, and a set that was fetched once works without a network. The files are in the hub's own cache.
`hub_layout` chooses them.

Limits: the files have to be JSON, JSONL, CSV, Parquet or Arrow. Loading scripts are not run.
"""

from __future__ import annotations

import json
import logging
import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from halo_forge._util.caching.cache import cached_directory, free_bytes
from halo_forge._util.hub_errors import hub_errors, warn_about_partial_downloads
from halo_forge._util.readers.files import Record, Source, open_file, read_records, stem
from halo_forge.advice import say
from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems.base import Format
from halo_forge.problems.storage.hub_layout import Layout
from halo_forge.types import JSONObject

_log = logging.getLogger(__name__)

_DATA_SET_NAME = re.compile(  # owner/name@revision:config:split
    r"(?P<repository>[\w-][\w.-]*/[\w-][\w.-]*)(@(?P<revision>[^:]+))?(?P<parts>(:[\w.+-]+){0,2})", re.ASCII
)
_PIN_FILE = "files.json"
_TIMEOUT_S = 20
_ANNOUNCE_BYTES = 200_000_000  # larger downloads are announced to the user
_HOW_TO_FETCH_FEWER = say(
    "; [[--limit]] without [[--shuffle]], [[--since]] or [[--until]] fetches only the first files"
)


@dataclass(frozen=True, slots=True)
class HubSet:
    """The files of a data set at one commit that make up a problem set.

    Attributes:
        form: the format of the records; ``None`` if it has to be recognised.
        licence: as the hub names it.
        count, size_mb: the number of problems, and the size of the download.
    """

    repository: str
    revision: str
    files: tuple[str, ...]
    form: Format | None = None
    licence: str | None = None
    count: int | None = None
    size_mb: float | None = None

    def records(self, columns: frozenset[str] = frozenset(), *, reads_all: bool = True) -> Iterator[Record]:
        """Yield the records, numbered across all files. A file that is not cached is downloaded when it is reached.

        If `reads_all` is true, the caller will read every record, so disk space is checked for all files up front.
        """
        earlier_records = 0
        for file, path in self._fetched_files(reads_all=reads_all):
            source = Source(f"{self.repository}/{file}", ProblemFileError, columns, limits_lines=False)
            records_in_file = 0
            with open_file(path, source) as stream:
                for record in read_records(stream, source):
                    records_in_file = record.number
                    record.number += earlier_records
                    yield record
            earlier_records += records_in_file

    def _fetched_files(self, *, reads_all: bool) -> Iterator[tuple[str, str]]:
        """Yield each file's name and its path in the hub's cache. Each file is downloaded just before it is yielded."""
        from huggingface_hub import hf_hub_download

        are_all_checked = False
        for position, file in enumerate(self.files):
            advice = "try again with a network, or give a file"
            with hub_errors(f"data set '{self.repository}'", ProblemFileError, advice):
                if (path := self.cached_path(file)) is None:
                    if not are_all_checked:
                        self._check_download(self.files[position:] if reads_all else [file])
                        are_all_checked = reads_all
                    path = hf_hub_download(self.repository, file, repo_type="dataset", revision=self.revision)
            yield file, path

    def cached_path(self, file: str) -> str | None:
        from huggingface_hub import try_to_load_from_cache

        path = try_to_load_from_cache(self.repository, file, repo_type="dataset", revision=self.revision)
        return path if isinstance(path, str) else None  # the cache may also know that the file does not exist

    def _check_download(self, files: Sequence[str]) -> None:
        """Announce a large download, and refuse one that does not fit on the disk.

        Without a network this fails at once, whereas a download would be retried for half a minute.
        """
        from huggingface_hub import HfApi, constants

        warn_about_partial_downloads(self.repository, "dataset")
        info = HfApi().dataset_info(self.repository, revision=self.revision, timeout=_TIMEOUT_S, files_metadata=True)
        sizes = {file.rfilename: file.size or 0 for file in info.siblings or ()}
        missing = [file for file in files if self.cached_path(file) is None]
        needed_bytes = sum(sizes.get(file, 0) for file in missing)
        cache = Path(constants.HF_HUB_CACHE).absolute()
        free = free_bytes(cache)
        what = f"{needed_bytes / 1e9:.1f} GB of data set '{self.repository}'"
        hint = _HOW_TO_FETCH_FEWER if len(missing) > 1 else ""
        if needed_bytes > free:
            raise ProblemFileError(
                f"{what} have to be fetched, and {cache} has room for {free / 1e9:.1f} GB; "
                "make room, or set HF_HUB_CACHE",
                hint,
            )
        if needed_bytes >= _ANNOUNCE_BYTES:
            _log.warning("fetching %s into %s, which has room for %.0f GB%s", what, cache, free / 1e9, hint)


@dataclass(frozen=True, slots=True)
class DataSet:
    """A training data set with a short name, such as ``apps``. It is pinned to the commit that is first fetched.

    Attributes:
        content: a short description, which ``data list`` shows.
        configs: the configurations that are read unless the user names one; if empty, the data set's own default.
        split: the split that is read unless the user names one.
        files: a pattern for the files of ``{split}``, where the card does not list them.
        questions: a second data set that has the problem statements. Its rows are joined on the column ``pid``.
    """

    repository: str
    content: str
    configs: tuple[str, ...] = ()
    split: str = "train"
    files: str | None = None
    questions: str | None = None

    def find(self, suffix: str = "") -> HubSet:
        """The commit and files of this data set. `suffix` is the ``[@REVISION][:CONFIG][:SPLIT]`` after its name."""
        match = _DATA_SET_NAME.fullmatch(self.repository + suffix)
        if match is None:
            raise ProblemFileError(
                f"{quote(suffix)} can't follow the name of a set; write NAME[@COMMIT][:CONFIG][:SPLIT]"
            )
        return _pinned_set(self.repository, match["revision"], match["parts"].split(":")[1:], self)

    def with_questions(self, records: Iterator[Record]) -> Iterator[Record]:
        """The records, joined to their statements if those are in another data set."""
        if self.questions is None:
            yield from records
            return
        keys = ("question_content", "time_limit", "memory_limit")
        rows = (record.data for record in DataSet(self.questions, self.content).find().records())
        questions_by_pid = {row.get("pid"): {key: row[key] for key in keys if key in row} for row in rows}
        for record in records:
            if (question := questions_by_pid.get(record.data.get("pid"), {})).get("question_content"):
                record.data |= question
                yield record


def is_hub_name(name: str) -> bool:
    """A path such as ``data/problems.jsonl`` has the same form, so rule out local directories and data files."""
    has_data_extension = stem(name) != os.path.basename(name)
    return bool(_DATA_SET_NAME.fullmatch(name)) and not os.path.isdir(os.path.dirname(name)) and not has_data_extension


def find(name: str) -> HubSet | None:
    """The data set that ``OWNER/DATASET[@REVISION][:CONFIG][:SPLIT]`` names; ``None`` if `name` names a file."""
    if (match := _DATA_SET_NAME.fullmatch(name)) is None or not is_hub_name(name):
        return None
    return _pinned_set(match["repository"], match["revision"], match["parts"].split(":")[1:], data_set=None)


def _pinned_set(repository: str, revision: str | None, parts: list[str], data_set: DataSet | None) -> HubSet:
    """The commit and files of a data set. The hub is asked only once, and its answer is cached."""

    def write_entry(directory: Path) -> None:
        pin = _query_hub(repository, revision, parts, data_set)
        (directory / _PIN_FILE).write_text(json.dumps(pin), encoding="utf-8")

    defaults = () if data_set is None else (data_set.configs, data_set.split)
    directory = cached_directory("datasets", (repository, revision, parts, *defaults), write_entry, ProblemFileError)
    entry = json.loads((directory / _PIN_FILE).read_text(encoding="utf-8"))
    return HubSet(repository, entry["revision"], tuple(entry["files"]))


def _query_hub(repository: str, revision: str | None, parts: Sequence[str], data_set: DataSet | None) -> JSONObject:
    """Ask the hub for the commit, and for the files of the requested configuration and split."""
    from huggingface_hub import HfApi

    try:
        with hub_errors(f"data set '{repository}'", ProblemFileError, "check the name"):
            info = HfApi().dataset_info(repository, revision=revision, timeout=_TIMEOUT_S)
    except ProblemFileError as error:
        raise ProblemFileError("no such file, and " if data_set is None else "", error) from error
    files = [file.rfilename for file in info.siblings or ()]
    card = info.card_data.to_dict() if info.card_data is not None else {}
    configs = card.get("configs")
    if data_set is not None and data_set.files is not None:
        data_files = [{"split": split, "path": data_set.files.format(split=split)} for split in ("train", "test")]
        configs = [{"data_files": data_files}]  # as a card would list them
    usual_configs, usual_split = ((), "test") if data_set is None else (data_set.configs, data_set.split)
    return {"revision": info.sha, "files": Layout(repository, files, configs).choose(parts, usual_configs, usual_split)}
