"""Opening the files that the user names."""

from pathlib import Path

import pytest

from halo_forge._util.files import is_of_a_run, read_toml
from halo_forge.errors import UserError
from halo_forge.store import RunFiles


def test_the_error_for_a_directory_names_the_kind_of_file_that_is_expected(tmp_path: Path) -> None:
    with pytest.raises(UserError, match=r"a directory; name a TOML file$"):
        read_toml(str(tmp_path), "docs/reference/suites.md")


def test_only_the_names_that_a_run_writes_are_of_a_run(tmp_path: Path) -> None:
    files = RunFiles.of(tmp_path / "x.json")
    files.run.touch()
    assert all(is_of_a_run(str(path)) for path in files.all())
    assert not any(is_of_a_run(str(tmp_path / name)) for name in ("x.jsonl", "x.sft.jsonl", "y.samples.jsonl"))
