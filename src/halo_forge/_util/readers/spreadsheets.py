"""Reads spreadsheets: CSV files with any usual separator, and ``.xlsx``. Each row is a record.

The header is the row with the most expected column names (`Source.columns`), ignoring case and spaces. Rows above it
are titles. An empty cell is a missing key. Cells are text and stay text: ``007`` is never a number. Where a
format needs a number or a list, `halo_forge.problems.records.fields.checked` parses it from the text.
"""

from __future__ import annotations

import csv
import io
import itertools
import re
import warnings
import zipfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import date, time, timedelta
from typing import Any, NamedTuple

from halo_forge._util.readers.records import Record, Source
from halo_forge.errors import first_line, quote

ZIP_MAGIC = b"PK\x03\x04"
MAX_TITLE_ROWS = 20
_MAX_CELL_CHARS = 128 * 1024 * 1024
_MAX_WORKBOOK_BYTES = 512 * 1024 * 1024  # unpacked
_DELIMITERS = ",;\t|"
_SEPARATOR_LINE = re.compile(r'"?sep=(.)"?[,;\t]*\s*', re.IGNORECASE)  # Excel's first line: sep=;
_NOT_WESTERN = re.compile(rb"[\xc0-\xff]{4}|[\x81-\x9f][\x80-\xff]{3}|[\xa1-\xff]{6}|\0")  # Cyrillic, Asian, UTF-16
_STRIPPED_COLUMNS = frozenset(
    {
        "id",
        "task_id",
        "problem_id",
        "question_id",
        "category",
        "concept",
        "difficulty",
        "language",
        "entry_point",
        "form",
        "finish_reason",
    }
)  # columns whose values are stripped of surrounding spaces

Cells = Sequence[str]


class _Date(str):
    """The text of a cell that a spreadsheet holds as a date or a time."""


class _Formula(str):
    """A formula whose result is not stored in the workbook. Libraries that write workbooks do not compute results."""


class _Header(NamedTuple):
    position: int  # among the rows, from 0
    cells: Cells
    matches: int  # how many of `Source.columns` it names


def has_header(lines: Sequence[bytes], source: Source) -> bool:
    """Whether the first lines of a file look like CSV, with two expected column names, or one in a .txt file."""
    head = [line for raw in lines for line in raw.decode("utf-8", "replace").splitlines(keepends=True)]
    min_matches = 1 if source.name.lower().endswith(".txt") else 2
    return any(_find_header(_parse_rows(head, delimiter), source).matches >= min_matches for delimiter in _DELIMITERS)


def read_csv(raw_lines: Iterable[bytes], source: Source) -> Iterator[Record]:
    """Yield the rows of a CSV file, numbered as a spreadsheet shows them."""
    csv.field_size_limit(_MAX_CELL_CHARS)
    lines = _decode_lines(raw_lines, source)
    head = list(itertools.islice(lines, MAX_TITLE_ROWS + 2))

    def header_score(delimiter: str) -> tuple[int, int]:
        """How well a delimiter fits: the number of expected column names, and then the number of columns."""
        header = _find_header(_parse_rows(head, delimiter), source)
        return header.matches, len(header.cells)

    separator_line = _SEPARATOR_LINE.fullmatch(head[0]) if head else None
    if separator_line:
        head, delimiter = head[1:], separator_line[1]
    else:
        delimiter = max(_DELIMITERS, key=header_score)
    first_rows = _parse_rows(head, delimiter)
    position, header, _ = _find_header(first_rows, source)
    first_row = first_rows[position + 1] if position + 1 < len(first_rows) else []
    is_spaced = _has_space_after_separators(header, minimum=1)
    if "suffix" not in map(str.lower, header):  # the pieces of code around a gap may well start with spaces
        is_spaced |= _has_space_after_separators(first_row, minimum=2)
    reader = csv.reader(itertools.chain(head, lines), delimiter=delimiter, skipinitialspace=is_spaced, strict=True)
    try:
        yield from _rows_to_records(reader, source, delimiter)
    except csv.Error as error:
        line_number = reader.line_num + 1 if separator_line else reader.line_num
        raise source.invalid(f"not CSV: {error}; save the table again", line_number) from None


def _parse_rows(lines: Sequence[str], delimiter: str) -> list[Cells]:
    """The rows of the first lines of a file, as far as they can be read."""
    rows: list[Cells] = []
    with suppress(csv.Error):
        rows.extend(csv.reader(lines, delimiter=delimiter))
    return rows


def _has_space_after_separators(cells: Cells, minimum: int) -> bool:
    """Whether a CSV row has a space after each separator, judging by at least `minimum` non-empty cells."""
    later_cells = [cell for cell in cells[1:] if cell.strip()]
    return len(later_cells) >= minimum and all(cell.startswith(" ") for cell in later_cells)


def _decode_lines(raw_lines: Iterable[bytes], source: Source) -> Iterator[str]:
    """The lines as text: UTF-8, or else Windows-1252, in which Excel saves CSV in Western countries."""
    encoding, is_decided = "utf-8", False  # the first line that is not ASCII decides
    for number, raw in enumerate(raw_lines, 1):
        if not raw.isascii() and not is_decided:
            is_decided = True
            is_utf_8 = raw.decode("utf-8", "ignore").encode() == raw
            if not is_utf_8 and not _NOT_WESTERN.search(raw):  # other scripts get the error below
                encoding = "cp1252"
                source.notes.append(
                    "the file is not UTF-8, and is read as Windows-1252; if it is not, save it as UTF-8"
                )
        try:
            text = raw.decode(encoding)
        except UnicodeDecodeError as error:
            message = f"not UTF-8 (byte {error.start + 1} is 0x{raw[error.start]:02x}); save the file as CSV UTF-8"
            raise source.invalid(message, number) from None
        yield from io.StringIO(text, newline=None)  # every kind of line ending becomes a newline, inside cells too


def read_workbook(content: bytes, source: Source) -> Iterator[Record]:
    """Yield the rows of an ``.xlsx`` file, from the visible sheet that has the most expected column names."""
    try:
        sheets = _read_sheets(content)
    except Exception as error:  # openpyxl passes on the exceptions of zipfile and of its XML parser
        raise source.invalid(f"a zip archive, but not a readable .xlsx ({first_line(error)}); save it as CSV") from None
    header_matches = {name: _find_header(rows, source).matches for name, rows in sheets.items()}
    best_sheet = max(header_matches, key=header_matches.__getitem__, default="")
    if other_sheets := [quote(name) for name, count in header_matches.items() if count and name != best_sheet]:
        source.notes.append(f"only the sheet {quote(best_sheet)} is read, and not {', '.join(other_sheets)}")
    yield from _rows_to_records(iter(sheets.get(best_sheet, ())), source, delimiter=None)


def _read_sheets(content: bytes) -> dict[str, list[Cells]]:
    import openpyxl

    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        if sum(entry.file_size for entry in archive.infolist()) > _MAX_WORKBOOK_BYTES:
            raise ValueError(f"it holds more than {_MAX_WORKBOOK_BYTES // 1024**2} MB")
    sheets: dict[str, list[Cells]] = {}
    with warnings.catch_warnings(action="ignore"):  # about styles and extensions that openpyxl does not know
        with_values = openpyxl.load_workbook(io.BytesIO(content), read_only=True, data_only=True)
        with_formulas = openpyxl.load_workbook(io.BytesIO(content), read_only=True)
        for sheet, formulas in zip(with_values.worksheets, with_formulas.worksheets, strict=True):
            if sheet.sheet_state == "visible":
                sheet.reset_dimensions()  # many programs write wrong dimensions
                formulas.reset_dimensions()
                rows = zip(sheet.iter_rows(), formulas.iter_rows(values_only=True), strict=True)
                sheets[sheet.title] = [list(map(_cell_text, cells, entries)) for cells, entries in rows]
    return sheets


def _cell_text(cell: Any, entry: object) -> str:
    """The text that a spreadsheet program shows for a cell. `entry` is what was typed into it, such as a formula."""
    from openpyxl.utils.escape import unescape

    match cell.value:
        # A formula without a cached result. A formula whose result is "" has another data type.
        case None if entry is not None and cell.data_type == "n":
            return _Formula(getattr(entry, "text", entry))
        case None:
            return ""
        case bool(value):
            return str(value).upper()
        case int(value) | float(value):
            if padded := re.fullmatch(r"0+(?:\.(0+))?", cell.number_format):  # 000 shows 007, and 0.00 shows 2.50
                width, decimals = len(padded[0]), len(padded[1] or "")
                return f"{value:0{width}.{decimals}f}"
            if percent := re.fullmatch(r"0(?:\.(0+))?%", cell.number_format):  # a cell typed as 50%
                return f"{value:.{len(percent[1] or '')}%}"
            return str(int(value)) if value == int(value) and abs(value) < 1e15 else f"{value:.15G}"  # Excel: 15 digits
        case date() | time() | timedelta():
            return _Date(cell.value)
    return unescape(str(cell.value)).replace("\r\n", "\n")


def _normalized(name: str) -> str:
    """A column's name for comparisons: ``Task ID`` and ``task_id`` both become ``taskid``."""
    return re.sub(r"[\W_]+", "", name[:100]).casefold()


def _find_header(rows: Sequence[Cells], source: Source) -> _Header:
    """The first row with the most expected column names. If no row has one, the first row that is not empty."""
    expected_names = set(map(_normalized, source.columns))
    candidates = [
        _Header(position, cells, matches=len(expected_names.intersection(map(_normalized, cells))))
        for position, cells in enumerate(rows[: MAX_TITLE_ROWS + 1])
    ]
    return max(candidates, key=lambda row: (row.matches, any(row.cells)), default=_Header(0, cells=[], matches=0))


def _rows_to_records(rows: Iterator[Cells], source: Source, delimiter: str | None) -> Iterator[Record]:
    head = list(itertools.islice(rows, MAX_TITLE_ROWS + 1))
    position, header, _ = _find_header(head, source)
    keys = {_normalized(key): key for key in sorted(source.columns)}  # so that "Task ID" becomes task_id
    names = [name if name in source.columns else keys.get(_normalized(name), name) for name in map(str.strip, header)]
    for number, cells in enumerate(itertools.chain(head[position + 1 :], rows), position + 2):
        # Concatenated tables repeat the header, and a table that was copied from a chat ends with a code fence.
        if cells == header or "".join(cells).strip() in ("", "```"):
            continue
        record = Record(number, {}, "row", is_text=True, has_decimal_commas=delimiter in (";", "\t"), columns=names)
        if delimiter is not None and any(map(str.strip, cells[len(names) :])):
            what = f"{len(cells)} cells, and the header names {len(names)}; put quotes around texts with a "
            raise source.invalid(what + quote(delimiter), record)
        record.size = sum(map(len, cells))
        for name, cell in zip(names, cells, strict=False):
            _add_cell(record, name, cell, source)
        if record.data:
            yield record


def _add_cell(record: Record, name: str, cell: str, source: Source) -> None:
    """Store a cell in `record` under its column's name. Empty cells are skipped."""
    text = cell.strip() if name in _STRIPPED_COLUMNS else str(cell)
    if not name or not text:
        return
    if name in source.columns and isinstance(cell, _Date) and not name.endswith("date"):
        raise source.invalid(
            f"{name!r} has become a date ({text}); format the column as text and type it again", record
        )
    if name in source.columns and isinstance(cell, _Formula):
        what = f"{name!r} is a formula without a value ({quote(text)}); store it as text, or open and save the workbook"
        raise source.invalid(what, record)
    first_text = record.data.setdefault(name, text)  # of two columns with one name, the first is kept
    if first_text != text and name in source.columns:
        raise source.invalid(f"two columns are called {name!r}, and they differ; remove or rename one", record)
