"""Implements `data check`: shows the progress and the findings of an audit."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from halo_forge.cli import NOT_DONE
from halo_forge.cli.commands.tools import CheckOptions
from halo_forge.cli.handlers.data_list import show_example
from halo_forge.cli.terminal import err, note, out, stoppable, suggest
from halo_forge.cli.typer_adapter import given_options
from halo_forge.data.audit.problem import AuditFinding, ProblemAudit
from halo_forge.data.audit.run import AuditFiles, audit_set, ids_worth_keeping
from halo_forge.data.strengthen.problem import CALLS
from halo_forge.errors import HOW_TO_RESUME, Cancelled, UserError, first_few, pluralise, quote_path
from halo_forge.host import program, shell_quote
from halo_forge.problems import ProblemSet
from halo_forge.problems.checks.shown_tests import shown_tests_warning
from halo_forge.problems.registry import is_built_in
from halo_forge.problems.vacuous import with_vacuous_problems
from halo_forge.report.terminal.progress import Display
from halo_forge.report.terminal.tables import plain_table
from halo_forge.runs.session.failing_references import warn_about_set
from halo_forge.runs.session.inputs import select_problems
from halo_forge.runs.session.judging import in_language_of, open_judging
from halo_forge.runs.session.outputs import file_or_in_folder, safe_name
from halo_forge.runs.spec import SetSettings
from halo_forge.types import Outcome
from halo_forge.types.events import as_warning

_MAX_EXAMPLE_CHARS = 120
_WEAK_TESTS = {AuditFinding.EMPTY_PASSES, AuditFinding.CONSTANT_PASSES, AuditFinding.MUTANTS_PASS}
_FINDING_TITLES = {
    AuditFinding.NOT_JUDGED: "could not be judged",
    AuditFinding.NO_TESTS: "no tests",
    AuditFinding.REFERENCE_FAILS: "the reference fails",
    AuditFinding.FLAKY: "the reference is flaky",
    AuditFinding.EMPTY_PASSES: "an empty answer passes",
    AuditFinding.DELETED_TESTS_PASS: "deleting tests passes",
    AuditFinding.CONSTANT_PASSES: "a constant passes",
    AuditFinding.WRONG_SUBMISSION_PASSES: "a wrong submission passes",
    AuditFinding.RIGHT_SUBMISSION_FAILS: "a right submission fails",
    AuditFinding.MUTANTS_PASS: "most mutants pass",
    AuditFinding.NEEDS_CHECKER: "seems to need a checker",
    AuditFinding.UNFAIR_TASK: "the task is unfair",
}


def check_set(options: CheckOptions) -> int:
    settings = SetSettings(**given_options(options, SetSettings.model_fields))
    if options.output in ("-", ""):
        raise UserError(f"--output {quote_path(options.output)}: name a new file for the ids, such as keep.txt")
    selected = select_problems(options.problem_set, settings)
    problems = in_language_of(settings.verifier, with_vacuous_problems(selected))  # they get findings
    with stoppable() as cancel, open_judging(problems, settings, Display(err()), cancel) as judging:
        files = _audit_files(options, settings, problems)
        show_example(judging.problems)
        warn_about_set(judging, Display(err()))
        if options.fresh:
            judging.tasks.ignore_stored_checks()
        try:
            with Display(err()) as display:
                audits = audit_set(judging, files, display, cancel, with_mutants=options.mutants, fresh=options.fresh)
        except Cancelled:
            note(f"stopped; {HOW_TO_RESUME}")
            raise
    for audit in audits:
        _show_failures(audit)
    _show_counts(audits, problems)
    _show_findings(audits)
    if (warning := shown_tests_warning(problems.problems)) is not None:
        note(as_warning(warning))
    if files is not None:
        out().print(f"ids      {files.ids} (for --only)\ndetails  {files.lines}", soft_wrap=True)
    weak = {audit.id for audit in audits if audit.findings.keys() & _WEAK_TESTS}
    if any(p.id in weak and p.tests and p.solution and p.language in CALLS for p in problems.problems):
        suggest(
            err(), "add tests from the references", f"{program()} data strengthen {shell_quote(options.problem_set)}"
        )
    findings = {finding for audit in audits for finding in audit.findings}
    if AuditFinding.NOT_JUDGED in findings:
        err().print("some could not be judged; the lines above, or halo-forge doctor, may say why")
        return NOT_DONE
    reference_fails = AuditFinding.REFERENCE_FAILS in findings or AuditFinding.FLAKY in findings
    return 1 if reference_fails or any(audit.submissions_differ for audit in audits) else 0


def _audit_files(options: CheckOptions, settings: SetSettings, problems: ProblemSet) -> AuditFiles | None:
    reads = [None if is_built_in(options.problem_set) else options.problem_set, *settings.inputs]
    name = f"{safe_name(problems.name)}.keep.txt"
    if options.output is not None:
        return AuditFiles.at(file_or_in_folder(options.output, name), reads)
    folder = Path("results")
    nearest_existing = folder if folder.exists() else folder.parent
    if not os.access(nearest_existing, os.W_OK) or folder.is_file():
        note("note: results/ cannot be written to, so nothing is kept; --output names another place")
        return None
    return AuditFiles.at(folder / name, reads)


def _show_failures(audit: ProblemAudit) -> None:
    """Print the references and submissions of one problem whose verdicts differ from what the set states."""
    headings = {
        AuditFinding.NOT_JUDGED: Outcome.JUDGE_ERROR.value,
        AuditFinding.REFERENCE_FAILS: "".join(audit.reference[:1]),  # the outcome of the first run, if there was one
        AuditFinding.UNFAIR_TASK: "unfair; data from-repo --fresh would leave it out or correct it",
        AuditFinding.FLAKY: f"flaky ({', then '.join(audit.reference)})",
    }
    failures = [(f"{audit.id}: {headings[kind]}", why) for kind, why in audit.findings.items() if kind in headings]
    for submission in audit.submissions_differ:
        failures.append((f"{audit.id} {submission.name}: {submission.difference}", submission.detail))
    for heading, detail in failures:
        out().print(heading, style="bold red", soft_wrap=True)
        if detail:
            out().print(detail, soft_wrap=True)


def _show_counts(audits: Sequence[ProblemAudit], problems: ProblemSet) -> None:
    if reference_outcomes := [set(audit.reference) for audit in audits if audit.reference]:
        passing_count = reference_outcomes.count({Outcome.ACCEPTED})  # accepted every time
        out().print(f"{passing_count} of {len(reference_outcomes)} reference solutions pass")
    matching_count = sum(audit.submissions_agree for audit in audits)
    if submission_count := matching_count + sum(len(audit.submissions_differ) for audit in audits):
        out().print(f"{matching_count} of {submission_count} submissions get their published verdict")
    if mutant_audits := [audit for audit in audits if audit.mutants_missed is not None]:
        caught = sum(audit.mutants_caught or 0 for audit in mutant_audits)
        total = caught + sum(len(audit.mutants_missed or ()) for audit in mutant_audits)
        out().print(f"{caught} of {total} mutants of {pluralise(len(mutant_audits), 'Python reference')} are caught")
    usable_problems = [problem for problem in problems.problems if problem.fault is None]
    if lacking := sum(problem.solution is None and not problem.submissions for problem in usable_problems):
        note(f"no reference solution in {pluralise(lacking, 'problem')}, so nothing shows that the tests can be passed")
    if proved := sum(audit.is_proved for audit in audits):
        out().print(f"proved: in {pluralise(proved, 'problem')}, the reference passes and a stub fails")
    if unproved := [audit.id for audit in audits if not audit.is_proved]:
        out().print(f"not proved: {pluralise(len(unproved), 'problem')} ({first_few(unproved, 3)})", soft_wrap=True)
    for why, count in Counter(why for audit in audits for why in audit.submissions_skipped).items():
        note(f"submissions that were not run because they are {why}: {count}")
    maybe_slow = {audit.id for audit in audits if any(item.may_be_too_slow for item in audit.submissions_differ)}
    if any(problem.id in maybe_slow and problem.limits.cpu_s is None for problem in usable_problems):
        note("some of these problems state no time limit, so the run's applied; --time-limit sets it")


def _show_findings(audits: Sequence[ProblemAudit]) -> None:
    table = plain_table("finding", "problems", "for example", right_aligned=[1])
    table.columns[0].no_wrap, table.columns[2].overflow = True, "fold"
    for finding, title in _FINDING_TITLES.items():
        if affected := [audit for audit in audits if finding in audit.findings]:
            why = affected[0].findings[finding].partition("\n")[0][:_MAX_EXAMPLE_CHARS]
            table.add_row(title, str(len(affected)), f"{affected[0].id}: {why}")
    if table.rows:
        out().print()
        out().print(table)
    out().print()
    out().print(f"{len(ids_worth_keeping(audits))} of {pluralise(len(audits), 'problem')} worth keeping", style="bold")
