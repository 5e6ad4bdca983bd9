"""Defines and reads ``x.pending.jsonl``, whose one line says what the result of an unfinished run will cover.

A session writes the file before it starts to work, and removes it when it has written the result. Only readers use it:
resuming does not depend on it.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

from halo_forge.store.lines import decode_as
from halo_forge.store.order import SampleOrder
from halo_forge.types import JSONObject, Language, LimitOverrides, Prices, Problem, TestStyle


@dataclass(frozen=True, slots=True)
class ProblemFacts:
    """What the counts of a result need to know about a problem. Fields with the same name are those of `Problem`.

    Attributes:
        has_tests: false if an answer only has to compile.
    """

    id: str
    hash: str | None
    language: Language = Language.PYTHON
    any_language: bool = True
    category: str | None = None
    entry_point: str | None = None
    has_tests: bool = True
    is_tree: bool = False  # whether an answer changes a project's files
    group: str | None = None
    has_suffix: bool = False  # whether an answer fills a gap
    prompt_starts_program: bool | None = None  # None if it was not recorded
    is_long_context: bool = False
    limits: LimitOverrides = field(default_factory=LimitOverrides)
    max_tokens: int | None = None  # the problem's own
    own_files: tuple[str, ...] = ()
    other_hashes: tuple[str, ...] = ()

    @classmethod
    def of(cls, problem: Problem) -> ProblemFacts:
        """Extract the facts from `problem`."""
        return cls(
            id=problem.id,
            hash=problem.hash,
            language=problem.language,
            any_language=problem.any_language,
            category=problem.category,
            entry_point=problem.entry_point,
            has_tests=problem.test_style is not TestStyle.COMPILE,
            is_tree=problem.is_tree,
            group=problem.group,
            has_suffix=problem.suffix is not None,
            prompt_starts_program=problem.prompt_starts_program,
            is_long_context=problem.is_long_context,
            limits=problem.limits,
            max_tokens=problem.sampling.max_tokens,
            own_files=problem.own_files,
            other_hashes=problem.other_hashes,
        )


@dataclass(frozen=True, slots=True)
class PendingResult:
    """The result that a session works on.

    Attributes:
        run: the result's ``run`` section.
        wanted: the number of requested samples; ``None`` if it was not recorded.
        metrics: the names of the metrics besides pass@k.
        order: that of the samples, if a model generates them.
        error: the error with which the session has ended.
    """

    run: JSONObject
    problems: tuple[ProblemFacts, ...]
    wanted: int | None
    ks: tuple[int, ...] = (1,)
    metrics: tuple[str, ...] = ()
    prices: Prices | None = None
    order: SampleOrder | None = None
    error: str | None = None


def read_pending(path: Path) -> PendingResult | None:
    """The content of the file at `path`; ``None`` if it is missing or damaged."""
    try:
        return decode_as(PendingResult, path.read_bytes())
    except (FileNotFoundError, ValueError):
        return None
