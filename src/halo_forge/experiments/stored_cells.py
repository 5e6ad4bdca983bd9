"""Decides what a suite does with the stored run of a cell: keep its result, judge it again, resume it, or replace it.

A complete cell does not need its model, so its server may be down. If the server answers, its weights are checked.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from halo_forge._util.privacy import without_home
from halo_forge.advice import say
from halo_forge.comparison.grid import COMPLETE_CELLS_FILE
from halo_forge.errors import ResultFileError
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.discovery.fingerprint import Match, compare_fingerprints
from halo_forge.models.remote.discovery.model_names import name_in_results
from halo_forge.results.reading.companion_files import has_its_verdicts
from halo_forge.results.reading.find import load_results, unfinished_run
from halo_forge.results.revisions import has_other_revision
from halo_forge.results.schema import Result
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.resuming.resume import is_finished, set_aside_in, stored_source
from halo_forge.runs.resuming.reuse import run_differences
from halo_forge.runs.session.judging import Judging
from halo_forge.runs.session.outputs import sample_results_output
from halo_forge.runs.spec import RunSpec
from halo_forge.store.lines import encode_document
from halo_forge.store.ownership import free_backup_path
from halo_forge.store.record import RunRecord
from halo_forge.types.events import Listener, Note
from halo_forge.version import __version__

if TYPE_CHECKING:  # the HTTP client is slow to import
    from halo_forge.models.remote.discovery.served_now import ServedNow


@dataclass(frozen=True, slots=True)
class StoredCell:
    """What a suite does with a cell. By default, it starts or resumes the cell's run.

    Attributes:
        result: the stored result, if the model is not asked.
        needs_verdicts: whether the answers of that result are judged again.
        other_weights: what shows that the server has other weights, if the stored run is replaced for that.
        remark: what the user should know about a result that is kept.
    """

    result: Result | None = None
    needs_verdicts: bool = False
    other_weights: str | None = None
    remark: str = ""


@dataclass(frozen=True)
class CellReader:
    """Reads the cells of the suite in `folder`. `addresses` has the server of each model that has one, by its name."""

    folder: Path
    addresses: Mapping[str, Address]
    dry_run: bool
    _served: dict[Address, ServedNow | None] = field(default_factory=dict)

    def __call__(self, request: ModelRequest, judging: Judging, inputs_hash: str) -> StoredCell:
        if request.spec.fresh:
            return StoredCell()

        result = self._complete_result(request, judging, inputs_hash)
        other_weights = None if request.spec.rejudge else self._other_weights(request)
        if other_weights is None:
            return StoredCell() if result is None else _kept(result, request)
        if not self._shares_its_server(request):
            return StoredCell(other_weights=other_weights)

        # The models take turns at one server, which now has another of them. An unfinished run is refused.
        remark = say("; its server has other weights now, so add [[--fresh]] if they are meant for this model")
        if result is not None:
            return StoredCell(result, has_other_revision(result) and request.files.samples.exists(), remark=remark)
        if is_finished(request.output) and request.files.samples.exists():
            return StoredCell(load_results([str(request.output)]).results[0], needs_verdicts=True, remark=remark)
        return StoredCell()

    def _complete_result(self, request: ModelRequest, judging: Judging, inputs_hash: str) -> Result | None:
        """The stored result of a cell that is complete with these inputs."""
        spec = request.spec
        if spec.rejudge or spec.retry_refused:
            return None
        if spec.results_jsonl and not sample_results_output(spec, request.output).path.exists():
            return None
        if unfinished_run(str(spec.output)) is not None:  # a stopped --rejudge leaves the earlier result in place
            return None

        with contextlib.suppress(OSError, ResultFileError, IndexError):
            is_recorded = complete_line(spec, inputs_hash) in (self.folder / COMPLETE_CELLS_FILE).read_bytes()
            result = load_results([str(spec.output)]).results[0]
            if has_other_revision(result) and result.max_tries > 1 and request.files.samples.exists():
                return None  # new verdicts decide which later tries the model is asked for
            if is_recorded or _fits_from_other_release(result, request, judging):
                # Without its samples, a run could not be resumed.
                return result if not request.files.samples.exists() or has_its_verdicts(result) else None
        return None

    def _other_weights(self, request: ModelRequest) -> str | None:
        """What shows that the cell's server has other weights than its stored run; ``None`` if nothing does."""
        address, stored = request.source.address, request.stored_run().model
        if address is None or not stored or not (stored.fingerprint or address.model is None):
            return None
        if address not in self._served:
            from halo_forge.models.remote.discovery.served_now import served_now

            credentials = request.source.recipients[0].credentials
            self._served[address] = served_now(address, credentials, may_generate=not self.dry_run)
        if (now := self._served[address]) is None:
            return None

        finding = compare_fingerprints(stored.fingerprint or {}, now.fingerprint)
        if finding.match is Match.OTHER:
            return finding.observed
        earlier_name = name_in_results((stored_source(request.files) or "").partition("#")[2])
        is_renamed = address.model is None and earlier_name not in ("", name_in_results(without_home(now.name)))
        return f"it serves '{now.name}'" if is_renamed and finding.match is not Match.SAME else None

    def _shares_its_server(self, request: ModelRequest) -> bool:
        """Whether another model of the suite has the same address, so that only one of them can be loaded."""
        own = request.source.address
        same_server = (other for other in self.addresses.values() if own is not None and other.base == own.base)
        return sum(own is None or own.model is None or other.model in (None, own.model) for other in same_server) > 1


def _kept(result: Result, request: ModelRequest) -> StoredCell:
    is_unchecked = request.source.address is not None and not request.stored_run().model.fingerprint
    remark = say("; if its server has other weights now, add [[--fresh]]") if is_unchecked else ""
    return StoredCell(result, has_other_revision(result) and request.files.samples.exists(), remark=remark)


def _fits_from_other_release(result: Result, request: ModelRequest, judging: Judging) -> bool:
    """Whether another release has finished this cell with a server, which may be gone. Its digest can't be repeated."""
    run = result.run_record
    is_of_this_version = run.halo_forge == __version__ and result.verdict_digests is not None
    is_of_this_release = is_of_this_version and not has_other_revision(result)
    if is_of_this_release or (address := request.source.address) is None:  # a local model's run is simply resumed
        return False
    if result.total_missing or result.total_unscored:
        return False

    spec, counts = request.spec, result.problems or {}
    url, _, model = (run.model.source or "").partition("#")
    assumed = request.assumed_settings(run, judging).to_json()
    now = RunRecord.of(without_home(json.loads(encode_document(assumed))))  # as a result would have it
    problems = {problem.hash: problem.group for problem in judging.problems.problems}
    return (
        url.startswith(address.base)
        and address.model in (None, model)
        and {count.hash: count.group for count in counts.values()} == problems
        and (run.samples, run.tries, run.feedback) == (now.samples, now.tries, now.feedback)
        and spec.prices == (result.cost.prices if result.cost and not result.cost.price_source else None)
        and not run_differences(run, now)
    )


def complete_line(spec: RunSpec, inputs_hash: str) -> bytes:
    """The line of `COMPLETE_CELLS_FILE` which says that the result of `spec` is complete with these inputs."""
    return hashlib.sha256(inputs_hash.encode() + Path(str(spec.output)).read_bytes()).hexdigest().encode() + b"\n"


class EarlierWeights:
    """Keeps the runs of weights that have been replaced. Those of one command and benchmark share a folder."""

    def __init__(self, listener: Listener) -> None:
        self._listener = listener
        self._folders: dict[Path, Path] = {}

    def set_aside(self, output: Path, why: str) -> None:
        """Move the run at `output` to a folder such as ``humaneval.old-1``, where it can still be compared."""
        folder = self._folders.setdefault(output.parent, free_backup_path(output.parent))
        set_aside_in(folder, output)
        self._listener(Note(f"note: {why}; the earlier run is kept as {folder / output.name}"))
