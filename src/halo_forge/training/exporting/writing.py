"""Writes the rows of an export as JSONL or Parquet, a few megabytes at a time."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from collections.abc import Iterable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from halo_forge._util.image_parts import require_parts
from halo_forge.advice import say
from halo_forge.errors import UserError, pip_install, quote_path
from halo_forge.models.packages import not_installed
from halo_forge.runs.session.outputs import check_writable
from halo_forge.store import RunFiles, files
from halo_forge.store.ownership import Output, declare
from halo_forge.training.exporting.spec import PARQUET
from halo_forge.types import JSONObject
from halo_forge.types.events import Listener, Note

_ROW_GROUP_BYTES = 4 * 1024 * 1024
# Older `datasets` versions reject Arrow's JSON type. With JSONL they give every message all keys, breaking templates.
_DATASETS_VERSION_NOTE = "note: messages have more than a role and a text, so load the file with datasets 4.7 or newer"
_PLAIN_MESSAGE = {"role", "content"}
_Shape = tuple[str, frozenset[str]]  # a column that holds lists, and the keys of one of their items


def check_output(output: Path, *, overwrite: bool, inputs: Iterable[str | Path | None]) -> None:
    """Raise `UserError` if the file cannot be written, or would replace something that the user may need."""
    option_text = say(f"[[--output {quote_path(str(output))}]]")
    RunFiles.of(output)  # refuses the names of a run's own files
    check_writable(output.parent, option_text, output.name)
    declare(reads=inputs, writes=[data_output(output)])
    if os.path.exists(real_path := os.path.realpath(output)) and os.path.getsize(real_path) and not overwrite:
        raise UserError(option_text, " exists; choose another [[--output]], or add [[--overwrite]]")
    if output.name.endswith(PARQUET) and not_installed(["pyarrow"]):
        require_parts("parquet")
        raise UserError(option_text, f" needs pyarrow; run: {pip_install('halo-forge[parquet]')}")


def data_output(path: Path) -> Output:
    """Training data has no room for a mark of ours, so ``--overwrite`` takes the place of the evidence."""
    return Output(path, lambda path: True)


def staging_folder(output: Path) -> AbstractContextManager[Path]:
    """A temporary folder near `output`. The system's temp directory may be too small, or in memory."""
    existing = next(parent for parent in output.absolute().parents if os.path.exists(parent))
    return files.scratch_folder(existing, ".export-")


def write_rows(lines: Iterable[bytes], folder: Path, output: Path, listener: Listener) -> int:
    """Write lines of JSON to `output` via the staging `folder`, and return their number. No lines means no file.

    The first row with each kind of message is moved to the top. The library `datasets` infers the types of a JSONL file
    from its first 10 MB, and fails on a key such as ``tool_calls`` that appears only later.
    """
    jsonl_path, count = folder / "rows.jsonl", 0
    seen_shapes: set[_Shape] = set()
    with files.store_errors(output):
        with jsonl_path.open("wb") as top, tempfile.TemporaryFile(dir=folder) as rest:
            for line in lines:
                shapes = _shapes(json.loads(line))
                has_new_shape = bool(shapes - seen_shapes)
                (top if has_new_shape else rest).write(line)
                seen_shapes |= shapes
                count += 1
            rest.seek(0)
            shutil.copyfileobj(rest, top)
        if count:
            irregular_columns = {column for column, keys in seen_shapes if keys != _PLAIN_MESSAGE}
            finished_file = _as_parquet(jsonl_path, irregular_columns) if output.name.endswith(PARQUET) else jsonl_path
            files.sync(finished_file)
            output.parent.mkdir(parents=True, exist_ok=True)
            files.move_over(finished_file, output)
            if irregular_columns:
                listener(Note(_DATASETS_VERSION_NOTE))
    return count


def _shapes(row: JSONObject) -> set[_Shape]:
    return {(column, frozenset(item)) for column, value in row.items() if isinstance(value, list) for item in value}


def _as_parquet(jsonl_path: Path, as_json: set[str]) -> Path:
    """Convert the rows. Lists of plain messages become lists of structs, and `as_json` columns lists of JSON.

    A struct would give each message the keys of all others, filled with null, and a chat template that finds the key
    ``tool_calls`` takes the message for a call.
    """
    import pyarrow
    from pyarrow import parquet

    def column(name: str, rows: list[JSONObject]) -> Any:
        if name not in as_json:
            return pyarrow.array([row[name] for row in rows])
        texts = [[json.dumps(item, ensure_ascii=False) for item in row[name]] for row in rows]
        return pyarrow.array(texts, pyarrow.list_(pyarrow.string())).cast(pyarrow.list_(pyarrow.json_()))

    target, writer = jsonl_path.with_suffix(PARQUET), None
    with jsonl_path.open("rb") as file:
        while rows := list(map(json.loads, file.readlines(_ROW_GROUP_BYTES))):
            table = pyarrow.table({name: column(name, rows) for name in rows[0]})
            writer = writer or parquet.ParquetWriter(target, table.schema)
            writer.write_table(table)
    assert writer is not None
    writer.close()
    return target
