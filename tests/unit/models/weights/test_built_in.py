"""The built-in model's weights: fetched by the hub's own client from a small hub, checked, kept, and found again."""

from __future__ import annotations

import hashlib
import os
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import Cancelled, ModelError
from halo_forge.models.built_in import MODELS, BuiltInModel, cache_directory, cached, fetch
from halo_forge.models.registry import find_model
from halo_forge.runs.session.inputs import download_model
from halo_forge.types.events import Event
from support.servers.loopback_hub import REVISION, hub_with

WEIGHTS = bytes(range(256)) * 4096
MODEL = BuiltInModel(
    name="tiny", repository="org/tiny", revision=REVISION, file="tiny.gguf", size_bytes=len(WEIGHTS),
    sha256=hashlib.sha256(WEIGHTS).hexdigest(),
)  # fmt: skip


@pytest.fixture(autouse=True)
def _hub(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A hub that has it, and an empty cache."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    with hub_with({"org/tiny/tiny.gguf": WEIGHTS}) as address:
        template = address + "/{repo_id}/resolve/{revision}/{filename}"
        monkeypatch.setattr("huggingface_hub.constants.HUGGINGFACE_CO_URL_TEMPLATE", template)
        yield


def quiet(done: int, total: int) -> None:
    """No bar."""


def test_weights_are_fetched_once_and_then_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[tuple[int, int]] = []
    assert cached(MODEL) is None
    path = fetch(MODEL, lambda done, total: told.append((done, total)))
    assert path == tmp_path / "cache" / "halo-forge" / "models" / "tiny.gguf"
    assert path.read_bytes() == WEIGHTS
    assert told[-1] == (len(WEIGHTS), len(WEIGHTS))
    assert os.listdir(cache_directory()) == ["tiny.gguf"]
    monkeypatch.setattr("huggingface_hub.constants.HUGGINGFACE_CO_URL_TEMPLATE", "no address")
    assert fetch(MODEL, quiet) == path == cached(MODEL)


def test_a_file_that_was_cut_short_is_fetched_again() -> None:
    fetch(MODEL, quiet).write_bytes(WEIGHTS[:1000])
    assert cached(MODEL) is None
    assert fetch(MODEL, quiet).read_bytes() == WEIGHTS


def test_other_weights_are_refused_and_not_kept() -> None:
    with pytest.raises(ModelError, match="SHA-256 differs"):
        fetch(replace(MODEL, sha256="0" * 64), quiet)
    assert os.listdir(cache_directory()) == []


def test_a_hub_without_them_is_named_in_one_line_with_what_to_do() -> None:
    with pytest.raises(ModelError, match="404") as caught:
        fetch(replace(MODEL, file="other.gguf"), quiet)
    assert "\n" not in str(caught.value)
    assert f"put other.gguf of org/tiny into {cache_directory()}" in str(caught.value)


def test_a_model_that_the_hub_lacks_has_a_fallback_with_a_name_of_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    lacking = replace(MODEL, name="first", file="other.gguf", fallback="tiny")
    monkeypatch.setitem(MODELS, "first", lacking)
    monkeypatch.setitem(MODELS, "tiny", replace(MODEL, file="third.gguf"))
    events: list[Event] = []
    with pytest.raises(ModelError, match=r"^first could not be fetched"):
        download_model(find_model("first"), events.append, threading.Event())
    monkeypatch.setitem(MODELS, "tiny", MODEL)
    source = download_model(find_model("first"), events.append, threading.Event())
    assert (source.name, source.path) == ("tiny", cached(MODEL))
    assert "using tiny" in str(events[-1])
    assert find_model("first").name == "tiny"
    (cache_directory() / lacking.file).write_bytes(WEIGHTS)
    assert find_model("first").name == "first"


def test_a_cache_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    (tmp_path / "cache").write_text("a file where a directory should be")
    with pytest.raises(ModelError, match="XDG_CACHE_HOME"):
        fetch(MODEL, quiet)


def test_fetching_can_be_stopped() -> None:
    cancel = threading.Event()
    cancel.set()
    with pytest.raises(Cancelled):
        fetch(MODEL, quiet, cancel)
    assert os.listdir(cache_directory()) == []


def test_several_may_fetch_at_once() -> None:
    with ThreadPoolExecutor(4) as pool:
        found = list(pool.map(lambda _: fetch(MODEL, quiet), range(4)))
    assert [path.read_bytes() == WEIGHTS for path in found] == [True] * 4
    assert os.listdir(cache_directory()) == ["tiny.gguf"]
