"""Checks that a run on a server resumes with the weights that it started with."""

from __future__ import annotations

from halo_forge.models.remote.fingerprint import Match, compare_fingerprints
from halo_forge.runs.identity import as_object
from halo_forge.runs.resume import is_empty
from halo_forge.store import RunFiles
from halo_forge.store.identity import read_identity
from halo_forge.types import JSONObject
from halo_forge.types.events import Note

FINGERPRINT = "fingerprint"  # its key in the stored description of the model
_IF_CHANGED = "if the model has changed, add --fresh"


def check_weights(files: RunFiles, now: JSONObject) -> tuple[tuple[str, ...], Note | None]:
    """Compare the server's fingerprint `now` with that of the stored run.

    Returns:
        the difference that forbids resuming, if there is one, and a note for the user if the check is not conclusive.
    """
    stored = read_identity(files)
    if stored is None or is_empty(files):
        return (), None
    before = as_object(stored.get("model")).get(FINGERPRINT)
    finding = compare_fingerprints(dict(as_object(before)), now)
    if finding.match is Match.OTHER:
        return (f"the server has other weights now: {finding.observed}",), None
    if finding.match is Match.UNSURE:
        causes = "another checkpoint or adapter does that, but so do other hardware, builds and options of the server"
        return (), Note(
            f"WARNING: the server's model may have changed: {finding.observed}; {causes}; {_IF_CHANGED}", True
        )
    if finding.match is Match.UNKNOWN:
        why = "an earlier version stored the run" if before is None and now else "the server does not show that"
        return (), Note(
            f"note: whether the server still has the same weights was not checked, because {why}; {_IF_CHANGED}"
        )
    return (), None
