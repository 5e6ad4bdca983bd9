"""Read the header of a GGUF file, for what has to be known about a model before it is loaded.

Only single values are read. Arrays are skipped, so that a large vocabulary costs no time; the full reader of the
``gguf`` package takes seconds on the same file. Format, versions 2 and 3:
https://github.com/ggml-org/ggml/blob/master/docs/gguf.md
"""

from __future__ import annotations

import glob
import hashlib
import re
import struct
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from halo_forge._util.cache import file_sha256
from halo_forge.errors import ModelError

_UINT32, _STRING, _ARRAY, _UINT64 = 4, 8, 9, 10
_FORMATS = {0: "<B", 1: "<b", 2: "<H", 3: "<h", 4: "<I", 5: "<i", 6: "<f", 7: "<?", 10: "<Q", 11: "<q", 12: "<d"}
_LONGEST_STRING = 64 * 1024 * 1024
_PLAIN_FLOATS = (0, 1)  # of llama.cpp's `llama_ftype`
_SAMPLING = "general.sampling."
_CACHE_BYTES = 2  # bytes per cached value: llama.cpp stores keys and values as 16-bit floats


@dataclass(frozen=True, slots=True)
class GGUFHeader:
    """The properties of a model that are needed before it is loaded."""

    architecture: str
    context_length: int | None  # the context that it was trained for, in tokens; `None` if the file does not say
    layers: int  # that llama.cpp can put on a GPU, including the output layer
    chat_template: str | None  # `None` for a base model
    cache_bytes_per_token: int  # size of the keys and values, all layers together (an upper bound if layers differ)
    has_plain_floats: bool  # whether most weights are float32 or float16
    sampling: Mapping[str, Any]  # its own sampling settings, under llama.cpp's names

    @property
    def has_chat_template(self) -> bool:
        """Whether it is a chat model."""
        return self.chat_template is not None


def _parts(path: Path) -> list[Path]:
    """A GGUF file, with its other parts if it is split (``x-00001-of-00003.gguf``)."""
    split = re.fullmatch(r"(.*)-\d{5}(-of-\d{5}\.gguf)", path.name)
    return [path] if split is None else sorted(path.parent.glob(f"{glob.escape(split[1])}-?????{split[2]}"))


def file_size(path: Path) -> int:
    """The size of a GGUF model in bytes, summed over all parts if the file is split."""
    return sum(part.stat().st_size for part in _parts(path))


def sha256_of(path: Path) -> str:
    """The SHA-256 of a GGUF file. For a split file it covers all parts, because the first may hold no weights."""
    hashes = [file_sha256(part) for part in _parts(path)]
    return hashes[0] if len(hashes) == 1 else hashlib.sha256("\n".join(hashes).encode()).hexdigest()


def read_header(path: Path) -> GGUFHeader:
    try:
        with path.open("rb") as file:
            values = _read_values(file)
            architecture = str(values["general.architecture"])
    except OSError as error:
        raise ModelError(f"{path}: {error.strerror}") from error
    except (ValueError, KeyError, struct.error, EOFError) as error:
        raise ModelError(f"{path} is not a readable GGUF file ({error}); give the path of a .gguf model") from error

    def number(name: str, default: int) -> int:
        value = values.get(f"{architecture}.{name}", default)
        return value if isinstance(value, int) else default

    heads = number("attention.head_count", 1)
    width = number("embedding_length", 0) // max(heads, 1)
    size = number("attention.key_length", width) + number("attention.value_length", width)
    context = number("context_length", 0)
    return GGUFHeader(
        architecture=architecture,
        context_length=context if context > 0 else None,
        layers=number("block_count", 1) + 1,
        chat_template=values.get("tokenizer.chat_template"),
        cache_bytes_per_token=number("block_count", 1) * number("attention.head_count_kv", heads) * size * _CACHE_BYTES,
        has_plain_floats=values.get("general.file_type", 0) in _PLAIN_FLOATS,
        sampling={name.removeprefix(_SAMPLING): value for name, value in values.items() if name.startswith(_SAMPLING)},
    )


def _read_values(file: IO[bytes]) -> dict[str, Any]:
    """Every value of the header that is not an array."""
    if file.read(4) != b"GGUF":
        raise ValueError("it does not begin with GGUF")
    version, _tensors, count = (_read(file, kind) for kind in (_UINT32, _UINT64, _UINT64))
    if version not in (2, 3):
        raise ValueError(f"version {version}")
    values = {}
    for _ in range(count):
        name = _read(file, _STRING)
        value = _read(file, _read(file, _UINT32))
        if value is not None:
            values[name] = value
    return values


def _read(file: IO[bytes], kind: int) -> Any:
    """The next value; ``None`` for an array, which is skipped."""
    if kind == _STRING:
        length = _read(file, _UINT64)
        if length > _LONGEST_STRING:
            raise ValueError(f"a string of {length} bytes")
        data = file.read(length)
        if len(data) < length:
            raise EOFError("it ends in the middle")
        return data.decode("utf-8", "replace")
    if kind != _ARRAY:
        form = _FORMATS[kind]
        return struct.unpack(form, file.read(struct.calcsize(form)))[0]
    item, length = _read(file, _UINT32), _read(file, _UINT64)
    if item in _FORMATS:
        file.seek(length * struct.calcsize(_FORMATS[item]), 1)
    else:
        for _ in range(length):
            _read(file, item)
    return None
