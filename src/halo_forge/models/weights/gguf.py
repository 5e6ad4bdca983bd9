"""Read the header of a GGUF file, for what has to be known about a model before it is loaded.

The full reader of the ``gguf`` package takes seconds on a large vocabulary, so the header is parsed here. Of the
weights, only single rows are read. Format, versions 2 and 3: https://github.com/ggml-org/ggml/blob/master/docs/gguf.md
"""

from __future__ import annotations

import hashlib
import math
import os
import re
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from halo_forge._util.caching.known_hashes import known_sha256
from halo_forge.errors import ModelError, os_errors

if TYPE_CHECKING:
    import numpy as np
    from numpy.typing import NDArray

_UINT32, _STRING, _ARRAY, _UINT64 = 4, 8, 9, 10  # GGUF's numbers for the types of values
_STRUCT_FORMATS = {0: "B", 1: "b", 2: "H", 3: "h", 4: "I", 5: "i", 6: "f", 7: "?", 10: "Q", 11: "q", 12: "d"}
_MAX_STRING_BYTES = 64 * 1024 * 1024
_DEFAULT_ALIGNMENT = 32  # tensor data starts at a multiple of this many bytes
_SPECIAL_TYPES = (3, 4)  # CONTROL and USER_DEFINED of llama.cpp's `llama_token_type`
END_TOKEN_KEYS = ("tokenizer.ggml.eos_token_id", "tokenizer.ggml.eot_token_id", "tokenizer.ggml.eom_token_id")
_SAMPLING = "general.sampling."
_SPLIT_FILE_NAME = re.compile(r"(.*)-\d{5}-of-(?!00000)(\d{5})\.gguf")  # model-00001-of-00003.gguf
_COPY_AGAIN = "download or copy it again"


@dataclass(frozen=True, slots=True)
class GGUFHeader:
    """The properties of a model that are needed before it is loaded."""

    architecture: str
    context_length: int | None  # the context that it was trained for, in tokens; `None` if the file does not say
    layers: int  # the number of layers that llama.cpp can put on a GPU, including the output layer
    chat_template: str | None  # `None` for a base model
    matrix_types: set[int]  # the `ggml_type` of every tensor with more than one dimension
    sampling: Mapping[str, Any]  # the model's recommended sampling settings, under llama.cpp's names
    end_tokens: tuple[str, ...]  # the texts of the tokens EOS, EOT and EOM that the file declares, deduplicated
    special_tokens: Mapping[str, int]  # text -> id, of all control tokens and user-defined tokens
    vocabulary: Sequence[bytes]  # the text of each token
    values: Mapping[str, Any]  # every value that is not an array, by its full key
    arrays: Mapping[str, Sequence[Any]]  # the architecture's arrays, such as the heads of each layer, by full key

    @property
    def has_chat_template(self) -> bool:
        return self.chat_template is not None


@dataclass(frozen=True, slots=True)
class _Tensor:
    shape: Sequence[int]  # the length of a row comes first
    ggml_type: int
    offset: int  # from the start of all tensors' data

    def bytes_of(self, count: int) -> int:
        """The size of `count` of its elements; 0 for a type that is newer than the ``gguf`` package."""
        from gguf import GGML_QUANT_SIZES

        sizes: Mapping[Any, tuple[int, int]] = GGML_QUANT_SIZES
        block_elements, block_bytes = sizes.get(self.ggml_type, (1, 0))
        return count // block_elements * block_bytes


@dataclass(frozen=True, slots=True)
class _FileHeader:
    """The header of one file. A split model has its metadata in the first part, and tensors in any part."""

    path: Path
    values: dict[str, Any]  # the metadata; an array is a tuple, in which strings stay bytes
    tensors: dict[str, _Tensor]
    data_start: int


def part_names(name: str) -> list[str]:
    """The names of all parts of a split file such as ``x-00001-of-00003.gguf``; otherwise just `name`."""
    split = _SPLIT_FILE_NAME.fullmatch(name)
    if split is None:
        return [name]
    return [f"{split[1]}-{number:05}-of-{split[2]}.gguf" for number in range(1, int(split[2]) + 1)]


def _part_paths(path: Path) -> list[Path]:
    parts = [path.parent / name for name in part_names(path.name)]
    missing = [part for part in parts if not part.exists()]
    if missing and path.exists():
        raise ModelError(f"{path} is split into {len(parts)} parts, and {missing[0].name} is missing; {_COPY_AGAIN}")
    return parts


def file_size(path: Path) -> int:
    """The size of a GGUF model in bytes, summed over all parts if the file is split."""
    return sum(part.stat().st_size for part in _part_paths(path))


def sha256_of(path: Path) -> str:
    """The SHA-256 of a GGUF file. For a split file it covers all parts, because the first may hold no weights."""
    hashes = [known_sha256(part) for part in _part_paths(path)]
    return hashes[0] if len(hashes) == 1 else hashlib.sha256("\n".join(hashes).encode()).hexdigest()


def read_header(path: Path) -> GGUFHeader:
    """Raises `ModelError` if the file or one of its parts is missing, cut off, or not in this format."""
    headers = [_read_part(part) for part in _part_paths(path)]  # this also checks the later parts
    first = headers[0]
    if first.path != path:
        raise ModelError(f"{path} is a later part of a split file; give the first part, {first.path.name}")
    arrays = {key: value for key, value in first.values.items() if isinstance(value, tuple)}
    values = {key: value for key, value in first.values.items() if key not in arrays}
    if (architecture := values.get("general.architecture")) is None:
        raise _unreadable_error(path, "it names no architecture")

    def number(name: str, default: int) -> int:
        value = values.get(f"{architecture}.{name}", default)
        return value if isinstance(value, int) else default

    tokens, types = (arrays.get(f"tokenizer.ggml.{name}", ()) for name in ("tokens", "token_type"))
    end_ids = [values[key] for key in END_TOKEN_KEYS if values.get(key, -1) in range(len(tokens))]
    special_ids = [token for token, kind in enumerate(types[: len(tokens)]) if kind in _SPECIAL_TYPES]
    context = number("context_length", 0)
    return GGUFHeader(
        architecture=str(architecture),
        context_length=context if context > 0 else None,
        layers=number("block_count", 1) + 1,
        chat_template=values.get("tokenizer.chat_template"),
        matrix_types={one.ggml_type for part in headers for one in part.tensors.values() if len(one.shape) > 1},
        sampling={name.removeprefix(_SAMPLING): value for name, value in values.items() if name.startswith(_SAMPLING)},
        end_tokens=tuple(_decode(tokens[token]) for token in dict.fromkeys(end_ids)),
        special_tokens={_decode(tokens[token]): token for token in special_ids},
        vocabulary=tokens,
        values=values,
        arrays={key: array for key, array in arrays.items() if key.startswith(f"{architecture}.")},
    )


def output_rows(path: Path, ids: Sequence[int]) -> NDArray[np.float32] | None:
    """The output layer's (or tied embeddings') rows for these token ids; ``None`` if missing or not dequantisable."""
    import numpy as np
    from gguf import GGMLQuantizationType, dequantize

    part_by_tensor = {name: part for part in map(_read_part, _part_paths(path)) for name in part.tensors}
    name = "output.weight" if "output.weight" in part_by_tensor else "token_embd.weight"
    if name not in part_by_tensor:
        return None
    part, tensor = part_by_tensor[name], part_by_tensor[name].tensors[name]
    row_count, row_bytes = math.prod(tensor.shape[1:]), tensor.bytes_of(tensor.shape[0])
    if not row_bytes or not all(0 <= token < row_count for token in ids):
        return None
    packed = np.memmap(part.path, np.uint8, "r", offset=part.data_start + tensor.offset, shape=(row_count, row_bytes))
    try:
        return np.asarray(dequantize(packed[list(ids)], GGMLQuantizationType(tensor.ggml_type)), np.float32)
    except NotImplementedError:
        return None


def _unreadable_error(path: Path, why: object) -> ModelError:
    return ModelError(f"{path} is not a readable GGUF file ({why}); give the path of a .gguf model")


def _read_part(path: Path) -> _FileHeader:
    try:
        with os_errors(ModelError, str(path)), path.open("rb") as file:
            parser = _Parser(file)
            part = parser.header(path)
    except EOFError:
        raise ModelError(f"{path} is cut off: it ends within its header; {_COPY_AGAIN}") from None
    except (ValueError, TypeError, RecursionError) as error:
        raise _unreadable_error(path, error) from error
    ends = (tensor.offset + tensor.bytes_of(math.prod(tensor.shape)) for tensor in part.tensors.values())
    required_bytes = max((part.data_start + end for end in ends), default=0)
    if parser.size < required_bytes:
        raise ModelError(f"{path} is cut off: it has {parser.size:,} of {required_bytes:,} bytes; {_COPY_AGAIN}")
    return part


def _decode(raw: object) -> str:
    return raw.decode("utf-8", "replace") if isinstance(raw, bytes) else str(raw)


class _Parser:
    """Parses a header. It raises `EOFError` at the end of the file, and `ValueError` for what the format forbids."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self.size = os.fstat(file.fileno()).st_size

    def header(self, path: Path) -> _FileHeader:
        if self._file.read(4) != b"GGUF":
            raise ValueError("it does not begin with GGUF" if self.size else "it is empty")
        if (version := self._value(_UINT32)) not in (2, 3):
            raise ValueError(f"version {version}")
        tensor_count, value_count = self._numbers(_UINT64, 2)
        # Each entry is a key, the type of its value, and the value.
        values = {self._value(_STRING): self._value(self._value(_UINT32)) for _ in range(value_count)}
        tensors = {self._value(_STRING): self._tensor() for _ in range(tensor_count)}
        alignment = values.get("general.alignment") or _DEFAULT_ALIGNMENT
        return _FileHeader(path, values, tensors, math.ceil(self._file.tell() / alignment) * alignment)

    def _tensor(self) -> _Tensor:
        shape = self._numbers(_UINT64, count=self._value(_UINT32))
        return _Tensor(shape or (1,), ggml_type=self._value(_UINT32), offset=self._value(_UINT64))

    def _value(self, kind: int) -> Any:
        if kind == _STRING:
            return _decode(self._string())
        if kind != _ARRAY:
            return self._numbers(kind, 1)[0]
        item_type, length = self._value(_UINT32), self._value(_UINT64)
        if item_type == _STRING:
            return tuple(self._string() for _ in range(length))
        if item_type == _ARRAY:
            return tuple(self._value(item_type) for _ in range(length))
        return self._numbers(item_type, length)

    def _numbers(self, kind: int, count: int) -> tuple[Any, ...]:
        if kind not in _STRUCT_FORMATS:
            raise ValueError(f"a value of type {kind}")
        size = count * struct.calcsize(f"<{_STRUCT_FORMATS[kind]}")
        if self._file.tell() + size > self.size:
            raise EOFError
        return struct.unpack(f"<{count}{_STRUCT_FORMATS[kind]}", self._file.read(size))

    def _string(self) -> bytes:
        """The next string. It avoids `_numbers`, because a vocabulary has hundreds of thousands of strings."""
        prefix = self._file.read(8)
        length = int.from_bytes(prefix, "little")
        if length > _MAX_STRING_BYTES:
            raise ValueError(f"a string of {length} bytes")
        data = self._file.read(length)
        if len(prefix) < 8 or len(data) < length:
            raise EOFError
        return data
