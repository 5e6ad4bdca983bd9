"""Finds the tasks from commits in which the same few tests failed every patch, for the user to review.

Such a test may ask for something that the prompt omits, or may be hard. Only the user decides that.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from halo_forge.errors import ResultFileError
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.results.failure_facts import failed_tests, failure_messages
from halo_forge.results.reading.companion_files import files_of_result, scope_of, stored_problems
from halo_forge.results.reading.unfinished import is_running
from halo_forge.results.schema import Result
from halo_forge.store.following import StoreFollower
from halo_forge.tasks.project.own_tests import is_defined_as
from halo_forge.types import Verdict
from halo_forge.verifiers.frameworks.messages import MAX_NAMED

_COMMIT_ID = re.compile(r"[0-9a-f]{10}")


@dataclass(frozen=True, slots=True)
class NearMiss:
    """A task that no patch solved.

    Attributes:
        messages: the test runner's message for the best patch, by the name of each test that no patch passed.
        failed, total: how many tests the best patch failed, and of how many.
        fixed, broken: how many it made pass, and made fail; ``None`` unless its verdict names all its failures.
    """

    task: StoredProblem
    messages: dict[str, str]
    failed: int
    total: int
    fixed: int | None = None
    broken: int | None = None

    @property
    def can_drop_all(self) -> bool:
        """Whether another test fails without the fix. If the run has not stored that, it is checked later."""
        return not self.task.tests_to_fix or not self.messages.keys() >= set(self.task.tests_to_fix)

    def source_of(self, test: str) -> str | None:
        """The definition of a test, if the commit has added or changed it."""
        return next((source for name, source in self.task.test_sources.items() if is_defined_as(test, name)), None)


def near_misses(results: Sequence[Result]) -> list[NearMiss]:
    """The near misses of one or more results. The nearest come first: most was fixed, and least broken."""
    if any(map(is_running, results)):  # the viewer would read all episodes again for each refresh
        return []
    counts = [result.problems or {} for result in results]
    ids = filter(_COMMIT_ID.fullmatch, counts[0])
    unsolved = {name for name in ids if all(name in count and count[name].c == 0 for count in counts)}

    tasks: dict[str, StoredProblem] = {}
    verdicts = defaultdict[str, list[Verdict]](list)
    for result in results if unsolved else ():
        with suppress(ResultFileError, OSError):  # a result may have been copied without its samples
            files = files_of_result(result)
            stored = stored_problems(files)
            tasks |= {name: stored[name] for name in unsolved & stored.keys() if stored[name].reference_files}
            for judged in StoreFollower(files, scope_of(result, stored).has).read_new():
                if judged.sample.problem_id in tasks and failed_tests(judged.verdict):
                    verdicts[judged.sample.problem_id].append(judged.verdict)

    misses = filter(None, (_near_miss(tasks[name], each) for name, each in verdicts.items()))
    return sorted(misses, key=_distance)


def _distance(miss: NearMiss) -> tuple[float, int, int, str]:
    fixed_share = (miss.fixed or 0) / max(1, len(miss.task.tests_to_fix))
    return -fixed_share, miss.broken or 0, miss.failed, miss.task.id


def _near_miss(task: StoredProblem, verdicts: Sequence[Verdict]) -> NearMiss | None:
    to_fix = set(task.tests_to_fix)
    # A patch that changes nothing breaks nothing either, so one that has fixed a test comes before it.
    best = min(verdicts, key=lambda verdict: (not _count_fixed(verdict, to_fix), _count_failed(verdict)))
    # A verdict that does not name all its failures can't show that a test has passed.
    complete = [names for verdict in verdicts if len(names := failed_tests(verdict)) == _count_failed(verdict)]
    messages = {name: text for name, text in failure_messages(best).items() if all(name in names for names in complete)}

    failed, total = _count_failed(best), best.tests_total or 0
    if not messages or failed > max(MAX_NAMED, total / 2):
        return None
    fixed = _count_fixed(best, to_fix)
    return NearMiss(task, messages, failed, total, fixed, None if fixed is None else failed - (len(to_fix) - fixed))


def _count_fixed(verdict: Verdict, to_fix: set[str]) -> int | None:
    names = failed_tests(verdict)
    return len(to_fix.difference(names)) if to_fix and len(names) == _count_failed(verdict) else None


def _count_failed(verdict: Verdict) -> int:
    return (verdict.tests_total or 0) - (verdict.tests_passed or 0)
