"""Supplies a run with existing samples from a file or folder."""

from __future__ import annotations

import contextlib
import os
import threading
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import islice
from pathlib import Path

from halo_forge._util.readers.files import stem
from halo_forge.answers.opened_thinking import Opening, with_marked_thinking
from halo_forge.errors import SampleFileError, first_few, pluralise, quote, quote_path
from halo_forge.host import own_command, shell_quote
from halo_forge.problems.base import inferred_languages
from halo_forge.problems.records.keys import Keys
from halo_forge.problems.samples import RawSample, SampleOptions, count_samples, raw_samples, read_samples
from halo_forge.problems.task_edits import EDITS_FILE, Action
from halo_forge.results.result_file import starts_like_result
from halo_forge.results.swe_bench import MODEL_KEY, instance_ids
from halo_forge.runs.from_file.sample_file import CountedSamples, changed_sample
from halo_forge.runs.from_file.sample_origin import origin_of
from halo_forge.runs.resuming.earlier_settings import file_for_samples
from halo_forge.runs.resuming.identity import stored_settings
from halo_forge.runs.resuming.resume import Resumption
from halo_forge.runs.resuming.reuse import reworded_problems
from halo_forge.runs.session.counts import Counts
from halo_forge.runs.session.inputs import ChosenProblems
from halo_forge.runs.session.judging import Judging, RemainingWork, judge_all
from halo_forge.runs.session.outputs import Outputs, to_human_eval
from halo_forge.runs.spec import RunSpec
from halo_forge.runs.work import RunWork, Session, WorkDone
from halo_forge.store import GeneratedSample, JudgedSample, RunFiles, RunStore, Scope, Times
from halo_forge.store.files import store_errors
from halo_forge.store.identity import started_run
from halo_forge.store.record import ModelRecord, RunRecord, SamplesFileRecord
from halo_forge.store.resume import other_revisions
from halo_forge.types import Caveat, JSONObject, SampleKeys, thinking
from halo_forge.types.events import Listener, Note
from halo_forge.types.plan import EnginePlan, RunPlan


def _skipped_caveats(skipped: Counter[str]) -> Iterator[Caveat]:
    if skipped:
        ids = first_few(list(map(quote, skipped)), 3)
        what = f"{pluralise(skipped.total(), 'sample was', 'samples were')} skipped, because the set lacks {ids}"
        yield Caveat("unknown_problems", what, problems=len(skipped), samples=skipped.total())


class FromFile:
    """The source of a run's samples when they are read from a file or folder and not generated."""

    def __init__(self, spec: RunSpec, chosen: ChosenProblems, listener: Listener, cancel: threading.Event) -> None:
        """Count the samples, and validate every line while doing so."""
        self._spec, self._problems, self._selection, self._listener = spec, chosen.problems, chosen.selection, listener
        given_path = str(spec.samples_file)
        if starts_like_result(Path(given_path)):
            advice = f"to judge its samples again, run {own_command()} benchmark update {shell_quote(given_path)}"
            raise SampleFileError(f"{quote_path(given_path)} is a result; {advice}")
        self._path = given_path.rstrip("/") or given_path  # a folder may be typed with a slash at its end
        self._name = Path(os.path.abspath(given_path)).name  # "." has a name too
        self.origin = origin_of(self._path)
        self.output = file_for_samples(self._path, self._name, lambda path: chosen.result_file(spec.output, stem(path)))
        self._files = RunFiles.of(self.output)
        stored = RunRecord() if spec.fresh else started_run(self._files)
        self._stored_file = stored.samples_file
        with store_errors(self.output):  # another release may have read other samples from the same file
            has_new_judge = bool(stored and other_revisions(self._files))
        self._may_be_misread = stored.may_have_misread_samples or has_new_judge
        self._options = SampleOptions(Keys.of(spec.key), spec.skip_unknown)
        self._stored_count = self._count_of_last_session()
        self._counted_samples = self._stored_count or CountedSamples.count(
            self._path, self._problems, chosen.selection, self._options
        )
        self._opening = self._find_opening()
        self.caveats = (*self.origin.caveats, *_skipped_caveats(self._options.skipped))
        self.scope = Scope({problem.id for problem in self._problems.problems})
        self.total = self._counted_samples.total

    @property
    def _is_read_plainly(self) -> bool:
        return self._options == SampleOptions() and self._spec.thinking_opened is None

    def _find_opening(self) -> Opening | None:
        """Whether the texts start inside their thinking, as the user says, or else as the samples show."""
        shown = self._counted_samples.opening
        if self._stored_count is not None and (marks := thinking.marks_of(self._stored_file.thinking_opened or "")):
            shown = Opening(marks)
        if self._spec.thinking_opened is None:
            return shown
        return replace(shown or Opening(), is_stated=True) if self._spec.thinking_opened else None

    def _count_of_last_session(self) -> CountedSamples | None:
        """The count that the resumed run has stored; ``None`` if it has none, or the samples or problems changed."""
        if self._may_be_misread or ".json" in Path(self._name.lower()).suffixes:  # a list may depend on the set's order
            return None
        if not self._is_read_plainly:
            return None
        match self._stored_file:
            case SamplesFileRecord(sha256=str(sha256), samples=int(total), problems=self._problems.hash):
                return CountedSamples.counted_before(self._path, sha256, total)
        return None

    @cached_property
    def answered(self) -> set[str] | None:
        """The ids of the problems with a sample. ``None`` if the set has no projects, to save reading a huge file."""
        return set(self.counts()) if any(problem.is_tree for problem in self._problems.problems) else None

    def counts(self) -> Counter[str]:
        """The number of samples of each problem, also of other shards. This reads the whole file."""
        return count_samples(self._path, self._selection, self._options)

    def record(self) -> SamplesFileRecord:
        return SamplesFileRecord(
            name=self._name,
            sha256=self._counted_samples.sha256,
            samples=self.total,
            thinking_opened=None if self._opening is None else self._opening.marks.start,
            thinking_given=self._spec.thinking_opened,
        )

    def resumption(self, settings: RunRecord, judging: Judging) -> Resumption:
        """The request to start or resume the run. Samples may have been added to the file since, but not changed."""
        problems = judging.problems
        # The count of samples is only valid for these problems and without options, so their hash is stored with it.
        counted_for = self._problems.hash if self._is_read_plainly else None
        counted = replace(settings.samples_file, problems=counted_for)
        identity = stored_settings(replace(settings, samples_file=counted), problems)

        # A session compares only the selected problems with the file, so other problems need a new comparison too.
        may_differ = self._stored_file and self._stored_count is None
        changed = (
            changed_sample(self._path, self._selection, self._files.samples, self._options) if may_differ else None
        )
        anew = self._spec.model_copy(update={"fresh": True})
        if changed is None:
            spec = anew if self._reads_thinking_anew() else self._spec
            return Resumption(self.output, identity, spec, problems, tools_of=judging.tools_of)
        if self._may_be_misread and self._stored_file.sha256 == self._counted_samples.sha256:  # it was misread
            return Resumption(self.output, identity, anew, problems)
        problem_id, index = changed
        change = f"samples_file: sample {index} of '{problem_id}' has changed"
        return Resumption(self.output, identity, self._spec, problems, (change,))

    def _reads_thinking_anew(self) -> bool:
        """Whether the stored verdicts rest on another answer to whether the texts start inside their thinking."""
        before, now = self._stored_file, self.record()
        is_same = (before.thinking_opened, before.thinking_given) == (now.thinking_opened, now.thinking_given)
        return bool(before) and not is_same

    def plan(self, counts: Mapping[str, int], judged: SampleKeys) -> RunPlan:
        """The plan for judging the samples. `counts` has their number for each problem that can be judged."""
        return RunPlan(
            title=f"{self._name} on {self._problems.name}",
            output=str(self.output),
            engine=EnginePlan("none"),
            problems=len(counts),
            samples=sum(counts.values()),
            generated=sum(counts.values()),
            judged=Scope(counts).count(judged),
            prompt_tokens=0,
            completion_tokens=0,
            cost=None,
            disk_bytes=None,
            samples_file=self._path,
            inferred_languages=inferred_languages(self._problems.problems),
            dates=self._problems.period,
        )

    @contextlib.contextmanager
    def unjudged(self, store: RunStore, counts: Counts) -> Iterator[RemainingWork]:
        """Yield the samples that have no verdict yet, and check afterwards that the file is still the same."""
        store.ensure_writable()
        samples = read_samples(self._path, self._selection, store.judged_keys, self._options)
        marked = (with_marked_thinking(sample, self._opening) for sample in samples if self.scope.has(sample.key))
        backlog = (GeneratedSample(sample, Times()) for sample in marked)
        try:
            yield RemainingWork(islice(backlog, counts.total - counts.already_judged), generate=None)
        finally:  # a change of the file may also be the cause of an error
            self._check_unchanged(store)

    def _check_unchanged(self, store: RunStore) -> None:
        try:
            if self._counted_samples.has_grown():
                self._listener(Note(f"note: {self._path} grew meanwhile; the added samples were not judged"))
        except SampleFileError:  # drop the problems' hash, so that the next session compares the samples
            store.update_record(replace(store.record, samples_file=self.record()))
            raise

    def _raw_samples(self) -> Iterator[RawSample]:
        """The counted samples. A shard reads with the whole selection, because a file may name problems by position."""
        samples = raw_samples(self._path, self._selection, self._options)
        return islice((raw for raw in samples if self.scope.has(raw.sample.key)), self.total)

    def description(self) -> ModelRecord:
        """The model's description for the result: its name, and the model name in SWE-bench predictions, if any."""
        described = self.origin.run.model or ModelRecord(name=self._name)
        if predicted_by := next(iter(self.model_names.values()), None):
            return replace(described, model_name_or_path=predicted_by)
        return described

    def notes_on_thinking(self) -> tuple[Note, ...]:
        if self._opening is None or self._opening.is_stated:
            return ()
        marks = self._opening.marks
        what = f"the samples show that the chat template wrote {marks.start}, so a text without {marks.end} is thinking"
        return (Note(f"note: {what}; [[--no-thinking-opened]] judges it as an answer"),)

    def notes_on_prompts(self) -> tuple[Note, ...]:
        """Say if the samples are those of a run that had other prompts."""
        reworded = reworded_problems(self._problems.problems, self.origin.problems)
        edits = self._problems.edits
        extended = [task for task in edits if any(line.startswith(Action.ADD_TO_PROMPT) for line in edits[task])]
        if extended and not reworded:
            what = f"{EDITS_FILE} adds to the prompt of {quote(extended[0])}"
            return (Note(f"note: {what}; a patch that was written before that edit needs to be written again"),)
        if not reworded:
            return ()
        problems = f"{pluralise(len(reworded), 'problem')}, such as {quote(reworded[0])}"
        return (Note(f"note: the run that wrote {self._name} had another prompt for {problems}"),)

    @cached_property
    def model_names(self) -> dict[str, str]:
        """For each problem id, the model name in its first SWE-bench prediction. A file may mix models."""
        if not any(problem.is_tree for problem in self._problems.problems):
            return {}
        names: dict[str, object] = {}
        for raw in self._raw_samples():
            names.setdefault(raw.sample.problem_id, raw.record.get(MODEL_KEY))
        return {problem: name for problem, name in names.items() if isinstance(name, str) and name}

    def result_lines(self, counted: Iterable[JudgedSample]) -> Iterator[JSONObject]:
        """The lines of ``--results-jsonl``: the samples in the order of their file, each with its outcome."""
        verdicts = {judged.sample.key: to_human_eval(judged.verdict) for judged in counted}
        for raw in self._raw_samples():
            yield {**raw.record, **verdicts[raw.sample.key]}


@dataclass(frozen=True, kw_only=True)
class FileWork(RunWork):
    """The remaining work on a file of samples."""

    file: FromFile

    @classmethod
    def of(cls, file: FromFile, spec: RunSpec, chosen: ChosenProblems, judging: Judging) -> FileWork:
        settings = judging.added_to(RunRecord(samples_file=file.record()))
        return cls(
            judging=judging,
            settings=file.origin.added_to(replace(settings, shard=chosen.shard_settings)),
            outputs=Outputs.declared(spec, file.output, judging.problems.problems),
            resumption=file.resumption(settings, judging),
            scope=file.scope,
            judgeable=file.scope,
            wanted=file.total,
            total=file.total,
            prices=spec.prices,
            file=file,
        )

    def description(self, store: RunStore) -> ModelRecord:
        return self.file.description()

    def complete(self, session: Session) -> WorkDone:
        store, counts = session.store, session.counts
        with session.noting_kept_work(), self.file.unjudged(store, counts) as work, session.monitor:
            failure = judge_all(self.judging, store, counts, work, session.listener, session.cancel)
        notes = (*self.file.notes_on_thinking(), *self.file.notes_on_prompts(), *self._notes_on_instances())
        return WorkDone(self.file.description(), failure, self.file.caveats, self.file.model_names, notes)

    def _notes_on_instances(self) -> tuple[Note, ...]:
        """Explain a low official SWE-bench rate, if the predictions cover only some of the instances."""
        missing = set(instance_ids(self.judging.problems.problems)).difference(self.file.answered or ())
        if not missing:
            return ()
        fact = f"the official rate counts {pluralise(len(missing), 'instance')} without a prediction as not resolved"
        return (Note(f"note: {fact}; to score a part of the set, give [[--only]]"),)

    def result_lines(self, store: RunStore) -> Iterator[JSONObject]:
        return self.file.result_lines(self.counted(store.read_judged()))
