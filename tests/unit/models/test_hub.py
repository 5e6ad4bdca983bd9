"""Models of the hub: which files are fetched, and what is said if that fails. The hub is one on this machine."""

from __future__ import annotations

import resource
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path

import pytest
from packaging.version import Version

from halo_forge.errors import ModelError
from halo_forge.models.hub import fetch
from support.loopback_hub import Trouble, hub_with

USUAL = {"org/tiny/config.json": b"{}", "org/tiny/model.safetensors": bytes(range(256)) * 400}
COPIES = {"org/tiny/original/model.safetensors": b"copy", "org/tiny/consolidated.safetensors": b"copy"}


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


def complaint() -> str:
    """What is said when the model cannot be fetched; one line."""
    with pytest.raises(ModelError) as caught:
        fetch("org/tiny")
    assert "\n" not in str(caught.value)
    return str(caught.value)
