"""Stores with a trained model which problems it has learned, and warns if it is measured on them.

This covers only halo-forge's own training, and says nothing about a model's pretraining data.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

import msgspec

from halo_forge.errors import ModelError
from halo_forge.legacy.trainings import learned_in_cycle
from halo_forge.models.preview import users_files
from halo_forge.models.registry import ModelSource
from halo_forge.models.weights import gguf
from halo_forge.models.weights.directories import GGUF_LEARNED_KEY, LEARNED_FILE, resolve
from halo_forge.problems.checks.fingerprints import Fingerprint, among
from halo_forge.results.caveats.finding import with_problem_count
from halo_forge.types import Caveat, Problem


def record_learned(directory: Path, fingerprints: Iterable[Fingerprint]) -> None:
    distinct = {fingerprint.keys: fingerprint for fingerprint in fingerprints}
    (directory / LEARNED_FILE).write_bytes(msgspec.json.encode(list(distinct.values())))


def learned_by(source: ModelSource) -> list[Fingerprint]:
    """What a downloaded model has learned in all stages of its training. That is unknown for a server's model."""
    path = users_files(source)
    return [] if path is None else learned_at(path)


def learned_at(path: Path) -> list[Fingerprint]:
    """Like `learned_by`, for a model's directory or GGUF file."""
    if path.is_file() and path.suffix == ".gguf":
        return _decode(gguf.read_header(path).values.get(GGUF_LEARNED_KEY, "[]"), path)
    if not path.is_dir():
        return []

    weights, learned = resolve(path), []
    for directory in weights.directories:  # another trainer's adapter may be on top of our model
        file = directory / LEARNED_FILE
        if file.is_file():
            learned += _decode(file.read_bytes(), file)
        else:
            in_cycle = learned_in_cycle(directory.resolve().parent)
            learned += [Fingerprint.of_text(prompt, *hashes) for prompt, hashes in in_cycle]
    return learned


def _decode(content: str | bytes, file: Path) -> list[Fingerprint]:
    try:
        return msgspec.json.decode(content, type=list[Fingerprint])
    except ValueError as error:
        raise ModelError(f"the learned problems in {file} cannot be read ({error}); copy it again") from None


def learned_caveats(problems: Sequence[Problem], learned: Sequence[Fingerprint]) -> Iterator[Caveat]:
    if seen := among(problems, learned):
        caveat = Caveat("learned", "", "measure it on other problems", example=seen[0].id)
        yield with_problem_count(caveat, len(seen), len(problems))
