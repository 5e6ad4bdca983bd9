"""`TrainingResult`: what a finished training returns to its caller."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

from halo_forge.results.schema import Result
from halo_forge.types import JSONObject


@dataclass(frozen=True, slots=True)
class TrainingResult:
    """A trained model, and the metrics of its training.

    Attributes:
        model: the directory of the trained model. For RAFT, it is that of the chosen cycle.
        summary: the content of the file `path`, which is ``summary.json`` or ``sft.json`` (docs/reference/training.md).
        baseline, final: the results on the test problems before and after training; ``None`` if nothing was tested.
    """

    model: Path
    path: Path
    summary: JSONObject = field(repr=False)
    baseline: Result | None = field(default=None, repr=False)
    final: Result | None = field(default=None, repr=False)
