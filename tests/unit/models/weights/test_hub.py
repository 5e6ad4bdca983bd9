"""Models of the hub: which files are fetched, and what is said if that fails. The hub is one on this machine."""

from __future__ import annotations

import resource
import threading
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path

import pytest
from packaging.version import Version

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.preview import local_path, missing_download
from halo_forge.models.registry import EngineRequest, check_request, find_model
from halo_forge.models.weights.hub import cached, fetch, progress_bar
from halo_forge.runs.session.inputs import download_model
from halo_forge.types.events import ignore
from support.servers.loopback_hub import Trouble, hub_with

USUAL = {"org/tiny/config.json": b"{}", "org/tiny/model.safetensors": bytes(range(256)) * 400}
COPIES = {"org/tiny/original/model.safetensors": b"copy", "org/tiny/consolidated.safetensors": b"copy"}
PARTS = ["Q8_0/tiny-Q8_0-00001-of-00002.gguf", "Q8_0/tiny-Q8_0-00002-of-00002.gguf"]
GGUF = {f"org/tiny/{name}": name.encode() * 100 for name in (*PARTS, "tiny-Q4_0.gguf", "mmproj-Q8_0.gguf")}


@pytest.fixture
def files() -> dict[str, bytes]:
    return dict(USUAL)


@pytest.fixture
def trouble(files: dict[str, bytes], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Trouble]:
    """What goes wrong at the hub that has `files`."""
    found = Trouble()
    with hub_with(files, trouble=found) as address:
        monkeypatch.setattr("huggingface_hub.constants.ENDPOINT", address)
        template = address + "/{repo_id}/resolve/{revision}/{filename}"
        monkeypatch.setattr("huggingface_hub.constants.HUGGINGFACE_CO_URL_TEMPLATE", template)
        monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path))
        monkeypatch.setattr("time.sleep", lambda _: None)  # between the client's attempts
        yield found


def test_weights_are_fetched_once(files: dict[str, bytes], trouble: Trouble) -> None:
    files |= COPIES
    path = fetch("org/tiny")
    assert sorted(trouble.sent) == ["config.json", "model.safetensors"]
    assert fetch("org/tiny") == path
    assert len(trouble.sent) == 2


@pytest.mark.parametrize("weights", ["pytorch_model.bin", "consolidated.safetensors"])
def test_weights_in_another_format_are_fetched_if_there_are_no_others(
    weights: str, files: dict[str, bytes], trouble: Trouble
) -> None:
    del files["org/tiny/model.safetensors"]
    files[f"org/tiny/{weights}"] = b"weights"
    assert (fetch("org/tiny") / weights).read_bytes() == b"weights"


@pytest.mark.skipif(Version(version("huggingface_hub")) < Version("1.20"), reason="older clients need a second call")
def test_a_lost_connection_is_taken_up_again(trouble: Trouble) -> None:
    trouble.cuts = 3
    assert (fetch("org/tiny") / "model.safetensors").read_bytes() == USUAL["org/tiny/model.safetensors"]


def test_a_connection_that_stays_lost(trouble: Trouble) -> None:
    trouble.cuts = 1000
    assert "was not downloaded completely" in complaint()
    trouble.cuts = 0
    assert (fetch("org/tiny") / "model.safetensors").read_bytes() == USUAL["org/tiny/model.safetensors"]


@pytest.mark.parametrize(
    ("status", "headers", "said"),
    [
        (401, {"X-Error-Message": "Invalid credentials in Authorization header"}, "refuses your token"),
        (401, {"X-Error-Code": "RepoNotFound"}, "no model directory 'org/tiny', and the hub has no model 'org/tiny'"),
        (403, {"X-Error-Code": "GatedRepo"}, "requires you to accept its licence"),
        (403, {"X-Error-Message": "the token may not read it"}, "refuses your token"),
        (404, {"X-Error-Code": "RepoNotFound"}, "has no model 'org/tiny'"),
        (500, {}, "answers with HTTP 500"),
    ],
)
def test_refusals_are_told_apart(status: int, headers: dict[str, str], said: str, trouble: Trouble) -> None:
    trouble.refusal = status, headers
    assert said in complaint()


def test_a_full_disk(trouble: Trouble, tmp_path: Path) -> None:
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (50_000, before[1]))
    try:
        said = complaint()
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
    assert "the disk is too full" in said
    assert str(tmp_path) in said


def test_the_parts_of_one_type_are_fetched_and_then_need_no_hub(
    files: dict[str, bytes], trouble: Trouble, monkeypatch: pytest.MonkeyPatch
) -> None:
    files |= GGUF
    source = find_model("org/tiny:q8_0", "llamacpp")
    download = missing_download(source)
    assert download is not None
    assert (download.size_bytes, trouble.sent) == (6800, [])
    path = download_model(source, ignore, threading.Event()).path
    assert trouble.sent == PARTS
    assert cached() == [("org/tiny:Q8_0", 6800, path)]

    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    assert missing_download(source) is None
    assert download_model(source, ignore, threading.Event()).path == local_path(source) == path
    with pytest.raises(ModelError, match="not in the local cache and the hub cannot be reached"):
        missing_download(find_model("org/tiny:Q4_0", "llamacpp"))


def test_a_repository_of_gguf_files_needs_a_type(
    files: dict[str, bytes], trouble: Trouble, monkeypatch: pytest.MonkeyPatch
) -> None:
    del files["org/tiny/model.safetensors"]
    files |= GGUF
    assert complaint().endswith("as in org/tiny:Q4_0. It has Q4_0 (1 kB), Q8_0 (7 kB)")
    monkeypatch.setattr("halo_forge.models.packages.find_spec", lambda name: None)  # torch would not help
    source = find_model("org/tiny")
    with pytest.raises(ModelError, match="has only GGUF files"):
        check_request(EngineRequest(source, SamplingSettings(), 10))
    with pytest.raises(ModelError, match="has only GGUF files"):
        missing_download(source)
    assert trouble.sent == []


def test_a_repository_without_weights_is_no_model(files: dict[str, bytes], trouble: Trouble) -> None:
    del files["org/tiny/model.safetensors"]
    assert "has no weights" in complaint()
    assert cached() == []


def test_what_a_killed_download_has_left_is_mentioned(
    trouble: Trouble, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    blobs = tmp_path / "models--org--tiny" / "blobs"
    blobs.mkdir(parents=True)
    (blobs / "0123.89abcdef.incomplete").write_bytes(bytes(5000))
    assert fetch("org/tiny") == fetch("org/tiny")
    assert caplog.text.count("unfinished downloads take 5 kB") == 1
    assert str(blobs) in caplog.text


def complaint() -> str:
    """What is said when the model cannot be fetched; one line."""
    with pytest.raises(ModelError) as caught:
        fetch("org/tiny")
    assert "\n" not in str(caught.value)
    return str(caught.value)


def test_progress_does_not_go_back_while_writing_lags_behind_downloading() -> None:
    told: list[int] = []
    bar = progress_bar(told.append, None, earlier_bytes=1000)
    downloading, writing = bar(total=100), bar(total=100)
    downloading.update(60)
    writing.update(20)
    writing.update(80)
    assert told == [1060, 1060, 1100]
