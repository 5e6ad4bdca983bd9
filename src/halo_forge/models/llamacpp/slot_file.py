"""Reads the files in which llama.cpp saves a slot, so that an answer's KV cache can move to another server.

A file has a header, the tokens, and then the cache: the server's number of slots, and for each slot its number of cells
and their content. Only the saved slot has any cells. llama.cpp refuses a file from a server with another number of
slots. If the last slot was saved, only the counts before its cells have to change, and the rest is copied unread.

Limits: a model with several caches, as for a sliding window, has such counts further on too, so it is not restored.
"""

from __future__ import annotations

import shutil
import struct
import weakref
from pathlib import Path
from typing import BinaryIO

_HEADER = struct.Struct("=III")  # a magic number, a version, and how many words the tokens take
_WORD = 4
_BEFORE_TOKENS = 3  # words: a mark, a version, and the number of tokens


def saved_tokens(path: Path) -> list[int]:
    """The tokens whose keys and values the file has. Raises `ValueError` for an unknown format."""
    with path.open("rb") as file:
        words = memoryview(_read_head(file)[_HEADER.size :]).cast("i").tolist()
    if len(words) < _BEFORE_TOKENS or words[0] != -1:
        raise ValueError("the saved slot has an unknown format")
    return words[_BEFORE_TOKENS:][: words[_BEFORE_TOKENS - 1]]


class SavedSlot:
    """The saved last slot of a server with `slots` slots. It outlives the file's name, and so that server."""

    def __init__(self, path: Path, slots: int) -> None:
        """Raises `ValueError` for an unknown format."""
        self._file = path.open("rb")
        weakref.finalize(self, self._file.close)
        self._head = _read_head(self._file)
        expected = _counts_before_last(slots)
        if self._file.read(len(expected)) != expected:
            raise ValueError("the saved slot has an unknown format")
        self._cells_at = self._file.tell()

    def write(self, path: Path, slots: int) -> None:
        """Write a file that a server with `slots` slots can restore into any of them."""
        self._file.seek(self._cells_at)
        with path.open("wb") as copy:
            copy.write(self._head + _counts_before_last(slots))
            shutil.copyfileobj(self._file, copy)


def _read_head(file: BinaryIO) -> bytes:
    """The header and the tokens."""
    header = file.read(_HEADER.size)
    if len(header) < _HEADER.size:
        raise ValueError("the saved slot is cut off")
    return header + file.read(_WORD * _HEADER.unpack(header)[-1])


def _counts_before_last(slots: int) -> bytes:
    return struct.pack("=I", slots) + bytes(_WORD * (slots - 1))
