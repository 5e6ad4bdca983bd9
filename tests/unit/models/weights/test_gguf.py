"""The header of a GGUF file: what is read, and what a broken file gets."""

from __future__ import annotations

import struct
from pathlib import Path

import numpy as np
import pytest
from gguf import GGMLQuantizationType, GGUFWriter, dequantize, quantize

from halo_forge.errors import ModelError
from halo_forge.models.weights.gguf import file_size, output_rows, read_header


def string(text: str) -> bytes:
    return struct.pack("<Q", len(text)) + text.encode()


def gguf(*values: bytes, version: int = 3) -> bytes:
    return b"GGUF" + struct.pack("<IQQ", version, 0, len(values)) + b"".join(values)


def text(name: str, value: str) -> bytes:
    return string(name) + struct.pack("<I", 8) + string(value)


def number(name: str, value: int) -> bytes:
    return string(name) + struct.pack("<II", 4, value)


def words(name: str, *values: str) -> bytes:
    return string(name) + struct.pack("<IIQ", 9, 8, len(values)) + b"".join(map(string, values))


@pytest.mark.extended
def test_the_built_in_model(model_path: Path) -> None:
    header = read_header(model_path)
    assert (header.architecture, header.context_length, header.layers) == ("llama", 8192, 31)
    assert (header.sampling, header.end_tokens) == ({}, ("<|im_end|>",))
    assert header.matrix_types - {GGMLQuantizationType.Q4_1} == {GGMLQuantizationType.Q8_0}  # its fallback has no Q4_1
    assert (header.special_tokens["<|im_start|>"], len(header.special_tokens)) == (1, 17)
    assert header.values["llama.attention.head_count_kv"] == 3
    assert "<|im_start|>" in str(header.chat_template)


def test_arrays_are_not_among_the_values(tmp_path: Path) -> None:
    path = tmp_path / "base.gguf"
    floats = string("scores") + struct.pack("<IIQ3f", 9, 6, 3, 1, 2, 3)
    path.write_bytes(
        gguf(
            text("general.architecture", "toy"), words("tokens", "a", "b"), floats, number("toy.block_count", 2),
            number("toy.embedding_length", 64), number("toy.attention.head_count", 4),
        )
    )  # fmt: skip
    header = read_header(path)
    assert (header.context_length, header.layers, header.chat_template, header.end_tokens) == (None, 3, None, ())
    assert len(header.values) == 4


ROWS = np.random.default_rng(0).normal(size=(2, 5, 64)).astype(np.float32)


def written(folder: Path, *names: str, kind: str = "F32", tensors_a_part: int = 0) -> list[Path]:
    """The parts of a file whose tensors have these names, and the numbers of `ROWS`."""
    writer = GGUFWriter(folder / "toy.gguf", "toy", split_max_tensors=tensors_a_part)
    for name, rows in zip(names, ROWS, strict=False):
        writer.add_tensor(name, quantize(rows, GGMLQuantizationType[kind]), raw_dtype=GGMLQuantizationType[kind])
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    return sorted(folder.glob("*.gguf"))


@pytest.mark.parametrize("kind", ["F32", "F16", "BF16", "Q8_0", "Q4_1"])
@pytest.mark.parametrize("names", [("token_embd.weight",), ("token_embd.weight", "output.weight")])
def test_rows_of_the_output_layer_or_of_tied_embeddings(tmp_path: Path, kind: str, names: tuple[str, ...]) -> None:
    first, *_ = written(tmp_path, *names, kind=kind, tensors_a_part=1)
    expected = dequantize(quantize(ROWS[len(names) - 1], GGMLQuantizationType[kind]), GGMLQuantizationType[kind])
    np.testing.assert_array_equal(output_rows(first, [4, 0]), expected[[4, 0]])
    assert output_rows(first, [5]) is None


@pytest.mark.parametrize(("kept", "said"), [(-1, r"it has [\d,]+ of [\d,]+ bytes"), (40, "within its header")])
@pytest.mark.parametrize("part", [0, 1])
def test_a_cut_off_part_is_named(tmp_path: Path, part: int, kept: int, said: str) -> None:
    parts = written(tmp_path, "token_embd.weight", "output.weight", tensors_a_part=1)
    parts[part].write_bytes(parts[part].read_bytes()[:kept])
    with pytest.raises(ModelError, match=f"{parts[part].name} is cut off: .*{said}"):
        read_header(parts[0])


def test_a_split_file_needs_all_parts_and_is_named_by_the_first(tmp_path: Path) -> None:
    first, second = written(tmp_path, "token_embd.weight", "output.weight", tensors_a_part=1)
    with pytest.raises(ModelError, match=f"give the first part, {first.name}"):
        read_header(second)
    second.unlink()
    for read in (read_header, file_size):
        with pytest.raises(ModelError, match=f"split into 2 parts, and {second.name} is missing"):
            read(first)


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"PK\x03\x04 and so on",
        gguf(version=1),
        gguf(text("general.name", "no architecture")),
        gguf(string("general.architecture") + struct.pack("<IQ", 8, 1 << 60)),
        gguf(string("general.architecture") + struct.pack("<I", 77)),
    ],
)
def test_a_broken_file(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "broken.gguf"
    path.write_bytes(content)
    with pytest.raises(ModelError, match=r"broken\.gguf is not a readable GGUF file") as caught:
        read_header(path)
    assert "\n" not in str(caught.value)


def test_a_missing_file(tmp_path: Path) -> None:
    with pytest.raises(ModelError, match="No such file"):
        read_header(tmp_path / "nothing.gguf")
