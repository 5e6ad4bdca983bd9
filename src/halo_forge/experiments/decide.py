"""`decide`: sample two models in stages, until it is clear how they compare or more samples would not help.

Each stage ends with an interim analysis, which statisticians call a "look". `halo_forge.comparison.interim` has the
stopping rule. Each model has one ordinary run, which first gets more problems and then more samples per problem.

Only these two runs are needed to resume: the analyses are repeated on their stored samples.
"""

from __future__ import annotations

import hashlib
import os
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from halo_forge._util.privacy import without_home
from halo_forge.advice import say, say_all
from halo_forge.comparison import margin, side_by_side
from halo_forge.comparison.build import sample_counts
from halo_forge.comparison.checks import common_problems, obstacles
from halo_forge.comparison.cut_answers import extremes
from halo_forge.comparison.decision import Decision
from halo_forge.comparison.interim import (
    Evidence,
    Look,
    Question,
    can_settle,
    examine,
    fewest_problems,
    plan_looks,
    with_cut_answers,
    with_lost_samples,
)
from halo_forge.comparison.lost_samples import asked_problems, lost_extremes
from halo_forge.comparison.statistics import group_means, score_gaps
from halo_forge.errors import HOW_TO_RESUME, EngineError, TimeIsUp, Undecidable, UserError, pluralise, quote_path
from halo_forge.experiments.check import CheckRequest, check_in_child
from halo_forge.experiments.contenders import SampledModel, StoredResult, earlier_runs
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.models.base import is_url
from halo_forge.models.messages import as_object
from halo_forge.models.registry import find_model
from halo_forge.models.remote.connecting.address import Address
from halo_forge.problems import ProblemSet
from halo_forge.report.content.agent_text import is_agent
from halo_forge.report.content.numbers import format_points
from halo_forge.report.terminal.decision import to_json
from halo_forge.results.reading.find import load_results
from halo_forge.results.result_file import starts_like_result
from halo_forge.results.revisions import (
    describe_judges,
    has_other_revision,
    how_to_judge_again,
    outdated_prompt_revision,
)
from halo_forge.results.schema import Result
from halo_forge.results.tries import AfterTries, first_try
from halo_forge.runs.child import forking_children
from halo_forge.runs.current_verdicts import with_current_judge
from halo_forge.runs.estimates.precision import half_width, least_precise, smallest_difference
from halo_forge.runs.fields import path_or_rows
from halo_forge.runs.from_model.agent import agent_solver
from halo_forge.runs.from_model.model_request import FUNCTION_IS_ASKED_AGAIN
from halo_forge.runs.from_model.opening_notes import announce_shared_keys
from halo_forge.runs.resuming.earlier_settings import name_for_files, stored_default_limit
from halo_forge.runs.resuming.resume import stored_gap_limit, stored_prompt_revision
from halo_forge.runs.session import costs
from halo_forge.runs.session.inputs import choose_problems, download_model, id_file, preview_problems
from halo_forge.runs.session.judging import adapt_to_verifier
from halo_forge.runs.session.outputs import page_output, path_of, run_outputs, safe_name, write_file
from halo_forge.runs.session.publish import write_comparison_page
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.runs.spec import RunSpec
from halo_forge.settings.values import DEFAULT_SAMPLES, SCRIPTED
from halo_forge.store import RunFiles
from halo_forge.store.files import is_special_file
from halo_forge.store.lines import encode_document
from halo_forge.store.ownership import Output, declare, document_with, read_document, set_aside
from halo_forge.store.record import LooksRecord, RunRecord
from halo_forge.types import Problem
from halo_forge.types.events import Finished, Listener, Note, Planned, ignore, without_events
from halo_forge.types.plan import DryRun

DECISION_FILE = "decision.json"
_MIN_JUDGED_SHARE = 0.9  # the fraction of a look's samples that must have a verdict
_MAX_NAME_BYTES = 255  # of a file or folder
_MAX_STEM_BYTES = _MAX_NAME_BYTES - len("-a.generated.jsonl.old-99")  # the most that is added to a model's name
Contender = SampledModel | StoredResult
_Entry = Result | RunSpec  # one of the two models as the user named it: a stored result, or a run to sample


@dataclass(frozen=True, slots=True)
class _Design:
    """The plan of the experiment. `sides` is (baseline, candidate), and `ids` are the problems in sampling order."""

    question: Question
    sides: Sequence[Contender]
    ids: Sequence[str]
    groups: Mapping[str, str]  # by id; a problem without a group is a group of its own
    looks: tuple[Look, ...]
    folder: Path
    page: Path | None  # the HTML report, if one was requested


@forking_children()
def decide(
    models: Sequence[Any], prompts: Any, settings: DecideSettings, listener: Listener, cancel: threading.Event
) -> Decision:
    """Decide between two models, the baseline first, and write their results and `DECISION_FILE` into a folder.

    Args:
        models: each is a value for `RunSpec.model`, a `Result`, or the path of a result file.

    Raises:
        UserError: a run cannot start, or the two are not comparable.
        Undecidable: no answers could settle the question, or a result is not valid or has another judge.
        EngineError: too many samples are missing or have no verdict. Finished samples are kept.
        TimeIsUp: ``max_time`` has ended before the first look. After that, it ends the decision as undecided.
        Cancelled: `cancel` was set.
    """
    deadline = Deadline(settings.max_seconds)
    design = _prepare(models, prompts, settings, listener, cancel, dry_run=False)
    question, planned = design.question, design.looks
    sampled = [side for side in design.sides if isinstance(side, SampledModel)]
    for spec in (side.spec for side in sampled if not callable(side.spec.model)):  # so that the check can open them
        download_model(find_model(str(spec.model), spec.engine), listener, cancel)
    listener(Planned(_checked_plan(design, listener, cancel)))
    if settings.fresh:  # all at once, since a decision that stops at its baseline is resumed without --fresh
        set_aside(design.folder / DECISION_FILE)
        for model in sampled:
            model.start_over()
    elif (functions := [side for side in sampled if callable(side.spec.model)]) and _is_repeated(design, settings):
        listener(Note(FUNCTION_IS_ASKED_AGAIN))
        for model in functions:
            model.start_over()
        set_aside(design.folder / DECISION_FILE)

    evidence: list[Evidence] = []
    is_out_of_time = False
    for number, look in enumerate(planned, 1):
        if (sampled_now := _results_at(number, design, settings, deadline, listener)) is None:
            if not evidence:
                raise TimeIsUp("no decision: [[--max-time]] is over before the first look; ", HOW_TO_RESUME)
            # The files get the results of the last whole look again, which takes no model.
            for model in sampled:
                model.listener = ignore
            results = _results_at(number - 1, design, settings, Deadline(None), ignore) or []
            is_out_of_time = True
            break

        results = sampled_now
        problem_ids = _comparable_problems(results)
        scored = results if settings.max_tries == 1 else [AfterTries.of(one, settings.max_tries) for one in results]
        baseline, candidate = (sample_counts(result, problem_ids) for result in scored)
        groups = [design.groups[name] for name in problem_ids]
        evidence.append(_evidence(scored, problem_ids, look, design))
        if question.is_over(evidence[-1]):
            break
        listener(Note(f"not settled: {format_points(evidence[-1].low)} to {format_points(evidence[-1].high)} pts"))

    def settles(low: float, high: float) -> bool:  # with more problems too, the interval includes the difference
        return question.is_settled(min(low, evidence[-1].difference), max(high, evidence[-1].difference))

    comparison = side_by_side(results, ks=(1,), force=True, rule=question.rule, tries=settings.max_tries)
    more_problems = None  # an estimate of how many further problems would settle the question
    last = evidence[-1]
    if not (is_out_of_time or question.is_settled(last.low, last.high) or last.depends_on_cut or last.depends_on_lost):
        gaps = group_means(score_gaps(candidate, baseline, 1), groups)
        more_problems = margin.more_problems(gaps, comparison.pairs[0], settles, planned[-1].alpha)
    decision = Decision(question, planned, tuple(evidence), comparison, more_problems, is_out_of_time)
    write_file(design.folder / DECISION_FILE, encode_document(to_json(decision)))
    if design.page is not None:
        write_comparison_page(design.page, comparison, listener)
    return decision


def _is_repeated(design: _Design, settings: DecideSettings) -> bool:
    """Whether the folder has a decision that ran to its end, and the user has not asked for its stored answers."""
    with suppress(OSError, ValueError):
        decision = as_object(as_object(read_document(design.folder / DECISION_FILE)).get("decision"))
        return not (settings.rejudge or decision.get("ended_at_time_limit"))
    return False


def _results_at(
    number: int, design: _Design, settings: DecideSettings, deadline: Deadline, listener: Listener
) -> list[Result] | None:
    """Sample both models for a look, and save their results; ``None`` if the time ends first."""
    look, sampled = design.looks[number - 1], [side.spec for side in design.sides if isinstance(side, SampledModel)]
    size = f"{pluralise(look.problems, 'problem')}, {pluralise(look.samples, 'sample')} each"
    results: list[Result] = []
    for role, side in zip(("baseline", "candidate"), design.sides, strict=True):
        if deadline.has_passed():
            return None
        listener(Note(f"look {number} of {len(design.looks)}, {size}: {side.name}"))
        if isinstance(side, SampledModel):
            side.max_cost = costs.remaining_limit(side.spec, settings.max_cost, sampled)
            side.max_time = None if (left := deadline.seconds_left) is None else max(left, 0.001)
        result = side.result(design.ids[: look.problems], look.samples)
        if result.ended_at_time_limit:
            return None

        if settings.model_name:  # `side.name` is made safe for files
            renamed = replace(result.run_record.model, name=settings.model_name[len(results)])
            result = result.with_run(replace(result.run_record, model=renamed))
        results.append(_save_with_looks(result, role, design.question, design.looks, number))
        if settings.max_cost is not None:
            listener(Note(costs.total_text(settings.max_cost, sampled)))
        if isinstance(side, SampledModel):  # a stored result was checked as a whole
            _check_complete(result)
            _check_valid(result)
    return results


def _evidence(results: Sequence[Result], judged: Sequence[str], look: Look, design: _Design) -> Evidence:
    """One interim analysis, which settles nothing that cut answers or lost samples could reverse."""

    def examined(pair: Sequence[Result], ids: Sequence[str]) -> Evidence:
        a, b = (sample_counts(result, ids) for result in pair)
        return examine(a, b, look, design.looks[-1], design.question, [design.groups[name] for name in ids])

    (baseline, candidate), asked = results, asked_problems(results)
    if_uncut = [examined(pair, judged) for pair in extremes(baseline, candidate)]
    if_judged = [examined(pair, asked) for pair in lost_extremes(baseline, candidate, asked)]
    evidence = with_cut_answers(examined(results, judged), if_uncut, design.question)
    return with_lost_samples(evidence, if_judged, design.question)


def plan_decision(
    models: Sequence[Any], prompts: Any, settings: DecideSettings, listener: Listener, cancel: threading.Event
) -> DryRun:
    """The dry run of `decide`: the plan of its last look, which it reaches unless it stops early."""
    design = _prepare(models, prompts, settings, listener, cancel, dry_run=True)
    plan, looks = _checked_plan(design, listener, cancel), design.looks
    if len(looks) == 1:
        return plan
    size = f"{pluralise(looks[0].problems, 'problem')} with 1 sample each"
    note = f"this is the last of {len(looks)} looks; it may stop after the first, at {size}"
    return replace(plan, notes=(*plan.notes, note))


def _checked_plan(design: _Design, listener: Listener, cancel: threading.Event) -> DryRun:
    """Check the judge and both models before anything is sampled or set aside. Returns the plan of the last look."""
    last, sampled = design.looks[-1], [side for side in design.sides if isinstance(side, SampledModel)]
    announce_shared_keys((side.spec for side in sampled), listener)
    with id_file(design.ids) as only:
        last_look: dict[str, Any] = {"only": only, "samples": last.samples}
        specs = {side.name: RunSpec(**side.spec.given() | last_look) for side in sampled}
        checked = check_in_child(CheckRequest(specs, last.alpha, dry_run=True), listener, cancel)
    for side in design.sides:
        if isinstance(side, StoredResult):  # each look checks all settings, but those of the judge are known now
            run = replace(side.whole.run_record, packages=None).to_json() | checked.judges[sampled[0].name]
            _check_comparable([side.whole, side.whole.model_copy(update={"run": run, "path": "this command"})])

    # Only a run knows which problems fit its context, and only the design has the groups of a stored result.
    (of_runs,), groups = checked.plan.precision, len(set(design.groups.values()))
    difference = smallest_difference(groups, last.samples, last.alpha)
    of_design = replace(of_runs, half_width=half_width(groups), smallest_difference=difference)
    return replace(checked.plan, precision=(least_precise([of_runs, of_design]),))


def _prepare(
    models: Sequence[Any],
    prompts: Any,
    settings: DecideSettings,
    listener: Listener,
    cancel: threading.Event,
    *,
    dry_run: bool,
) -> _Design:
    """Check the settings, make a contender of each model, and plan the looks on the problems that both can have."""
    question = Question.of(settings.require, settings.margin)
    if len(models) != 2:
        raise UserError(
            f"a decision is between two models, not {len(models)}; give [[--model]] twice, the baseline first"
        )
    # Convert `prompts` once for both models, because it may be a one-shot iterator. Each look sets its own `samples`.
    shared: dict[str, Any] = settings.run_settings() | {"prompts": path_or_rows(prompts), "samples": 1}
    entries = [
        _stored_result(model) or RunSpec(**shared, **settings.prices_for(number), model=model)
        for number, model in enumerate(models)
    ]
    runs = iter(costs.without_needless_limits([entry for entry in entries if isinstance(entry, RunSpec)]))
    entries = [next(runs) if isinstance(entry, RunSpec) else entry for entry in entries]
    if settings.header:
        headers = settings.headers_for([_server_suffix(entry) or None for entry in entries])
        entries = [
            RunSpec(**entry.given(), header=own) if isinstance(entry, RunSpec) else entry
            for entry, own in zip(entries, headers, strict=True)
        ]
    if not dry_run:
        entries = [with_current_judge(one, listener, cancel) if isinstance(one, Result) else one for one in entries]
    spec = next((entry for entry in entries if isinstance(entry, RunSpec)), None)
    if spec is None:
        raise UserError("both models are results, so nothing is left to sample; compare them with benchmark compare")
    has_result = any(isinstance(entry, Result) for entry in entries)
    chosen = preview_problems(spec, needs_real_ones=has_result) if dry_run else choose_problems(spec)
    problem_set = adapt_to_verifier(chosen.problems, spec.verifier, ignore)

    def folder_for(names: list[str]) -> Path:
        def of_set(set_name: str) -> Path:
            return _output_folder(settings.output, safe_name("decide", names[0], "vs", names[1], set_name))

        return of_set(name_for_files(problem_set, lambda one: (of_set(one) / f"{name}.json" for name in names)))

    names, as_typed = _model_names(entries, settings.model_name, listener, cancel, dry_run=dry_run)
    if any(os.path.exists(RunFiles.of(folder_for(as_typed) / f"{name}.json").run) for name in as_typed):
        names = as_typed  # a stored decision keeps its files
    folder = folder_for(names)
    seed = 0 if settings.seed is None else settings.seed
    problems = _usable_problems(problem_set)
    outputs = [folder / f"{name}.json" for name in names]
    revision = _prompt_revision(entries, outputs, spec, listener)
    sides: list[Contender] = []
    for entry, name, output in zip(entries, names, outputs, strict=True):
        if isinstance(entry, Result):
            _check_stored_result(entry, spec.for_problems(problem_set.problems))
            _check_valid(entry)
            stored = StoredResult(name, entry, output, seed)
            sides.append(stored)
            problems = stored.shared_problems(problems)
            _check_enough_verdicts(entry, problems)
        else:
            changes: dict[str, Any] = {"prompt_revision": revision, "output": output}
            if settings.model_name or callable(entry.model):
                changes["model_name"] = name
            if any(problem.suffix is not None for problem in problems):  # or each look would choose its own default
                changes["max_tokens"] = _gap_limit(entry, problem_set.problems, outputs)
            elif not callable(entry.model) and (limit := stored_default_limit(entry, outputs)):
                changes["max_tokens"] = limit
            run = RunSpec(**entry.given() | changes)
            earlier, on_event = earlier_runs(name, run, problem_set), without_events(listener, Planned, Finished)
            sides.append(SampledModel(name, run, on_event, cancel, earlier))
    if lost := len(problem_set.problems) - len(problems):
        listener(Note(f"note: {pluralise(lost, 'problem')} left out, which cannot be judged or which the result lacks"))

    def shuffled_position(name: str) -> bytes:
        return hashlib.sha256(f"{seed}\0{name}".encode("utf-8", "surrogatepass")).digest()

    ids = sorted((problem.id for problem in problems), key=shuffled_position)
    page = page_output(settings.html, folder.name, creates=folder)
    _declare_files(sides, folder, page)
    looks = _checked_looks(problems, sides, settings, listener)
    groups = {without_home(problem.id): problem.group or problem.id for problem in problems}  # by a result's ids
    return _Design(question, sides, ids, groups, looks, folder, path_of(page))


def _declare_files(sides: Sequence[Contender], folder: Path, page: Output | None) -> None:
    reads: list[str] = []
    writes = [Output(folder / DECISION_FILE, document_with("kind", "headline", "decision"))]
    for side in sides:
        if isinstance(side, StoredResult):
            reads.append(side.whole.path)
            writes.append(Output(side.output, _is_part_of_result))
        else:
            reads += side.spec.inputs
            writes += run_outputs(Path(str(side.spec.output)))
    declare(reads=reads, writes=[*writes, page])


def _is_part_of_result(path: Path) -> bool:
    return RunRecord.of_result(read_document(path)).part_of is not None


def _prompt_revision(entries: Sequence[_Entry], outputs: Sequence[Path], spec: RunSpec, listener: Listener) -> int:
    """The prompt revision for both models: from the user, else from the resumed runs, else from a stored result."""
    if spec.prompt_revision is not None:
        return spec.prompt_revision
    resumed_revision = None if spec.fresh else stored_prompt_revision(outputs)
    result_revisions = (outdated_prompt_revision(entry.run_record) for entry in entries if isinstance(entry, Result))
    stored_revision = resumed_revision or next(result_revisions, None) or spec.newest_prompt_revision
    revision = min(stored_revision, spec.newest_prompt_revision)  # a newer halo-forge may have stored an unknown one
    if revision != spec.newest_prompt_revision:
        listener(Note(f"note: the prompts are of revision {revision}, like those of the stored samples"))
    return revision


def _gap_limit(spec: RunSpec, problems: Sequence[Problem], outputs: Sequence[Path]) -> int:
    """The token limit for fill-in-the-middle. A started decision keeps its default, as a single run does."""
    if spec.max_tokens is None and not spec.fresh and (limit := stored_gap_limit(outputs)):
        return limit
    return spec.for_problems(problems).sampling_settings().max_tokens


def _stored_result(model: Any) -> Result | None:
    """The stored result, if `model` is a `Result` or the path of a result file; ``None`` if it is a model to sample."""
    if isinstance(model, Result):
        return first_try(model)  # it may come from a comparison with --tries
    path = os.path.expanduser(model) if isinstance(model, str | os.PathLike) else ""
    is_result = path.endswith(".json") and not path.startswith((SCRIPTED, "@")) and not is_url(path)
    if not (is_result or starts_like_result(Path(path))):  # a result such as qwen2.5 has no .json
        return None
    results = load_results([path]).results
    if len(results) != 1:
        raise UserError(f"[[--model {quote_path(path)}]] is not the result of a run; give a result, or a model")
    return results[0]


def _model_names(
    entries: Sequence[_Entry], user_names: Sequence[str], listener: Listener, cancel: threading.Event, *, dry_run: bool
) -> tuple[list[str], list[str]]:
    """The file names of the two models, based on `user_names` if given: without their URLs' secrets, and with them."""

    def name_of(entry: _Entry) -> str:
        if isinstance(entry, Result):
            return entry.name or "baseline"
        if callable(entry.model):  # random suffix: an earlier call may have had another function
            return f"{getattr(entry.model, '__name__', 'function').strip('<>')}-{os.urandom(3).hex()}"
        source = find_model(str(entry.model), entry.engine)
        if source.built_in is not None and not dry_run:  # another model may stand in for it
            source = download_model(source, listener, cancel)
        return source.name

    names = [name_of(entry) for entry in entries]  # always, because this also validates --model
    if names[0] == names[1] and _server_suffix(entries[0]) != _server_suffix(entries[1]):
        # A run identifies a server's model only by name. Without the address in the file name, a later decision
        # between other servers would reuse these samples.
        names = [name + _server_suffix(entry) for name, entry in zip(names, entries, strict=True)]

    addresses = map(_address, entries)
    as_typed = [name if one is None else one.revealed(name) for name, one in zip(names, addresses, strict=True)]
    return _distinct_stems(user_names or names), _distinct_stems(user_names or as_typed)


def _distinct_stems(names: Sequence[str]) -> list[str]:
    first, second = (_shortened(safe_name(name), _MAX_STEM_BYTES) for name in names)
    is_reserved = any(f"{name}.json" == DECISION_FILE or name.endswith(".run") for name in (first, second))
    return [f"{first}-a", f"{second}-b"] if first == second or is_reserved else [first, second]


def _shortened(name: str, max_bytes: int) -> str:
    """`name`, or its start and a hash if it is too long for a file, as a list of servers may be."""
    encoded = os.fsencode(name)
    return name if len(encoded) <= max_bytes else f"{name[:50]}-{hashlib.sha256(encoded).hexdigest()[:8]}"


def _server_suffix(entry: _Entry) -> str:
    """A name suffix ``-HOST:PORT/PATH`` that identifies a model's server; empty if the model is not on a server."""
    return "" if (address := _address(entry)) is None else f"-{address.base.partition('://')[2].removesuffix('/v1')}"


def _address(entry: _Entry) -> Address | None:
    if isinstance(entry, Result) or callable(entry.model):
        return None
    return find_model(str(entry.model), entry.engine).address


def _output_folder(output: str | Path | None, name: str) -> Path:
    if output is None:
        return Path("results", _shortened(name, _MAX_NAME_BYTES))
    folder = Path(output)
    is_file_name = folder.suffix == ".json" and not str(output).endswith("/")
    if output in ("-", "") or ((is_file_name or os.path.exists(folder)) and not os.path.isdir(folder)):
        raise UserError(
            f"[[--output {quote_path(str(output))}]]: a decision leaves two results; name a folder for them"
        )
    return folder


def _check_stored_result(result: Result, other: RunSpec) -> None:
    path = quote_path(result.path)
    if result.missing:  # they would bias the decision, as in `_check_complete`
        raise EngineError(f"no decision: {path} lacks samples; finish its run, or give its model")
    if other.max_tries > 1:
        raise UserError(
            f"[[--tries]] needs two models, and {path} is a result; give its model, or use benchmark compare"
        )
    run = result.run_record
    if run.sampling and other.is_agent != is_agent(result):
        reason = (
            say("single answers; give [[--no-agent]] and no agent option")
            if other.is_agent
            else say("an agent; give [[--agent]]")
        )
        raise UserError(f"{path} was measured with ", reason)

    stored_tokens = run.sampling.max_tokens
    tokens = other.sampling_settings().max_tokens
    if stored_tokens is None or callable(other.model) or stored_tokens == tokens:
        return
    # A default is no reason to cut the other model.
    if other.is_agent or run.max_tokens_origin == "chosen" or tokens < stored_tokens:
        is_default = run.max_tokens_origin == "default"
        advice = say("leave [[--max-tokens]] out") if is_default else say(f"give [[--max-tokens {stored_tokens}]]")
        raise UserError(f"{path} was measured with another token limit; ", advice)


def _check_enough_verdicts(result: Result, problems: Sequence[Problem]) -> None:
    """Apply the limit of `_check_complete` to the `problems` of a stored result, before anything is sampled."""
    expected = len(problems) * (result.run_record.samples or 0)  # not known for a file of samples
    judged = sum(count.n for problem in problems if (count := (result.problems or {}).get(without_home(problem.id))))
    if result.unscored and judged < _MIN_JUDGED_SHARE * expected:
        reason = f"{expected - judged} of {expected} samples of {quote_path(result.path)} have no verdict"
        raise EngineError(f"no decision: {reason}; fix the cause, and resume its run")


def _max_samples(
    problems: Sequence[Problem], sides: Sequence[Contender], settings: DecideSettings, listener: Listener
) -> int:
    limit = DEFAULT_SAMPLES if settings.max_samples is None else settings.max_samples
    ids = [problem.id for problem in problems]
    for side in sides:
        if isinstance(side, StoredResult) and (stored := side.samples_each(ids)) < limit:
            limit = stored
            listener(Note(f"note: {side.name} has {pluralise(limit, 'sample')} a problem, so the other gets no more"))
    if settings.sampling == "model" and "temperature" not in settings.chosen_sampling():
        return limit  # the temperatures are not known before the models are opened
    sampling = settings.sampling_settings()
    spec = next((side.spec for side in sides if isinstance(side, SampledModel) and not callable(side.spec.model)), None)
    if spec is not None and (solver := agent_solver(spec, ignore)) is not None:
        sampling = solver.sampling(sampling)  # --agent-config may set the temperature
    is_greedy = all(sampling.of(problem).is_greedy for problem in problems)
    return 1 if is_greedy else limit  # all greedy samples would be the same


def check_size(problem_set: ProblemSet, settings: DecideSettings) -> None:
    """Raise `Undecidable` if `decide` would. It needs no model, so it can run before one is made."""
    _checked_looks(_usable_problems(problem_set), (), settings, ignore)


def _usable_problems(problem_set: ProblemSet) -> list[Problem]:
    if is_special_file(source := problem_set.source):
        raise UserError(f"each look reads the problems again, so {quote_path(source)} will not do; give a regular file")
    if problems := [problem for problem in problem_set.problems if problem.fault is None]:
        return problems
    raise UserError(f"no problem of {problem_set.name} can be judged; see why with halo-forge data check")


def _checked_looks(
    problems: Sequence[Problem], sides: Sequence[Contender], settings: DecideSettings, listener: Listener
) -> tuple[Look, ...]:
    """Plan the looks. Raise if there are too few problems for any decision, and warn if too few to show equivalence."""
    question = Question.of(settings.require, settings.margin)
    looks = plan_looks(len(problems), _max_samples(problems, sides, settings, listener))
    observations = len({problem.group or problem.id for problem in problems})
    samples = min(len(looks), 2)  # with 2, even a few groups are checked at the level of the last of several looks
    unit = "problem" if observations == len(problems) else "problem group"
    size = pluralise(observations, unit)
    if not can_settle(question, observations, samples):
        needed = f"give at least {fewest_problems(question, samples)} {unit}s, better a hundred"
        raise Undecidable(f"no decision is possible with {size}, whatever the models answer; {needed}")

    ties, alpha = [0.0] * observations, looks[-1].alpha
    lacks_problems = question.margin_points and not question.is_settled(*margin.margin_interval(ties, alpha))
    if lacks_problems and (total := margin.problems_to_settle(ties, question.is_settled, alpha)):
        listener(Note(f"note: {size} can settle only a large difference; two equal models need at least {total}"))
    return looks


def _save_with_looks(result: Result, role: str, question: Question, planned: Sequence[Look], number: int) -> Result:
    """Add the stopping rule and the interim analyses to a result, save it, and return the updated copy.

    A later comparison needs them to correct its significance level for early stopping.
    """
    record = {
        "role": role,
        "require": None if question.rule is None else question.rule.require.value,
        "margin_points": question.margin_points,
        "planned": [asdict(look) for look in planned],
        "made": number,
        "alpha": planned[number - 1].alpha,
    }
    result = result.with_run(replace(result.run_record, looks=LooksRecord.of(record)))
    unknown = None if result.run_record.part_of is None else {"samples": {"compiled"}}  # only its passes were drawn
    write_file(Path(result.path), encode_document(result.model_dump(mode="json", exclude=unknown)))
    return result


def _check_complete(result: Result) -> None:
    """Raise `EngineError` if samples for an interim analysis are missing, or too many could not be judged.

    Missing samples would bias the decision, because the longest answers finish last.
    """
    expected = result.samples.total + result.unscored + result.missing  # without problems that exceed the context
    if result.total_missing or expected - result.total_unscored < _MIN_JUDGED_SHARE * expected:
        lacking = result.total_missing + result.total_unscored
        reason = f"{lacking} of {expected} samples of {result.name} have no verdict"
        raise EngineError(f"no decision: {reason}; ", HOW_TO_RESUME)


def _check_valid(result: Result) -> None:
    """Raise `Undecidable` if a result has another judge than new samples get, or a score that is wrong."""
    path = quote_path(result.path)
    if has_other_revision(result):
        what = f"the verdicts of {path} come from {describe_judges(result)}, so a difference may come from the judge"
        raise Undecidable(f"no decision: {what}; {how_to_judge_again(result, ())}")
    if (caveat := result.why_invalid) is not None:
        raise Undecidable(f"no decision: in {path}, ", caveat)


def _comparable_problems(results: Sequence[Result]) -> list[str]:
    """The ids of the problems in both results. Raises `UserError` if the results are otherwise not comparable."""
    names = common_problems(results)
    shared = [r.model_copy(update={"problems": {name: (r.problems or {})[name] for name in names}}) for r in results]
    _check_comparable(shared)
    return names


def _check_comparable(results: Sequence[Result]) -> None:
    if reasons := obstacles(results):
        raise UserError("not comparable: ", say_all("; ", reasons), "; give the options of the result that exists")
