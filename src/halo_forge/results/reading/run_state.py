"""Finds the files of a run, and says whether it is running, stopped or finished. No sample is read."""

from __future__ import annotations

import os
import re
from pathlib import Path

from halo_forge.errors import StoreError
from halo_forge.results.result_file import starts_like_result
from halo_forge.results.schema import RunState
from halo_forge.store import RunFiles
from halo_forge.store.files import is_locked
from halo_forge.store.identity import stored_record
from halo_forge.types import Feedback

# A file of a later try, which never gets a result: "x.tries/errors-2.run.json", or the same in a backup.
_LATER_TRY = re.compile(rf"\.tries(\.old-\d+)?/({'|'.join(Feedback)})-\d+\.[^/]*$")


def files_of_run(path: str | Path) -> RunFiles | None:
    """The files of a run, given the path of its result, its samples or its settings; ``None`` if there is no run."""
    name = os.fspath(path)
    if os.path.isdir(name) or _LATER_TRY.search(Path(name).absolute().as_posix()):
        return None
    name = re.sub(r"\.(samples\.jsonl|run\.json)$", ".json", name)
    stem = name.removesuffix(".json")  # --output takes "x" as well as "x.json", and both have the same other files
    other_name = stem if starts_like_result(Path(stem)) else f"{stem}.json"
    name = next(filter(os.path.isfile, (name, other_name)), name)
    try:
        files = RunFiles.of(Path(name))
        if not files.run.is_file() or not files.run.stat().st_size:  # an empty one is only a lock
            return None
        has_started = files.samples.exists() or files.pending.exists()  # otherwise the file may be another tool's
        return files if has_started or stored_record(files).problems else None
    except (StoreError, OSError, ValueError):
        return None


def state_of(files: RunFiles) -> RunState | None:
    """Whether an unfinished run is running or stopped; ``None`` if its last session has written its result."""
    is_running = is_locked(files.run)  # check the lock first: a finishing run writes its result before it unlocks
    has_result = files.result.exists() or starts_like_result(files.companion(""))  # --output may lack ".json"
    if has_result and not files.pending.exists():
        return None
    return RunState.RUNNING if is_running else RunState.STOPPED
