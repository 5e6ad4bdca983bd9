"""Implements ``data export``: it checks the inputs, selects samples or problems, and writes one file for a trainer.

`samples` selects samples, `rows` has each format's columns, and `writing` the file formats.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

from halo_forge._util.readers.files import is_of_a_run
from halo_forge.advice import say
from halo_forge.errors import UserError, option_of, pluralise, quote_path, stop_if_cancelled
from halo_forge.problems.ground_truth import NotExpressible, ground_truth_of
from halo_forge.results.result_file import starts_like_result
from halo_forge.runs.session.inputs import select_problems
from halo_forge.tasks.project.exit_status import UNPROVEN_END, can_prove_end
from halo_forge.training.examples.forgeable import warn_of_passes_in_process, without_forgeable
from halo_forge.training.exporting import rows
from halo_forge.training.exporting.rows import Row
from halo_forge.training.exporting.samples import open_index
from halo_forge.training.exporting.sources import exportable_problems, load_sources
from halo_forge.training.exporting.spec import DataExport, ExportSpec
from halo_forge.training.exporting.writing import check_output, staging_folder, write_rows
from halo_forge.types import Feedback, TestStyle
from halo_forge.types.events import Listener, Note

_TRL_MAX_LENGTH = 1024


def export_data(spec: ExportSpec, listener: Listener, cancel: threading.Event) -> DataExport:
    """Write the file of `spec` atomically. Raises `UserError` for bad input, and `Cancelled` if `cancel` is set."""
    output = Path(spec.output)
    check_output(output, overwrite=spec.overwrite, inputs=[*spec.sources, *spec.inputs])
    for name in map(str, spec.sources):
        if name.endswith(".problems.jsonl") and is_of_a_run(name):
            raise UserError(f"{name} is a run's shortened copy of its problems; give its result, or the set itself")
    kept, dropped, problems = Counter[str](), Counter[str](), set[str]()
    longest = 0

    def counted(all_rows: Iterable[Row]) -> Iterator[bytes]:
        nonlocal longest
        for row in all_rows:
            stop_if_cancelled(cancel)
            if (line := row.line()) is None:
                dropped["not valid Unicode"] += len(row.kinds)
                continue
            kept.update(row.kinds)
            problems.add(row.problem_hash)
            longest = max(longest, row.tokens)
            yield line

    with staging_folder(output) as folder:
        if spec.is_of_a_set:
            all_rows = _rows_of_a_set(spec, dropped, listener)
        else:
            all_rows = _rows_of_results(spec, folder, dropped, listener, cancel)
        count = write_rows(counted(all_rows), folder, output, listener)
    if longest > _TRL_MAX_LENGTH and not spec.is_of_a_set:
        cut = f"TRL cuts rows at {_TRL_MAX_LENGTH:,} tokens by default, and so may cut off their code"
        listener(Note.warning(f"{cut}; set max_length=None in its configuration"))
    dropped = +dropped  # without the reasons whose count is 0
    return DataExport(output if count else None, spec.format, count, len(problems), dict(kept), dict(dropped), longest)


def _rows_of_results(
    spec: ExportSpec, folder: Path, dropped: Counter[str], listener: Listener, cancel: threading.Event
) -> Iterator[Row]:
    sources = load_sources(spec, listener)
    problems = list({problem.hash: problem for source in sources for problem in source.problem_set.problems}.values())
    allowed_hashes = {problem.hash for problem in problems}
    if problems and not spec.allow_in_process:
        allowed_hashes = {problem.hash for problem in without_forgeable(problems, listener, "export", "exported")}
        warn_of_passes_in_process(problems, listener)
    if untested := sum(problem.test_style is TestStyle.COMPILE and problem.fault is None for problem in problems):
        what = f"{untested} of {pluralise(len(problems), 'problem has', 'problems have')} no tests"
        listener(Note.warning(f"{what}, so any answer that compiles passes"))
    for result in (source.result for source in sources):
        has_repairs = any(later.passed for later in result.later_tries.values())
        if result.feedback is Feedback.FULL and has_repairs and spec.format != "pairs":
            what = say(f"{quote_path(result.path)} was made with [[--feedback full]]")
            why = "its repairs may copy the hidden tests, which a model would learn"
            listener(Note.warning(say(what, f", so {why}; run it again with [[--feedback errors]]")))
    with open_index(folder / "samples.sqlite", spec, dropped) as index:
        for source in sources:
            index.add(source, allowed_hashes, cancel)
        for problem in problems:  # all of them now, because the columns of the first row depend on the last
            stop_if_cancelled(cancel)
            index.select(problem)
        if index.without_finish_reason:
            what = "the results do not say whether the answer was cut off; they count as complete"
            listener(Note(f"note: for {pluralise(index.without_finish_reason, 'sample')}, {what}"))
        if index.without_requests:
            what = f"the requests of {pluralise(index.without_requests, 'episode')} of an agent program were not stored"
            why = "the conversation may be incomplete, and differ from what the model saw"
            listener(Note.warning(f"{what}, so {why}; run it again with [[--fresh]]"))
        for problem in problems:
            answers = index.selected(problem)
            if spec.format == "sft":
                yield from rows.sft(answers, has_context=index.has_context, has_tools=index.has_tools)
            elif spec.format == "pairs":
                yield from rows.pairs(answers, dropped)
            else:
                yield from rows.kto(answers)


def _rows_of_a_set(spec: ExportSpec, dropped: Counter[str], listener: Listener) -> Iterator[Row]:
    name = str(spec.sources[0])
    if is_of_a_run(name) or starts_like_result(Path(name)):
        raise UserError(
            f"{name} is a result; give its problem set, or its result file with [[--format sft]], pairs or kto"
        )
    for option in map(option_of, sorted(spec.model_fields_set & {"seed", "per_problem"})):
        listener(Note(say("note: ", option, f" has no effect, because [[--format {spec.format}]] exports no answers")))
    problem_set = select_problems(name, spec)
    for note in problem_set.notes:
        listener(Note(say("note: ", note)))
    problem_set = exportable_problems(name, problem_set, None, spec, listener)

    exported = []
    for problem in problem_set.problems:
        try:
            truth = ground_truth_of(problem, problem_set.limits)
        except NotExpressible as why:
            dropped[str(why)] += 1
            continue
        # The rewards refuse every problem that is marked `in_process`, not only those of a repository.
        if problem.in_process and not spec.allow_in_process:
            dropped[say("its tests run in the answer's process ([[--allow-in-process]])")] += 1
            continue
        if not spec.allow_in_process and not can_prove_end(problem):
            dropped[say(f"{UNPROVEN_END} ([[--allow-in-process]])")] += 1
            continue
        exported.append(problem)
        yield (rows.grpo(problem, truth) if spec.format == "grpo" else rows.verl(problem, truth, problem_set.name))
    if exported and not spec.allow_in_process:
        without_forgeable(exported, listener, "export", "exported")  # only for its warning
