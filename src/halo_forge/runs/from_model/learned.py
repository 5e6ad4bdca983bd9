"""Stores with a trained model which problems it has learned, and warns if it is measured on them.

This covers only halo-forge's own training, and says nothing about a model's pretraining data.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from halo_forge.errors import ModelError
from halo_forge.models.preview import users_files
from halo_forge.models.registry import ModelSource
from halo_forge.models.weights import gguf
from halo_forge.models.weights.directories import GGUF_LEARNED_KEY, LEARNED_FILE, resolve
from halo_forge.problems.checks.fingerprints import Fingerprint, among
from halo_forge.results.caveats.finding import with_problem_count
from halo_forge.store.lines import decode_line, intact_lines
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
        learned += _decode(file.read_bytes(), file) if file.is_file() else _learned_in_cycle(directory.resolve().parent)
    return learned


def _decode(content: str | bytes, file: Path) -> list[Fingerprint]:
    try:
        return msgspec.json.decode(content, type=list[Fingerprint])
    except ValueError as error:
        raise ModelError(f"the learned problems in {file} cannot be read ({error}); copy it again") from None


def _learned_in_cycle(cycle: Path) -> list[Fingerprint]:
    """Up to version 1.1, only the folder of a model's RAFT cycle says what it has learned."""
    with suppress(OSError, ValueError, LookupError, TypeError):
        ids = decode_line((cycle / "selection.json").read_bytes())["per_problem"]
        first = cycle.with_name("cycle_1")  # the sham has no samples of its own
        counts = decode_line((first / "samples.json").read_bytes())["problems"]
        problems = intact_lines(first / "samples.problems.jsonl", decode_line)
        hashes = {name: [count["hash"]] for name, count in counts.items()}  # only of problems with a verdict
        learned = (row for row in problems if row["id"] in ids)
        return _inherited(cycle) + [Fingerprint.of_text(row["prompt"], *hashes.get(row["id"], ())) for row in learned]
    return []


def _inherited(cycle: Path) -> list[Fingerprint]:
    """With ``--continue``, a cycle's training started from the previous cycle's model."""
    with suppress(OSError, ValueError, LookupError):
        if decode_line(cycle.with_name("plan.json").read_bytes())["go_on"]:
            number = int(cycle.name.removeprefix("cycle_"))
            return _learned_in_cycle(cycle.with_name(f"cycle_{number - 1}"))
    return []


def learned_caveats(problems: Sequence[Problem], learned: Sequence[Fingerprint]) -> Iterator[Caveat]:
    if seen := among(problems, learned):
        caveat = Caveat("learned", "", "measure it on other problems", example=seen[0].id)
        yield with_problem_count(caveat, len(seen), len(problems))
