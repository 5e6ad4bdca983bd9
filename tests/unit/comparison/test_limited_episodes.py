"""Unequal limits of agents do not decide a comparison, and equal ones are named."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison.cut_answers import cut_counts
from halo_forge.comparison.entry import side_by_side
from halo_forge.experiments.contenders import StoredResult
from halo_forge.report.content.comparison_text import headline
from halo_forge.results.schema import Result
from support.results.comparing import RUN, changed, result


def agent(name: str, ending: str, context: int | None = 32_768, longest: int = 30_000, **limits: Any) -> Result:
    """20 episodes with one ending, as version 1.4 counted them. Only finished ones pass."""
    passed = int(ending == "finished")
    run = RUN | {"sampling": RUN["sampling"] | {"agent": {"max_steps": 100, "max_cost": 3.0} | limits}}
    counts = {"episodes": 20, "max_context": longest, "endings": {ending: {"episodes": 20, "passed": 20 * passed}}}
    return changed(result(name, [(1, passed)] * 20, run), agent=counts, tokens={"context": context})


@pytest.mark.parametrize(
    ("ending", "higher", "advice", "named"),
    [
        ("step_limit", {"max_steps": 250}, "step limit of a to that of b (250)", "within 100 steps"),
        ("context_full", {"context": 262_144}, "context of a to that of b (262,144)", "a context of 32,768 tokens"),
        ("cost_limit", {"max_cost": None}, "cost limit of a to that of b,", "within $3 an episode"),
    ],
)
def test_a_limit_decides_only_if_both_had_it(ending: str, higher: dict[str, Any], advice: str, named: str) -> None:
    unequal = side_by_side([agent("a", ending), agent("b", "finished", **higher)])
    assert (unequal.pairs[0].distinguishable, unequal.pairs[0].depends_on_cut) == (False, True)
    assert advice in headline(unequal)

    equal = side_by_side([agent("a", ending), agent("b", "finished")])
    assert equal.pairs[0].distinguishable
    assert named in headline(equal)


@pytest.mark.parametrize("model", [{"sha256": "abc"}, {"source": "http://localhost:8080/v1#m"}])
def test_one_model_at_two_limits_gets_a_verdict(model: dict[str, str]) -> None:
    results = (agent("a", "step_limit"), agent("b", "finished", max_steps=250))
    compared = side_by_side([changed(one, run=one.run | {"model": model | {"name": one.name}}) for one in results])
    assert compared.pairs[0].distinguishable
    assert "within" not in headline(compared)


@pytest.mark.parametrize(
    ("port", "fingerprint", "is_same"),
    [(8081, {"file": "a"}, True), (8080, {"file": "b"}, False), (8080, {}, True), (8081, {}, False)],
)
def test_a_servers_weights_count_more_than_its_address(port: int, fingerprint: dict[str, str], is_same: bool) -> None:
    def served(one: Result, port: int, fingerprint: dict[str, str]) -> Result:
        model = {"name": one.name, "source": f"http://localhost:{port}/v1#m", "fingerprint": fingerprint}
        return changed(one, run=one.run | {"model": model})

    lower = served(agent("a", "step_limit"), 8080, {"file": "a"})
    higher = served(agent("b", "finished", max_steps=250), port, fingerprint)
    assert side_by_side([lower, higher]).pairs[0].distinguishable == is_same


def test_an_episode_that_reaches_the_higher_limit_is_a_failure() -> None:
    assert not cut_counts(agent("a", "context_full", context=65_536), [agent("b", "finished")])


def test_another_limit_than_the_one_that_was_reached_changes_nothing() -> None:
    assert not cut_counts(agent("a", "step_limit"), [agent("b", "finished", context=262_144)])


@pytest.mark.parametrize(
    ("context", "longest", "is_cut"), [(32_768, 9, False), (40_960, 9, True), (None, 90_000, True)]
)
def test_an_unrecorded_context_follows_from_the_conversations(context: int | None, longest: int, is_cut: bool) -> None:
    assert bool(cut_counts(agent("a", "context_full", None), [agent("b", "finished", context, longest)])) is is_cut


@pytest.mark.parametrize("context", [32_768, None])
def test_the_part_of_a_result_that_a_decision_uses_keeps_its_limits(context: int | None) -> None:
    part = StoredResult("a", agent("a", "context_full", context), Path("part.json"), 0).result(["p0", "p1"], 1)
    assert cut_counts(part, [agent("b", "finished", context=262_144)]) == {"p0": 1, "p1": 1}
