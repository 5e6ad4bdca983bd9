"""Opening the files that the user names."""

from pathlib import Path

import pytest

from halo_forge._util.files import read_toml
from halo_forge.errors import UserError


def test_the_error_for_a_directory_names_the_kind_of_file_that_is_expected(tmp_path: Path) -> None:
    with pytest.raises(UserError, match=r"a directory; name a TOML file$"):
        read_toml(str(tmp_path), "docs/reference/suites.md")
