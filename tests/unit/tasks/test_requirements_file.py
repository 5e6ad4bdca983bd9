"""``--python`` with a requirements file."""

from __future__ import annotations

import subprocess
import zipfile
from pathlib import Path

import pytest

from halo_forge.errors import UserError
from halo_forge.tasks.dependencies.python.environment import named_environment
from support.problems.commit_tasks import needs


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@needs("uv")
def test_all_packages_of_a_file_and_its_includes_are_installed_or_none() -> None:
    with zipfile.ZipFile("shop-1-py3-none-any.whl", "w") as wheel:
        wheel.writestr("shop.py", "print('open')")
        wheel.writestr("shop-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: shop\nVersion: 1\n")
        wheel.writestr("shop-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("shop-1.dist-info/RECORD", "")
    Path("base.txt").write_text("shop==1\r\n", encoding="utf-16")
    Path("all.txt").write_text("--no-index\n-f .\n-r base.txt  # the shop\n")
    assert subprocess.check_output([f"{named_environment('all.txt')}/bin/python", "-m", "shop"]) == b"open\n"

    Path("base.txt").write_text("shop\nabsent\n")
    with pytest.raises(UserError, match=r"--python all\.txt.*absent"):
        named_environment("all.txt")


@pytest.mark.parametrize(("line", "message"), [("-e .", "names no package"), ("-r gone.txt", "cannot read")])
def test_a_line_that_cannot_be_installed_is_refused(line: str, message: str) -> None:
    Path("all.txt").write_text(line)
    with pytest.raises(UserError, match=message):
        named_environment("all.txt")
