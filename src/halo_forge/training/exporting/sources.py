"""Loads the results that ``data export`` reads, finds their problem sets, and recognises benchmarks' test problems.

A run stores only shortened problems beside its result, so the original problem set is loaded. The problems' hashes
confirm that the result was measured on that set.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from itertools import chain, islice
from pathlib import Path

from halo_forge._util.readers.files import stem
from halo_forge._util.readers.loader_names import is_loader, without_function
from halo_forge.advice import say
from halo_forge.errors import ProblemFileError, ResultFileError, UserError, convert_errors, pluralise, quote, quote_path
from halo_forge.host import local_path
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.exercism import polyglot
from halo_forge.problems.exercism.tracks import TRACKS
from halo_forge.problems.ids import IdIndex
from halo_forge.problems.own_files.loaders import refuse_stored_loader
from halo_forge.problems.records.gaps import reject_infilling_problems
from halo_forge.problems.records.keys import Keys
from halo_forge.problems.registry import SET_FILE, is_known_set, load, names, set_name
from halo_forge.problems.selection import Selection
from halo_forge.problems.sets import composed, easy_go, humaneval, long_context, mbxp, swe_bench
from halo_forge.problems.sets.benchmarks import BENCHMARKS, DATA_SETS
from halo_forge.problems.storage import hub
from halo_forge.problems.task_edits import with_edits
from halo_forge.results.reading.companion_files import files_of_result, verdict_mismatch, with_stored_ids
from halo_forge.results.reading.find import entries_under, load_results
from halo_forge.results.schema import ProblemCount, Result
from halo_forge.runs.session.inputs import read_ids
from halo_forge.runs.session.judging import adapt_to_verifier, in_language_of
from halo_forge.runs.session.outputs import safe_name
from halo_forge.store import read_samples_file
from halo_forge.store.identity import stored_record
from halo_forge.store.ownership import declare, read_document
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.training.exporting.writing import data_output
from halo_forge.training.held_out import TRAINING_SETS, without_own_tests
from halo_forge.training.raft.plan import CyclePaths, RunPaths
from halo_forge.types.events import Listener, Note, ignore

_MAX_SEARCHED_ENTRIES, _MAX_DEPTH = 50_000, 30
_MBPP_TRAINING_SPLIT = "mbpp-train"  # it is listed among the benchmarks, and has ids like theirs
_BENCHMARK_ID = re.compile(r"(HumanEval|Mbpp|BigCodeBench)[/_]\d+.*", re.IGNORECASE)  # matches local copies too
_POLYGLOT_NAME = re.compile(rf"{polyglot.NAME}([-_](benchmark.*|{'|'.join(TRACKS)}))?")  # also its clone's folder
type _Read = Callable[[str], ProblemSet]  # loads at least the needed problems of a set


@dataclass(frozen=True, slots=True)
class ResultSource:
    """A result, and those of its problems that are exported. `only` has the ids of ``--only``, if that is given."""

    result: Result
    problem_set: ProblemSet
    only: IdIndex | None


def load_sources(spec: ExportSpec, listener: Listener) -> list[ResultSource]:
    """The results of `spec`, each with its problems. Raises `UserError` if one lacks its samples or its problems."""
    for source in map(str, spec.sources):
        if _is_problem_set(source):
            raise UserError(f"{source} is a problem set; give a result of it, or add [[--format grpo]] or verl")
    loaded, notes = load_results([str(source) for source in spec.sources])
    results = [_with_later_verdicts(with_stored_ids(result)) for result in loaded]
    for note in notes:
        listener(Note(f"note: {note}"))
    chosen = {name for result in results for name in result.problems or ()}
    if (only := read_ids(spec.only)) is not None:
        index = IdIndex(chosen, by_position={})
        chosen = {match for name in only for match in index.matches(name)}
        if ambiguous_id := next((name for name in only if len(index.matches(name)) > 1), None):
            raise UserError(
                f"[[--only {spec.only}]]: {quote(ambiguous_id)} matches several problems; write the whole id"
            )

    selected = None if only is None else IdIndex({*only, *chosen}, by_position={})  # also problems without a verdict
    sources = []
    # --prompts may be a pipe, so it is read for all results at once.
    load_once = cache(lambda name, selection: with_edits(load(name, selection)))
    for result in results:
        _check_exportable(result)
        ids = [name for name in result.problems or () if name in chosen]
        if ids:
            _check_verdicts(result, listener)
            keys = Keys.of(spec.key or result.run_record.key, shares_id=True)
            needed = frozenset(ids if spec.prompts is None else chosen)
            read = partial(load_once, selection=Selection(needed=needed, keys=keys))
            sources.append(ResultSource(result, _problems_of(result, ids, read, spec, listener), selected))
    if not sources:
        what = "a judged sample" if only is None else say(f"a judged problem of [[--only {spec.only}]]")
        raise UserError("found no result with ", what, ", so there is nothing to export")
    if unknown := [name for name in only or () if not index.matches(name)]:
        count = pluralise(len(unknown), "id")
        listener(Note(f"note: no result has a judged sample for {count} of [[--only]], such as {quote(unknown[0])}"))
    return sources


def _check_verdicts(result: Result, listener: Listener) -> None:
    """Refuse a replaced or partly copied file of samples. The first tries are of use without the later ones."""
    if (mismatch := verdict_mismatch(result)) is None:
        return
    if mismatch.try_number == 1 or mismatch.found >= mismatch.counted:
        raise ResultFileError(f"{quote_path(result.path)} does not match its samples; copy or run it again")
    folder = quote_path(str(files_of_result(result).tries))
    listener(Note.warning(f"tries that are missing from {folder} are not exported"))


def is_of_a_cycle(result: Result) -> bool:
    """Whether it is the result of a RAFT cycle. That counts only the first round, but the cycle trains on all."""
    file = files_of_result(result).result
    cycle = CyclePaths(file.parent.resolve())
    records = (cycle.selection, RunPaths(cycle.root.parent).plan)  # a copy of its folder has only the first
    return file.name == cycle.samples.name and any(map(os.path.exists, records))


def _with_later_verdicts(result: Result) -> Result:
    """A result with the problems whose first verdict came in a cycle's later round, or after its counted beginning."""
    if result.beginning is None and not (result.unscored and is_of_a_cycle(result)):
        return result
    files = files_of_result(result)
    hashes = stored_record(files).problems.hashes
    judged = {one.sample.problem_id for one in read_samples_file(files.samples) if one.verdict.score is not None}
    uncounted = {name: ProblemCount.model_construct(n=0, c=0, hash=hashes[name]) for name in hashes if name in judged}
    return result.model_copy(update={"problems": uncounted | dict(result.problems or {})})


def _is_problem_set(name: str) -> bool:
    if is_loader(name):  # without running it: a pattern such as results/* may have matched it
        return True
    with suppress(UserError):
        return bool(load_problems(os.path.abspath(name), limit=1)) if os.path.isfile(name) else is_known_set(name)
    return False


def _check_exportable(result: Result) -> None:
    path = quote_path(result.path)
    has_samples = not result.path.endswith(".samples.jsonl") and files_of_result(result).samples.exists()
    if result.problems is None or not has_samples:
        raise ResultFileError(f"{path} is not a result with its samples beside it; give the .json file of a whole run")
    if result.run_record.sampling.fim_template is not None:
        raise UserError(f"data export is not for fill-in-the-middle, which {path} has measured; leave it out")
    if result.run_record.protocol:
        raise UserError(
            f"{path} was made with [[--protocol]], and a model would learn that harness's prompt; leave it out"
        )


def _problems_of(result: Result, ids: list[str], read: _Read, spec: ExportSpec, listener: Listener) -> ProblemSet:
    """The set of ``--prompts``, or else the first set of the result's name that has the result's problems."""
    name = str(result.run_record.problems.name)
    named = list(_candidate_sets(result, name)) if spec.prompts is None else [str(spec.prompts)]
    found = _files_named(name, Path(result.path)) if spec.prompts is None else ()
    failure: UserError | None = None
    for prompts in chain(named, found):
        try:
            if spec.prompts is None:
                refuse_stored_loader(prompts)
            problem_set = _load_matching(result, prompts, ids, read)
        except UserError as error:
            if prompts in named:  # a file that only has the same name may be anything
                failure = failure or error
        else:
            return exportable_problems(prompts, problem_set, Path(result.path), spec, listener)
    advice = say("give the [[--prompts]] that it was measured on, as a path or a name")
    raise failure or UserError(f"found no set {name} with the problems of {quote_path(result.path)}; ", advice)


def _load_matching(result: Result, prompts: str, ids: list[str], read: _Read) -> ProblemSet:
    path = quote_path(result.path)
    verifier = str(result.run_record.verifier)
    with convert_errors(ProblemFileError, to=ProblemFileError, prefix=f"the problems of {path}"):
        problem_set = adapt_to_verifier(in_language_of(verifier, read(prompts).only(ids)), verifier, ignore)
    counts = result.problems or {}
    for problem in problem_set.problems:
        if problem.id not in counts or counts[problem.id].hash not in (problem.hash, *problem.other_hashes):
            # The same file may have been read differently when the result was stored.
            what = f"{path} and {prompts} have different problems under the id {quote(problem.id)}"
            raise UserError(f"{what}; give the [[--prompts]] that it was measured on, or repeat its run with these")
    return problem_set


def _candidate_sets(result: Result, name: str) -> Iterator[str]:
    """What ``--prompts`` may have been for a set of this name."""
    recorded = os.path.expanduser(local_path(result.run_record.prompts or ""))  # a result may have only the name
    is_fetched = result.run_record.problems.revision is not None  # a missing file must not be sought on the hub
    is_stored = os.path.isfile(without_function(recorded)) or os.path.isdir(recorded)  # a pipe would block
    if recorded and (is_fetched or is_stored):
        yield recorded
    if (match := re.fullmatch(rf"({composed.NAME}|{long_context.NAME})-(\d+)", name)) is not None:
        yield f"{match[1]}:{match[2]}"
    known = (*DATA_SETS, *BENCHMARKS, polyglot.NAME, *swe_bench.SETS, *names(), *TRAINING_SETS, *TRAINING_SETS.values())
    yield from (prompts for prompts in known if _name_of_known_set(prompts) == name)


def _files_named(name: str, result: Path) -> Iterator[str]:
    """The files and folders that would give a set this name. The set or the result may have moved since the run."""
    folders = (*Path(os.path.abspath(result)).parents[:2], *result.resolve().parents[:2])  # it may be a link
    for top in dict.fromkeys([Path.cwd(), *folders]):
        for path in islice(entries_under(top, skip_unreadable=True, depth=_MAX_DEPTH), _MAX_SEARCHED_ENTRIES):
            has_name = name in (set_name(path.name), set_name(stem(path.name)))
            if has_name and (os.path.isfile(path) or os.path.isdir(path)):
                yield os.path.join(".", os.path.relpath(path))  # so that no file is taken for a name on the hub


def _name_of_known_set(prompts: str) -> str:
    return safe_name(prompts.replace("+", "-plus"))


def exportable_problems(
    prompts: str, problem_set: ProblemSet, result: Path | None, spec: ExportSpec, listener: Listener
) -> ProblemSet:
    """The problems of `prompts` to export. Test problems are refused, unless ``--allow-test-problems`` is given."""
    declare(reads=[prompts, Path(prompts, SET_FILE), result], writes=[data_output(Path(spec.output))])
    reject_infilling_problems(problem_set.problems, "data export")
    if count := count_test_problems(prompts, problem_set, result):
        owner = problem_set.name if result is None else quote_path(str(result))
        what = f"{owner} has {pluralise(count, 'test problem')}"
        why = "a model that is trained on them can no longer be measured with them"
        if not spec.allow_test_problems:
            raise UserError(f"{what}, and {why}; export a training set, or add [[--allow-test-problems]]")
        listener(Note.warning(f"{what}; {why}"))

    if spec.allow_test_problems:
        return problem_set
    return replace(problem_set, problems=without_own_tests(prompts, problem_set.problems, listener))


def count_test_problems(prompts: str, problem_set: ProblemSet, result: Path | None) -> int:
    """How many problems belong to a benchmark, or were held out by the training that `result` is a part of."""
    held_out = set() if result is None else _held_out(result, problem_set)
    if problem_set.name == "demo":  # a user's own set may have this name too
        demo_prompts = {problem.prompt for problem in load_problems("demo").problems}
        held_out |= {problem.id for problem in problem_set.problems if problem.prompt in demo_prompts}
    if problem_set.name == _MBPP_TRAINING_SPLIT:
        return sum(problem.id in held_out for problem in problem_set.problems)
    if _is_for_testing(prompts, problem_set):
        return len(problem_set.problems)
    return sum(problem.id in held_out or bool(_BENCHMARK_ID.fullmatch(problem.id)) for problem in problem_set.problems)


def _is_for_testing(prompts: str, problem_set: ProblemSet) -> bool:
    """Whether a whole set is a benchmark, or the split ``test`` of a data set on the hub."""
    benchmarks = map(
        _name_of_known_set, (humaneval.NAME, easy_go.NAME, *mbxp.TRAINING_SETS, *BENCHMARKS, *swe_bench.SETS)
    )
    if problem_set.name in benchmarks or _POLYGLOT_NAME.fullmatch(problem_set.name):  # or a copy of that name
        return True
    if prompts in TRAINING_SETS or prompts.endswith(":test"):
        return True
    if problem_set.revision is None or prompts.endswith(":train"):
        return False
    # A data set that is named without a split may be read from ``test``: by default, or as its only one.
    name = re.split("[@:]", prompts)[0]
    hub_set = DATA_SETS[name].find(prompts.removeprefix(name)) if name in DATA_SETS else hub.find(prompts)
    return hub_set is not None and all("test" in re.split("[^a-z]+", file.lower()) for file in hub_set.files)


def _held_out(result: Path, problem_set: ProblemSet) -> set[str]:
    """The test problems of the ``benchmark full`` run in whose directory `result` is."""
    folder = files_of_result(result).result.parent.resolve()
    if folder.parent == (run := RunPaths(folder.parent.parent)).also and run.plan.exists():
        return {problem.id for problem in problem_set.problems}

    above = RunPaths(folder.parent)
    paths = above if folder == above.greedy else RunPaths(folder)
    try:
        return set(read_document(paths.plan)["test"])
    except (OSError, ValueError, LookupError, TypeError):
        return set()
