"""The submodules and archives that a commit's build asks for, from local clones and an HTTPS server on loopback."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from halo_forge.tasks.swe_bench import archives, clones
from halo_forge.tasks.swe_bench.sources import Sources
from support.problems.instances import REPOSITORY, commit_files, commit_submodule
from support.servers.https import FileServer, serving_files

ARCHIVE = b"the sources of a library"
PINNING = {"setup.py": f"SHA256 = {hashlib.sha256(ARCHIVE).hexdigest()!r}\n"}
STORED = "downloads/lib-1.tar.gz"


@pytest.fixture(autouse=True)
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FileServer]:
    with serving_files(tmp_path) as served:
        own = {"XDG_CACHE_HOME": str(tmp_path / "cache"), clones.VARIABLE: str(tmp_path), archives.VARIABLE: ""}
        for name, value in (served.env | own).items():
            monkeypatch.setenv(name, value)
        monkeypatch.setattr(archives, "_WEB_ARCHIVE", f"https://{served.host}/copy/")
        yield served


def sources_of(top: Path, files: dict[str, str], *, may_download: bool = True, is_public: bool = False) -> Sources:
    commit = commit_files(top / REPOSITORY, files)
    return Sources(clones.open_clone(REPOSITORY), commit, top, may_download=may_download, is_public=is_public)


def test_an_archive_is_downloaded_once_with_https_from_the_first_mirror_that_has_it(
    tmp_path: Path, server: FileServer
) -> None:
    server.files |= {"/b/lib-1.tar.gz": b"a login page", "/c/lib-1.tar.gz": ARCHIVE}
    urls = [f"http://{server.host}/{mirror}/lib-1.tar.gz" for mirror in "abcd"]
    first = sources_of(tmp_path, PINNING)
    assert first.add_missing([f"https://{server.host}/simple/six/", *urls])
    assert (first.files[STORED], first.failures) == (ARCHIVE, [])
    assert not first.add_missing(urls)

    assert sources_of(tmp_path, {"a": ""}, may_download=False).files[STORED] == ARCHIVE
    assert STORED not in sources_of(tmp_path, {"setup.py": "pins nothing"}).files
    assert server.requested == [f"/{mirror}/lib-1.tar.gz" for mirror in "abc"]


@pytest.mark.parametrize(
    ("served", "says"),
    [
        (b"other sources", "no file of the commit has the SHA-256 of the download"),
        ("http://HOST/plain.tar.gz", "127.0.0.1 would be reached without HTTPS"),
        (
            None,
            "answers with HTTP 404; put a copy of each archive into a directory, and set HALO_FORGE_SOURCES to that",
        ),
    ],
)
def test_a_wrong_download_is_refused(tmp_path: Path, server: FileServer, served: bytes | str | None, says: str) -> None:
    if served is not None:
        server.files["/lib-1.tar.gz"] = served.replace("HOST", server.host) if isinstance(served, str) else served
    found = sources_of(tmp_path, PINNING)
    assert not found.add_missing([f"https://{server.host}/lib-1.tar.gz"])
    assert says in found.failures[0]
    assert (STORED in found.files, server.requested) == (False, ["/lib-1.tar.gz"])


@pytest.mark.parametrize("is_public", [True, False])
def test_the_web_archive_learns_only_public_urls(tmp_path: Path, server: FileServer, is_public: bool) -> None:
    url = f"http://{server.host}/lib-1.tar.gz"
    server.files[f"/copy/{url}"] = ARCHIVE
    assert sources_of(tmp_path, PINNING, is_public=is_public).add_missing([url]) is is_public
    assert (f"/copy/{url}" in server.requested) is is_public


def test_the_users_directory_replaces_downloads(
    tmp_path: Path, server: FileServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(archives.VARIABLE, str(tmp_path))
    (tmp_path / "lib-1.tar.gz").write_bytes(ARCHIVE)
    (tmp_path / "changed.zip").write_bytes(b"")
    found = sources_of(tmp_path, PINNING)
    assert found.add_missing(f"https://{server.host}/{name}" for name in ("lib-1.tar.gz", "changed.zip", "gone.tgz"))
    assert (found.files[STORED], server.requested) == (ARCHIVE, [])
    assert f"no file of the commit has the SHA-256 of {tmp_path}/changed.zip;" in found.failures[0]
    assert found.failures[1].endswith("directory; put a copy of each archive there, or unset HALO_FORGE_SOURCES")


def test_nothing_is_downloaded_for_a_servers_client(tmp_path: Path, server: FileServer) -> None:
    server.files["/lib-1.tar.gz"] = ARCHIVE
    helpers = commit_files(tmp_path / "acme/helpers", {"a": ""})
    commit_files(tmp_path / REPOSITORY, {"a": ""})
    commit_submodule(tmp_path / REPOSITORY, "helpers", "../helpers", helpers)
    found = sources_of(tmp_path, PINNING, may_download=False)
    assert not found.add_missing([f"https://{server.host}/lib-1.tar.gz"])
    assert ["run halo-forge data prepare" in failure for failure in found.failures] == [True, True]
    assert server.requested == []


def test_submodules_are_added_after_a_failure_with_their_own_submodules(tmp_path: Path) -> None:
    inner = commit_files(tmp_path / "other/inner", {"a": ""})
    commit_files(tmp_path / "acme/helpers", {"a": ""})
    helpers = commit_submodule(tmp_path / "acme/helpers", "inner", "git@github.com:other/inner.git", inner)
    commit_files(tmp_path / REPOSITORY, {"a": ""})
    commit_submodule(tmp_path / REPOSITORY, "third party/helpers", "../helpers.git", helpers)
    commit_submodule(tmp_path / REPOSITORY, "local", "file:///srv/inner", inner)
    commit_submodule(tmp_path / REPOSITORY, "uncloned", "https://github.com/acme/uncloned/", inner)
    found = sources_of(tmp_path, PINNING)
    assert found.submodules == []
    assert found.add_missing([])
    assert found.submodules == ["third party/helpers", "third party/helpers/inner"]
    assert found.failures[0] == "the submodule 'local' is missing: 'file:///srv/inner' is no repository on GitHub"
    assert "HALO_FORGE_REPOS has no clone of acme/uncloned;" in found.failures[1]
    assert not found.add_missing([])
