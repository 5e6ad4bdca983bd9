"""Reads and writes a result's ``x.trackers.jsonl``: the id of its tracker run, and what each tracker has logged.

The file has a line for each tracker: ``{"run": ID, "tracker": NAME, "record": SHA-256}``. A RAFT run has one for each
step; after the first step, the tracker is named ``NAME step N``. The first line of the file has ``null`` for tracker
and record. It is written before anything is logged, so that an interrupted tracker run is continued under the same id.
"""

from __future__ import annotations

import hashlib
import json
import secrets
from dataclasses import asdict, dataclass
from pathlib import Path

from halo_forge.report.tracking.base import TrackerRecord
from halo_forge.store.files import atomic_write


@dataclass(slots=True)
class LoggedRecords:
    """The contents of ``x.trackers.jsonl``: which records each tracker has. An unreadable file counts as missing."""

    path: Path
    run_id: str
    digests: dict[str, str]

    @classmethod
    def read(cls, path: Path) -> LoggedRecords:
        """Read the file, or create it with a new id."""
        try:
            lines = [json.loads(line) for line in path.read_bytes().splitlines()]
            digests = {line["tracker"]: line["record"] for line in lines}
            digests.pop(None, None)  # the first line names no tracker
            return cls(path, lines[0]["run"], digests)
        except (OSError, ValueError, LookupError, TypeError):
            records = cls(path, secrets.token_hex(6), {})
            records._write()
            return records

    def has(self, tracker: str, record: TrackerRecord) -> bool:
        """Whether `tracker` has logged exactly this record."""
        return self.digests.get(_key(tracker, record)) == _digest(record)

    def add(self, tracker: str, record: TrackerRecord) -> None:
        """Store that `tracker` has logged this record."""
        self.digests[_key(tracker, record)] = _digest(record)
        self._write()

    def _write(self) -> None:
        rows: list[tuple[str | None, str | None]] = [(None, None), *sorted(self.digests.items())]
        lines = ({"run": self.run_id, "tracker": tracker, "record": digest} for tracker, digest in rows)
        atomic_write(self.path, (json.dumps(line).encode() + b"\n" for line in lines))


def _key(tracker: str, record: TrackerRecord) -> str:
    return f"{tracker} step {record.step}" if record.step else tracker


def _digest(record: TrackerRecord) -> str:
    """The hash of everything that is logged, without the paths of files."""
    fields = {key: value for key, value in asdict(record).items() if key not in ("file", "folder")}
    return hashlib.sha256(json.dumps(fields, sort_keys=True).encode()).hexdigest()
