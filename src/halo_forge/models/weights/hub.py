"""Download models from the Hugging Face hub into the hub's own cache, and list the cached ones."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

import huggingface_hub as hf  # this is fast, because it imports its submodules at their first use

from halo_forge._util.hub_errors import hub_errors, warn_about_partial_downloads
from halo_forge.errors import ModelError, stop_if_cancelled
from halo_forge.models.base import dtype_of_tensors
from halo_forge.models.remote.spelling import spelling_advice
from halo_forge.models.weights.hub_gguf import Files, HubGGUF, choices, models_among, size_of

_DESCRIPTION_PATTERNS = ["*.json", "*.jinja", "*.txt", "*.model"]
_FILE_PATTERNS = [*_DESCRIPTION_PATTERNS, "*.safetensors"]
_OTHER_FORMATS = ["original/*", "metal/*"]  # a second copy of the weights, for other programs
# Mistral's consolidated* files are usually a second copy too. The fallback is for models without other safetensors.
_DEFAULT_PATTERNS = {"allow_patterns": _FILE_PATTERNS, "ignore_patterns": [*_OTHER_FORMATS, "consolidated*"]}
_FALLBACK_PATTERNS = {"allow_patterns": [*_FILE_PATTERNS, "*.bin"], "ignore_patterns": _OTHER_FORMATS}
_WEIGHTS = (".safetensors", ".bin")
_TIMEOUT_S = 20


class CachedModel(NamedTuple):
    """A model in the hub's cache, whichever program downloaded it."""

    hub_id: str  # for a GGUF model, with its quantisation type: owner/name:Q4_K_M
    size_bytes: int
    path: Path


class GGUFDownload(NamedTuple):
    """The files of a GGUF model at one commit of its repository."""

    repository: str
    commit: str
    parts: Files  # file name -> size, for each part of a split file, in order

    @property
    def missing_bytes(self) -> int:
        """The bytes that `fetch` would download. A file may be cached under an earlier commit."""
        if self.cached is not None:
            return 0
        with _translate_errors(self.repository):
            return sum(
                size
                for part, size in self.parts.items()
                if hf.hf_hub_download(self.repository, part, revision=self.commit, dry_run=True).will_download
            )

    @property
    def cached(self) -> Path | None:
        """The first part, if all parts are in the cache."""
        paths = [hf.try_to_load_from_cache(self.repository, part, revision=self.commit) for part in self.parts]
        return Path(paths[0]) if all(isinstance(path, str) for path in paths) else None

    def fetch(self, progress: Callable[[int], None] = lambda done: None, cancel: threading.Event | None = None) -> Path:
        """Download the parts that are not cached, and return the first. `progress` gets the bytes so far."""
        warn_about_partial_downloads(self.repository)
        paths, earlier_bytes = [], 0
        with _translate_errors(self.repository):
            for part, size in self.parts.items():
                bar = progress_bar(progress, cancel, earlier_bytes)
                paths.append(hf.hf_hub_download(self.repository, part, revision=self.commit, tqdm_class=bar))
                earlier_bytes += size
        return Path(paths[0])


def _cached_repositories() -> list[Any]:
    from huggingface_hub.errors import CacheNotFound

    try:
        return [repo for repo in hf.scan_cache_dir(cache_directory()).repos if repo.repo_type == "model"]
    except CacheNotFound:
        return []


def _snapshots(repo: Any) -> Iterator[tuple[Path, Files]]:
    """The directory of each cached commit, which is named after it, with its files. The newest comes first."""
    for revision in sorted(repo.revisions, key=lambda revision: revision.last_modified, reverse=True):
        folder = revision.snapshot_path
        yield folder, {file.file_path.relative_to(folder).as_posix(): file.size_on_disk for file in revision.files}


def _has_weights(files: Files) -> bool:
    return any(path.endswith(_WEIGHTS) for path in files)


def cached() -> list[CachedModel]:
    """The cached models that have weights, by the names that ``--model`` takes."""
    models: dict[str, CachedModel] = {}
    for repo in _cached_repositories():
        for folder, files in _snapshots(repo):
            if _has_weights(files):
                models[repo.repo_id] = CachedModel(repo.repo_id, repo.size_on_disk, repo.repo_path)
            for tag, parts in models_among(files).items():
                name = f"{repo.repo_id}:{tag}"
                models.setdefault(name, CachedModel(name, size_of(parts, files), folder / parts[0]))
    return sorted(models.values())


@contextmanager
def _translate_errors(hub_id: str) -> Iterator[None]:
    """Turn the hub's errors into `ModelError`. An id that is not found may be a mistyped path such as models/tuned."""
    from huggingface_hub.errors import GatedRepoError, LocalEntryNotFoundError, RepositoryNotFoundError

    try:
        with hub_errors(f"model '{hub_id}'", ModelError, "give a directory or a file"):
            yield
    except ModelError as error:
        cause = error.__cause__
        is_absent = isinstance(cause, RepositoryNotFoundError | LocalEntryNotFoundError)
        if not is_absent or isinstance(cause, GatedRepoError):
            raise
        hint = "" if (advice := spelling_advice(hub_id)) is None else f"; {advice}"
        raise ModelError(f"there is no model directory '{hub_id}', and ", error, hint) from cause


def fetch_description(hub_id: str, folder: Path) -> Path | None:
    """Download a model without its weights into `folder`, and return that; ``None`` if it is only an adapter."""
    from huggingface_hub.utils.tqdm import disable_progress_bars

    with _translate_errors(hub_id), disable_progress_bars():
        hf.snapshot_download(hub_id, local_dir=folder, allow_patterns=_DESCRIPTION_PATTERNS, ignore_patterns="*/*")
    if (folder / "adapter_config.json").exists():
        return None

    with suppress(Exception), disable_progress_bars():  # a mirror may not serve parts of files
        _add_dtype(hub_id, folder / "config.json")
    return folder


def _add_dtype(hub_id: str, config_file: Path) -> None:
    """gpt-oss's configuration names no data type. Our copy then gets the one in the headers of the weights."""
    config = json.loads(config_file.read_bytes())
    if any(part.get(key) for part in (config, config.get("text_config") or {}) for key in ("dtype", "torch_dtype")):
        return

    headers = hf.HfApi().get_safetensors_metadata(hub_id).files_metadata.values()
    tensors = ((one.dtype, one.parameter_count) for header in headers for one in header.tensors.values())
    config_file.write_text(json.dumps(config | {"dtype": dtype_of_tensors(tensors)}))


def _list_remote_files(repository: str) -> tuple[str, Files]:
    with _translate_errors(repository):
        info = hf.HfApi().model_info(repository, timeout=_TIMEOUT_S, files_metadata=True)
    return str(info.sha), {file.rfilename: file.size or 0 for file in info.siblings or ()}


def _cached_listings(repository: str) -> list[tuple[str, Files]]:
    repos = (repo for repo in _cached_repositories() if repo.repo_id == repository)
    return [(folder.name, files) for repo in repos for folder, files in _snapshots(repo)]


def find_gguf(model: HubGGUF) -> GGUFDownload:
    """The files of a GGUF model. If the hub does not list them, they are looked for in the cache."""

    def download_from(commit: str, files: Files) -> GGUFDownload:
        return GGUFDownload(model.repository, commit, {part: files[part] for part in model.parts_among(files)})

    try:
        listing = _list_remote_files(model.repository)
    except ModelError:
        for listing in _cached_listings(model.repository):
            with suppress(ModelError):  # this commit has no such model
                return download_from(*listing)
        raise
    return download_from(*listing)


def reject_gguf_only_repo(hub_id: str) -> None:
    """Raise `ModelError`, listing the quantisation types, if a repository is known to have only GGUF models."""
    try:
        _, files = _list_remote_files(hub_id)
    except ModelError:  # a download reports this, unless the model is cached
        files = {path: size for _, cached_files in _cached_listings(hub_id) for path, size in cached_files.items()}
    if models_among(files) and not _has_weights(files):
        raise ModelError(f"the hub's '{hub_id}' has only GGUF files; {choices(hub_id, files)}")


def fetch(hub_id: str) -> Path:
    """The directory of a hub's model in the hub's own cache. Files that are not cached are downloaded.

    The hub's client resumes after a lost connection. But if this call is interrupted, the next one restarts the file.
    """
    reject_gguf_only_repo(hub_id)
    warn_about_partial_downloads(hub_id)
    with _translate_errors(hub_id):
        # The client draws a progress bar even if it has nothing to download.
        is_cached = isinstance(hf.try_to_load_from_cache(hub_id, "config.json"), str) and not missing_bytes(hub_id)
        bar = progress_bar(lambda done: None, None) if is_cached else None
        path = Path(hf.snapshot_download(hub_id, **_DEFAULT_PATTERNS, tqdm_class=bar))
        if not any(path.glob("*.safetensors")):
            path = Path(hf.snapshot_download(hub_id, **_FALLBACK_PATTERNS))
    if not any(file.suffix in _WEIGHTS for file in path.glob("*")):
        raise ModelError(f"model '{hub_id}' has no weights ({' or '.join(_WEIGHTS)}) in its top folder; name another")
    return path


def progress_bar(progress: Callable[[int], None], cancel: threading.Event | None, earlier_bytes: int = 0) -> Any:
    """A ``tqdm_class`` for the hub's client that displays nothing, and gives `progress` the bytes so far."""
    from huggingface_hub.utils import tqdm

    furthest = 0  # of all instances; otherwise the progress would jump back and forth between their counts

    class Bar(tqdm):  # type: ignore[misc]
        """Each instance keeps its own count, because the client creates one for downloading and one for writing."""

        def __init__(self, *arguments: Any, **settings: Any) -> None:
            super().__init__(*arguments, **{**settings, "disable": True})
            self.done: float = earlier_bytes + (settings.get("initial") or 0)

        def update(self, n: float | None = 1) -> None:
            nonlocal furthest
            stop_if_cancelled(cancel)
            self.done += n or 0
            furthest = max(furthest, int(self.done))
            progress(furthest)

    return Bar


def cache_directory() -> str:
    from huggingface_hub.constants import HF_HUB_CACHE

    return str(HF_HUB_CACHE)


def missing_bytes(hub_id: str) -> int:
    """The bytes that `fetch` would download. If the hub is unreachable, a cached model counts as complete."""
    from huggingface_hub.errors import DryRunError, LocalEntryNotFoundError

    def list_files(patterns: dict[str, list[str]]) -> list[Any]:
        silent_bar = progress_bar(lambda done: None, None)
        return list(hf.snapshot_download(hub_id, **patterns, dry_run=True, tqdm_class=silent_bar))

    reject_gguf_only_repo(hub_id)
    with _translate_errors(hub_id):
        try:
            files = list_files(_DEFAULT_PATTERNS)
            if not any(file.filename.endswith(".safetensors") for file in files):
                files = list_files(_FALLBACK_PATTERNS)
        except DryRunError as error:
            if any(model.hub_id == hub_id for model in cached()):
                return 0
            raise LocalEntryNotFoundError(str(error)) from error.__cause__  # as a download would fail
    return sum(file.file_size for file in files if file.will_download)
