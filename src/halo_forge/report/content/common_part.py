"""Limits what a page counts and lists to the problems of its scores.

Runs that a limit has ended have answered different numbers of problems, and are compared on those that all have.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from halo_forge._util.privacy import without_home
from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.comparison.board import with_rows
from halo_forge.comparison.lost_samples import asked_problems
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.results.schema import Result
from halo_forge.results.tries import first_try


def on_common_problems(compared: Comparison | Leaderboard) -> Comparison | Leaderboard:
    """A copy whose results have counts of the common problems only. Their outcomes have to be counted from samples."""
    surplus = dict(_surplus(compared))
    if not any(surplus.values()):
        return compared

    def narrowed(result: Result) -> Result:
        result, dropped = first_try(result), surplus.get(result.path, ())
        problems = result.problems and {name: one for name, one in result.problems.items() if name not in dropped}
        return result.model_copy(update={"problems": problems, "outcomes": {}})

    return with_rows(compared, lambda row: replace(row, result=narrowed(row.result)))


def reading_common_part(
    compared: Comparison | Leaderboard, read: Callable[[Result], ResultEvidence]
) -> Callable[[Result], ResultEvidence]:
    """Wrap `read`, so that it leaves out the samples that no score counts."""
    surplus = dict(_surplus(compared))

    def read_part(result: Result) -> ResultEvidence:
        evidence = read(result)
        if (dropped := surplus.get(result.path)) is None:
            return evidence
        # A run that has been started again has more samples than its result.
        scope = result.scope({answer.sample.problem_id for answer in evidence.answers})
        counted = (answer for answer in evidence.answers if scope.has(answer.sample.key))
        answers = tuple(answer for answer in counted if without_home(answer.sample.problem_id) not in dropped)
        return replace(evidence, answers=answers)

    return read_part


def _surplus(compared: Comparison | Leaderboard) -> Iterator[tuple[str, set[str]]]:
    """For each benchmark on which a run has ended early, each result's path with the problems that are not compared."""
    for part in compared.benchmarks.values():
        results = [row.result for row in part.rows]
        if not part.unfinished and any(result.beginning for result in results):
            common = set(asked_problems(results))
            yield from ((one.path, {*(one.problems or ()), *(one.lost or ())} - common) for one in results)
