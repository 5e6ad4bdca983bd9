"""Reads Parquet and Arrow files. Each row is a record, and an empty cell is a missing key."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from halo_forge.errors import first_line, pip_install
from halo_forge.problems.files import Record, Source

_PARQUET, _ARROW, _ARROW_STREAM = b"PAR1", b"ARROW1", b"\xff\xff\xff\xff"
MAGIC = (_PARQUET, _ARROW, _ARROW_STREAM)


def read_table(content: bytes, source: Source) -> Iterator[Record]:
    """Yield the rows of a Parquet or Arrow file."""
    try:
        import pyarrow
        from pyarrow import ipc, parquet
    except ImportError:
        what = "a Parquet or Arrow file, and pyarrow is missing; run"
        raise source.bad(f"{what}: {pip_install('halo-forge[parquet]')}") from None
    buffer = pyarrow.BufferReader(content)
    number = 0
    try:
        if content.startswith(_PARQUET):
            batches = parquet.ParquetFile(buffer).iter_batches()
        elif content.startswith(_ARROW):
            file = ipc.open_file(buffer)
            batches = map(file.get_batch, range(file.num_record_batches))
        else:
            batches = ipc.open_stream(buffer)
        for batch in batches:
            for row in batch.to_pylist():
                number += 1
                yield Record(number, without_null(row), "row")
    except (pyarrow.ArrowException, OSError) as fault:
        raise source.bad(f"the table is cut off or damaged ({first_line(fault)}); fetch or save it again") from None


def without_null(value: Any) -> Any:
    """The value without the keys that only other rows have."""
    if isinstance(value, dict):
        return {key: without_null(item) for key, item in value.items() if item is not None}
    return [without_null(item) for item in value] if isinstance(value, list) else value
