"""Find models in directories as transformers and PEFT write them: full weights, or an adapter that names its base.

The directory layouts of training runs are resolved: ``models/sft`` and ``models/raft/cycle_3`` refer to the
``final_model`` inside, and ``models/raft/cycle_5_final`` refers to the one in ``models/raft/cycle_5``. A directory that
contains a model or an adapter refers to itself. A trainer's ``checkpoint-500`` may lack a tokenizer, and then gets that
of its run's folder, or of the model that the training started from.

Limits: only names and JSON files are checked here. Whether the weights can be loaded is up to the engine.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import zipfile
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import yaml

from halo_forge._util.caching.known_hashes import known_sha256
from halo_forge.errors import ModelError, os_errors
from halo_forge.models.base import ModelInfo, is_hub_id
from halo_forge.models.weights import hub

MODEL_FILE = "config.json"
ADAPTER_FILE = "adapter_config.json"
STYLE_FILE = "halo_forge.json"  # says which prompts the model needs, and how it was trained
STAGES_KEY = "stages"  # the key in `STYLE_FILE` that lists the training stages
LEARNED_FILE, GGUF_LEARNED_KEY = "halo_forge_learned.json", "haloforge.learned"  # see `runs.from_model.learned`
_RESULT_DIRECTORIES = ("final_model", "adapter")  # where a training run stores its result; merged weights come first
_CYCLE_ALIAS = re.compile(r"(cycle_\d+)_final")  # cycle_5_final
_CHECKPOINT = re.compile(r"checkpoint-(\d+)")  # as transformers' Trainer names them, and all that build on it
_BASE_MODEL_KEY = "base_model_name_or_path"
# Where trainers record the model that they started from: ms-swift, the Trainer's model card, and transformers 4.
_ORIGIN_KEYS = {"args.json": "model", "README.md": "base_model", MODEL_FILE: "_name_or_path"}
_TOKENIZER_MARKERS = ("tokenizer_config.json", "tekken.json")
_WEIGHT_PATTERNS = ("*.safetensors", "*.bin")
# Files besides the weights that affect the samples, under the names that transformers uses.
_CONFIG_FILES = (
    MODEL_FILE,
    ADAPTER_FILE,
    STYLE_FILE,
    "generation_config.json",
    "tokenizer.json",
    "tokenizer_config.json",
    "tokenizer.model",
    "special_tokens_map.json",
    "added_tokens.json",
    "vocab.json",
    "merges.txt",
    "chat_template.jinja",
    "chat_template.json",
    "tekken.json",
)


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """A model on disk: a directory of full weights, and any LoRA adapters on top of it."""

    base: Path  # directory of a full model
    adapters: tuple[Path, ...] = ()  # directories of adapters, in the order in which they are applied
    borrowed_tokenizer: Path | None = None  # another directory, if the tokenizer is in none of these

    @property
    def directories(self) -> tuple[Path, ...]:
        """The directories of all weights, in the order in which they are applied."""
        return (self.base, *self.adapters)

    @property
    def tokenizer(self) -> Path:
        """The directory of the tokenizer: the last adapter that has one, or else the base."""
        return self.borrowed_tokenizer or next(filter(_has_tokenizer, reversed(self.adapters)), self.base)

    @property
    def path(self) -> Path:
        """The directory that the user named as the model: that of the last LoRA adapter, or else of the base model."""
        return self.directories[-1]

    def sha256(self) -> str:
        """Hash of the weights file; for several files, hash of a list with a line ``SHA-256 NAME`` for each."""
        files = [file for directory in self.directories for file in weight_files(directory)]
        return _sha256_of_all(files) if len(files) > 1 else _sha256(files[0])

    def config_files(self) -> list[Path]:
        """The files besides the weights that affect the samples."""
        directories = filter(None, (*self.directories, self.borrowed_tokenizer))
        files = (directory / name for directory in directories for name in _CONFIG_FILES)
        return [file for file in files if file.is_file()]

    def config_sha256(self) -> str:
        """Hash of a list with a line ``SHA-256 NAME`` for each of `config_files`."""
        return _sha256_of_all(self.config_files())

    def stages(self) -> tuple[str, ...]:
        """An id for each stage of the model's training, from the untrained model to this one; empty if not recorded."""
        try:
            recorded = json.loads((self.path / STYLE_FILE).read_bytes())[STAGES_KEY]
        except (OSError, ValueError, LookupError, TypeError):  # `trained_style` reports a damaged file
            return ()
        return tuple(map(str, recorded)) if isinstance(recorded, list) else ()

    def info(
        self,
        name: str | None,
        source: str | None,
        engine: str,
        version: str,
        *runs_as: str,
        deterministic: bool = False,
    ) -> ModelInfo:
        """The `ModelInfo` for the result file. If `name` or `source` is ``None``, it is derived from `path`."""
        return ModelInfo(
            name=short_name(self.path) if name is None else name,
            source=str(self.path) if source is None else source,
            engine=engine,
            engine_version=", ".join([version, *runs_as]),
            runs_as=runs_as,
            sha256=self.sha256(),
            config_sha256=self.config_sha256(),
            deterministic=deterministic,
            size_bytes=sum(map(weight_bytes, self.directories)),
            stages=self.stages(),
        )


def _sha256(file: Path) -> str:
    with os_errors(ModelError, str(file)):
        return known_sha256(file)


def _sha256_of_all(files: Iterable[Path]) -> str:
    return hashlib.sha256("".join(f"{_sha256(file)} {file.name}\n" for file in files).encode()).hexdigest()


def model_directory(path: Path) -> Path | None:
    """The model's directory: `path`, or the one that it refers to in a training run; ``None`` if there is no model."""
    candidates = [path, *(path / name for name in _RESULT_DIRECTORIES)]
    if (cycle := _CYCLE_ALIAS.fullmatch(path.name)) is not None:
        candidates.append(path.with_name(cycle[1]) / _RESULT_DIRECTORIES[0])
    for directory in candidates:
        if os.path.isfile(directory / ADAPTER_FILE) or os.path.isfile(directory / MODEL_FILE):
            return directory
    return None


def models_in(path: Path) -> list[Path]:
    """The subdirectories of `path` that hold a model or an adapter (see `model_directory`)."""
    return [child for child in sorted(path.glob("*")) if model_directory(child) is not None]


def short_name(path: Path) -> str:
    """A name for tables: the directory's, or its parent's if the directory is called ``final_model`` or ``adapter``."""
    path = Path(os.path.abspath(path))
    return path.parent.name if path.name in _RESULT_DIRECTORIES else path.name


def resolve(path: Path, fetch: Callable[[str], Path] = hub.fetch) -> Checkpoint:
    """Find the full model and the adapters that `path` refers to, by following each adapter to its base."""
    adapters: list[Path] = []
    while (path / ADAPTER_FILE).is_file():
        if path in adapters:
            raise ModelError(f"{path}: the adapter is its own base; correct '{_BASE_MODEL_KEY}' in its {ADAPTER_FILE}")
        adapters.append(path)
        path = _fetch_unless_local(_base_name(path), fetch)
    return Checkpoint(path, tuple(reversed(adapters)), _borrowed_tokenizer([*adapters, path], fetch))


def step_of(path: Path) -> int | None:
    """500 for a directory ``checkpoint-500``; ``None`` for any other name."""
    match = _CHECKPOINT.fullmatch(os.path.basename(os.path.abspath(path)))
    return None if match is None else int(match[1])


def recorded_origin(directory: Path) -> str | None:
    """The directory or hub id of the model that a training started from, if the trainer has recorded one."""
    if (directory / ADAPTER_FILE).is_file():
        return _base_name(directory)
    folders = [directory] if step_of(directory) is None else [directory, _parent(directory)]
    for name, key in _ORIGIN_KEYS.items():
        for folder in folders:
            with suppress(OSError, ValueError, LookupError, TypeError, yaml.YAMLError):
                text = (folder / name).read_text()
                record = yaml.safe_load(text.split("---\n")[1]) if name.endswith(".md") else json.loads(text)
                if (origin := _directory_or_hub_id(record[key], directory)) is not None:
                    return origin
    return None


def _parent(directory: Path) -> Path:
    return Path(os.path.abspath(directory)).parent


def _has_tokenizer(directory: Path) -> bool:
    return any(os.path.isfile(directory / name) for name in _TOKENIZER_MARKERS)


def has_vocabulary(directory: Path) -> bool:
    return any(any(directory.glob(name)) for name in ("tokenizer.*", "*.model", "vocab.*", "tekken.json"))


def _borrowed_tokenizer(directories: list[Path], fetch: Callable[[str], Path]) -> Path | None:
    """The tokenizer from elsewhere for a model that consists of `directories`, the last adapter first."""
    for directory in directories:
        if _has_tokenizer(directory):
            return None
        if step_of(directory) is not None and _has_tokenizer(_parent(directory)):
            return _parent(directory)
    if has_vocabulary(directories[-1]) or (origin := recorded_origin(directories[-1])) is None:
        return None
    return _fetch_unless_local(origin, fetch)


def _fetch_unless_local(name: str, fetch: Callable[[str], Path]) -> Path:
    return Path(name) if os.path.isabs(name) else fetch(name)


def _base_name(adapter: Path) -> str:
    """The absolute path or the hub id of an adapter's base."""
    file = adapter / ADAPTER_FILE
    try:
        with os_errors(ModelError, str(file)):
            config = json.loads(file.read_bytes())
    except ValueError as error:
        raise ModelError(f"{file}: {error}; it has to be the file that PEFT wrote") from error
    base = config.get(_BASE_MODEL_KEY) if isinstance(config, dict) else None
    if not base and os.path.isfile(_parent(adapter) / MODEL_FILE):  # verl puts the adapter into its base's directory
        return str(_parent(adapter))
    if not isinstance(base, str) or not base:
        raise ModelError(f"{file} names no base model; write its directory or hub id under '{_BASE_MODEL_KEY}'")
    if (found := _directory_or_hub_id(base, adapter)) is None:
        raise ModelError(f"{file}: the base model '{base}' is not there; correct '{_BASE_MODEL_KEY}' to where it is")
    return found


def _directory_or_hub_id(name: str, relative_to: Path) -> str | None:
    for directory in (Path(name), relative_to / name):
        if name and os.path.isdir(directory) and (found := model_directory(directory)) is not None:
            return os.path.abspath(found)
    return name if is_hub_id(name) else None


def weight_files(directory: Path) -> list[Path]:
    """The files with a directory's weights. Raises `ModelError` if there are none."""
    for pattern in _WEIGHT_PATTERNS:
        if files := sorted(directory.glob(pattern)):
            return files
    raise ModelError(f"{directory} holds no weights ({' or '.join(_WEIGHT_PATTERNS)}); copy the whole directory")


def has_whole_weights(directory: Path) -> bool:
    """Whether a model or an adapter is there, with every shard that its index lists, and each to its last byte."""
    from gguf.utility import SafetensorsLocal

    try:
        indexes = [json.loads(file.read_bytes())["weight_map"] for file in directory.glob("*.index.json")]
        files = {file for file in weight_files(directory) if "model" in file.name}  # and not training_args.bin
        files |= {directory / name for index in indexes for name in index.values()}
        for file in files:
            if file.suffix == ".safetensors":
                ranges = (tensor.data_range for tensor in SafetensorsLocal(file).tensors.values())
                if any(part.offset + part.size > file.stat().st_size for part in ranges):
                    return False
            elif not zipfile.is_zipfile(file):  # torch writes a zip file, whose table of contents comes last
                return False
    except (ModelError, OSError, ValueError, LookupError, TypeError):
        return False
    return bool(files) and model_directory(directory) is not None


def weight_bytes(directory: Path) -> int:
    """The size of the weights, not counting a second copy in Mistral's format (``consolidated*``)."""
    files = weight_files(directory)
    standard_files = [file for file in files if not file.name.startswith("consolidated")]
    return sum(file.stat().st_size for file in standard_files or files)
