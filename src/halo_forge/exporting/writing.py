"""Writes the rows of an export as JSONL or Parquet, a few megabytes at a time."""

from __future__ import annotations

import json
import os
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from halo_forge.errors import UserError, pip_install, quote_path
from halo_forge.exporting.spec import PARQUET
from halo_forge.models.packages import not_installed
from halo_forge.runs.outputs import check_writable
from halo_forge.store import RunFiles, files
from halo_forge.store.lines import read_lines
from halo_forge.types import JSONObject

_ROW_GROUP_BYTES = 4 * 1024 * 1024
_PLAIN_MESSAGE = {"role", "content"}


def check_output(output: Path, *, overwrite: bool, inputs: Iterable[str | Path | None]) -> None:
    """Raise `UserError` if the file cannot be written, or would replace something that the user may need."""
    typed = f"--output {quote_path(str(output))}"
    RunFiles.of(output)  # refuses the names of a run's own files
    check_writable(output.parent, typed)
    for name in filter(None, inputs):
        refuse_input(output, name)
    if output.exists() and not output.is_file():
        raise UserError(f"{typed} is not a regular file; choose another --output")
    if output.exists() and not overwrite:
        raise UserError(f"{typed} exists; choose another --output, or add --overwrite")
    if output.name.endswith(PARQUET) and not_installed(["pyarrow"]):
        raise UserError(f"{typed} needs pyarrow; run: {pip_install('halo-forge[parquet]')}")


def refuse_input(output: Path, read: str | Path) -> None:
    """Raise `UserError` if `output` is the file `read`."""
    if os.path.realpath(output) == os.path.realpath(read):
        raise UserError(f"--output {quote_path(str(output))} is a file that the export reads; choose another --output")


@contextmanager
def staging_folder(output: Path) -> Iterator[Path]:
    """A temporary folder beside `output`. The system's own may be too small, or in memory."""
    with files.store_errors(output):
        output.parent.mkdir(parents=True, exist_ok=True)
        folder = tempfile.TemporaryDirectory(prefix=".export-", dir=output.parent)
    with folder as name:
        yield Path(name)


def write_rows(lines: Iterable[bytes], folder: Path, output: Path) -> int:
    """Write lines of JSON to `output` by way of `folder`, and return their number. Without any, nothing is written."""
    staged, count = folder / "rows.jsonl", 0
    with files.store_errors(output):
        with staged.open("wb") as file:
            for line in lines:
                file.write(line)
                count += 1
        if count:
            finished = _as_parquet(staged) if output.name.endswith(PARQUET) else staged
            files.sync(finished)
            finished.replace(output)
    return count


def _as_parquet(staged: Path) -> Path:
    """Convert the rows. Lists of plain messages become lists of structs, and all other lists have JSON items.

    A struct would give each message the keys of all others, filled with null, and a chat template that finds the key
    ``tool_calls`` takes the message for a call.
    """
    import pyarrow
    from pyarrow import parquet

    irregular = {name for line in read_lines(staged) for name in _irregular_columns(json.loads(line))}
    target, writer = staged.with_suffix(PARQUET), None
    for rows in _row_groups(staged):
        table = pyarrow.table({name: _column([row[name] for row in rows], name in irregular) for name in rows[0]})
        writer = writer or parquet.ParquetWriter(target, table.schema)
        writer.write_table(table)
    assert writer is not None
    writer.close()
    return target


def _irregular_columns(row: JSONObject) -> Iterator[str]:
    for name, value in row.items():
        if isinstance(value, list) and any(item.keys() != _PLAIN_MESSAGE for item in value):
            yield name


def _column(values: list[Any], as_json: bool) -> Any:
    import pyarrow

    if not as_json:
        return pyarrow.array(values)
    texts = [[json.dumps(item, ensure_ascii=False) for item in items] for items in values]
    return pyarrow.array(texts, pyarrow.list_(pyarrow.string())).cast(pyarrow.list_(pyarrow.json_()))


def _row_groups(staged: Path) -> Iterator[list[JSONObject]]:
    with staged.open("rb") as file:
        while lines := file.readlines(_ROW_GROUP_BYTES):
            yield list(map(json.loads, lines))
