"""How the folder of a set is resumed."""

from __future__ import annotations

from pathlib import Path

import pytest

from halo_forge.data.from_repo.folder import Manifest, SetFolder
from halo_forge.errors import StoreError
from halo_forge.problems.registry import SET_FILE


@pytest.mark.parametrize("line", ["{", "7", "[]", "[" * 100_000], ids=["cut", "number", "list", "deep"])
def test_a_damaged_line_is_reported(tmp_path: Path, line: str) -> None:
    folder, manifest = SetFolder(tmp_path), Manifest(inputs={})
    with folder.opened(manifest, None, is_new=True):
        folder.add({"id": "f", "prompt": "Write f."})
    with (tmp_path / SET_FILE).open("a") as file:
        print(line, file=file)

    with pytest.raises(StoreError, match="is damaged"), SetFolder(tmp_path).opened(manifest, None, is_new=False):
        pass
