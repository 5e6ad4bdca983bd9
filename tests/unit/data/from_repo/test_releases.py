"""Which published copies of a project its tools may use."""

from __future__ import annotations

from pathlib import Path

import pytest

from halo_forge.tasks.dependencies.installed.releases import without_older_releases
from halo_forge.types.project import Project, Tree
from support.problems.histories import write

FIX = "return prices.filter(is_positive);\n"
MANIFESTS = {
    "package.json": '{"name": "calc", "version": "%s"}',
    "Cargo.toml": '[package]\nname = "calc"\nversion = "%s"\n',
}


def project_with(files: dict[str, str]) -> Project:
    tree = Tree({path: text.encode() for path, text in files.items()})
    return Project(tree, editable=("code",), test="", reference={"code": FIX})


@pytest.mark.parametrize("manifest", MANIFESTS)
@pytest.mark.parametrize(
    ("version", "code", "is_hidden"),
    [
        ("2.10.0", "old", False),
        ("2.10.1", f"\t{FIX}", True),
        ("4.0.0", "old", True),
        ("10.0.0", "", True),
        ("", "", True),
    ],
)
def test_only_a_lower_version_without_the_change_is_shown(
    tmp_path: Path, manifest: str, version: str, code: str, is_hidden: bool
) -> None:
    write(tmp_path, {manifest: MANIFESTS[manifest] % version, "lib/code": code})
    project = project_with({manifest: MANIFESTS[manifest] % "4.0.0"})
    assert without_older_releases([tmp_path], project) == [tmp_path] * is_hidden


def test_a_crates_archive_is_shown_with_its_files_and_credentials_never_are(tmp_path: Path) -> None:
    write(tmp_path, {"src/index/calc-1.0.0/Cargo.toml": MANIFESTS["Cargo.toml"] % "1.0.0", "credentials.toml": ""})
    member = '[package]\nname = "calc"\nversion.workspace = true\n'
    project = project_with({"Cargo.toml": '[workspace.package]\nversion = "2.0.0"\n', "calc/Cargo.toml": member})
    secret = [tmp_path / "cache/index/calc-2.0.0.crate", tmp_path / "credentials.toml"]
    assert without_older_releases([tmp_path / "cache/index/calc-1.0.0.crate", *secret], project) == secret
