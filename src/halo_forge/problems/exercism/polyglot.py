"""Aider's polyglot benchmark: 225 exercises of Exercism in six languages, fetched once at a pinned commit."""

from __future__ import annotations

from dataclasses import replace

from halo_forge._util.readers.files import Source
from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems import exercism
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.exercism.tracks import TRACKS
from halo_forge.problems.selection import Selection
from halo_forge.problems.sets.pinned import PinnedRepository
from halo_forge.types.languages import NAMES

NAME = "polyglot"
REPOSITORY = "Aider-AI/polyglot-benchmark"
COMMIT = "7e0611e77b54e2dea774cdc0aa00cf9f7ed6144f"
_PINNED = PinnedRepository(NAME, REPOSITORY, COMMIT, "197f2707ba360e9ce0e84a6ebe922b5e1d2d63e4211ae5dffc18f457156e978b")


def load(name: str, selection: Selection) -> ProblemSet:
    """The set ``polyglot``, or one language of it: ``polyglot:go``."""
    source = Source(name, ProblemFileError)
    _, colon, language_name = name.partition(":")
    language = NAMES.get(language_name.lower())
    if colon and language not in TRACKS:
        raise source.invalid(f"it has no language {quote(language_name)}; there are: {', '.join(TRACKS)}")
    root = _PINNED.root(source)
    problems = exercism.load(f"{NAME}-{language}" if colon else NAME, root / (language or ""), source, selection)
    if problems is None:
        raise source.invalid(f"its copy is damaged; delete {root}")
    return replace(problems, revision=COMMIT)
