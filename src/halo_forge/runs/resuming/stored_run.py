"""`StoredRun`: a run on disk, with the ids and hashes that this version gives to its problems and its model.

A run is converted here, when it is opened, so that its readers need not know which version stored it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from halo_forge.problems import ProblemSet
from halo_forge.runs.resuming.earlier_settings import with_earlier_model_hash
from halo_forge.runs.resuming.earlier_versions import earlier_problems
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.store.record import ProblemsRecord, RunRecord


@dataclass(frozen=True, slots=True)
class StoredRun:
    """What a stored run means for the requested problems. Nothing is written.

    Attributes:
        record: its identity, as it is stored.
        converted: the hashes of its problems, if they had to be converted.
        has_other_problems: whether it has one hash for all its problems, which fits no requested selection.
        renamed: the current id for each stored id that has changed.
        corrects_problems: whether the problems are now read differently, so that the texts have to be judged again.
    """

    record: RunRecord = field(default_factory=RunRecord)
    converted: ProblemsRecord | None = None
    has_other_problems: bool = False
    renamed: Mapping[str, str] = field(default_factory=dict)
    corrects_problems: bool = False

    @classmethod
    def open(cls, files: RunFiles, record: RunRecord, problems: ProblemSet, spec: RunSpec) -> StoredRun:
        """The run in `files`, whose identity is `record`."""
        if (earlier := earlier_problems(files, record, problems, spec)) is None:
            return cls(record)
        return cls(record, earlier.hashes, earlier.hashes is None, earlier.renamed, earlier.are_corrected)

    @property
    def problems(self) -> ProblemsRecord:
        """The hashes of its problems, by their current ids."""
        return self.converted or self.record.problems

    def with_stored_model_hash(self, requested: RunRecord, gguf_file: Path | None) -> RunRecord:
        """`requested` with this run's hash of the model, if that is another hash of the same file."""
        return requested if gguf_file is None else with_earlier_model_hash(requested, self.record, gguf_file)
