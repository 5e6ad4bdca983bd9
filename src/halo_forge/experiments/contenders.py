"""The two kinds of contender in ``benchmark decide``: a model that is sampled in stages, or a stored result.

Each leaves an ordinary result in the decision's folder. Files outside that folder are only read. A suite's runs are
sampled models too.
"""

from __future__ import annotations

import os
import random
import shutil
import statistics
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from halo_forge._util.privacy import without_home
from halo_forge.comparison.cut_answers import cut_counts
from halo_forge.comparison.limited_episodes import limited_counts, longest_conversation
from halo_forge.comparison.lost_samples import lost_counts
from halo_forge.errors import OtherWeights, StoreError, UserError, WriteFailed, quote, quote_path
from halo_forge.experiments.stage_spec import RoundSpec, StageSpec
from halo_forge.metrics import mean_pass_at_k
from halo_forge.problems import ProblemSet
from halo_forge.results.caveats.finding import caveats_of, is_about_later_tries
from halo_forge.results.revisions import revisions_of
from halo_forge.results.schema import Intervals, ProblemCount, Result, SampleCount, TokenCount
from halo_forge.runs.child import execute_in_child
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.resuming.resume import start_over, stored_source
from halo_forge.runs.resuming.reuse import is_asked_alike
from halo_forge.runs.resuming.stored_run import StoredRun
from halo_forge.runs.session.inputs import ChosenProblems, id_file
from halo_forge.runs.session.outputs import safe_name, write_file
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.program.definition import read_program
from halo_forge.store import RunFiles
from halo_forge.store.files import store_errors
from halo_forge.store.identity import stored_record
from halo_forge.store.lines import decode_line, intact_lines
from halo_forge.store.record import RunRecord, ShardRecord
from halo_forge.store.resume import requeue_judged
from halo_forge.types import Caveat, Problem
from halo_forge.types.episode import LIMIT_ENDINGS
from halo_forge.types.events import Event, Listener, Note, NoteKind, Progress, ignore

# These options apply only to the first stage. Otherwise each stage would redo the one before it.
_LATER_STAGE_OVERRIDES = {"fresh": False, "rejudge": False, "retry_refused": False}


@dataclass(slots=True)
class SampledModel:
    """A model that is sampled for each interim analysis, in a child process so that its memory is freed after.

    Attributes:
        spec: the model's run, whose ``output`` is in the decision's folder.
        earlier: runs that may have the same model and settings. The samples of the first that does are reused.
        max_cost, max_time: what is left of the limits for the next stage.
        kind: the class of the settings that each run gets.
        set_aside: moves a stored run of other weights away. Without it, such a run is refused.
    """

    name: str
    spec: RunSpec
    listener: Listener
    cancel: threading.Event
    earlier: Sequence[RunFiles]
    max_cost: float | None = None
    max_time: float | None = None
    kind: type[RunSpec] = StageSpec
    set_aside: Callable[[], None] | None = None
    _has_started: bool = field(default=False, init=False)  # whether a stage has come as far as sampling and judging

    def start_over(self) -> None:
        """Apply ``--fresh`` now. The run's record, even an empty one, keeps a resumed decision from copying a run."""
        self.spec = start_over(self.spec)
        if not (record := RunFiles.of(Path(str(self.spec.output))).run).exists():
            write_file(record, b"")

    def result(self, ids: Sequence[str], samples: int) -> Result:
        """Run the model until each problem in `ids` has `samples` samples. Only missing samples are generated."""
        with id_file(ids) as only:
            return self.run(only=only, samples=samples, max_time=self.max_time)

    def run(self, **changes: Any) -> Result:
        """Run one stage, whose settings differ from `spec` by `changes`."""
        settings = self.spec.given() | {"max_cost": self.max_cost} | changes
        if self._has_started:
            return self._execute(settings | _LATER_STAGE_OVERRIDES)
        try:
            return self._reuse_earlier_run(settings) or self._execute(settings)
        except OtherWeights:
            if self.set_aside is None:
                raise
        self.set_aside()
        return self._execute(settings)

    def _reuse_earlier_run(self, settings: dict[str, Any]) -> Result | None:
        """Resume a copy of the first earlier run that fits; ``None`` if none does, or the model has a run already."""
        own = RunFiles.of(Path(str(self.spec.output)))
        if any(file.exists() for file in (*own.all(), own.tries)):
            return None

        is_ranked = self.kind is RoundSpec
        settings = settings | {"is_copy": True} if is_ranked else settings
        for earlier in self.earlier:
            original = quote_path(str(earlier.result))
            try:
                _copy_run(earlier, own)
                if self.spec.max_cost is not None or earlier.spending.exists():
                    write_file(own.spending, b"")  # another command has paid for these samples
                if self.spec.rejudge:
                    _discard_verdicts(own)
                result = self._execute(settings | {"rejudge": False})  # that would accept a server's other weights
            except BaseException as error:
                if self._has_started:  # the copy fits, and may have new samples
                    raise
                for file in own.all():  # a copy that is partial or does not fit would block the next attempt
                    file.unlink(missing_ok=True)
                shutil.rmtree(own.tries, ignore_errors=True)
                if not isinstance(error, StoreError) or isinstance(error, WriteFailed):
                    raise
                why = "is of another server, has other weights or settings, or is damaged"
                self.listener(Note(f"note: {original} {why}, and is not used"))
            else:
                remark = "; their speed is not ranked" if is_ranked else ""
                self.listener(Note(f"note: the samples of {original} are used{remark}"))
                return result
        return None

    def _execute(self, settings: dict[str, Any]) -> Result:
        return execute_in_child(self.kind(**settings), self._forward_event, self.cancel)

    def _forward_event(self, event: Event) -> None:
        self._has_started |= isinstance(event, Progress)
        is_about_stage = isinstance(event, Note) and event.kind is NoteKind.PARTIAL_RUN
        is_outdated_soon = is_about_stage and self.kind is StageSpec
        is_repeated = isinstance(event, Note) and event.kind is NoteKind.READING and self._has_started
        if not (is_outdated_soon or is_repeated):  # the first kind is only about one stage
            self.listener(event)


def earlier_runs(name: str, spec: RunSpec, problems: ProblemSet) -> list[RunFiles]:
    """The runs of this model at the default paths of ``benchmark run`` and of other decisions, the largest first."""
    if callable(spec.model):  # nothing shows that it is the same function
        return []

    paths = sorted(Path("results").glob(f"decide-*-{safe_name(problems.name)}/{name}.json"))
    is_named_after_program = spec.agent_program is not None and not spec.model_name
    program = f" in {read_program(str(spec.agent_program)).name}" if is_named_after_program else ""
    for record in Path("results").glob(f"*{safe_name(problems.name)}.run.json"):
        result = record.with_suffix("").with_suffix(".json")
        if result.stem == safe_name(_name_in_run(result, name) + program, problems.name):
            paths.insert(0, result)

    runs = []
    for path in paths:
        with suppress(StoreError, OSError):
            run = RunFiles.of(path)
            identity = stored_record(run)
            set_name = str(identity.problems.name)  # the pattern also matches longer names
            is_of_set = safe_name(set_name) == safe_name(problems.name)
            if is_of_set and run.samples.is_file() and _has_usable_prompts(run, identity, spec, problems):
                runs.append(run)
    return sorted(runs, key=lambda run: -run.samples.stat().st_size)


def _has_usable_prompts(run: RunFiles, identity: RunRecord, spec: RunSpec, problems: ProblemSet) -> bool:
    """Resuming a copy checks everything else, but only the prompts of the first look."""
    stored = StoredRun.open(run, identity, problems, spec).problems
    had_tests = {line.get("id") for line in intact_lines(run.problems, decode_line) if line.get("tests")}

    asked = {}
    if stored.asked:
        request = ModelRequest.of(
            spec, ChosenProblems(problems, problems, shard=None, shard_settings=ShardRecord()), ignore
        )
        asked = request.prompt_digests(problems, identity)
    others = sum(not is_asked_alike(problem, asked.get(problem.id), stored, had_tests) for problem in problems.problems)
    return not others or (bool(stored.asked) and 2 * others <= len(stored.asked))  # a copy asks for those again


def _name_in_run(result: Path, name: str) -> str:
    """A run's own name for its model, if `name` was made from that name or from its server's URL; else `name`."""
    with suppress(OSError, StoreError):
        files = RunFiles.of(result)
        url, _, served = (stored_source(files) or "").partition("#")
        own = stored_record(files).model.name  # a server's ignores --model-name
        if own is not None and name in map(safe_name, (own, served or own, url, url.removesuffix("/v1"))):
            return own
    return name


def _copy_run(run: RunFiles, copy: RunFiles) -> None:
    with store_errors(copy.result):
        copy.result.parent.mkdir(parents=True, exist_ok=True)
        # For a run of the first format, the result and the files' times decide whether changed problems are accepted.
        for source, target in zip(run.all(), copy.all(), strict=True):
            if source.is_file() and source not in (run.trackers, run.spending):  # the copy is another run
                shutil.copyfile(source, target)
                os.utime(target, (source.stat().st_atime, source.stat().st_mtime))
        for later_try in run.of_all_tries():  # not with `copytree`, which would copy a folder's write protection
            _copy_run(later_try, RunFiles.of(copy.tries / later_try.result.name))


def _discard_verdicts(copy: RunFiles) -> None:
    with store_errors(copy.result):
        for run in (copy, *copy.of_all_tries()):
            requeue_judged(run, keeps_backup=False)  # the original has them


@dataclass(frozen=True, slots=True)
class StoredResult:
    """A stored result. Each interim analysis uses a random subset of its samples, as many as the other model has.

    Using all of its samples would bias the paired test: at a low pass rate, a single sample is usually below the mean
    of twenty.
    """

    name: str
    whole: Result  # the stored result with all its samples
    output: Path
    seed: int

    def shared_problems(self, problems: Sequence[Problem]) -> list[Problem]:
        """The `problems` that the result has, with its groups. Raises `UserError` if one has changed, or for none."""
        path, counts = quote_path(self.whole.path or self.name), self.whole.problems
        if counts is None:
            raise UserError(f"{path} holds totals only, and a paired test needs every problem's counts; give its model")
        shared = [(problem, count) for problem in problems if (count := counts.get(without_home(problem.id)))]
        if not shared:
            raise UserError(f"{path} has none of these problems; give the [[--prompts]] that it was measured on")
        for problem, count in shared:
            # A verifier may set its language, or remove its tests.
            if count.hash not in (None, problem.hash, *problem.other_hashes):
                raise UserError(
                    f"{path} has another problem under the id {quote(problem.id)}; "
                    "give the [[--prompts]] and the [[--verifier]] that it was measured with, or its model"
                )
        all_lost = lost_counts(self.whole).keys() - counts.keys()
        judged = [replace(problem, group=count.group or problem.group) for problem, count in shared]
        return judged + [problem for problem in problems if without_home(problem.id) in all_lost]

    def samples_each(self, ids: Iterable[str]) -> int:
        """The result's usual number of samples for these problems (the median, since a few may be unjudged)."""
        counts = self.whole.problems or {}
        return statistics.median_low(counts[name].n for name in map(without_home, ids) if name in counts)

    def result(self, ids: Sequence[str], samples: int) -> Result:
        """A result with `samples` random samples of each problem in `ids`. A larger number keeps the earlier draws."""
        cut = cut_counts(self.whole)
        limited = {ending.value: limited_counts(self.whole, ending) for ending in LIMIT_ENDINGS}
        problems, lost, all_lost = {}, {}, lost_counts(self.whole) if self.whole.unscored else {}
        for name in map(without_home, ids):
            endings = [ending for ending, counts in limited.items() for _ in range(counts.get(name, 0))]
            drawn, lost[name] = self._draw(name, samples, all_lost.get(name, 0))
            if drawn:
                problems[name] = self._drawn_counts(name, drawn, cut.get(name, 0), endings)

        counts = [(count.n, count.c) for count in problems.values()]
        groups = self.whole.groups_of(problems)
        rate = mean_pass_at_k(counts, 1, groups)
        run = replace(self.whole.run_record, tries=None, feedback=None)  # not drawn
        caveats = [caveat for caveat in caveats_of(self.whole) if not is_about_later_tries(caveat)]
        if sum(n for n, _ in counts) < self.whole.samples.total:
            caveats = list(map(self._about_whole, caveats))
        return Result(
            total=len(counts),
            solved=sum(passed > 0 for _, passed in counts),
            pass_at_k={1: rate.value},
            samples=SampleCount(
                total=sum(n for n, _ in counts),
                passed=sum(passed for _, passed in counts),
                cut=sum(count.cut for count in problems.values()),
            ),
            intervals=Intervals(groups=None if groups is None else len(set(groups)), pass_at_k={1: rate.bounds}),
            tokens=TokenCount(context=self.whole.tokens.context, max_context=longest_conversation(self.whole) or None),
            judged_by=self.whole.judged_by,
            judge_revisions=revisions_of(self.whole),
            problems=problems,
            unscored=sum(lost.values()),
            lost={name: count for name, count in lost.items() if count} or None,
            run=replace(run, samples=samples, part_of=run.part_of or self.whole.path).to_json(),
            path=str(self.output),
            name=self.name,
        ).with_caveats(caveats)

    def _about_whole(self, caveat: Caveat) -> Caveat:
        """A caveat for a part of the result. Which of the part's samples it concerns is not known."""
        where = f"in the whole of {quote_path(without_home(self.whole.path or self.name))}, "
        return Caveat(caveat.kind, where + caveat.what, caveat.advice) if caveat.samples or caveat.problems else caveat

    def _draw(self, problem_id: str, samples: int, lost: int) -> tuple[list[int], int]:
        """The numbers of the judged samples that are drawn, and how many lost ones are drawn with them."""
        judged = count.n if (count := (self.whole.problems or {}).get(problem_id)) else 0
        order = list(range(judged + lost))
        random.Random(f"{self.seed}\0{problem_id}".encode("utf-8", "surrogatepass")).shuffle(order)
        drawn = [number for number in order[:samples] if number < judged]
        return drawn, len(order[:samples]) - len(drawn)

    def _drawn_counts(self, problem_id: str, drawn: list[int], all_cut: int, endings: Sequence[str]) -> ProblemCount:
        assert self.whole.problems is not None
        count = self.whole.problems[problem_id]
        passed = sum(number < count.c for number in drawn)  # a result has only counts, so the first `c` are the passes
        cut = sum(number >= count.n - all_cut for number in drawn)
        limited = Counter(ending for number, ending in enumerate(endings, count.c) if number in drawn)
        return ProblemCount(
            n=len(drawn),
            c=passed,
            cut=cut,
            limited=dict(limited),
            hash=count.hash,
            other_hashes=count.other_hashes,
            category=count.category,
            group=count.group,
        )
