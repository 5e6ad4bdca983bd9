"""Opens the files that the user names, and reads the JSON objects in them with their positions for error messages.

A file has one object per line, or one list of them, or it is a table (`_util.readers.tables`) or a spreadsheet
(`_util.readers.spreadsheets`). All of these are detected by content, and so are gzip and UTF-16, which Windows
PowerShell writes. A file is opened once, so pipes work. Only YAML is known by its extension.

Pass the stream from `open_file` to `read_records` (JSON objects), `read_items` (any JSON values) or `read_text`.
"""

from __future__ import annotations

import glob
import gzip
import io
import itertools
import json
import os
import re
import tomllib
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from halo_forge._util.readers import spreadsheets, tables
from halo_forge._util.readers.decoding import NUL_MESSAGE, decode
from halo_forge._util.readers.json_errors import describe_json_error, is_trailing_comma
from halo_forge._util.readers.records import Item as Item
from halo_forge._util.readers.records import Record as Record  # re-exported, because every reader needs these too
from halo_forge._util.readers.records import Source as Source
from halo_forge.errors import UserError, closest, json_type, os_errors, quote_path

GZIP_MAGIC = b"\x1f\x8b"
_UTF_16_MARKS = (b"\xff\xfe", b"\xfe\xff")
_UNSUPPORTED_FORMATS = {  # by the first bytes
    b"\xd0\xcf\x11\xe0": "an old or encrypted spreadsheet; save it as .xlsx or CSV",
    b"\x28\xb5\x2f\xfd": "compressed with zstd; unpack it, or use gzip",
    b"\xfd7zX": "compressed with xz; unpack it, or use gzip",
    b"BZh9": "compressed with bzip2; unpack it, or use gzip",
}


@contextmanager
def open_file(
    path: str, source: Source, names: Sequence[str] = (), wanted: str = "a JSONL file", extension: str = ""
) -> Iterator[ByteStream]:
    """Open a file as a byte stream, decompressed and converted from UTF-16 to UTF-8 if necessary.

    Args:
        names: the built-in sets that could be given instead of a path, for the error message about a missing file.
        wanted: the kind of file that is expected, for the same message.
        extension: that of the files which the message may suggest, if they are not files of problems or samples.
    """
    with _open(path, source, names, wanted, extension) as stream:
        with os_errors(source.invalid, "cannot be read", "check what it is"):
            magic = stream.peek(4)[:4]
        if magic in _UNSUPPORTED_FORMATS:
            raise source.invalid(_UNSUPPORTED_FORMATS[magic])
        if magic.startswith(GZIP_MAGIC):
            yield gzip.GzipFile(fileobj=stream, mode="rb")
        else:
            yield _Utf16Reader(stream) if magic.startswith(_UTF_16_MARKS) else stream


class _Utf16Reader:
    """Converts a stream of UTF-16 with a byte order mark to UTF-8."""

    def __init__(self, stream: io.BufferedReader) -> None:
        self._text = io.TextIOWrapper(stream, encoding="utf-16", newline="\n")

    def readline(self, size: int, /) -> bytes:
        return self._text.readline(size).encode()

    def read(self, size: int, /) -> bytes:
        return self._text.read(size).encode()


ByteStream = io.BufferedIOBase | _Utf16Reader  # an open file, compressed or not

_EXTENSION = re.compile(r"(\.(jsonl|ndjson|json|csv|tsv|xlsx|parquet|arrow|ya?ml))?(\.gz)?$", re.IGNORECASE)
_CSV_EXTENSION = re.compile(r"\.(csv|tsv)(\.gz)?$", re.IGNORECASE)
_YAML_EXTENSION = re.compile(r"\.ya?ml(\.gz)?$", re.IGNORECASE)
_RUN_SUFFIX = re.compile(
    r"(\.run)?\.json$|\.(samples|generated|steps|cut|running|pending|problems|hardware|trackers|spending|shelf)\.jsonl$"
)


def stem(path: str) -> str:
    """The name of a file without its folder and without an extension such as ``.jsonl`` or ``.csv.gz``."""
    return _EXTENSION.sub("", os.path.basename(path))


def _open(path: str, source: Source, names: Sequence[str], wanted: str, extension: str) -> io.BufferedReader:
    try:
        return open(path, "rb")
    except (FileNotFoundError, NotADirectoryError):
        raise source.invalid(_missing_file_message(path, names, wanted, extension)) from None
    except IsADirectoryError:
        files = _files_to_suggest(path, extension)
        advice = f"name a file in it, such as {quote_path(files[0])}" if files else f"name {wanted}"
        raise source.invalid(f"a directory; {advice}") from None
    except OSError as error:
        raise source.invalid(f"cannot be opened: {error.strerror}; check its name and its permissions") from None
    except ValueError:  # a NUL character in the path
        raise source.invalid("not a path; name a file") from None


def is_of_a_run(path: str) -> bool:
    """Whether `path` is the result file of a stored run, or a companion file such as ``x.hardware.jsonl``."""
    return os.path.isfile(path) and os.path.exists(_RUN_SUFFIX.sub("", path) + ".run.json")


def _missing_file_message(path: str, names: Sequence[str], wanted: str, extension: str) -> str:
    suggestion = closest(path, names)
    if suggestion is None:
        # Compare names without their extensions, which would make all files look similar.
        files = _files_to_suggest(os.path.dirname(path), extension)
        nearby = {stem(file).removesuffix(extension): file for file in files}
        similar = closest(stem(path).removesuffix(extension), nearby)
        suggestion = None if similar is None else nearby[similar]
    advice = f"name {wanted}" if suggestion is None else f"did you mean {quote_path(suggestion)}?"
    if not names:
        return f"no such file; {advice}"
    separator = " or a built-in set: " if suggestion is None else " The built-in sets are: "
    return f"no such file; {advice}{separator}{', '.join(names)}"


def _files_to_suggest(folder: str, extension: str) -> list[str]:
    """The files of a folder that have `extension`, or without one those that may hold problems; sorted by name."""
    files = filter(os.path.isfile, sorted(glob.glob(os.path.join(glob.escape(folder), f"*{extension}"))))
    if extension:
        return [file for file in files if not file.endswith(".run.json")]
    return [file for file in files if stem(file) != os.path.basename(file) and not is_of_a_run(file)]


MAX_LINE_BYTES = 128 * 1024 * 1024
BYTE_ORDER_MARK = b"\xef\xbb\xbf"
_ALL = -1  # as the size to read

MULTILINE_JSON_MESSAGE = "JSON spread over several lines; write one object a line, as jq -c does"
_UNEXPECTED_LIST_MESSAGE = "a list, where a JSON object is needed; write one object a line, as jq -c '.[]' does"
_BAD_NUMBER_MESSAGE = "a number that JSON does not have (NaN, Infinity) or that is far too long; correct it"


def read_records(stream: ByteStream, source: Source, *, allows_multiline_object: bool = False) -> Iterator[Record]:
    """Yield each JSON object of `stream`: one per line that is not blank, or the items of one list."""
    for item in read_items(stream, source, allows_multiline_object=allows_multiline_object):
        yield as_record(item, source)


def as_record(item: Item, source: Source) -> Record:
    """Convert an item to a `Record`. Raises the source's error if the item is not a JSON object."""
    if isinstance(item, Record):
        return item
    if isinstance(item.data, dict):
        return Record(item.number, item.data, item.unit, item.has_nan)
    if isinstance(item.data, list) and item.unit == "line":
        raise source.invalid(_UNEXPECTED_LIST_MESSAGE, item)
    advice = "write one object a line" if item.unit == "line" else "make it one"
    raise source.invalid(f"{json_type(item.data)}, where a JSON object is needed; {advice}", item)


def reject_nan(item: Item, source: Source) -> None:
    if item.has_nan:
        where = item if item.unit == "line" else None  # a list is parsed as a whole, so any item may have the NaN
        raise source.invalid(_BAD_NUMBER_MESSAGE, where)


def read_items(
    stream: ByteStream,
    source: Source,
    skip: Callable[[bytes], bool] | None = None,
    *,
    allows_multiline_object: bool = False,
) -> Iterator[Item]:
    """Yield each JSON value of `stream`, of any type: one per line that is not blank, or the items of one list.

    Args:
        skip: a predicate for JSONL lines to leave unparsed. It is not called for the first line.
        allows_multiline_object: whether the file may be a single pretty-printed JSON object.
    """
    lines = _numbered_lines(stream, source)
    head, first_line_bytes = [], b""
    for number, first_line_bytes in lines:
        head.append((number, first_line_bytes))
        if first_line_bytes.strip():  # the first non-blank line determines the format
            break

    if first_line_bytes.startswith(tables.MAGIC):  # Parquet or Arrow
        if isinstance(stream, io.BufferedReader) and stream.seekable():
            stream.seek(0)
            yield from tables.read_table(stream, source)
        else:  # a pipe or gzip: pyarrow has to seek, so read it into memory
            yield from tables.read_table(io.BytesIO(first_line_bytes + _read(stream.read, _ALL, source)), source)
        return
    if first_line_bytes.startswith(spreadsheets.ZIP_MAGIC):  # .xlsx
        yield from spreadsheets.read_workbook(first_line_bytes + _read(stream.read, _ALL, source), source)
        return
    blank_lines = b"\n" * (len(head) - 1)  # so that an error names the right line
    if _YAML_EXTENSION.search(source.name) and not first_line_bytes.startswith(b'{"'):
        value = _parse_yaml(_decode(blank_lines + first_line_bytes, source) + read_text(stream, source), source)
        for number, item in enumerate(value if isinstance(value, list) else [value], 1):
            yield Item(number, {str(key): item[key] for key in item} if isinstance(item, dict) else item, "item")
        return
    if _LIST_START.match(first_line_bytes):  # one JSON list
        yield from _list_items(blank_lines + first_line_bytes, stream, source)
        return
    if allows_multiline_object and first_line_bytes.strip() == b"{":  # one pretty-printed object
        value, has_nan = _parse_json((blank_lines + first_line_bytes).decode() + read_text(stream, source), source)
        yield Record(1, value, has_nan=has_nan)
        return
    if not _OBJECT_START.match(first_line_bytes):  # may be CSV, or JSONL that starts with a comment
        head += itertools.islice(lines, spreadsheets.MAX_TITLE_ROWS)
        if _CSV_EXTENSION.search(source.name) or spreadsheets.has_header([raw for _, raw in head], source):
            yield from spreadsheets.read_csv((raw for _, raw in itertools.chain(head, lines)), source)
            return
    for number, raw in itertools.chain(head, lines):  # anything else is JSONL
        if _IGNORED_LINE.match(raw):
            continue
        is_first_line = raw is first_line_bytes
        if skip is not None and not is_first_line and skip(raw):
            continue
        value, has_nan = _parse_json(_decode(raw, source, number), source, number)
        item_type = Record if isinstance(value, dict) else Item
        yield item_type(number, value, has_nan=has_nan, size=len(raw))


_IGNORED_LINE = re.compile(rb"\s*(?:\Z|#|//|```)")  # a blank line, a comment, or a Markdown code fence
_OBJECT_START = re.compile(rb"\s*\{")
_LIST_START = re.compile(rb'\s*\[\s*(?:[][{"0-9-]|true|false|null|\Z)')  # [{"id": …, but not a title such as [Draft]


def _numbered_lines(stream: ByteStream, source: Source) -> Iterator[tuple[int, bytes]]:
    number = 1
    while raw := _read(stream.readline, MAX_LINE_BYTES + 1 if source.limits_lines else _ALL, source, number):
        if source.limits_lines and len(raw) > MAX_LINE_BYTES:
            advice = "make this row smaller, or if the line has several rows, write one object a line"
            raise source.invalid(f"longer than {MAX_LINE_BYTES // 1024**2} MB; {advice}", number)
        yield number, raw.removeprefix(BYTE_ORDER_MARK)  # concatenated files have several marks
        number += 1


def read_text(stream: ByteStream, source: Source) -> str:
    """The whole of `stream` as text, without a byte order mark and with its line endings unchanged."""
    raw = _read(stream.read, MAX_LINE_BYTES + 1, source)
    if len(raw) > MAX_LINE_BYTES:
        raise source.invalid(f"longer than {MAX_LINE_BYTES // 1024**2} MB; name another file")
    return _decode(raw, source)


def read_toml(path: str, manual: str) -> dict[str, Any]:
    """Parse a user's TOML file. Errors name the command `manual`, which prints an example."""
    source = Source(path, UserError)
    with open_file(path, source, wanted="a TOML file", extension=".toml") as stream:
        text = read_text(stream, source)
    try:
        return tomllib.loads(text)
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        raise source.invalid(f"not TOML: {error}; '{manual}' has an example") from None


def read_document(stream: ByteStream, source: Source) -> Any:
    """The one value of a file in YAML, TOML or JSON, as its extension says."""
    if source.name.endswith(".toml"):
        return read_toml(source.name, "halo-forge manual formats")
    text = read_text(stream, source)
    return _parse_yaml(text, source) if _YAML_EXTENSION.search(source.name) else _parse_json(text, source)[0]


def _parse_yaml(text: str, source: Source) -> Any:
    """The only document, or a list of all."""
    from halo_forge._util.readers.yaml_files import parse_yaml  # few files need PyYAML

    documents = parse_yaml(text, source, MAX_LINE_BYTES)
    return documents[0] if len(documents) == 1 else documents


def _list_items(first_line: bytes, stream: ByteStream, source: Source) -> Iterator[Item]:
    """Yield the items of a file that is one JSON list, whose first line is `first_line`."""
    raw = first_line + _read(stream.read, MAX_LINE_BYTES + 1 if source.limits_lines else _ALL, source)
    if source.limits_lines and len(raw) > MAX_LINE_BYTES:
        message = f"a list of more than {MAX_LINE_BYTES // 1024**2} MB; write one object a line, as jq -c '.[]' does"
        raise source.invalid(message)
    values, has_nan = _parse_json(_decode(raw, source), source)
    for number, value in enumerate(values, 1):
        yield Item(number, value, unit="item", has_nan=has_nan)


def _read(read: Callable[[int], bytes], size: int, source: Source, line_number: int | None = None) -> bytes:
    try:
        return read(size)
    except (EOFError, zlib.error, gzip.BadGzipFile):
        message = "the gzip data is cut off or damaged; fetch or pack the file again"
        raise source.invalid(message, line_number) from None
    except UnicodeDecodeError:
        raise source.invalid("the UTF-16 text is cut off or damaged; save the file as UTF-8", line_number) from None
    except OSError as error:
        raise source.invalid(f"reading failed: {error.strerror}; check the disk", line_number) from None


def _decode(raw: bytes, source: Source, line_number: int | None = None) -> str:
    if b"\0" in raw:  # `open_file` has converted a file that is all UTF-16
        raise source.invalid(NUL_MESSAGE, line_number)
    try:
        return decode(raw)
    except UnicodeDecodeError as error:
        message = f"not UTF-8 (byte {error.start + 1} is 0x{error.object[error.start]:02x}); save the file as UTF-8"
        raise source.invalid(message, line_number) from None


def _parse_json(text: str, source: Source, line_number: int | None = None) -> tuple[Any, bool]:
    """The value of one line of JSON, or of a whole file without `line_number`, and whether it has NaN or Infinity."""
    constants: list[str] = []  # "NaN", "Infinity" or "-Infinity"

    def record_constant(name: str) -> float:
        constants.append(name)
        return float(name)

    try:
        return json.loads(text, parse_constant=record_constant), bool(constants)
    except json.JSONDecodeError as error:
        is_whole_file = line_number is None
        reason = f"not JSON: {describe_json_error(error, with_line=is_whole_file)}"
        if is_trailing_comma(error):
            message = f"{reason}; remove it"
        elif is_whole_file and text.lstrip().startswith("["):
            message = f"{reason}; it begins with '[', so it has to be one JSON list"
        elif is_whole_file:  # "Extra data" means that something, such as a second object, follows the first one
            message = MULTILINE_JSON_MESSAGE if error.msg == "Extra data" else f"{reason}; correct it"
        elif text.strip() in ("{", "["):  # the first line of pretty-printed JSON
            message = MULTILINE_JSON_MESSAGE
        else:
            message = f"{reason}; each line has to be one whole JSON object"
        raise source.invalid(message, line_number) from None
    except RecursionError:
        raise source.invalid("JSON that is nested too deeply; make it flatter", line_number) from None
    except ValueError:  # an integer with more digits than Python converts
        raise source.invalid(_BAD_NUMBER_MESSAGE, line_number) from None
