"""`RunStore` locks a run's files, and adds samples and verdicts to them. `halo_forge.store` lists the files."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import asdict, replace
from pathlib import Path

from halo_forge._util.processes.closing import Closeable
from halo_forge.store import files as disk
from halo_forge.store.changes import Changes, apply_changes
from halo_forge.store.files import Appender, RunFiles
from halo_forge.store.following import line_at
from halo_forge.store.identity import (
    Reconcile,
    earlier_times,
    files_with_work,
    read_identity,
    require_equal,
    resumed_identity,
    stored_record,
    with_earlier_times,
)
from halo_forge.store.lines import (
    GeneratedSample,
    JudgedSample,
    Times,
    decode_generated,
    decode_judged,
    decode_line,
    decode_lines,
    encode_document,
    encode_generated,
    encode_judged,
    encode_line,
    intact_lines,
    read_samples_file,
)
from halo_forge.store.pending import PendingResult
from halo_forge.store.record import RunRecord
from halo_forge.store.reopening import (
    SampleFilter,
    StartOf,
    is_refused,
    keep_cut,
    read_cut,
    remove_orphaned_tries,
    reopen,
    stored_samples,
    write_cut,
)
from halo_forge.store.resume import (
    OnVerdict,
    Scope,
    StoredProgress,
    keep_lost,
    lost_samples,
    requeue_judged,
    resume,
    update_waiting,
    verdict_index,
)
from halo_forge.store.running import RunningLog, UnfinishedAnswers
from halo_forge.store.steps import StepLog
from halo_forge.types import Feedback, JSONObject, Sample, SampleKey, SampleKeys, Verdict


class RunStore(Closeable):
    """A run on disk. Create it with `open` and use it as a context manager.

    A sample of the run is *judged*, *waiting* (generated but not judged) or missing. The caller knows which samples the
    run needs; those in neither `judged_keys` nor `waiting_keys` are missing. Texts stay on disk. Memory holds one bit
    for each sample, and the offset of its verdict.

    Opening repairs what a kill or a full disk left behind. The sample of an incomplete last line is missing again.
    Damaged and repeated lines are dropped, and the first of repeated lines is kept. Samples with `Outcome.JUDGE_ERROR`
    wait to be judged again. A later try is dropped if the try before it is missing. A run that needs no repair is
    opened without writing anything. An identity that is damaged or lost, even that of a later try, is not repaired.

    `add_generated` and `add_judged` are thread-safe. A failed write raises `StoreError`: the store and the file are
    then unchanged, and the store remains usable.

    Attributes:
        files: the run's paths.
        identity: the identity as stored on disk.
        record: the same, as fields.
        session: number of this session: one above the highest session that left a sample.
        judged_keys, waiting_keys: the judged and the waiting samples. These are the store's own sets: do not keep or
            change them.
        broken_keys: the samples that an earlier session gave up, because their answers broke off.
        endings: how the stored episodes ended.
        cut: the start of each missing sample that a lower token limit has cut.
        has_written_problems: whether this session has called `write_problems`.
    """

    def __init__(self, files: RunFiles, locks: ExitStack, identity: JSONObject, progress: StoredProgress) -> None:
        """Set up the store of a run that is already locked and read. Callers use `open`, which does both."""
        self.files = files
        self.identity = identity
        self.record = RunRecord.of(identity)
        for times in earlier_times(self.record):
            progress.advance_session(times)
        self.session = progress.session
        self.endings = progress.endings
        self.has_written_problems = False
        self.judged_keys = progress.judged
        self.waiting_keys = progress.waiting
        self.broken_keys = progress.broken
        self._progress = progress
        self._waiting_at_start = SampleKeys(progress.waiting)
        self._unanswered = SampleKeys()  # samples of this session that a server has lost
        self.cut = {key: sample for key, sample in read_cut(files).items() if not self.has_answer(key)}
        self._samples = Appender(files.samples)
        self._generated = Appender(files.generated)
        self._earlier_hardware: list[JSONObject] | None = None
        self._mutex = threading.Lock()
        self._closed = False
        self._locks = locks.pop_all()  # last, so that the caller releases them if anything above fails

    @classmethod
    def open(
        cls,
        output: Path,
        identity: JSONObject,
        *,
        fresh: bool = False,
        on_verdict: OnVerdict | None = None,
        reconcile: Reconcile = require_equal,
        find_changes: Callable[[], Changes] = Changes,
        rejudge: bool = False,
        renamed: Mapping[str, str] | None = None,
        updated: Callable[[Sample], Sample] = lambda sample: sample,
        retry_refused: bool = False,
        keeps_lost: bool = False,
        scope: Scope | None = None,
        continues: SampleFilter | None = None,
        start_of: StartOf | None = None,
    ) -> RunStore:
        """Start the run whose result will be `output`, or resume it.

        Args:
            output: path of the result. Missing parent directories are created.
            identity: the settings that determine the run's samples: a JSON object, which may be nested.
            fresh: rename existing files (``x.samples.jsonl.old-1``, …) and start again.
            on_verdict: called with key, outcome and judging seconds of each verdict from earlier sessions,
                because opening reads them anyway.
            reconcile: decides whether the stored run matches `identity`, and returns the run's new identity.
            find_changes: called after `reconcile` has accepted the locked run; says which problems' work is redone.
            rejudge: judge all stored texts again. The old verdicts are kept in a backup.
            renamed: for `rejudge`, the new id of each problem whose id has changed.
            updated: for `rejudge`, a stored sample as this version would have stored it.
            retry_refused: generate the samples again that a server refused. The time that they took is not kept.
            keeps_lost: keep the samples that a server has lost for `lost`, because nothing will generate them again.
            scope: limits `retry_refused` to these samples.
            continues: selects the samples to continue under the new identity (a higher limit). The old result and
                its samples are kept in a backup.
            start_of: the text from which such a sample continues, unless it is an episode.

        Raises:
            StoreError: another process has the run open, `output` belongs to a different run, or it cannot be written.
        """
        files = RunFiles.of(output)
        requested: JSONObject = json.loads(encode_document(identity))  # as it will be read back: tuples become lists
        with disk.store_errors(output), ExitStack() as locks:
            files.require_regular_files()
            output.parent.mkdir(parents=True, exist_ok=True)
            if not fresh:  # check before locking too, so that a refused run creates no files
                resumed_identity(files, requested, reconcile)

            locks.callback(disk.unlock, disk.lock(files.run))
            resumed = None if fresh else resumed_identity(files, requested, reconcile)
            disk.remove_temporary(files)
            run = RunRecord.of(requested if resumed is None else resumed)
            if resumed is None:
                back_up_run(files)
            elif not has_texts(files):  # they were deleted, so what belongs to them must not pass to the new ones
                if files.tries.exists() or files.result in files_with_work(files):
                    disk.back_up(files, [files.tries, files.result])
                disk.remove(files.hardware)
                run = with_earlier_times(run, ())
            else:
                if keeps_lost:
                    keep_lost(files)
                apply_changes(files, stored_record(files), find_changes(), locks)
                run = _with_time_of_stopped_answers(run, files)

            if continues is not None and any(stored_samples(files, continues)):
                disk.back_up(files, [files.result], copied=[files.samples])  # before `rejudge` moves the samples away

            # The identity is written after these steps, so that old verdicts never appear under a new one.
            if resumed is not None and rejudge:
                for try_files in (*files.of_all_tries(), files):
                    requeue_judged(try_files)
                    update_waiting(try_files, renamed or {}, updated)
                run = with_earlier_times(run, map(Times.without_judging, earlier_times(run)))
            if start_of is not None:
                keep_cut(files, start_of)
            if continues is not None:  # after a crash, these samples just end again
                times = reopen(files, run, continues)
                run = with_earlier_times(run, [*earlier_times(run), *times])
            identity = run.to_json()
            if resumed is None or identity != read_identity(files):  # an ordinary resume writes nothing
                disk.atomic_write(files.run, [encode_document(identity)], locks=locks)

            if retry_refused:
                reopen(files, run, lambda sample: is_refused(sample) and (scope is None or scope.has(sample.key)))
            remove_orphaned_tries(files)
            return cls(files, locks, identity, resume(files, on_verdict or (lambda *_: None)))

    def open_try(self, feedback: Feedback, number: int) -> RunStore:
        """Create or resume the store for try `number` (2 or later) of the run's samples. The run's settings apply."""
        return RunStore.open(self.files.of_try(feedback, number).result, {"try": number, "feedback": feedback})

    def has_answer(self, key: SampleKey) -> bool:
        """Whether the model's answer for this sample is stored, so that it will not be asked again."""
        return (key in self.waiting_keys or key in self.judged_keys) and key not in self._unanswered

    def waiting(self) -> Iterator[GeneratedSample]:
        """The samples from earlier sessions that are still not judged, read from disk one by one.

        Samples generated in this session are never included, because the caller already has them.
        """
        remaining = SampleKeys(self._waiting_at_start)
        for generated in intact_lines(self.files.generated, decode_generated):
            if generated.sample.key in remaining and not generated.sample.is_lost:
                remaining.discard(generated.sample.key)
                if generated.sample.key in self.waiting_keys:
                    yield generated

    def lost(self) -> list[GeneratedSample]:
        """The samples that a server has lost, and that have no verdict yet, if the store was opened to keep them."""
        return [line for line in lost_samples(self.files) if not self.has_answer(line.sample.key)]

    def read_judged(self) -> Iterator[JudgedSample]:
        """All samples judged so far, read from disk one by one."""
        return read_samples_file(self.files.samples) if self.files.samples.exists() else iter(())

    def update_identity(self, identity: JSONObject) -> None:
        """Replace the identity of this run, before samples are added that the old identity does not cover."""
        with self._writing():
            disk.atomic_write(self.files.run, [encode_document(identity)], locks=self._locks)
            self.identity = identity
            self.record = RunRecord.of(identity)

    def update_record(self, record: RunRecord) -> None:
        """Like `update_identity`. An unchanged record is not written."""
        if record != self.record:
            self.update_identity(record.to_json())

    def ensure_writable(self) -> None:
        """Check that results can be stored, before the work starts."""
        with self._writing():
            self._samples.open()

    def add_generated(self, sample: Sample, times: Times) -> None:
        """Store a text that has not been judged yet. Raises `ValueError` if the run already has this sample."""
        session = None if times.generated_at is None else self.session
        line = encode_generated(GeneratedSample(sample, replace(times, generation_session=session)))
        with self._writing():
            if sample.key in self.judged_keys or sample.key in self.waiting_keys:
                raise ValueError(f"sample {sample.key} was added before")
            self._generated.append(line)
            if sample.is_lost:
                self._unanswered.add(sample.key)
            self._progress.add_ending(sample.key, sample.episode)
            self.waiting_keys.add(sample.key)

    def add_judged(self, sample: Sample, verdict: Verdict, times: Times) -> int:
        """Store a sample with its verdict, and return the line's offset. The sample need not have been added before.

        Args:
            times: for a sample from `waiting`, its generation times as `waiting` returned them; otherwise times of this
                session.

        Raises:
            ValueError: the sample already has a verdict, or `verdict` belongs to a different sample.
        """
        if (verdict.problem_id, verdict.index) != sample.key:
            raise ValueError(f"the verdict of {verdict.problem_id}, {verdict.index} given for {sample.key}")
        generation = times.generation_session
        if generation is None and times.generated_at is not None:
            generation = self.session
        judging = None if times.judged_at is None else self.session
        times = replace(times, generation_session=generation, judging_session=judging)
        return self._append(JudgedSample(sample, verdict, times))

    def _append(self, judged: JudgedSample) -> int:
        sample, verdict = judged.sample, judged.verdict
        line = encode_judged(judged)
        with self._writing():
            if sample.key in self.judged_keys:
                raise ValueError(f"sample {sample.key} has a verdict already")
            offset = self._samples.append(line)
            self._progress.verdicts.add(verdict.program, verdict.outcome, offset, judged.judge_revision)
            self.judged_keys.add(sample.key)
            self.waiting_keys.discard(sample.key)
        return offset

    def withdraw_verdicts(self, offsets: Mapping[int, SampleKey]) -> None:
        """Remove the verdicts that `add_judged` has stored at these offsets, so that the next session judges again.

        Call it only at the end of a session, before `finish` has deleted the texts.
        """

        def other_lines() -> Iterator[bytes]:
            with self.files.samples.open("rb") as file:
                yield from (line for line in file if file.tell() - len(line) not in offsets)

        with self._writing():
            self._samples.close()
            disk.atomic_write(self.files.samples, other_lines())
            for key in offsets.values():
                self.judged_keys.discard(key)
                self.waiting_keys.add(key)

    def replace_judged(self, corrected: Mapping[SampleKey, JudgedSample]) -> None:
        """Replace the lines of these judged samples. It moves the other lines, so nothing may be judged meanwhile."""

        def lines() -> Iterator[bytes]:
            for raw, line in decode_lines(self.files.samples, decode_judged):
                yield encode_judged(corrected[line.sample.key]) if line and line.sample.key in corrected else raw

        with self._writing():
            self._samples.close()
            disk.atomic_write(self.files.samples, lines())
            self._progress.verdicts = verdict_index(self.files)

    def add_run(self, judged: Iterable[JudgedSample], hardware: Iterable[JSONObject]) -> None:
        """Add the samples and the hardware measurements of another run, as further sessions of this one."""
        offset, last_session = self.session, self.session - 1

        def renumber(session: int | None) -> int | None:
            nonlocal last_session
            if session is None:
                return None
            last_session = max(last_session, offset + session)
            return offset + session

        for stored in judged:
            generation, judging = renumber(stored.times.generation_session), renumber(stored.times.judging_session)
            times = replace(stored.times, generation_session=generation, judging_session=judging)
            self._append(replace(stored, times=times))
        if added := [{**measurement, "session": renumber(measurement["session"])} for measurement in hardware]:
            disk.atomic_write(self.files.hardware, map(encode_line, [*self.read_hardware(), *added]))
        self.session = last_session + 1

    def add_try(self, feedback: Feedback, number: int, judged: Iterable[JudgedSample]) -> None:
        """Append the samples of another run's later try unchanged.

        This bypasses `open_try`, which would drop the judge errors that were added earlier.
        """
        files = self.files.of_try(feedback, number)
        if not files.run.exists():
            self.open_try(feedback, number).close()
        with closing(Appender(files.samples)) as samples:
            for stored in judged:
                samples.append(encode_judged(stored))

    def find_verdict(self, program: str) -> Verdict | None:
        """The first verdict that the current judge gave the program with this digest; ``None`` if there is none."""
        with self._mutex:
            offset = self._progress.verdicts.find(program)
        try:
            stored = None if offset is None else line_at(self.files.samples, offset, decode_judged)
        except OSError:  # then the sample is judged as if there were no earlier verdict
            return None
        return stored.verdict if stored is not None and stored.verdict.program == program else None

    def read_hardware(self) -> list[JSONObject]:
        """The stored hardware measurements of each session. Lines that are not JSON objects are skipped."""
        return list(intact_lines(self.files.hardware, decode_line))

    def write_hardware(self, session: JSONObject) -> None:
        """Store the hardware measurements of this session and replace its earlier ones. Not thread-safe."""
        with self._writing():  # not during the write, which syncs and would hold up the samples
            if self._earlier_hardware is None:
                self._earlier_hardware = self.read_hardware()
        disk.atomic_write(self.files.hardware, map(encode_line, [*self._earlier_hardware, session]))

    def write_problems(self, problems: Iterable[JSONObject]) -> None:
        """Write the run's problems atomically, for readers of its samples. An existing file is replaced."""
        with self._writing():
            disk.atomic_write(self.files.problems, map(encode_line, problems))
            self.has_written_problems = True

    def write_pending(self, pending: PendingResult) -> None:
        """Mark the run as unfinished until `write_result`, and say what its result will cover."""
        with self._writing():
            disk.atomic_write(self.files.pending, [encode_line(asdict(pending))])

    def write_result(self, result: JSONObject) -> None:
        """Write the result file atomically. An existing result of this run is replaced."""
        content = encode_document(result)
        with self._writing():
            disk.atomic_write(self.files.result, [content])
            disk.remove(self.files.pending)

    def finish(self) -> None:
        """Sync everything to the disk. Delete the steps of finished episodes, and the texts if all have a verdict."""
        with self._writing():
            self._samples.close()
            self._generated.close()
            StepLog(self.files.steps, self.has_answer).close()  # a killed session has left them
            RunningLog(self.files.running, self.has_answer).close()
            write_cut(self.files, {key: sample for key, sample in self.cut.items() if not self.has_answer(key)})
            if self.waiting_keys or not self.files.generated.exists():
                return
            if self.judged_keys:
                disk.sync(self.files.samples)  # its lines may be from a session that was killed before it synced them
            disk.remove(self.files.generated)

    def close(self) -> None:
        """Sync everything to the disk and release the run. May be called twice."""
        with self._mutex, self._locks, closing(self._generated), closing(self._samples):
            self._closed = True

    @contextmanager
    def _writing(self) -> Iterator[None]:
        with self._mutex:
            if self._closed:
                raise ValueError("the store is closed")
            yield


def has_texts(files: RunFiles) -> bool:
    texts = (files.samples, files.generated, files.steps, files.cut, files.shelf)
    return any(map(disk.has_content, texts)) or bool(UnfinishedAnswers.read(files.running).kept)


def _with_time_of_stopped_answers(run: RunRecord, files: RunFiles) -> RunRecord:
    """`run` with the time of the session that kept them. It would otherwise end with that session's last sample."""
    unfinished, known = UnfinishedAnswers.read(files.running), earlier_times(run)
    is_later_try = not run.problems.hashes  # its identity never changes
    if is_later_try or not unfinished.kept or unfinished.pace is None or unfinished.pace.times in known:
        return run
    return with_earlier_times(run, [*known, unfinished.pace.times])


def back_up_run(files: RunFiles) -> None:
    """Move the files of a run away, so that a new one can start."""
    # The identity stays in place until it is replaced, so that samples are never stored with another identity.
    # The trackers file is moved first, so that no tracker ever receives another run's samples.
    texts = (files.samples, files.generated, files.steps, files.running, files.cut, files.shelf)
    others = (files.spending, files.hardware, files.result, files.problems, files.pending)
    disk.back_up(files, [files.trackers, files.tries, *texts, *others])
