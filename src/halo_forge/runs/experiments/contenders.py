"""The two kinds of contender in ``benchmark decide``: a model that is sampled in stages, or a stored result.

Each leaves an ordinary result in the decision's folder. Files outside that folder are only read.
"""

from __future__ import annotations

import random
import shutil
import statistics
import threading
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from halo_forge.errors import JudgedDifferently, StoreError, UserError, quote, quote_path
from halo_forge.metrics import mean_pass_at_k
from halo_forge.results.caveats import caveats_of
from halo_forge.results.revisions import has_other_revision, revisions_of
from halo_forge.results.schema import Intervals, ProblemCount, Result, SampleCount, group_names
from halo_forge.runs.child import execute_in_child
from halo_forge.runs.execute import PARTIAL_RUN_NOTE
from halo_forge.runs.inputs import id_file
from halo_forge.runs.spec import RunSpec
from halo_forge.store.files import RunFiles, store_errors
from halo_forge.types import Problem
from halo_forge.types.events import Event, Finished, Listener, Note

# These options apply only to the first stage. Otherwise each stage would redo the one before it.
_LATER_STAGE_OVERRIDES = {"fresh": False, "rejudge": False, "retry_refused": False}


@dataclass(slots=True)
class SampledModel:
    """A model that is sampled for each interim analysis, in a child process so that its memory is freed after.

    Attributes:
        spec: the model's run, whose ``output`` is in the decision's folder.
        earlier: result files of runs that may have the same model and settings. The largest run's samples are reused.
    """

    name: str
    spec: RunSpec
    listener: Listener
    cancel: threading.Event
    earlier: Sequence[Path] = ()
    _has_run: bool = field(default=False, init=False)

    def result(self, ids: Sequence[str], samples: int) -> Result:
        """Run the model until each problem in `ids` has `samples` samples. Only missing samples are generated."""
        with id_file(ids) as only:
            settings = self.spec.given() | {"only": only, "samples": samples}
            if self._has_run:
                return self._execute(settings | _LATER_STAGE_OVERRIDES)
            self._has_run = True
            files = RunFiles.of(Path(str(self.spec.output)))
            original = None if self.spec.fresh else _copy_earlier_run(self.earlier, files)
            return self._execute(settings) if original is None else self._resume_copy(settings, files, original)

    def _resume_copy(self, settings: dict[str, Any], copy: RunFiles, original: Path) -> Result:
        """Resume the `copy` of an earlier run. If that turns out to be a different run, start a new one instead."""
        try:
            result = self._resume_with_current_verdicts(settings)
        except UserError as error:
            for file in copy.all():
                file.unlink(missing_ok=True)
            shutil.rmtree(copy.tries, ignore_errors=True)
            if not isinstance(error, StoreError):
                raise
            self.listener(Note(f"note: {quote_path(str(original))} has other weights or settings, and is not used"))
            return self._execute(settings)
        self.listener(Note(f"note: the samples of {quote_path(str(original))} are used"))
        return result

    def _resume_with_current_verdicts(self, settings: dict[str, Any]) -> Result:
        """Resume the run. Judge its answers again if their verdicts came from other settings or judge revisions."""
        with suppress(JudgedDifferently):
            result = self._execute(settings)
            if not has_other_revision(result):
                return result
        return self._execute(settings | {"rejudge": True})

    def _execute(self, settings: dict[str, Any]) -> Result:
        return execute_in_child(RunSpec(**settings), self._forward_event, self.cancel)

    def _forward_event(self, event: Event) -> None:
        is_partial_run_note = isinstance(event, Note) and event.text.startswith(PARTIAL_RUN_NOTE)
        if not isinstance(event, Finished) and not is_partial_run_note:  # both are only about one stage
            self.listener(event)


def _copy_earlier_run(earlier: Sequence[Path], own: RunFiles) -> Path | None:
    """Reuse samples by copying the largest of the `earlier` runs to the files `own`, unless any of those exists.

    Returns the result path of the copied run, or ``None``. Its settings are checked later, when it is resumed.
    """
    runs = [files for files in map(RunFiles.of, earlier) if files.run.is_file() and files.samples.is_file()]
    if not runs or any(file.exists() for file in (*own.all(), own.tries)):
        return None
    reused = max(runs, key=lambda files: files.samples.stat().st_size)
    with store_errors(own.result):
        own.result.parent.mkdir(parents=True, exist_ok=True)
        for source, target in ((reused.samples, own.samples), (reused.generated, own.generated), (reused.run, own.run)):
            if source.is_file():
                shutil.copyfile(source, target)
        if reused.tries.is_dir():
            shutil.copytree(reused.tries, own.tries, copy_function=shutil.copyfile)
    return reused.result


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
        """The `problems` that the result covers. Raises `UserError` if there are none, or if one has changed."""
        path, counts = quote_path(self.whole.path or self.name), self.whole.problems
        if counts is None:
            raise UserError(f"{path} holds totals only, and a paired test needs every problem's counts; give its model")
        shared = [problem for problem in problems if problem.id in counts]
        if not shared:
            raise UserError(f"{path} has none of these problems; give the --prompts that it was measured on")
        for problem in shared:
            if counts[problem.id].hash not in (None, problem.hash):
                raise UserError(
                    f"{path} has another problem under the id {quote(problem.id)}; give the --prompts that it was "
                    "measured on, or its model"
                )
        return shared

    @property
    def samples_each(self) -> int:
        """The result's usual number of samples per problem (the median, since a few may be unjudged)."""
        return statistics.median_low(count.n for count in (self.whole.problems or {}).values())

    def result(self, ids: Sequence[str], samples: int) -> Result:
        """A result with `samples` random samples of each problem in `ids`. A larger number keeps the earlier draws."""
        problems = {name: self._drawn_counts(name, samples) for name in ids}
        counts = [(count.n, count.c) for count in problems.values()]
        groups = None if self.whole.intervals.groups is None else len(set(group_names(problems, ids)))
        return Result(
            total=len(counts),
            solved=sum(passed > 0 for _, passed in counts),
            pass_at_k={1: mean_pass_at_k(counts, 1).value},
            samples=SampleCount(total=sum(n for n, _ in counts), passed=sum(passed for _, passed in counts)),
            intervals=Intervals(groups=groups),
            caveats=caveats_of(self.whole),
            judged_by=self.whole.judged_by,
            judge_revisions=revisions_of(self.whole),
            problems=problems,
            run=self.whole.run | {"samples": samples, "part_of": self.whole.path},
            path=str(self.output),
            name=self.name,
        )

    def _drawn_counts(self, problem_id: str, samples: int) -> ProblemCount:
        assert self.whole.problems is not None
        count = self.whole.problems[problem_id]
        order = list(range(count.n))
        random.Random(f"{self.seed}\0{problem_id}".encode("utf-8", "surrogatepass")).shuffle(order)
        drawn = order[:samples]
        passed = sum(number < count.c for number in drawn)  # a result has only counts, so the first `c` are the passes
        return ProblemCount(n=len(drawn), c=passed, hash=count.hash, category=count.category, group=count.group)
