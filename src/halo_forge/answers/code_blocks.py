"""Writes code as Markdown blocks, in the forms that `halo_forge.answers` reads back."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import PurePosixPath

from halo_forge.types.languages import NAMES


def whole_files(files: Mapping[str, str]) -> str:
    """Format each file as its path and a code block. Prompts use this format, and it is also a valid answer."""
    blocks = []
    for path, text in files.items():
        language = NAMES.get(PurePosixPath(path).suffix.removeprefix("."), "")
        blocks.append(f"{path}\n{code_block(text, language)}")
    return "\n\n".join(blocks)


def code_block(text: str, language: str) -> str:
    """`text` as a Markdown code block, with fences that are longer than any run of backticks in it."""
    text = text.removeprefix("\ufeff").replace("\r\n", "\n").removesuffix("\n")
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`{3,}", text))])
    return f"{fence}{language}\n{text}\n{fence}"
