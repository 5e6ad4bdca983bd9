"""Choose the GGUF files of a hub's repository that ``--model owner/name:Q4_K_M`` means. `hub` downloads them.

As in llama.cpp's ``-hf``, the quantisation type is searched for in the paths, ignoring letter case. llama.cpp takes the
first path that contains it, which may be ``BF16`` for ``F16``. Here it must match a whole word, and only one model.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath

from halo_forge._util.text import format_bytes
from halo_forge.errors import ModelError
from halo_forge.models.base import is_hub_id
from halo_forge.models.weights.gguf import part_names

_TAG = re.compile(r"[\w.+/-]+", re.ASCII)  # Q4_K_M or folder/model.gguf
_EXTENSION = re.compile(r"(-\d{5}-of-\d{5})?\.gguf$")  # .gguf or -00001-of-00003.gguf
_QUANT_TYPE = re.compile(r"(?<![a-z\d])(UD-)?(I?Q|TQ|B?F|(MX|NV)?FP)\d\w*$", re.IGNORECASE)  # UD-Q4_K_XL, BF16, MXFP4
# Files that accompany a model, and that llama.cpp skips too: vision projectors, importance matrices and draft models.
_NOT_A_MODEL = re.compile(r"(?i:mmproj)|imatrix|mtp-|eagle3-|dflash-|dspark-")
_DEFAULT_TYPE = "Q4_K_M"  # what Ollama's tag ``latest`` means for a model of the hub

Files = Mapping[str, int]
"""The paths of a repository's files, with their sizes in bytes."""


@dataclass(frozen=True, slots=True)
class HubGGUF:
    """A GGUF model in a repository of the hub."""

    repository: str
    tag: str  # a type such as Q4_K_M, or a file's name

    @classmethod
    def parse(cls, model: str) -> HubGGUF | None:
        """``None`` unless `model` has the form ``owner/name:TYPE``."""
        repository, _, tag = model.partition(":")
        tag = _DEFAULT_TYPE if tag == "latest" else tag
        return cls(repository, tag) if is_hub_id(repository) and _TAG.fullmatch(tag) else None

    def __str__(self) -> str:
        return f"{self.repository}:{self.tag}"

    @property
    def short_name(self) -> str:
        """A name for tables, such as ``Coder-Q4_K_M``. A stored run records it, so q4_k_m must give the same name."""
        if self.tag.endswith(".gguf"):
            return _stem(self.tag)
        name = re.sub(r"[-_.]gguf$", "", self.repository.partition("/")[2], flags=re.IGNORECASE)
        return f"{name}-{self.tag.upper()}"

    def parts_among(self, files: Files) -> list[str]:
        """The model's file, or all its parts in order. Raises `ModelError` unless `tag` matches one model."""
        if self.tag.endswith(".gguf") and all(part in files for part in part_names(self.tag)):
            return part_names(self.tag)  # whatever its name suggests
        matches = _matching_paths(self.tag, _first_parts(files))
        if len(matches) == 1:
            return part_names(matches[0])
        if matches:
            raise ModelError(
                f"'{self}' matches {', '.join(matches)}; name one file, such as {self.repository}:{matches[0]}"
            )
        if not _first_parts(files):
            raise ModelError(f"the hub's '{self.repository}' has no GGUF model; leave ':{self.tag}' out")
        raise ModelError(f"the hub's '{self.repository}' has no {self.tag}; {choices(self.repository, files)}")


def models_among(files: Files) -> dict[str, list[str]]:
    """The GGUF models of a repository, the smallest first: the tag that selects each, with its parts."""
    first_parts = _first_parts(files)
    models = {}
    for path in sorted(first_parts, key=lambda path: size_of(part_names(path), files)):
        is_unique = _matching_paths(_quantization_type(path), first_parts) == [path]
        models[_quantization_type(path) if is_unique else path] = part_names(path)
    return models


def size_of(parts: Iterable[str], files: Files) -> int:
    return sum(files.get(part, 0) for part in parts)


def choices(repository: str, files: Files) -> str:
    """Advice that lists the types of a repository with GGUF models, and their sizes."""
    models = models_among(files)
    example = next((tag for tag in models if tag.upper() == _DEFAULT_TYPE), next(iter(models)))
    listing = ", ".join(f"{tag} ({format_bytes(size_of(parts, files))})" for tag, parts in models.items())
    return f"name one of its types, as in {repository}:{example}. It has {listing}"


def _first_parts(files: Files) -> list[str]:
    """The first file of each complete model. A model that exists both split and unsplit counts once."""
    first_parts: dict[str, str] = {}
    for path in sorted(files):
        if path.endswith(".gguf") and all(part in files for part in part_names(path)):
            first_parts.setdefault(_EXTENSION.sub("", path), path)
    paths = first_parts.values()
    models = [path for path in paths if not _NOT_A_MODEL.search(PurePosixPath(path).name)]
    # Without any other model, a word such as "mtp" is a part of the model's own name.
    return models or [path for path in paths if _QUANT_TYPE.search(_stem(path)) and "mmproj" not in path.lower()]


def _matching_paths(tag: str, paths: list[str]) -> list[str]:
    """The paths that `tag` refers to. An exact match wins, so that ``Q4_K_M`` does not also mean ``UD-Q4_K_M``."""
    whole_word = re.compile(rf"(?<![a-z\d]){re.escape(tag)}([-./]|$)", re.IGNORECASE)
    exact = [path for path in paths if tag.lower() in (path.lower(), _quantization_type(path).lower())]
    return exact or [path for path in paths if whole_word.search(path)]


def _stem(path: str) -> str:
    return _EXTENSION.sub("", PurePosixPath(path).name)


def _quantization_type(path: str) -> str:
    """The type at the end of a file's name, such as ``UD-Q4_K_XL``; the whole path if there is none."""
    match = _QUANT_TYPE.search(_stem(path))
    return path if match is None else match[0]
