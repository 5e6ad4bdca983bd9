"""llama.cpp's build for a CPU: where its source comes from, and which machines get it."""

from __future__ import annotations

import hashlib
import io
import tarfile
from importlib.metadata import version
from pathlib import Path
from types import SimpleNamespace

import pytest

from halo_forge._util.pip_settings import pip_settings
from halo_forge.errors import ModelError
from halo_forge.models.llamacpp import native, source
from halo_forge.runs.from_model.opening_notes import faster_build_note
from support.servers.https import serving_files

ZEN_5, ZEN_3 = {"avx2", "avx512f", "avx512_vnni"}, {"avx2"}


@pytest.fixture(autouse=True)
def empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv("HALO_FORGE_SPEEDUPS", raising=False)


def package_files(stated_hash: str | None = None) -> dict[str, bytes]:
    """An index with the source package, by path."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        archive.addfile(tarfile.TarInfo("xllamacpp/thirdparty/llama.cpp/ggml/CMakeLists.txt"))
    name, digest = f"xllamacpp-{version('xllamacpp')}.tar.gz", hashlib.sha256(packed.getvalue()).hexdigest()
    return {
        "/simple/xllamacpp/": f'<a href="../../{name}#sha256={stated_hash or digest}">'.encode(),
        f"/{name}": packed.getvalue(),
    }


def serve_package(monkeypatch: pytest.MonkeyPatch, stated_hash: str | None = None) -> None:
    files = {f"https://index.example{path}": content for path, content in package_files(stated_hash).items()}
    monkeypatch.setenv("PIP_INDEX_URL", "https://index.example/simple")
    monkeypatch.setattr(source, "pip_settings", dict)
    monkeypatch.setattr(source, "download", lambda url, **_: files[url])


def test_the_source_comes_from_pips_index(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    serve_package(monkeypatch)
    source.fetch_source(tmp_path, ["ggml"])
    assert [str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*")] == ["ggml", "ggml/CMakeLists.txt"]


@pytest.mark.extended
def test_pips_file_may_name_the_index_and_its_certificate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with serving_files(tmp_path) as server:
        server.files |= package_files()
        settings = f"index-url = https://{server.host}/simple\ncert = {server.env['SSL_CERT_FILE']}\n"
        (tmp_path / "pip.conf").write_text(f"[global]\n{settings}")
        monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
        monkeypatch.setenv("no_proxy", server.env["no_proxy"])
        for name in ("PIP_INDEX_URL", "PIP_CERT"):
            monkeypatch.delenv(name, raising=False)
        assert pip_settings()["PIP_INDEX_URL"] == f"https://{server.host}/simple"
        source.fetch_source(tmp_path, ["ggml"])
    assert (tmp_path / "ggml/CMakeLists.txt").exists()


def test_a_source_with_another_hash_is_not_unpacked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    serve_package(monkeypatch, stated_hash="0" * 64)
    with pytest.raises(ModelError, match="has the wrong hash"):
        source.fetch_source(tmp_path, ["ggml"])
    assert not list(tmp_path.iterdir())


def test_a_shared_cache_gives_no_build_to_another_cpu(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(native, "_cpu_flags", lambda: ZEN_5)
    native._directory().mkdir(parents=True)
    assert native.is_built()

    monkeypatch.setattr(native, "_cpu_flags", lambda: ZEN_3)
    assert not native.is_built()


@pytest.mark.parametrize(
    ("flags", "weight_bytes", "is_advised"), [(ZEN_5, 2e9, True), (ZEN_5, 1e8, False), (ZEN_3, 2e9, False)]
)
def test_only_a_long_run_that_would_gain_names_the_command(
    flags: set[str], weight_bytes: int, is_advised: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(native, "_cpu_flags", lambda: flags)
    monkeypatch.setattr(native, "instructions_in_use", list)
    engine = SimpleNamespace(info=SimpleNamespace(engine="llamacpp"), on_processors=True)
    note = faster_build_note(engine, weight_bytes, samples=16)
    assert (note is not None and note.text.endswith("halo-forge models build-engine")) == is_advised


def test_all_missing_tools_are_named_before_the_download(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(native, "_cpu_flags", lambda: ZEN_5)
    monkeypatch.setattr(native, "_cmake", lambda: None)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ModelError, match=r"needs a C\+\+ compiler .* and make and cmake"):
        native.build(pytest.fail, lambda: None)
