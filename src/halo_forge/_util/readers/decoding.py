"""Turns the bytes of a user's file into text."""

import json

NUL_MESSAGE = "it has NUL bytes, as after Windows PowerShell's >> has added UTF-16; save the whole file as UTF-8"


def decode(raw: bytes, errors: str = "strict") -> str:
    """The text of a file in UTF-8, UTF-16 or UTF-32, without its byte order mark.

    Only the first bytes decide. A guess from the content would also read older encodings, but it takes some correct
    UTF-8 for one of those.
    """
    return raw.decode(json.detect_encoding(raw), errors)
