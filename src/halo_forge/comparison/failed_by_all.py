"""Finds the tests that every model failed in an agent's task. Such a test may need something that its prompt omits.

It may as well be hard, so this changes no score. The names come from the verdicts beside the result files.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress

from halo_forge.advice import say
from halo_forge.errors import ResultFileError, pluralise
from halo_forge.results.failure_facts import failed_tests
from halo_forge.results.reading.companion_files import files_of_result, scope_of, stored_problems
from halo_forge.results.schema import Result
from halo_forge.store.following import StoreFollower

_MAX_LISTED = 5
_MAX_NAME_CHARS = 120


def failed_by_all(results: Sequence[Result], ids: Collection[str]) -> dict[str, tuple[str, ...]]:
    """For each task that no model solved, the tests that failed whenever the tests ran."""
    if len(results) < 2 or any(result.agent is None for result in results):
        return {}
    counts = [result.problems or {} for result in results]
    unsolved = {name for name in ids if all(name in count and count[name].c == 0 for count in counts)}
    failures = [_always_failing(result, unsolved) for result in results] if unsolved else []
    shared = {name: set.intersection(*(failing.get(name, set()) for failing in failures)) for name in sorted(unsolved)}
    return {name: tuple(sorted(tests)) for name, tests in shared.items() if tests}


def _always_failing(result: Result, ids: Collection[str]) -> dict[str, set[str]]:
    failing: dict[str, set[str]] = {}
    with suppress(ResultFileError, OSError):  # a result may have been copied without its samples
        files = files_of_result(result)
        for judged in StoreFollower(files, scope_of(result, stored_problems(files)).has).read_new():
            name = judged.sample.problem_id
            if name in ids and (tests := set(failed_tests(judged.verdict))):
                failing[name] = failing.get(name, tests) & tests
    return failing


def failed_by_all_note(tests: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """A remark with the first of these tests, if there are any. Tasks with few come first, as the likeliest unfair."""
    listed = []
    for task in sorted(tests, key=lambda task: len(tests[task]))[:_MAX_LISTED]:
        first, *others = tests[task]
        listed.append(f"{first[:_MAX_NAME_CHARS]}{f' and {len(others)} more' if others else ''} in {task}")
    if listed:
        yield say(
            f"every model failed the same tests in {pluralise(len(tests), 'task')}; "
            f"check that the prompts ask for what they test: {', '.join(listed)}; [[--format]] json lists them all"
        )
