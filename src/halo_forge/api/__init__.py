"""The commands as functions, for notebooks and scripts (docs/reference/python.md). `halo_forge` exports them.

Each function builds a spec from its arguments and executes it in a child process, which leaves the caller's unchanged.
"""

from __future__ import annotations

import inspect
import os
import secrets
import threading
from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Literal, Unpack, get_args, overload

from halo_forge.advice import Keywords, say
from halo_forge.api import signatures
from halo_forge.api.signatures import Contender, Exported, PathLike, Prompts, SuiteFile, SuiteKeywords
from halo_forge.data.from_repo.spec import FromRepoSettings, FromRepoSpec, RepositorySet
from halo_forge.errors import UserError
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.models.function import ModelFunction
from halo_forge.models.messages import without_none
from halo_forge.report.content.caveat_text import lines_of
from halo_forge.report.notebook import open_display
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.reading import find
from halo_forge.results.revisions import have_different_judges
from halo_forge.results.schema import Result
from halo_forge.runs.child import call_in_child, execute_in_child
from halo_forge.runs.current_verdicts import with_one_judge
from halo_forge.runs.fields import Settings, parse_ks, parse_metrics
from halo_forge.runs.spec import RunSettings, RunSpec, SampleFileSettings
from halo_forge.settings.values import expand_user_path
from halo_forge.training.exporting.spec import DataExport, ExportSettings, ExportSpec
from halo_forge.training.result import TrainingResult
from halo_forge.training.spec import FullSettings, FullSpec, RaftSettings, RaftSpec, SftSettings, SftSpec
from halo_forge.types.caveat_kinds import Severity
from halo_forge.types.events import Event, Finished, Listener, Note, with_wording
from halo_forge.types.plan import DryRun

if TYPE_CHECKING:
    from halo_forge.comparison import Comparison, Leaderboard
    from halo_forge.comparison.decision import Decision
    from halo_forge.experiments.suite import SuiteResult
    from halo_forge.report.content.listing import Results

_RESUME_HINT = Keywords.repeat


@signatures.like_run(RunSettings)
def run(
    model: PathLike | ModelFunction, prompts: Prompts, *, dry_run: bool = False, **settings: Any
) -> Result | DryRun:
    """Measure a model: sample programs, judge them, and write the result. A run that was started before is resumed.

    The keywords are the options of ``halo-forge benchmark run``, with ``_`` for ``-``.

    Args:
        model: any value of ``--model``, or a function from chat messages to a text. The function is called in this
            thread. An unfinished run of it is resumed if `model_name` is given, and a finished one is repeated.
        prompts: the name or the file of a problem set, or its problems as dicts.
        dry_run: only check the run, and return its plan (docs/reference/running.md).

    Returns:
        the result. If generating or judging failed for some samples, its `missing` or `unscored` is above 0.

    Raises:
        UserError: a mistake in the arguments or their files.
    """
    resume_hint = f"{_RESUME_HINT}, without rejudge=True" if settings.get("rejudge") else _RESUME_HINT
    if callable(model) and not settings.get("model_name"):
        # The function may differ from that of an earlier call, so a random name keeps it from reusing those samples.
        name = getattr(model, "__name__", type(model).__name__).strip("<>")
        settings["model_name"] = f"{name}-{secrets.token_hex(3)}"
        resume_hint = f"make the call with model_name={settings['model_name']!r}"
    return _execute_run(resume_hint, dry_run, model=model, prompts=prompts, **settings)


@signatures.like_score(SampleFileSettings)
def score(samples: PathLike, prompts: Prompts, *, dry_run: bool = False, **settings: Any) -> Result | DryRun:
    """Judge the samples in a file or folder, and write the result.

    The keywords are the options of ``halo-forge benchmark score``. See `run` for the rest.
    """
    if not isinstance(samples, str | os.PathLike):
        raise UserError(f"samples has the type {type(samples).__name__}; give a file or a folder of samples")
    return _execute_run(_RESUME_HINT, dry_run, samples_file=samples, prompts=prompts, **settings)


def load_results(*paths: PathLike | Sequence[PathLike]) -> Results:
    """Read all results in some folders or files, the oldest first, as ``halo-forge benchmark report --list`` does.

    They need not be comparable. A run that is running or was stopped is among them, and has `Result.unfinished`.

    Raises:
        UserError: a folder has no result, or a file is none.
    """
    from halo_forge.report.content.listing import Results  # imports the comparisons

    sources = _flattened(paths)
    if not sources or not all(isinstance(path, str | os.PathLike) for path in sources):
        raise UserError('give folders or files of results, as in load_results("results/")')
    loaded = find.load_results([os.path.expanduser(path) for path in sources], unfinished=True, imports=True)
    with _open_listener(()) as listener:
        for line in loaded.notes:
            listener(Note(say("note: ", line)))
    return Results.by_date(loaded.results)


def _flattened(arguments: Sequence[object]) -> list[Any]:
    """The arguments of a function that takes its items one by one, or in lists."""
    return [item for one in arguments for item in (one if isinstance(one, list | tuple) else [one])]


def compare(
    *results: Result | PathLike | Sequence[Result | PathLike],
    baseline: Result | PathLike | None = None,
    k: int | Sequence[int] = 1,
    tries: int = 1,
    metrics: Sequence[str] = (),
    force: bool = False,
    require: Literal["no-worse", "better", "equivalent"] | None = None,
    margin: float | None = None,
) -> Comparison | Leaderboard:
    """Say which result is better, and whether the difference is real, as ``halo-forge benchmark compare`` does.

    Results on several benchmarks give a table of models by benchmarks.

    Args:
        results: results, their files or folders of them; the first is the baseline, unless `baseline` names another.
        k: report pass@k for these k. The first k decides which result is better.
        tries: compare the pass rates after this many tries instead.
        force: compare results that are not comparable; the comparison then says so.
        require: the condition that the other results must meet relative to the baseline, within `margin` points. The
            outcome is in the comparison's `gate`.

    Raises:
        UserError: there are fewer than two results, or they are not comparable.
    """
    from halo_forge import comparison  # imports scipy, which a run's caller does not need

    sources: list[Any] = list(map(expand_user_path, _flattened(results)))
    for source in sources if baseline is None else [*sources, baseline]:
        if not isinstance(source, Result | str | os.PathLike):
            raise UserError(f"{type(source).__name__} is not a result; give what run or score returned, or its file")
    with _keywords(inspect.signature(compare).parameters).errors():
        ks, extra_metrics = parse_ks(k), parse_metrics(metrics)
        return comparison.compare(
            sources,
            baseline=os.path.expanduser(baseline) if isinstance(baseline, str | os.PathLike) else baseline,
            ks=ks,
            metrics=extra_metrics,
            force=force,
            require=require,
            margin=margin,
            tries=tries,
            judge_again=_with_one_judge,
        )


def _with_one_judge(results: Sequence[Result]) -> list[Result]:
    if not have_different_judges(results):
        return list(results)
    with _open_listener(inspect.signature(compare).parameters) as listener:
        return with_one_judge(results, listener, threading.Event())


@signatures.like_decide(DecideSettings)
def decide(
    baseline: Contender, candidate: Contender, prompts: Prompts, *, dry_run: bool = False, **settings: Any
) -> Decision | DryRun:
    """Sample two models only until their difference is settled, as ``halo-forge benchmark decide`` does.

    The keywords are the command's options. Each model is given as for `run`; one may be a result or its file. To
    resume with functions as models, name both in `model_name`. With `dry_run`, only the plan is returned.

    Raises:
        UserError: a mistake in the arguments or their files.
        HaloForgeError: too many samples are missing for a decision. Finished samples are kept.
    """
    from halo_forge.experiments import decide as deciding  # imports numpy and scipy

    with _open_listener(DecideSettings.model_fields) as listener:
        decide_settings = DecideSettings(**without_none(**settings))  # ``None`` asks for the default
        function = deciding.plan_decision if dry_run else deciding.decide
        return function([baseline, candidate], prompts, decide_settings, listener, threading.Event())


@overload
def suite(file: SuiteFile, *, dry_run: Literal[False] = False, **options: Unpack[SuiteKeywords]) -> SuiteResult: ...
@overload
def suite(file: SuiteFile, *, dry_run: Literal[True], **options: Unpack[SuiteKeywords]) -> DryRun: ...
def suite(
    file: SuiteFile,
    *,
    output: PathLike | None = None,
    html: PathLike | None = None,
    note: str | None = None,
    fresh: bool = False,
    rejudge: bool = False,
    max_cost: float | None = None,
    max_time: str | float | None = None,
    dry_run: bool = False,
) -> SuiteResult | DryRun:
    """Measure several models on several benchmarks, as ``halo-forge benchmark suite`` does (docs/reference/suites.md).

    Args:
        file: a TOML file, or a dict with the same keys.
        output: the folder of the results.
        note: a text to keep in each result.
        max_cost: the US dollars that all runs together may spend.
        max_time: the time for all runs together, such as ``"8h"``, or in seconds.
        dry_run: only check the suite, and return its plan.

    Raises:
        UserError: a mistake in the suite; nothing was run.
    """
    from halo_forge.experiments.suite import plan_suite, run_suite
    from halo_forge.experiments.suite_file import read_suite

    with _open_listener(RunSpec.model_fields) as listener:  # the keys of its file
        loaded_suite = read_suite(file).with_options(
            output=output, html=html, note=note, fresh=fresh, rejudge=rejudge, max_cost=max_cost, max_time=max_time
        )
        function = plan_suite if dry_run else run_suite
        return function(loaded_suite, listener, threading.Event())


@signatures.like_full(FullSettings)
def full(
    model: PathLike, prompts: PathLike = "demo", *, dry_run: bool = False, **settings: Any
) -> TrainingResult | DryRun:
    """Measure a model, train it with RAFT, and measure it again. A run that was started before is resumed.

    The keywords are the options of ``halo-forge benchmark full``; ``--continue`` is `continue_training`. With
    `dry_run`, it only returns the plan.

    Raises:
        UserError: a mistake in the arguments or their files.
        HaloForgeError: sampling or training failed. Finished work is kept.
    """
    return _train("halo_forge.training.raft.execute", FullSpec, dry_run, model=model, prompts=prompts, **settings)


@signatures.like_raft(RaftSettings)
def train_raft(
    model: PathLike, prompts: PathLike, *, dry_run: bool = False, **settings: Any
) -> TrainingResult | DryRun:
    """Train a model on its own correct samples, as ``halo-forge raft train`` does.

    This is `full` without the measurements before and after training.
    """
    return _train("halo_forge.training.raft.execute", RaftSpec, dry_run, model=model, prompts=prompts, **settings)


@signatures.like_sft(SftSettings)
def train_sft(model: PathLike, data: PathLike, *, dry_run: bool = False, **settings: Any) -> TrainingResult | DryRun:
    """Train a model on the answers in a file or a data set, as ``halo-forge sft train`` does. See `full` for errors."""
    return _train("halo_forge.training.sft.execute", SftSpec, dry_run, model=model, data=data, **settings)


@signatures.like_from_repo(FromRepoSettings)
def problems_from_repo(repository: PathLike, **settings: Any) -> RepositorySet:
    """Make a problem set from a repository's commits or Python functions, as ``halo-forge data from-repo`` does.

    The keywords are the command's options, of which `output` is required. The returned set can be passed to `run`.

    Raises:
        UserError: a mistake in the arguments, or a project whose tests do not run.
    """
    fields = {"repository": repository, **settings}
    problem_set: RepositorySet = _call_task("halo_forge.data.from_repo.build:make_set", FromRepoSpec, fields)
    return problem_set


@signatures.like_export(ExportSettings)
def export(source: Exported | Sequence[Exported], **settings: Any) -> DataExport:
    """Write verified answers, or problems, as a file for a trainer, as ``halo-forge data export`` does.

    The keywords are its options, of which `output` is required.

    Args:
        source: one or several results, their files or folders; for the formats ``grpo`` and ``verl``, a problem set.

    Raises:
        UserError: a mistake in the arguments or their files.
    """
    sources = source if isinstance(source, list | tuple) else [source]
    fields = {"sources": [item.path if isinstance(item, Result) else item for item in sources], **settings}
    result: DataExport = _call_task("halo_forge.training.exporting.data:export_data", ExportSpec, fields)
    return result


def _call_task(task: str, spec_type: type[Settings], fields: Mapping[str, Any]) -> Any:
    """Validate `fields` as a `spec_type`, and call the function `task` with that spec in a child process."""
    with _open_listener(spec_type.model_fields) as listener:
        return call_in_child(task, spec_type(**without_none(**fields)), listener, threading.Event())


def _train(module: str, spec_type: type[Settings], dry_run: bool, /, **fields: Any) -> TrainingResult | DryRun:
    function = "dry_run" if dry_run else "execute"
    result: TrainingResult | DryRun = _call_task(f"{module}:{function}", spec_type, fields)
    return result


def _execute_run(resume_hint: str, dry_run: bool, /, **fields: Any) -> Result | DryRun:
    if dry_run:
        plan: DryRun = _call_task("halo_forge.runs.dry_run:dry_run", RunSpec, fields)
        return plan
    with _open_listener(RunSpec.model_fields, resume_hint) as listener:
        return execute_in_child(RunSpec(**without_none(**fields)), listener, threading.Event())


@contextmanager
def _open_listener(names: Container[str], resume_hint: str = _RESUME_HINT) -> Iterator[Listener]:
    """Yield a listener that displays events. They and the block's errors advise a function with these keywords."""
    wording = _keywords(names, resume_hint)
    with wording.errors(), open_display() as display:

        def listen(event: Event) -> None:
            if isinstance(event, Finished):  # show the caveats now, because the caller may only print the score
                for line in lines_of(caveats_of(event.result), event.result):
                    display(Note(str(line), alarming=line.severity is Severity.FAULT))
                event = Note(f"result   {event.result.path}")
            display(event)

        yield with_wording(listen, wording)


def _keywords(names: Container[str], resume_hint: str = _RESUME_HINT) -> Keywords:
    specs = (RunSpec, DecideSettings, FullSpec, SftSpec, FromRepoSpec, ExportSpec)
    types = {name: field.annotation for spec in specs for name, field in spec.model_fields.items()}
    types |= {"force": bool, "dry_run": bool, "thinking": str}  # --thinking takes on or off
    flags = {name for name, kind in types.items() if bool in (kind, *get_args(kind))}
    return Keywords(names, flags, others=types, repeat=resume_hint)
