"""The notes on results that were measured in different ways."""

from __future__ import annotations

from typing import Any

import pytest

from halo_forge.comparison.checks import obstacles, remarks, setting_differences, token_limits
from halo_forge.comparison.entry import side_by_side
from halo_forge.errors import UserError
from halo_forge.results.caveats.tests import VISIBLE_TESTS
from halo_forge.results.schema import Result
from halo_forge.results.tries import AfterTries
from halo_forge.types import Caveat
from support.results.comparing import RUN, changed, result

OWN_RUN = RUN | {"halo_forge": "2.0"}


def measured(name: str, run: Any = None, **fields: Any) -> Result:
    return changed(result(name, [(2, 2), (2, 2)], OWN_RUN | (run or {})), **fields)


def sampling(**settings: Any) -> dict[str, Any]:
    return {"sampling": RUN["sampling"] | settings}


def model(**settings: Any) -> dict[str, Any]:
    return {"model": settings}


def agent(**settings: Any) -> dict[str, Any]:
    return sampling(agent=settings)


REVISIONS = (
    "WARNING: measured with different revisions of the prompts: 2 in a.json, 3 in b.json; a difference may come from "
    "the prompts, so measure all with the same --prompt-revision"
)
THINKING = (
    "WARNING: measured with and without thinking: on in a.json, off in b.json; to leave that out of the difference, "
    "give all the same --thinking"
)
PROTOCOLS = (
    "WARNING: measured with different protocols (prompt, program, limits): halo-forge's own in a.json, x in b.json"
)
WITH_PROTOCOL = {"protocol": {"name": "x"}}
FIRST_TRY = "the verdict is on the first try; for one on the rate after 2, compare these results with --tries 2"


@pytest.mark.parametrize(
    ("of_a", "of_b", "notes"),
    [
        ({}, WITH_PROTOCOL, [PROTOCOLS]),
        (sampling(prompt_revision=2), sampling(prompt_revision=3), [REVISIONS]),
        (sampling(prompt_revision=2) | WITH_PROTOCOL, sampling(prompt_revision=3) | WITH_PROTOCOL, []),
        (
            sampling(prompt_revision=2) | WITH_PROTOCOL | model(thinking=True),
            sampling(prompt_revision=3) | WITH_PROTOCOL,
            [REVISIONS],
        ),
        (model(prompt_style="chat"), model(prompt_style="raw"), ["prompts: chat in a.json, raw in b.json"]),
        (model(prompt_style="chat"), model(prompt_style=["raw"]), []),
        (model(prompt_style="chat"), {}, []),
        (sampling(prompt_revision=2, agent={"max_steps": 5}), sampling(prompt_revision=3, agent={"max_steps": 5}), []),
        (model(thinking=True), model(thinking=False), [THINKING]),
        (
            sampling(stop_after_code=True),
            {},
            ["WARNING: measured with and without --stop-after-code: on in a.json, off in b.json"],
        ),
        ({}, sampling(seed=1), []),
        (sampling(request_fields={"typical_p": 1}), sampling(request_fields={"typical_p": 1.0}), []),
        ({}, sampling(top_k=40), ["top k: not set in a.json, 40 in b.json"]),
        ({}, sampling(top_k=None, left_to_server=["top_k"]), ["top k: not set in a.json, the model's own in b.json"]),
        ({}, sampling(from_model=["top_k"]), []),
        (sampling(from_model=["top_p"]), sampling(from_model=["top_k"]), []),
        ({}, {"tries": 2}, ["tries: 1 in a.json, 2 in b.json"]),
        ({"tries": 3}, {"tries": 2}, ["tries: 3 in a.json, 2 in b.json", FIRST_TRY]),
        (
            {"tries": 2, "feedback": "full"},
            {"tries": 2, "feedback": "errors"},
            ["WARNING: the later tries had different feedback: full in a.json, errors in b.json"],
        ),
        ({}, {"sandbox": {"tier": "confined"}}, ["sandbox: strict in a.json, confined in b.json"]),
        (
            {},
            {"sandbox": {"tier": "strict", "also": ["confined"]}},
            ["sandbox: strict in a.json, strict and confined in b.json"],
        ),
        (agent(max_steps=5), agent(max_steps=9), ["the agent's max steps: 5 in a.json, 9 in b.json"]),
        (agent(prompts="1f"), agent(prompts="2e"), ["the agent's prompts: not the same in a.json and b.json"]),
        (
            agent(prompts="1f"),
            agent(prompts="2e", program="x", program_version="1"),
            ["the agent's program: halo-forge's own in a.json, x in b.json"],
        ),
        (
            agent(prompts="1f", program="x"),
            agent(prompts="2e", program="y"),
            ["the agent's program: x in a.json, y in b.json"],
        ),
    ],
)
def test_allowed_differences_get_these_notes(of_a: Any, of_b: Any, notes: list[str]) -> None:
    results = [measured("a", of_a), measured("b", of_b)]
    assert (obstacles(results), remarks(results)) == ([], notes)


@pytest.mark.parametrize(
    ("fields", "note"),
    [
        ({"agent": {}}, "WARNING: measured in different ways: single answers in a.json, an agent in b.json"),
        ({"tokens": {"estimated": 1}}, "b.json: its tokens and its cost are estimates"),
        ({"unfinished": {"state": "stopped"}}, "all rates cover only the problems that every run has judged so far: 2"),
    ],
)
def test_agents_estimates_and_unfinished_runs_get_a_note(fields: dict[str, Any], note: str) -> None:
    assert remarks([measured("a"), measured("b", **fields)]) == [note]


@pytest.mark.parametrize("third", [{}, agent(prompts="3d", program="y"), agent(prompts="1f", program="y")])
def test_a_third_result_does_not_hide_that_one_program_had_different_prompts(third: Any) -> None:
    runs = {"a": agent(prompts="1f", program="x"), "b": agent(prompts="2e", program="x"), "c": third}
    notes = remarks([measured(name, run) for name, run in runs.items()])
    assert any(note.startswith("the agent's prompts: not the same in a.json") for note in notes)


def test_settings_that_differ_only_in_their_hash_are_not_listed_as_equal_beside_a_third() -> None:
    edited = [measured(name, sampling(few_shot={"name": "x", "count": 3, "hash": name})) for name in "ab"]
    assert remarks([*edited, measured("c")]) == ["few shot: not the same in a.json, b.json and c.json"]


def test_a_single_result_gets_no_note_on_its_tries_or_its_progress() -> None:
    assert remarks([measured("a", {"tries": 2}, unfinished={"state": "running"})]) == []


def test_no_verdict_is_mentioned_while_a_run_is_unfinished() -> None:
    results = [measured("a", {"tries": 2}), measured("b", {"tries": 2}, unfinished={"state": "running"})]
    assert FIRST_TRY not in remarks(results)


@pytest.mark.parametrize(
    "problems",
    [None, {"other": {"n": 2, "c": 2}}, {"p0": {"n": 2, "c": 1}, "p1": {"n": 2, "c": 2}}],
    ids=["totals only", "no problem in common", "no second try was judged"],
)
def test_tries_are_advised_only_if_they_give_a_verdict(problems: Any) -> None:
    notes = remarks([measured("a", {"tries": 2}), measured("b", {"tries": 2}, problems=problems)])
    assert not any("--tries" in note for note in notes)


def test_a_single_result_with_totals_only_is_not_said_to_have_others() -> None:
    (note,) = remarks([measured("a", problems=None)])
    assert note == "a.json holds totals only, no counts for each problem: it cannot be tested against other results"


def test_visible_tests_are_an_obstacle_unless_that_run_is_unfinished() -> None:
    visible = measured("b", caveats=[Caveat(VISIBLE_TESTS, "it saw them", "hide them", 2)])
    assert obstacles([measured("a"), visible]) == ["the tests that judge an agent: hidden in a.json, visible in b.json"]
    assert obstacles([measured("a"), changed(visible, unfinished={"state": "running"})]) == []


def test_rates_after_tries_need_the_same_feedback() -> None:
    results = [measured(name, {"tries": 2, "feedback": kind}) for name, kind in (("a", "full"), ("b", "errors"))]
    after = [AfterTries.of(first, 2) for first in results]
    assert (obstacles(after), remarks(after)) == (["feedback: full in a.json, errors in b.json"], [])


def test_estimated_tokens_are_still_estimates_after_several_tries() -> None:
    after = AfterTries.of(measured("a", {"tries": 2}, tokens={"estimated": 1}), 2)
    assert remarks([after]) == ["a.json: its tokens and its cost are estimates"]


def test_more_tries_are_advised_only_if_a_run_can_have_them() -> None:
    with pytest.raises(UserError, match="has only first tries"):
        AfterTries.of(measured("a", sampling(prompt_style="completion")), 2)
    with pytest.raises(UserError, match="has only first tries"):
        AfterTries.of(changed(measured("a"), agent={"episodes": 1}), 2)
    with pytest.raises(UserError, match="has only first tries"):
        AfterTries.of(measured("a", {"protocol": {"name": "evalplus"}}), 2)
    with pytest.raises(UserError, match="from 1 to 20"):
        side_by_side([measured("a"), measured("b")], tries=21)


def test_token_limits_are_an_obstacle_for_agents_or_only_a_note() -> None:
    agent = {"format": "tools"}
    results = [measured("a", sampling(agent=agent)), measured("b", sampling(agent=agent, max_tokens=99))]
    assert obstacles(results) == ["max tokens: 512 in a.json, 99 in b.json"]
    assert obstacles(results, any_token_limit=True) == []
    assert token_limits(results) == ["the token limits differ (max tokens): 512 in a.json, 99 in b.json"]


def test_results_of_the_same_training_need_the_same_judge() -> None:
    results = [measured("a", judge_revisions=[2]), measured("b", judge_revisions=[3])]
    assert setting_differences(results) == [
        "verdicts: revision 2 of the judge in a.json, revision 3 of the judge in b.json"
    ]


def test_a_long_value_is_cut_and_a_name_that_contains_in_is_quoted() -> None:
    results = [measured("m in x", sampling(system="s" * 60)), measured("b", sampling(system="t" * 61))]
    assert remarks(results) == [f"system: {'s' * 60} in 'm in x.json', {'t' * 60}… in b.json"]


def test_the_order_of_the_keys_in_a_setting_does_not_matter() -> None:
    assert (
        remarks([measured("a", sampling(bias={"x": 1, "y": 2})), measured("b", sampling(bias={"y": 2, "x": 1}))]) == []
    )


@pytest.mark.parametrize(
    ("values", "shown"),
    [
        (["x" * 99 + "tabs", "x" * 99 + "spaces", "y"], [f"…{'x' * 30}tabs", f"…{'x' * 30}spaces", "y"]),
        (["x" * 99, "x" * 99 + "\n"], [f'…{"x" * 30}"', f'…{"x" * 30}\\n"']),
        (["x", "x "], ['"x"', '"x "']),
        (["你好\n", ["é"]], ['"你好\\n"', '["é"]']),
        (["x y", "x\xa0y"], ['"x y"', """'"x\\xa0y"'"""]),
        ([None, ""], ["null", '""']),
        ([1.0, 1.0000001], ["1", "1.0000001"]),
    ],
)
def test_values_that_differ_are_never_shown_alike(values: list[Any], shown: list[str]) -> None:
    results = [measured(str(number), sampling(system=value)) for number, value in enumerate(values)]
    assert remarks(results) == ["system: " + ", ".join(f"{text} in {i}.json" for i, text in enumerate(shown))]


def test_no_protocol_and_no_hidden_tests_are_assumed_of_a_file_that_records_neither() -> None:
    own = measured("a", WITH_PROTOCOL, caveats=[Caveat(VISIBLE_TESTS, "it saw them", "hide them", 2)])
    lines = result("b", [(2, 2), (2, 2)], {"model": {"name": "b"}})  # as read from b_results.jsonl
    assert obstacles([own, lines]) == []
    assert not any("protocol" in line for line in remarks([own, lines]))


def test_no_tries_and_no_way_of_prompting_are_assumed_of_another_tools_file() -> None:
    own = measured("a", {"tries": 2} | sampling(prompt_revision=3, stop_after_code=True, agent={}), agent={})
    assert remarks([own, result("b", [(2, 2), (2, 2)])]) == []


def test_a_file_that_records_some_limits_is_said_to_lack_only_the_others() -> None:
    (note,) = remarks([measured("a"), measured("b", {"limits": {"cpu_s": 5}})])
    assert note == "b.json does not record these settings, so they were not checked: memory limit (MB)"
