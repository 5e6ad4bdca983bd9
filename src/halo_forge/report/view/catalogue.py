"""The runs that may be shown: the one that the user named, or those in a folder.

The name in an HTTP request is only looked up here, and never opened as a path. A run is listed only while all its files
are regular files within the folder, so no symbolic link leads out of it.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

from halo_forge.errors import ResultFileError, quote_path
from halo_forge.results import other_tools
from halo_forge.results.other_tools import harbor
from halo_forge.results.raft_run import SUMMARY_FILE
from halo_forge.results.reading.companion_files import files_of_result
from halo_forge.results.reading.run_state import files_of_run
from halo_forge.results.result_file import looks_like_result
from halo_forge.store.suite import STATE_FILE, StoredSuite, read_suite_in

_MAX_DEPTH = 4  # levels of folders below the named one, as for `benchmark compare`
_MAX_FILES = 50_000  # the folder may be a home directory
_MAX_RESULT_BYTES = 16 * 1024 * 1024  # a larger file counts as a result only if its run's other files exist
_RAFT_KEY = b'"chosen_cycle"'


class Catalogue:
    """Finds runs by name. A name is the path of the result within `folder`.

    Attributes:
        is_one_run: whether the user named a run, so that the others in its folder are not shown.
    """

    def __init__(self, path: str) -> None:
        """Raises `ResultFileError` if `path` is neither a folder, nor a file, nor a run that has no result yet."""
        real = Path(os.path.realpath(path))
        real = harbor.job_folder(real) or real  # a job may have several runs
        self.is_one_run = not os.path.isdir(real)
        self.folder = real.parent if self.is_one_run else real
        self._paths: dict[str, Path] = {}
        self._seen_names: set[str] = set()
        self._suite_folders: list[Path] = []
        if not self.is_one_run:
            return
        files = files_of_run(real)
        if files is None and not os.path.isfile(real):
            raise ResultFileError(f"{quote_path(path)}: there is no such result, run or folder; check the path")
        result = real if files is None else files.result
        if not self._has_only_safe_files(result):
            why = "one of its files is a link out of its folder, or no regular file"
            raise ResultFileError(f"{quote_path(path)}: {why}; name the result where its files are")
        self._paths[result.name] = result

    def names(self) -> list[str]:
        """The names of the runs that currently exist."""
        if not self.is_one_run:
            files = list(islice(self._files(), _MAX_FILES))
            self._suite_folders = [file.parent for file in files if file.name == STATE_FILE]
            results = (path for file in files if file.name != STATE_FILE for path in self._results_in(file))
            self._seen_names.update(self._paths)
            self._paths = {self.name_of(path): path for path in results}
        return [name for name, path in self._paths.items() if self._has_only_safe_files(path)]

    def path(self, name: str) -> Path | None:
        """The result file of a run, which may not exist yet; ``None`` if there is no run of this name."""
        if name not in self._paths or not os.path.exists(harbor.stored_at(self._paths[name])):
            self.names()  # rescan the folder, because the run may be new or gone
        path = self._paths.get(name)
        if path is not None and not path.exists() and (files := files_of_run(path)) is not None:
            path = files.result  # only the finished run shows whether its name ends in ".json"
        return path if path is not None and self._has_only_safe_files(path) else None

    def name_of(self, result: Path) -> str:
        return result.relative_to(self.folder).as_posix()

    def was_removed(self, name: str) -> bool:
        """Whether a run of this name has been in the folder, and is no longer."""
        return name in self._seen_names and name not in self._paths

    def suites(self, under: Path) -> list[StoredSuite]:
        """The present state of each suite that `names` has last found in or under a folder."""
        folders = (one for one in self._suite_folders if one.is_relative_to(under))
        return list(filter(None, (read_suite_in(one) for one in folders if self._is_safe_file(one / STATE_FILE))))

    def _files(self) -> Iterator[Path]:
        for folder, subfolders, names in os.walk(self.folder):
            is_deepest = len(Path(folder).relative_to(self.folder).parts) == _MAX_DEPTH or harbor.job_folder(
                Path(folder)
            )
            searched = (name for name in subfolders if not name.startswith(".") and not name.endswith(".tries"))
            subfolders[:] = [] if is_deepest else sorted(searched)
            yield from (Path(folder, name) for name in sorted(names) if name == STATE_FILE or not name.startswith("."))

    def _results_in(self, file: Path) -> list[Path]:
        if not other_tools.is_run(file):
            return list(filter(None, [self._result_of(file)]))
        if harbor.job_folder(file) and self._has_only_safe_files(file):
            with suppress(ResultFileError):  # the list of runs shows the error
                return [Path(run.path) for run in other_tools.read_runs(str(file))]
        return [file]

    def _result_of(self, file: Path) -> Path | None:
        """The path of the result, if `file` is a result or a run's ``.run.json``; otherwise ``None``."""
        if file.name.endswith(".run.json"):
            return None if (files := files_of_run(file)) is None else files.result
        if not file.name.endswith((".json", "_results.jsonl")) or not self._is_safe_file(file):
            return None
        if file.suffix == ".jsonl" or os.path.exists(file.with_suffix(".samples.jsonl")):
            return file
        try:
            content = file.read_bytes() if file.stat().st_size <= _MAX_RESULT_BYTES else b""
        except OSError:
            return None
        return file if looks_like_result(content) or (file.name == SUMMARY_FILE and _RAFT_KEY in content) else None

    def _has_only_safe_files(self, result: Path) -> bool:
        file = harbor.stored_at(result)
        if (job := harbor.job_folder(file)) and not all(map(self._is_safe_file, [file, *harbor.trial_files(job)])):
            return False
        try:
            files = files_of_result(result)
        except ResultFileError:
            return self._is_safe_file(result)
        paths = [result, *files.all(), *files.tries.glob("*.samples.jsonl")]
        return all(self._is_safe_file(path) for path in paths if os.path.lexists(path))

    def _is_safe_file(self, path: Path) -> bool:
        # Safe means a regular file inside the folder. A file that a run has just removed is harmless too.
        is_regular = os.path.isfile(path) or not os.path.lexists(path)
        return is_regular and Path(os.path.realpath(path)).is_relative_to(self.folder)
