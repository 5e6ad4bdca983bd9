"""Implements `data strengthen`: shows the progress, the disagreements and the problems that stay as they are."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from halo_forge.cli import NOT_DONE
from halo_forge.cli.commands.tools import StrengthenOptions
from halo_forge.cli.terminal import err, note, out, stoppable
from halo_forge.cli.typer_adapter import given_options
from halo_forge.data.strengthen.problem import NOT_JUDGED, Strengthened
from halo_forge.data.strengthen.records import records_of
from halo_forge.data.strengthen.run import StrengthenFiles, open_strengthener, passing_answers, strengthen_set
from halo_forge.errors import Cancelled, UserError, pluralise, quote_path
from halo_forge.problems.registry import is_built_in
from halo_forge.report.terminal.progress import Display
from halo_forge.report.terminal.tables import plain_table
from halo_forge.runs.session.inputs import select_problems
from halo_forge.runs.session.judging import open_judging
from halo_forge.runs.session.outputs import file_or_in_folder, safe_name
from halo_forge.runs.spec import SetSettings

_MAX_DISAGREEMENTS = 10  # problems that are shown


def strengthen(options: StrengthenOptions) -> int:
    settings = SetSettings(**given_options(options, SetSettings.model_fields))
    problems, results = select_problems(options.problem_set, settings), options.result or []
    output = file_or_in_folder(options.output or "./", f"{safe_name(problems.name)}-strong.jsonl")
    if output.suffix != ".jsonl":
        raise UserError(f"--output {quote_path(str(output))}: the problems are JSON lines; name a file such as x.jsonl")

    source = None if is_built_in(options.problem_set) else options.problem_set
    files = StrengthenFiles.at(output, reads=[source, *settings.inputs, *results])
    records = records_of(problems, is_beside_source=output.resolve().parent == Path(problems.source).resolve().parent)
    answers = passing_answers(results, problems)
    if unreadable := len(problems.problems) - len(records):
        note(f"note: left out, because their tests cannot be read: {pluralise(unreadable, 'problem')}")

    with (
        stoppable() as cancel,
        open_judging(problems, settings, Display(err()), cancel, answered=()) as judging,
        open_strengthener(judging, options.tests, options.seed, cancel) as strengthener,
    ):
        try:
            with Display(err()) as display:
                found = strengthen_set(judging, strengthener, answers, records, files, display, cancel)
        except Cancelled:
            note("stopped; run the same command to resume")
            raise

    _show_disagreements(found)
    _show_counts(found)
    out().print(f"problems {files.problems}\ndetails  {files.journal}", soft_wrap=True)
    if not results and any(one.added for one in found):
        note("note: a wrong reference gives wrong tests; --result FILE compares it with the passing answers of a run")
    if any(one.reason == NOT_JUDGED for one in found):
        note("some problems could not be judged; halo-forge data check shows why")
        return NOT_DONE
    return 0


def _show_disagreements(found: Sequence[Strengthened]) -> None:
    """Show one input for each problem: the shortest one on which most answers agree."""
    clearest = {
        one.id: max(one.disagreements, key=lambda item: (item.answers, -len(item.call)))
        for one in found
        if one.disagreements
    }
    if not clearest:
        return

    out().print(f"Passing answers disagree with the reference in {pluralise(len(clearest), 'problem')}:", style="bold")
    for name in sorted(clearest, key=lambda name: -clearest[name].answers)[:_MAX_DISAGREEMENTS]:
        item = clearest[name]
        answers = f"{pluralise(item.answers, 'answer'):<10} {item.answer}"
        fate = " (left out)" if item.is_left_out else ""
        out().print(f"{name}: {item.call}{fate}\n  reference  {item.reference}\n  {answers}", soft_wrap=True)
    if len(clearest) > _MAX_DISAGREEMENTS:
        out().print("The details have the others.")
    out().print("Where the answers are right, fix the reference, and run this command again.\n")


def _show_counts(found: Sequence[Strengthened]) -> None:
    table = plain_table("unchanged, because", "problems", "for example", right_aligned=[1])
    for reason, count in Counter(one.reason for one in found if one.reason).most_common():
        table.add_row(reason, str(count), next(one.id for one in found if one.reason == reason))
    if table.rows:
        out().print(table)
        out().print()

    added = [one.added for one in found if one.added]
    share = f"{len(added)} of {pluralise(len(found), 'problem')}"
    out().print(f"{pluralise(sum(added), 'test')} added to {share}", style="bold")
