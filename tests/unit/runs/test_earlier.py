"""A run of a split GGUF file resumes, although earlier versions hashed only the first part."""

from __future__ import annotations

from pathlib import Path

import pytest

from halo_forge._util.cache import file_sha256
from halo_forge.models.gguf import sha256_of
from halo_forge.runs.earlier_versions import with_earlier_model_hash


@pytest.mark.parametrize(("hashed_part", "is_same_model"), [(0, True), (1, False)])
def test_the_hash_of_the_first_part_identifies_the_model(tmp_path: Path, hashed_part: int, is_same_model: bool) -> None:
    parts = [tmp_path / f"m-0000{number}-of-00002.gguf" for number in (1, 2)]
    for part in parts:
        part.write_text(part.name)
    wanted = {"model": {"sha256": sha256_of(parts[0])}}
    assert with_earlier_model_hash(wanted, {}, parts[0]) == wanted  # nothing is stored yet
    stored = {"model": {"sha256": file_sha256(parts[hashed_part])}}
    assert with_earlier_model_hash(wanted, stored, parts[0]) == (stored if is_same_model else wanted)
