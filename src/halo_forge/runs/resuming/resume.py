"""Opens a run on disk, and resumes the stored run if `halo_forge.runs.resuming.reuse` allows that.

A run's *identity* is its stored settings (`halo_forge.runs.resuming.identity`). Three questions are asked in turn:

1. Would the current settings generate the same texts? If not, it is a different run, unless a limit was raised.
2. Have problems or the judge changed? Then `halo_forge.runs.resuming.staleness` says what is redone.
3. Do they add problems, tools or samples? Then the identity grows.
"""

from __future__ import annotations

import json
from collections.abc import Container, Iterable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from halo_forge.advice import offer, say
from halo_forge.answers.opened_thinking import with_marked_thinking
from halo_forge.errors import OtherWeights, ResultFileError, StoreError
from halo_forge.problems import ProblemSet
from halo_forge.results import load_results
from halo_forge.runs.resuming import reuse
from halo_forge.runs.resuming.earlier_settings import with_cluster_of_result
from halo_forge.runs.resuming.episode_limits import RaisedLimits
from halo_forge.runs.resuming.staleness import Staleness, ToolsOf, find_staleness
from halo_forge.runs.resuming.stored_run import StoredRun
from halo_forge.runs.resuming.stored_thinking import AskServer, stored_opening
from halo_forge.runs.resuming.token_limit import HigherLimit, LongerContext, with_limits_of
from halo_forge.runs.spec import GAP_LIMITS, RunSpec
from halo_forge.store import RunFiles, RunStore, Scope
from halo_forge.store.files import lock, store_errors, unlock
from halo_forge.store.identity import (
    different_run,
    files_with_work,
    join_differences,
    resumed_identity,
    started_run,
    stored_record,
)
from halo_forge.store.lines import decode_judged, encode_document, intact_lines
from halo_forge.store.ownership import read_document
from halo_forge.store.record import FORMAT, ProblemsRecord, RunRecord
from halo_forge.store.reopening import stored_samples
from halo_forge.store.resume import OnVerdict, StoredProgress
from halo_forge.store.run import back_up_run, has_texts
from halo_forge.types import JSONObject, Sample
from halo_forge.types.events import Listener, Note
from halo_forge.version import PROGRAM_PROMPT_REVISION


def start_over(spec: RunSpec) -> RunSpec:
    """Apply ``--fresh`` now to a run that starts later. Returns the spec to start it with."""
    files = RunFiles.of(Path(str(spec.output)))
    if not (record := stored_record(files)):
        back_up_run(files)  # such as a result that was kept without its other files
        return spec
    RunStore.open(files.result, record.to_json(), fresh=True).close()
    return spec.model_copy(update={"fresh": False})


def set_aside_in(folder: Path, output: Path) -> None:
    """Move the run whose result is `output` into `folder`, where it stays a whole run under the same name."""
    files, moved = RunFiles.of(output), RunFiles.of(folder / output.name)
    with store_errors(output), ExitStack() as locks:
        if files.run.exists():
            locks.callback(unlock, lock(files.run))
        folder.mkdir(parents=True, exist_ok=True)

        # The identity moves last, so that what an interruption leaves behind is still refused.
        pairs = [(files.tries, moved.tries), *zip(files.all(), moved.all(), strict=True)]
        for path, target in sorted(pairs, key=lambda pair: pair[0] == files.run):
            if path.exists():
                path.rename(target)


def is_finished(output: Path) -> bool:
    """Whether the run at `output` has ended with all of its answers, and was not started again since."""
    with suppress(ResultFileError, IndexError):
        result = load_results([str(output)]).results[0]
        return not (result.total_missing or result.ended_at_time_limit or RunFiles.of(output).pending.exists())
    return False


def stored_source(files: RunFiles) -> str | None:
    """The path or the address of a run's model in its last session; ``None`` if no file shows it."""
    for file in (files.pending, files.result):
        with suppress(OSError, ValueError):
            if source := RunRecord.of_result(read_document(file)).model.source:
                return source
    return None


def stored_prompt_revision(outputs: Iterable[Path]) -> int | None:
    """The revision of the prompts with which to resume the runs at these result files; ``None`` if none was started."""
    for output in outputs:
        if revision := started_run(RunFiles.of(output)).sampling.prompt_revision:
            return min(revision, PROGRAM_PROMPT_REVISION)  # we lack a newer version's prompts, so its run is refused
    return None


def stored_gap_limit(outputs: Iterable[Path]) -> int | None:
    """The default token limit of fill-in-the-middle with which one of these runs was started, if any."""
    for output in outputs:
        limit = started_run(RunFiles.of(output)).sampling.max_tokens
        if limit in GAP_LIMITS:
            return limit
    return None


class Resumption:
    """The request to resume the run whose result file is `output`, or to start it if there is none.

    Attributes:
        identity: the requested identity.
        stored: the identity of the `started_run`, as read before the run is locked.
        other_differences: further differences from the stored run, which the caller has found.
        staleness: the stored work that is redone.
        higher_limit: the rise of the token limit, if there is one.
        raised: the rises of an agent's limits.
        longer_context: the server's context, if it finishes some stored answers.
    """

    def __init__(
        self,
        output: Path,
        identity: RunRecord,
        spec: RunSpec,
        problems: ProblemSet,
        changes: tuple[str, ...] = (),
        *,
        closes_thinking: bool = False,
        raised: RaisedLimits | None = None,
        context: LongerContext | None = None,
        gguf_file: Path | None = None,
        ask_server: AskServer | None = None,
        has_model: bool = True,
        tools_of: ToolsOf | None = None,
    ) -> None:
        self._ask_server, self._has_model = ask_server, has_model
        self.output, self.spec = output, spec
        self.other_differences = changes
        files = RunFiles.of(output)
        with store_errors(output):
            files.require_regular_files()
            self.stored = RunRecord() if spec.fresh else started_run(files)
            self._run = StoredRun.open(files, self.stored, problems, spec)
            self.longer_context = context if context and any(stored_samples(files, context.continues)) else None

        self.identity = self._run.with_stored_model_hash(identity, gguf_file)
        self._problems, self._tools_of = problems, tools_of
        with store_errors(output):
            self.staleness = find_staleness(files, self._run, self.identity, problems, spec, tools_of)
        self.raised = raised or RaisedLimits(self.stored, spec)
        self.higher_limit = HigherLimit.between(
            self.stored, self.identity, problems.problems, closes_thinking=closes_thinking
        )

    def kept_work(self) -> StoredProgress:
        """The stored samples that `open` keeps, before any is continued at a higher limit."""
        if self.starts_over:
            return StoredProgress()
        with store_errors(self.output):
            return self.staleness.kept_work(RunFiles.of(self.output), self._run)

    def _continues(self, sample: Sample) -> bool:
        return self.raised.continues(sample) or self._start_of(sample) is not None

    def _start_of(self, sample: Sample) -> Sample | None:
        if self.higher_limit is not None:  # this includes the answers that a context has cut
            return self.higher_limit.start_of(sample)
        return sample if self.longer_context is not None and self.longer_context.continues(sample) else None

    def open(self, on_verdict: OnVerdict, listener: Listener) -> RunStore:
        """Start or resume the run. Raises `StoreError` if the stored run has other settings, or cannot be written."""
        with store_errors(self.output):
            notes = list(self.raised.notes(RunFiles.of(self.output)))
        requested = Scope(self.identity.problems.hashes, self.spec.samples_each)
        finishes_answers = self.higher_limit is not None or self.longer_context is not None
        opening = None
        if self.staleness.judges_all and self.stored and not self.starts_over:
            opening = stored_opening(RunFiles.of(self.output), self.stored, self._ask_server)

        store = RunStore.open(
            self.output,
            self.identity.to_json(),
            fresh=self.starts_over,
            find_changes=lambda: self.staleness.changes,
            rejudge=self.staleness.judges_all,
            renamed=self._run.renamed,
            updated=partial(with_marked_thinking, opening=opening),
            retry_refused=self.spec.retry_refused,
            keeps_lost=not self._has_model,
            scope=None if self.spec.policy.retries_unrequested else requested,
            continues=self._continues if self.raised.may_continue or finishes_answers else None,
            start_of=self._start_of if finishes_answers else None,
            on_verdict=on_verdict,
            reconcile=self.reconcile,
        )
        if (summary := self.staleness.summary()) is not None:
            listener(Note(say("note: ", summary)))
        for note in notes:
            listener(note)
        if self.higher_limit is not None:
            old, new = self.higher_limit.old, self.higher_limit.new
            rise = f"the token limit {'rises' if new.total > old.total else 'changes'} from {old} to {new}"
            listener(Note(f"{rise}: the answers that were cut are finished, and the others are kept"))
        elif self.longer_context is not None:
            rise = f"the context now has {self.longer_context.tokens:,} tokens"
            listener(Note(f"{rise}: the answers that filled a shorter one are finished, and the others are kept"))
        return store

    def check(self) -> None:
        """Raise the error that `open` would raise for a stored run with other settings. Nothing is written."""
        if not self.starts_over:
            as_stored = json.loads(encode_document(self.identity.to_json()))  # with lists instead of tuples
            with store_errors(self.output):
                resumed_identity(RunFiles.of(self.output), as_stored, self.reconcile)

    @property
    def starts_over(self) -> bool:
        """Whether the stored run is set aside. A scored run loses no text by that, because its file is read again."""
        scores_again = self.spec.samples_file is not None and bool(self.stored.samples_file)
        return self.spec.fresh or (scores_again and self._run.corrects_problems)

    def reconcile(self, files: RunFiles, stored: JSONObject, requested: JSONObject) -> JSONObject:
        """The identity under which the run continues; see `halo_forge.store.identity.Reconcile`."""
        return self._resumed(files, RunRecord.of(stored), RunRecord.of(requested)).to_json()

    def _resumed(self, files: RunFiles, stored: RunRecord, requested: RunRecord) -> RunRecord:
        if not files_with_work(files):
            return requested
        if stored != self.stored:  # another process has written the run before this one got the lock
            self._run = StoredRun.open(files, stored, self._problems, self.spec)
            self.staleness = find_staleness(files, self._run, requested, self._problems, self.spec, self._tools_of)

        raised = replace(self.raised, stored=stored)
        resumed = raised.applied(files, requested)
        if self.higher_limit is not None:
            resumed = with_limits_of(resumed, requested)
        self._check_same_texts(files, resumed, requested)
        if self.higher_limit is not None:
            self.higher_limit.check_all_fit(files)
        raised.check(files, requested)
        if not has_texts(files):  # they were deleted, so nothing is kept that the stored identity describes
            return requested

        stale = self.staleness
        hashes = stale.changes.applied_to(self._run.problems)
        resumed = replace(resumed, problems=stale.changes.applied_to(resumed.problems))
        resumed = reuse.with_new_evidence(resumed, requested)
        keeps_verdicts = not stale.judges_all and _has_verdicts(files)
        if keeps_verdicts:
            resumed = with_cluster_of_result(files, resumed)

        adds_problems = requested.problems.hashes.keys() - hashes.hashes.keys()
        adds_tools = requested.tools.keys() - stored.tools.keys()  # they were installed since
        adds_samples = requested.samples_file != stored.samples_file
        adds_hashes = not stored.problems.hashes  # merge needs them
        is_judged_anew = stale.has_other_judge or stale.redoes_verdicts or not keeps_verdicts
        if adds_problems or adds_tools or adds_samples or adds_hashes or is_judged_anew:
            return _extended_identity(resumed, requested, hashes, stale, keeps_verdicts)
        return resumed

    def _check_same_texts(self, files: RunFiles, stored: RunRecord, requested: RunRecord) -> None:
        """Raise `StoreError` if the current settings would generate other texts."""
        there = replace(stored, problems=self._run.problems)
        changes = [*self.other_differences, *reuse.text_changes(there, requested, self.staleness.refused)]
        if self._run.has_other_problems:
            can_rejudge = self.spec.samples_file is None and not self.spec.rejudge
            advice = offer("; if only the tests in their file changed, [[--rejudge]] keeps the texts")
            changes.insert(0, "other problems" + (advice if can_rejudge else ""))
        if not changes:
            return

        if not self.spec.policy.asks_model:
            what = say("its answers are to other problems or prompts (", join_differences(changes), ")")
            raise StoreError(what, "; name the original problems with [[--prompts]], or measure the model again")
        refusal = different_run(files, changes, self._output_for_temperature(stored, requested))
        raise OtherWeights(str(refusal)) if reuse.has_other_files(stored, requested) else refusal

    def _output_for_temperature(self, stored: RunRecord, requested: RunRecord) -> Path | None:
        """A name beside the stored run for a run with another temperature."""
        temperature = requested.sampling.temperature
        if not (self.spec.policy.is_own_command and stored.model) or temperature in (None, stored.sampling.temperature):
            return None
        return self.output.with_name(f"{self.output.name.removesuffix('.json')}-t{temperature:g}.json")


def _has_verdicts(files: RunFiles) -> bool:
    lines = (line for one in (files, *files.of_all_tries()) for line in intact_lines(one.samples, decode_judged))
    return any(line.verdict.score is not None for line in lines)


def _extended_identity(
    stored: RunRecord, requested: RunRecord, hashes: ProblemsRecord, stale: Staleness, keeps_verdicts: bool
) -> RunRecord:
    """The requested identity, merged with the stored identity's record of the samples that are kept."""
    # Keep the old format number if unrequested problems remain, since they may still have old-format hashes.
    keeps_format = stored.problems.hashes and hashes.hashes.keys() - requested.problems.hashes.keys()
    keeps_tools = keeps_verdicts and not stale.has_other_judge
    still_judged = hashes.hashes.keys() - stale.changes.without_verdicts if keeps_verdicts else set()
    return replace(
        requested,
        format=stored.format if keeps_format else FORMAT,
        earlier_times=stored.earlier_times,
        model=stored.model,  # lists the engine versions of all sessions
        sandbox=stored.sandbox if keeps_verdicts else requested.sandbox,
        problems=_joined_hashes(hashes, requested.problems, still_judged),
        tools=stored.tools | requested.tools if keeps_tools else requested.tools,
    )


def _joined_hashes(stored: ProblemsRecord, requested: ProblemsRecord, still_judged: Container[str]) -> ProblemsRecord:
    """The hashes of both. Work that was stored without a digest gets none, because its inputs were not observed."""
    return replace(
        requested,
        hashes=stored.hashes | requested.hashes,
        prompts=stored.prompts | requested.prompts,
        forms=stored.forms | requested.forms,
        asked=stored.asked | _without(requested.asked, stored.prompts),
        judged=stored.judged | _without(requested.judged, still_judged),
        unedited=_without(stored.unedited, requested.hashes) | requested.unedited,
    )


def _without(hashes: Mapping[str, str], ids: Container[str]) -> dict[str, str]:
    return {name: value for name, value in hashes.items() if name not in ids}
