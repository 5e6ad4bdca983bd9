"""Weights are hashed once, and again whenever they may have changed."""

from __future__ import annotations

import os
from pathlib import Path
from unittest import mock

import pytest

from halo_forge._util.caching import known_hashes
from halo_forge._util.caching.cache import file_sha256, part_directory
from halo_forge._util.caching.known_hashes import known_sha256
from halo_forge.models.weights.directories import Checkpoint
from halo_forge.models.weights.gguf import sha256_of


@pytest.fixture
def weights(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(known_hashes, "_MIN_BYTES", 1)
    (file := tmp_path / "model.safetensors").write_bytes(bytes(200_000))
    return file


def test_unchanged_weights_are_read_once(weights: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with mock.patch.object(known_hashes, "file_sha256", wraps=file_sha256) as read:
        assert known_sha256(weights) == Checkpoint(weights.parent).sha256() == sha256_of(weights)
        assert read.call_count == 1
        monkeypatch.setenv("HALO_FORGE_SPEEDUPS", "no-known-hashes")
        known_sha256(weights)
        assert read.call_count == 2


def test_one_other_byte_is_noticed_despite_the_same_inode_size_and_mtime(weights: Path) -> None:
    before, status = known_sha256(weights), weights.stat()
    weights.write_bytes(bytes(199_999) + b"x")
    os.utime(weights, ns=(status.st_atime_ns, status.st_mtime_ns))
    assert before != known_sha256(weights) == file_sha256(weights)


def test_a_damaged_or_unwritable_cache_only_costs_time(weights: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    right = known_sha256(weights)
    (entry,) = part_directory("hashes").glob("*/*")
    entry.write_text("")
    assert known_sha256(weights) == entry.read_text() == right

    monkeypatch.setenv("XDG_CACHE_HOME", str(weights))
    assert known_sha256(weights) == right
