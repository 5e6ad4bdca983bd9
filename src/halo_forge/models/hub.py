"""Download models from the Hugging Face hub into the hub's own cache, and list the cached ones."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from halo_forge._util.hub_errors import hub_errors
from halo_forge.errors import ModelError

_FILES = ["*.json", "*.jinja", "*.txt", "*.model", "*.safetensors"]
_OTHER_FORMATS = ["original/*", "metal/*"]  # a second copy of the weights, for other programs
_MISTRALS_FORMAT = ["consolidated*"]  # usually a second copy of the weights, but a few models have no others
_OLD_FILES = ["*.bin"]


class CachedModel(NamedTuple):
    """A model in the hub's cache, whichever program downloaded it."""

    hub_id: str
    size_bytes: int
    path: Path


def cached() -> list[CachedModel]:
    from huggingface_hub import scan_cache_dir
    from huggingface_hub.errors import CacheNotFound

    try:
        found = scan_cache_dir().repos
    except CacheNotFound:
        return []
    models = (repo for repo in found if repo.repo_type == "model")
    return sorted(CachedModel(repo.repo_id, repo.size_on_disk, repo.repo_path) for repo in models)


@contextmanager
def _errors(hub_id: str) -> Iterator[None]:
    """Word the hub's errors. If it has not found the model, the id may be a mistyped path such as models/tuned."""
    from huggingface_hub.errors import GatedRepoError, LocalEntryNotFoundError, RepositoryNotFoundError

    try:
        with hub_errors(f"model '{hub_id}'", ModelError, "give a directory or a file"):
            yield
    except ModelError as error:
        cause = error.__cause__
        is_absent = isinstance(cause, RepositoryNotFoundError | LocalEntryNotFoundError)
        if not is_absent or isinstance(cause, GatedRepoError):
            raise
        raise ModelError(f"there is no model directory '{hub_id}', and {error}") from cause


def fetch(hub_id: str) -> Path:
    """The directory of a hub's model in the hub's own cache. Files that are not cached are downloaded.

    The hub's client resumes a download whose connection was lost, also one of an earlier call.
    """
    from huggingface_hub import snapshot_download

    unused = [*_OTHER_FORMATS, *_MISTRALS_FORMAT]
    with _errors(hub_id):
        path = Path(snapshot_download(hub_id, allow_patterns=_FILES, ignore_patterns=unused))
        if not any(path.glob("*.safetensors")):
            patterns = [*_FILES, *_OLD_FILES]
            path = Path(snapshot_download(hub_id, allow_patterns=patterns, ignore_patterns=_OTHER_FORMATS))
    return path


def cache_directory() -> str:
    """The directory of the hub's cache."""
    from huggingface_hub.constants import HF_HUB_CACHE

    return str(HF_HUB_CACHE)


def missing_bytes(hub_id: str) -> int:
    """The bytes that `fetch` would download. Without the hub, a model that is in the cache counts as complete."""
    from huggingface_hub import snapshot_download
    from huggingface_hub.errors import DryRunError, LocalEntryNotFoundError
    from huggingface_hub.utils import tqdm

    class Silent(tqdm):  # type: ignore[misc]
        def __init__(self, *arguments: Any, **settings: Any) -> None:
            super().__init__(*arguments, **{**settings, "disable": True})

    def listed(patterns: list[str], unused: list[str]) -> list[Any]:
        chosen = {"allow_patterns": patterns, "ignore_patterns": unused}
        return list(snapshot_download(hub_id, **chosen, dry_run=True, tqdm_class=Silent))

    with _errors(hub_id):
        try:
            files = listed(_FILES, [*_OTHER_FORMATS, *_MISTRALS_FORMAT])
            if not any(file.filename.endswith(".safetensors") for file in files):
                files = listed([*_FILES, *_OLD_FILES], _OTHER_FORMATS)
        except DryRunError as error:
            if any(model.hub_id == hub_id for model in cached()):
                return 0
            raise LocalEntryNotFoundError(str(error)) from error.__cause__  # as a download would fail
    return sum(file.file_size for file in files if file.will_download)
