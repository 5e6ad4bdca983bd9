"""Checks and plans all runs of a suite or of `decide` up front. It loads no model and writes nothing."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.errors import ModelError, OtherWeights, stop_if_cancelled
from halo_forge.experiments.contenders import earlier_runs
from halo_forge.experiments.stored_cells import StoredCell
from halo_forge.experiments.suite_file import within
from halo_forge.models.registry import find_model
from halo_forge.models.remote.connecting.address import as_url
from halo_forge.models.weights.directories import resolve
from halo_forge.models.weights.gguf import part_names
from halo_forge.problems import ProblemSet
from halo_forge.results.schema import Result
from halo_forge.runs.child import call_in_child, picklable
from halo_forge.runs.dry_run import check_and_plan, check_outputs
from halo_forge.runs.estimates.planning import Workload
from halo_forge.runs.estimates.precision import least_precise
from halo_forge.runs.from_model.model_plan import Planner
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.resuming.digests import verdict_digest
from halo_forge.runs.resuming.resume import stored_source
from halo_forge.runs.session.failing_references import warnings_about_set
from halo_forge.runs.session.inputs import choose_problems
from halo_forge.runs.session.judging import Judging, open_judging
from halo_forge.runs.session.outputs import safe_name
from halo_forge.runs.spec import JudgingSettings, RunSpec
from halo_forge.settings.declaring import Stale, declared
from halo_forge.settings.problems import Inputs
from halo_forge.settings.values import SCRIPTED
from halo_forge.store import RunFiles
from halo_forge.store.identity import stored_record
from halo_forge.store.record import RunRecord
from halo_forge.types import JSONObject
from halo_forge.types.events import Listener, ignore
from halo_forge.types.plan import DryRun, Precision, RunPlan
from halo_forge.version import JUDGE_REVISION, __version__

_SETTINGS = declared(Inputs, RunSpec)


@dataclass(frozen=True, slots=True)
class CheckRequest:
    """The runs to check.

    Attributes:
        specs: the runs by title. Each spec has its ``output`` set.
        alpha: the significance level at which two of the models will be compared.
        dry_run: if true, also open the engines and query the servers, but build no environment.
        read_cell: for a suite; given a run, its judge and its digest, says what becomes of its stored run.
    """

    specs: Mapping[str, RunSpec]
    alpha: float
    dry_run: bool
    read_cell: Callable[[ModelRequest, Judging, str], StoredCell] | None = None


@dataclass(frozen=True, slots=True)
class CheckedRuns:
    """The plan of all runs, and for each title a digest that changes whenever the run might give another result."""

    plan: DryRun
    digests: dict[str, str]
    judges: dict[str, JSONObject]  # for each title, what the run would record about its judge
    stored: dict[str, StoredCell]  # for each title, what `CheckRequest.read_cell` has said
    earlier: dict[str, list[RunFiles]]  # for each title of a suite, the runs elsewhere that may have its samples

    @property
    def kept(self) -> dict[str, Result | None]:
        """For each title, the stored result for which its model is not asked."""
        return {title: cell.result for title, cell in self.stored.items()}


def check_in_child(request: CheckRequest, listener: Listener, cancel: threading.Event) -> CheckedRuns:
    """Run `check` in a child process, because it opens a sandbox."""
    specs = {title: picklable(spec) for title, spec in request.specs.items()}  # the check calls no model function
    checked: CheckedRuns = call_in_child(f"{__name__}:check", replace(request, specs=specs), listener, cancel)
    return checked


def check(request: CheckRequest, listener: Listener, cancel: threading.Event) -> CheckedRuns:
    """Validate several runs without starting them. A `UserError` starts with the title of the invalid run.

    Except in a dry run, no model's context is known, so the plan includes long-context problems that will not fit.
    """
    specs = request.specs
    # Group the runs by benchmark, because loading the problems and checking the verifiers is slow.
    of_benchmark = [name for name, one in _SETTINGS.items() if one.stale & (Stale.PROBLEMS | Stale.VERDICTS)]
    titles_by_benchmark: dict[str, list[str]] = {}
    for title, spec in specs.items():
        key = repr([getattr(spec, name) for name in (*of_benchmark, *JudgingSettings.model_fields)])
        titles_by_benchmark.setdefault(key, []).append(title)
    digests, judges, runs, stored = {}, {}, {}, {}
    earlier: dict[str, list[RunFiles]] = {title: [] for title in specs}
    notes: list[str] = []
    precisions: dict[Path, list[Precision]] = {}  # by the folder of the results, of which each benchmark has one
    for titles in titles_by_benchmark.values():
        first = specs[titles[0]]
        with contextlib.ExitStack() as stack:
            with within(titles[0]):
                chosen = choose_problems(first, is_preview=request.dry_run)
                context = open_judging(chosen.problems, first, ignore, cancel, dry_run=request.dry_run)
                judging = stack.enter_context(context)
            if request.dry_run:  # a real run prints them itself
                notes += [*chosen.problems.notes, *warnings_about_set(judging)]
            for title in titles:
                stop_if_cancelled(cancel)
                spec, output = specs[title], Path(str(specs[title].output))
                with within(title):
                    check_outputs(spec, output, chosen)
                    asked = ModelRequest.of(spec, chosen, ignore)
                    asked.check(judging)
                    digests[title] = _digest(spec, judging, asked.settings().sampling.to_json())
                    cell = request.read_cell(asked, judging, digests[title]) if request.read_cell else StoredCell()
                    if cell.other_weights is not None:  # plan the new run
                        asked = _starting_over(asked)
                    kept = cell.result
                    if request.read_cell is not None and kept is None and not (spec.fresh or callable(spec.model)):
                        earlier[title] = _runs_to_reuse(asked, judging.problems)
                    problems = judging.problems if kept is None else _measured(judging.problems, kept)
                    planner = Planner(asked)
                    workload = planner.workload(problems)
                    if kept is not None:
                        run = _skipped_plan(planner, problems, kept.samples.total)
                    elif request.dry_run:
                        run, workload = _opened_plan(asked, judging, cancel, replaces=request.read_cell is not None)
                    else:
                        run = planner.plan(problems)
                runs[title] = replace(run, title=title)
                judges[title], stored[title] = judging.identity(), cell
                precision = workload.precision(chosen.problems.name, request.alpha)
                precisions.setdefault(output.parent, []).append(precision)
    plan = DryRun(tuple(runs[title] for title in specs), tuple(map(least_precise, precisions.values())), tuple(notes))
    return CheckedRuns(plan, digests, judges, stored, earlier)


def _opened_plan(
    request: ModelRequest, judging: Judging, cancel: threading.Event, *, replaces: bool
) -> tuple[RunPlan, Workload]:
    """The plan with the open model. A suite `replaces` the stored run of a local model whose files have changed."""
    try:
        return check_and_plan(request, judging, ignore, cancel)
    except OtherWeights:
        if not replaces:
            raise
    return check_and_plan(_starting_over(request), judging, ignore, cancel)


def _starting_over(request: ModelRequest) -> ModelRequest:
    return ModelRequest.of(request.spec.model_copy(update={"fresh": True}), request.chosen, ignore)


def _runs_to_reuse(request: ModelRequest, problems: ProblemSet) -> list[RunFiles]:
    """The `earlier_runs` of a model, without those that could be resumed but would differ from a new run."""
    address, wanted = request.source.address, request.settings().sampling

    def matches(run: RunFiles) -> bool:
        # Another server may have other weights under the same name.
        is_same_server = address is None or (stored_source(run) or "").partition("#")[0] == address.base
        stored = stored_record(run).sampling
        has_same_limit = stored.max_tokens == wanted.max_tokens
        return is_same_server and has_same_limit and stored.prompt_revision == wanted.prompt_revision

    return list(filter(matches, earlier_runs(safe_name(request.source.name), request.spec, problems)))


def _measured(problems: ProblemSet, result: Result) -> ProblemSet:
    """`problems` without the long-context problems that did not fit the model of `result`."""
    fitting = (p for p in problems.problems if p.prompt_tokens is None or p.id in (result.problems or {}))
    return replace(problems, problems=tuple(fitting))


def _skipped_plan(planner: Planner, problems: ProblemSet, samples: int) -> RunPlan:
    """The plan of a run that is skipped. Its server may be down, and its samples may have been deleted."""
    no_work = planner.plan(replace(problems, problems=()))
    return replace(no_work, problems=len(problems.problems), samples=samples, generated=samples, judged=samples)


def _digest(spec: RunSpec, judging: Judging, sampling: JSONObject) -> str:
    # What an input holds is in the problems, the sampling or the judge, so its path does not matter.
    ignored = {name for name, one in _SETTINGS.items() if one.stale is Stale.NOTHING or one.role.is_input}
    settings = {name: value for name, value in spec.given().items() if name not in ignored}
    model = as_url(str(spec.model), spec.engine, os.environ)
    # The path starts with the suite's folder, as the user has typed that.
    settings["model"] = os.path.relpath(model.removeprefix("@").removeprefix(SCRIPTED))
    settings.pop("prompt_revision", None)  # `sampling` has it, whether it was given or is that of the stored run
    sampling = {**sampling, "fim_template": spec.fim_template}  # a detected one is known only once the run has started
    problems = [(verdict_digest(p), p.category, p.group, p.difficulty) for p in judging.problems.problems]
    judge = judging.added_to(RunRecord()).to_json()
    content = [__version__, JUDGE_REVISION, settings, sampling, judge, problems, _file_states(spec)]
    return hashlib.sha256(json.dumps(content, sort_keys=True, default=repr).encode()).hexdigest()


def _file_states(spec: RunSpec) -> list[tuple[str, int, int]]:
    """The path, size and modification time of a model's files. Hashing them is slow, so only the run does it."""
    paths = {Path(os.path.expanduser(value)) for value in spec.engine_option.values()}  # such as a chat template
    if not callable(spec.model) and (path := find_model(str(spec.model), spec.engine).path) is not None:
        paths.update(path.glob("**/*"), map(path.parent.joinpath, part_names(path.name)))
        with contextlib.suppress(ModelError):  # the run reports it
            weights = resolve(path, fetch=lambda hub_id: Path(os.devnull))  # a base on the hub is not downloaded
            paths.update(file for folder in weights.directories for file in folder.glob("*"))
            paths.update(weights.config_files())  # the tokenizer may be in another folder
    files = filter(os.path.isfile, paths)
    return sorted({(os.path.relpath(file), file.stat().st_size, file.stat().st_mtime_ns) for file in files})
