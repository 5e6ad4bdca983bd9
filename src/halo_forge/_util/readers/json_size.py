"""Checks the size of untrusted JSON: how many values a text has before it is parsed, and how deeply they are nested.

A text's length says little about its memory: ``{},`` has three bytes, and takes about 70 as a Python object.
"""

from __future__ import annotations

BYTES_PER_VALUE = 80  # a rough upper estimate of the memory of one parsed value
_SLICE_BYTES = 256 * 1024  # splitting the whole text at once would itself take too much memory


def count_values(text: bytes, limit: int) -> int:
    """An upper bound of the number of values in a JSON text. Counting stops soon after `limit`."""
    if b"\0" in text[:4]:  # UTF-16 or UTF-32, in which a quotation mark's byte may be a part of any character
        return 1 + _count_separators(text)
    unescaped = text.replace(b"\\\\", b"").replace(b'\\"', b"")
    count, quotes = 1, 0
    for start in range(0, len(unescaped), _SLICE_BYTES):
        pieces = unescaped[start : start + _SLICE_BYTES].split(b'"')
        outside_strings = pieces[quotes % 2 :: 2]  # after an odd number of quotes, the slice starts inside a string
        count += _count_separators(b"".join(outside_strings))
        quotes += len(pieces) - 1
        if count > limit:
            break
    return count


def exceeds_depth(value: object, limit: int) -> bool:
    """Whether a JSON value has more than `limit` levels of arrays and objects."""
    level = [value] if isinstance(value, dict | list) else []
    for _ in range(limit):
        children: list[object] = []
        for container in level:
            children += container.values() if isinstance(container, dict) else container
        level = [child for child in children if isinstance(child, dict | list)]
    return bool(level)


def _count_separators(text: bytes) -> int:
    """Count commas and opening brackets. Every value except the outermost one follows one of them."""
    return text.count(b",") + text.count(b"[") + text.count(b"{")
