"""Shows how the answers of several results to one problem differ, for ``benchmark compare --show``.

Equal programs are shown once. The baseline's most frequent one is printed whole, and similar ones as a diff to it.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Sequence

from rich.text import Text

from halo_forge.errors import pluralise
from halo_forge.report.terminal.result import OUTCOME_STYLES
from halo_forge.results.causes.naming import cause_of, is_only_outcome
from halo_forge.results.reading.inspecting import ProblemSamples
from halo_forge.results.reading.programs import Program, distinct_programs
from halo_forge.results.schema import Result

_MAX_PROGRAMS = 3  # of each result
_MAX_NUMBERS = 8  # of the samples with one program
_MIN_SIMILARITY = 0.3  # below it, a diff is harder to read than the code
_DIFF_STYLES = {"+": "green", "-": "red", "@": "dim"}


def code_change_lines(problems: Sequence[tuple[Result, ProblemSamples]]) -> Iterator[Text]:
    """The whole output, top to bottom. The first result is the baseline."""
    yield Text(problems[0][1].id, "bold")
    reference: tuple[str, str] | None = None  # its name, and its code
    for result, problem in problems:
        programs = distinct_programs(problem)
        verdicts = [judged.verdict for program in programs for judged in program.samples]
        passed, judged = sum(one.passed for one in verdicts), sum(one.score is not None for one in verdicts)
        yield Text(f"\n── {result.name}: {passed} of {pluralise(judged, 'sample')} passed", "bold")
        if problem.counts_differ:
            yield Text("The samples do not belong to this result: their counts differ.", "yellow")

        for program in programs[:_MAX_PROGRAMS]:
            yield _title(program)
            yield from _code(program.code, reference)
            reference = reference or (f"{result.name}, sample {program.samples[0].sample.index}", program.code)
        if rest := programs[_MAX_PROGRAMS:]:
            yield Text(f"and {pluralise(len(rest), 'other program')}; benchmark report --show prints all", "dim")


def _title(program: Program) -> Text:
    first, count = program.samples[0], len(program.samples)
    numbers = ", ".join(str(judged.sample.index) for judged in program.samples)
    name = f"{count} samples" if count > _MAX_NUMBERS else f"{'samples' if count > 1 else 'sample'} {numbers}"
    cause, outcome = cause_of(first.sample, first.verdict), first.verdict.outcome
    says_more = cause is not None and (not is_only_outcome(cause) or first.sample.finish_reason.is_cut)
    why = f", {cause}" if says_more else ""
    return Text.assemble((f"{name}: ", "bold"), (outcome.value, OUTCOME_STYLES[outcome]), why)


def _code(code: str, reference: tuple[str, str] | None) -> Iterator[Text]:
    name, old_code = reference or ("", "")
    old, new = old_code.splitlines(), code.splitlines()
    if reference is not None and old == new:
        yield Text(f"  the same as in {name}", "dim")
    elif (
        reference is not None and difflib.SequenceMatcher(a=old_code.split(), b=code.split()).ratio() > _MIN_SIMILARITY
    ):
        yield Text(f"  compared with {name}:", "dim")
        _, _, _, *lines = difflib.unified_diff(old, new, lineterm="")  # without the file names and the first range
        yield from (Text(f"  {line}", _DIFF_STYLES.get(line[0], "")) for line in lines)
    else:
        yield from (Text(f"   {line}") for line in new or ["(empty)"])
