"""Lists the tests that follow the sampled one: with greedy decoding, and on the sets of ``--also-test``.

Training on its own samples sharpens a model, as a lower temperature does for free. Only a greedy test tells them apart.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from halo_forge.advice import say
from halo_forge.results.raft_run import BASELINE, FINAL, SHAM
from halo_forge.training.raft.plan import Plan, RunPaths, Sampling, TestSet

GREEDY = Sampling(samples=1, temperature=0.0)


@dataclass(frozen=True, slots=True)
class FurtherTest:
    """Some models on one set. Each has the result ``MODEL.json`` in `folder`."""

    title: str
    problems: TestSet
    sampling: Sampling
    folder: Path
    models: tuple[str, ...] = (BASELINE, FINAL)

    def result(self, model: str) -> Path:
        return self.folder / f"{model}.json"


def why_not_greedy(plan: Plan, paths: RunPaths) -> str | None:
    """Why there is no greedy test; ``None`` if there is one. Whether a model thinks is known after its baseline."""
    if plan.has_own_temperatures:
        return "some problems have their own temperature"
    if plan.greedy_test or plan.tests_greedily:
        return None
    if plan.greedy_test is False:
        return say("of [[--no-greedy-test]]")

    if not plan.procedure.adds_greedy_test:
        reason = "this run was started without it"
    elif plan.settings.is_agent:
        reason = "an agent's episodes are costly"
    elif _has_thought(paths.base_results(plan)):
        reason = "a thinking model can loop with it"
    else:
        return None
    return say(f"{reason} ([[--greedy-test]] adds it)")


def _has_thought(results: list[Path]) -> bool:
    """Whether the model thought in the first of these results that can be read."""
    for result in results:
        with suppress(OSError, ValueError, KeyError):  # a damaged result is written again, like a missing one
            return bool(json.loads(result.read_bytes())["tokens"].get("thinking"))
    return False


def greedy_test(plan: Plan, paths: RunPaths) -> FurtherTest | None:
    if not plan.test or why_not_greedy(plan, paths) is not None:
        return None
    problems = TestSet(plan.prompts, "", plan.test, plan.concepts)
    models = (BASELINE, FINAL) if plan.control is None else (BASELINE, FINAL, SHAM)
    folder = paths.root if plan.tests_greedily else paths.greedy  # the main test may be greedy already
    return FurtherTest("greedy", problems, GREEDY, folder, models)


def other_tests(plan: Plan, paths: RunPaths) -> list[FurtherTest]:
    """The tests of ``--also-test``. They are greedy if possible, because sharpening would hide a loss."""
    tests = []
    for other in plan.also_test:
        is_greedy = why_not_greedy(plan, paths) is None and not other.has_own_temperatures
        sampling, suffix = (GREEDY, "") if is_greedy else (plan.tested, "-sampled")
        tests.append(FurtherTest(other.prompts, other, sampling, paths.also / (other.key + suffix)))
    return tests


def further_tests(plan: Plan, paths: RunPaths) -> list[FurtherTest]:
    """The tests that need samples of their own."""
    tests = [greedy_test(plan, paths), *other_tests(plan, paths)]
    return [test for test in tests if test is not None and test.folder != paths.root]
