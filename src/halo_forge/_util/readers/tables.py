"""Reads Parquet and Arrow files. Each row is a record, and an empty cell is a missing key."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, BinaryIO

from halo_forge._util.image_parts import require_parts
from halo_forge._util.readers.records import Record, Source
from halo_forge.errors import first_line, pip_install

_PARQUET, _ARROW, _ARROW_STREAM = b"PAR1", b"ARROW1", b"\xff\xff\xff\xff"
MAGIC = (_PARQUET, _ARROW, _ARROW_STREAM)
_BATCH_BYTES = 4 * 1024 * 1024  # how much is converted to Python objects at a time


def read_table(file: BinaryIO, source: Source) -> Iterator[Record]:
    """Yield the rows of a Parquet or Arrow file."""
    try:
        import pyarrow
        from pyarrow import ipc, parquet
    except ImportError:
        require_parts("parquet")
        what = "a Parquet or Arrow file, and pyarrow is missing; run"
        raise source.invalid(f"{what}: {pip_install('halo-forge[parquet]')}") from None
    magic = file.read(len(_ARROW))  # the longest of `MAGIC`
    number = 0
    file.seek(0)
    try:
        if magic.startswith(_PARQUET):
            batches = _batches(parquet.ParquetFile(file, buffer_size=_BATCH_BYTES, pre_buffer=False))
        elif magic.startswith(_ARROW):
            table = ipc.open_file(file)
            batches = map(table.get_batch, range(table.num_record_batches))
        else:
            batches = ipc.open_stream(file)
        for batch in batches:
            row_bytes = batch.nbytes // max(batch.num_rows, 1) + 1
            rows_per_slice = max(1, _BATCH_BYTES // row_bytes)
            for start in range(0, batch.num_rows, rows_per_slice):
                for row in batch.slice(start, rows_per_slice).to_pylist():
                    number += 1
                    yield Record(number, without_null(row), unit="row", columns=list(row), size=row_bytes)
    except (pyarrow.ArrowException, OSError) as error:
        raise source.invalid(f"the table is cut off or damaged ({first_line(error)}); fetch or save it again") from None


def _batches(table: Any) -> Iterator[Any]:
    """The rows of a Parquet file, a few megabytes at a time."""
    for number in range(table.num_row_groups):
        group = table.metadata.row_group(number)
        rows_per_batch = max(1, _BATCH_BYTES * group.num_rows // max(group.total_byte_size, _BATCH_BYTES))
        yield from table.iter_batches(rows_per_batch, row_groups=[number], use_threads=False)


def without_null(value: Any) -> Any:
    """A copy of the value without keys whose value is ``None``, at any depth. Tables fill missing keys with nulls."""
    if isinstance(value, dict):
        return {key: without_null(item) for key, item in value.items() if item is not None}
    return [without_null(item) for item in value] if isinstance(value, list) else value
