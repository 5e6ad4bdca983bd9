"""HumanEval-Infilling: HumanEval's solutions with a gap in them, fetched once at a pinned commit.

Bavarian et al., "Efficient Training of Language Models to Fill in the Middle", 2022, arXiv:2207.14255. The data is
OpenAI's, under the MIT licence. `halo_forge.problems.sets.humaneval` reads its records.
"""

from __future__ import annotations

from dataclasses import replace

from halo_forge._util.readers.files import Source, open_file, read_records
from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems.base import ProblemSet, build_set
from halo_forge.problems.selection import Selection
from halo_forge.problems.sets import humaneval
from halo_forge.problems.sets.pinned import PinnedRepository

NAME = "humaneval-infilling"
VARIANTS = {  # the first is the default
    "single-line": "SingleLineInfilling",
    "multi-line": "MultiLineInfilling",
    "random-span": "RandomSpanInfilling",
    "random-span-light": "RandomSpanInfillingLight",
}
_PINNED = PinnedRepository(
    NAME,
    repository="openai/human-eval-infilling",
    commit="88062ff9859c875d04db115b698ed4b0f0395170",
    digest="3637f8666bbd37ee64a98a2360b1b21f06875c64397dd3cdcac074960a2485d1",
    by_path="a file in the folder data",
)


def load(name: str, selection: Selection) -> ProblemSet:
    """The set ``humaneval-infilling``, or a variant such as ``humaneval-infilling:random-span``."""
    source = Source(name, ProblemFileError)
    _, colon, requested_variant = name.partition(":")
    variant = requested_variant if colon else next(iter(VARIANTS))
    if variant not in VARIANTS:
        raise source.invalid(f"it has no variant {quote(variant)}; there are: {', '.join(VARIANTS)}")
    file = _PINNED.root(source) / "data" / f"HumanEval-{VARIANTS[variant]}.jsonl.gz"
    with open_file(str(file), source) as stream:
        records = read_records(stream, source)
        problems = build_set(f"{NAME}-{variant}", _PINNED.repository, records, humaneval.FORMAT, source, selection)
    return replace(problems, revision=_PINNED.commit)
