"""What may be compared, what is refused, and what is pointed out."""

from __future__ import annotations

import copy
from typing import Any

import pytest

from halo_forge.comparison.build import build_comparison
from halo_forge.comparison.checks import obstacles, remarks, setting_differences
from halo_forge.results.schema import ProblemCount, Result
from support.results.comparing import RUN, changed, counts, result

PAIRS = [(4, 1), (4, 3), (4, 0)]


def with_setting(group: str, key: str | None, value: Any) -> dict[str, Any]:
    """`RUN` with one setting changed."""
    settings: dict[str, Any] = copy.deepcopy(RUN)
    if key is None:
        settings[group] = value
    else:
        settings[group][key] = value
    return settings


def test_the_same_settings_are_comparable() -> None:
    results = [result("a", PAIRS), result("b", [(8, 2), (3, 3), (1, 0)])]  # unequal numbers of samples
    assert obstacles(results) == []
    assert remarks(results) == []


@pytest.mark.parametrize(
    ("group", "key", "value", "says"),
    [
        ("verifier", None, "gcc", "verifier: auto in a.json, gcc in b.json"),
        ("limits", "cpu_s", 2, "time limit (CPU seconds): 5 in a.json, 2 in b.json"),
        ("limits", "memory_mb", 64, "memory limit (MB): 512 in a.json, 64 in b.json"),
        ("limits", "processes", 1, ""),
        ("sampling", "max_tokens", 1024, ""),
        ("sandbox", "tier", "unsafe", "sandbox: strict in a.json, unsafe in b.json"),
        ("compile_flags", None, ["-O0"], 'compiler flags: null in a.json, ["-O0"] in b.json'),
        ("sampling", "seed", 7, ""),
        ("sampling", "temperature", 0.2, ""),
        ("tools", "python", "Python 3.13.0", ""),
    ],
)
def test_what_decides_verdicts_has_to_be_the_same(group: str, key: str | None, value: Any, says: str) -> None:
    settings = with_setting(group, key, value)
    if group == "verifier":
        settings["tools"] = {"gcc": "gcc 12"}
    found = obstacles([result("a", PAIRS), result("b", PAIRS, settings)])
    assert found == ([says] if says else [])


def test_what_has_to_be_the_same_where_the_weights_alone_may_differ() -> None:
    assert setting_differences([result("a", PAIRS), result("b", PAIRS)]) == []
    other = {
        **with_setting("tools", "python", "Python 3.13.0"),
        "model": {"name": "b", "engine": "openvino", "engine_version": "2026.4, cpu float32"},
    }
    other["sampling"] = {**other["sampling"], "temperature": 0.2, "seed": 7}
    ours = {**RUN, "model": {"name": "a", "engine": "vllm", "engine_version": "0.32"}}
    said = setting_differences([result("a", PAIRS, ours), result("b", PAIRS, other)])
    assert [line.partition(":")[0] for line in said] == ["temperature", "python", "engine", "engine's version"]
    assert said[2] == "engine: vllm in a.json, openvino in b.json"


def test_auto_is_the_verifier_that_it_chose() -> None:
    assert obstacles([result("a", PAIRS), result("b", PAIRS, with_setting("verifier", None, "python"))]) == []
    one, other = with_setting("verifier", None, "gcc"), with_setting("verifier", None, "clang")
    assert len(obstacles([result("a", PAIRS, one), result("b", PAIRS, other), result("c", PAIRS)])) == 1


@pytest.mark.parametrize("verifier", [["gcc"], {"name": "gcc"}, 10**400])
@pytest.mark.parametrize("tools", [None, 5, ["gcc"], {"gcc": "gcc 12"}])
def test_settings_of_another_tool_may_be_anything(verifier: Any, tools: Any) -> None:
    settings = {**with_setting("verifier", None, verifier), "tools": tools}
    (found,) = obstacles([result("a", PAIRS), result("b", PAIRS, settings)])
    assert found.startswith("verifier: auto in a.json, ")


def test_energy_of_other_parts_is_pointed_out() -> None:
    gpu, both = {"gpu_energy_wh": 1.0, "cpu_energy_wh": None}, {"gpu_energy_wh": 1.0, "cpu_energy_wh": 1.0}
    a, b, c = (
        changed(result(name, PAIRS), hardware=hardware) for name, hardware in (("a", gpu), ("b", both), ("c", gpu))
    )
    assert remarks([a, b]) == ["energy was measured on different devices: GPU in a.json, GPU and CPU in b.json"]
    assert remarks([a, c]) == []


def test_a_line_is_a_line_whatever_files_are_called() -> None:
    odd = changed(result("b", PAIRS, with_setting("limits", "cpu_s", 2)), path="b\n\x1b[2J.json", problems=None)
    found = [*obstacles([result("a", PAIRS), odd]), *remarks([result("a", PAIRS), odd])]
    assert len(found) == 2
    assert all(line.isprintable() for line in found)


def test_programs_have_to_have_the_same_packages() -> None:
    ours = {**RUN, "halo_forge": "1"}
    older, newer = ({**ours, "packages": {"numpy": version, "six": "1"}} for version in ("2.4", "2.5"))
    found = obstacles([result("a", PAIRS, ours), result("b", PAIRS, older)])
    assert found == ["packages that differ: none in a.json, numpy, six in b.json"]
    assert obstacles([result("a", PAIRS, newer), result("b", PAIRS, older)]) == []
    assert remarks([result("a", PAIRS, newer), result("b", PAIRS, older)]) == ["numpy: 2.5 in a.json, 2.4 in b.json"]


@pytest.mark.parametrize(("group", "name"), [("tools", "x86_64-w64-mingw32-g++"), ("packages", "typing_extensions")])
def test_a_tool_or_a_package_keeps_its_name(group: str, name: str) -> None:
    a, b = (with_setting(group, None, {name: version}) for version in ("12", "13"))
    assert remarks([result("a", PAIRS, a), result("b", PAIRS, b)]) == [f"{name}: 12 in a.json, 13 in b.json"]


def test_another_csharp_compiler_is_noted() -> None:
    a, b, c = (result(name, PAIRS, with_setting("tools", None, {name: "1"})) for name in ("mcs", "csc", "gcc"))
    notes = ["mcs: 1 in mcs.json, not used in csc.json", "csc: not used in mcs.json, 1 in csc.json"]
    assert remarks([a, b]) == setting_differences([a, b]) == notes
    assert remarks([a, c]) == []


def test_numbers_are_equal_by_value() -> None:
    assert obstacles([result("a", PAIRS), result("b", PAIRS, with_setting("limits", "cpu_s", 5))]) == []


def test_what_may_differ_is_pointed_out() -> None:
    settings = with_setting("sampling", "temperature", 0.2)
    settings["tools"] = {"python": "Python 3.13.0"}
    results = [result("a", PAIRS), result("b", PAIRS, settings), result("c", PAIRS)]
    assert remarks(results) == [
        "temperature: 0.7 in a.json and c.json, 0.2 in b.json",
        "python: Python 3.11.7 in a.json and c.json, Python 3.13.0 in b.json",
    ]


def test_a_long_list_of_files_is_cut() -> None:
    others = [result(name, PAIRS) for name in "bcdef"]
    (line,) = remarks([result("a", PAIRS, with_setting("sampling", "temperature", 1.0)), *others])
    assert line == "temperature: 1 in a.json, 0.7 in b.json, c.json and 3 more"


def test_what_is_not_said_cannot_be_checked() -> None:
    results = [result("a", PAIRS), result("b", PAIRS, {})]
    assert obstacles(results) == []
    (line,) = remarks(results)
    assert line == (
        "b.json does not record these settings, so they were not checked: "
        "verifier, compiler flags, sandbox, max tokens, limits"
    )


def test_gaps_are_pointed_out() -> None:
    gappy = changed(result("b", PAIRS), missing=3, unscored=2)
    incomplete, unjudged = build_comparison([result("a", PAIRS), gappy], "a", [1]).caveats
    assert incomplete.startswith("b: NOT COMPLETE: 3 samples are missing")
    assert unjudged.startswith("b: 2 samples could not be judged")


def test_other_problems_are_refused() -> None:
    (line,) = obstacles([result("a", PAIRS), result("b", PAIRS[:2])])
    assert line == "different problems: only 2 of 3 are in all results (p2 is not in b.json)"
    other = changed(result("b", PAIRS), problems={**counts(PAIRS), "p1": ProblemCount(n=4, c=1, hash="f" * 16)})
    (line,) = obstacles([result("a", PAIRS), other])
    assert line == "different problems under the same ids: 1 of 3 (p1)"


def test_a_missing_problem_is_an_obstacle_and_a_lost_one_is_not() -> None:
    assert not obstacles([result("a", PAIRS), changed(result("b", PAIRS[:2]), unscored=4)])
    (found,) = obstacles([result("a", PAIRS), changed(result("b", PAIRS[:2]), missing=4)])
    assert found.endswith("(p2 is not in b.json, where 4 samples are missing or not judged; run its command again)")

    scored = {name: value for name, value in RUN.items() if name != "sampling"}
    (found,) = obstacles([result("a", PAIRS, scored), changed(result("b", PAIRS[:2], scored), missing=4)])
    assert found.endswith("missing or not judged; its samples may also lack that problem)")


@pytest.mark.parametrize(
    ("count", "hint"), [(2, ""), (3, ""), (4, ", where 1 sample is missing or not judged; run its command again")]
)
def test_running_again_is_advised_only_if_that_can_add_all_problems(count: int, hint: str) -> None:
    smaller = changed(result("b", PAIRS[:2], RUN | {"problems": {"count": count}}), unscored=1)
    (found,) = obstacles([result("a", [*PAIRS, (4, 1)]), smaller])
    assert found.endswith(f"(p2 is not in b.json{hint})")


@pytest.mark.parametrize(
    ("shard", "hint"), [(None, ""), ({"number": 1}, ", which is a shard; benchmark merge joins the shards of a run")]
)
def test_a_problem_that_no_result_has_judged_does_not_hide_that_the_sets_differ(shard: object, hint: str) -> None:
    larger = changed(result("a", PAIRS, RUN | {"problems": {"count": 4, "hash": "1"}}), unscored=1)
    run = RUN | {"problems": {"count": 3, "hash": "2"}, "shard": shard}
    (found,) = obstacles([larger, changed(result("b", PAIRS[:2], run), unscored=1)])
    assert found.endswith(f"(p2 is not in b.json{hint})")


def test_a_shard_that_lacks_problems_is_to_be_merged() -> None:
    shard = result("b", PAIRS[:2], RUN | {"problems": {"count": 2}, "shard": {"number": 1, "count": 2}})
    (found,) = obstacles([result("a", PAIRS), shard])
    assert found.endswith("(p2 is not in b.json, which is a shard; benchmark merge joins the shards of a run)")


def test_merging_is_not_advised_for_two_results_of_the_same_shard() -> None:
    run = RUN | {"problems": {"count": 3}, "shard": {"number": 1, "count": 2}}
    (found,) = obstacles([result("a", PAIRS, run), result("b", PAIRS[:2], run)])
    assert found.endswith("(p2 is not in b.json)")


def test_problems_without_a_hash_go_by_name() -> None:
    bare = {name: count.model_copy(update={"hash": None}) for name, count in counts(PAIRS).items()}
    assert obstacles([result("a", PAIRS), changed(result("b", PAIRS), problems=bare)]) == []


def test_totals_of_other_sets_are_refused() -> None:
    totals = Result(path="b.json", name="b", total=164, passed=55, pass_at_k={1: 0.5})
    assert obstacles([result("a", PAIRS), totals]) == ["number of problems: 3 in a.json, 164 in b.json"]
    assert obstacles([result("a", PAIRS), changed(totals, total=3)]) == []


def test_forced_results_are_compared_on_what_they_share() -> None:
    a, b = result("a", [(4, 1), (4, 3), (4, 4)]), result("b", [(4, 2), (4, 4)])
    found = build_comparison([a, b], "a", [1], forced=obstacles([a, b]))
    assert [row.total for row in found.rows] == [2, 2]
    assert [row.pass_at_k[1].value for row in found.rows] == [0.5, 0.75]
    assert found.pairs[0].problems == 2
    assert len(found.forced) == 1


def test_nothing_in_common_gives_no_verdict() -> None:
    b = changed(result("b", PAIRS), problems={"q": ProblemCount(n=4, c=1)})
    (pair,) = build_comparison([result("a", PAIRS), b], "a", [1]).pairs
    assert (pair.p_value, pair.distinguishable) == (None, None)
    assert pair.why_not == "they have no problem in common"


def test_pairs_begin_with_the_baseline_and_are_corrected_together() -> None:
    results = [result(name, [(4, c)] * 3 + [(4, 0)]) for name, c in (("a", 1), ("b", 2), ("c", 3))]
    found = build_comparison(results, "b", [1])
    assert [(pair.a, pair.b) for pair in found.pairs] == [("a", "b"), ("c", "b"), ("c", "a")]
    assert all(pair.p_value == 0.25 for pair in found.pairs)
    assert all(pair.p_holm == 0.75 for pair in found.pairs)


def test_totals_alone_give_rates_and_no_test() -> None:
    totals = Result(path="b.json", name="b", total=3, passed=2, pass_at_k={1: 0.55, 5: None})
    found = build_comparison([result("a", PAIRS), totals], "a", [1, 5, 7])
    row = found.rows[1]
    assert [row.pass_at_k[k].value for k in (1, 5, 7)] == [0.55, None, None]
    assert (row.pass_rate.value, row.samples, row.rerun_se[1]) == (2 / 3, None, None)
    assert found.pairs[0].p_value is None
    assert found.pairs[0].why_not == "b.json holds totals only, and a paired test needs every problem's counts"


def test_problems_that_changed_sides() -> None:
    found = build_comparison(
        [result("a", [(4, 0), (4, 4), (4, 0), (4, 2)]), result("b", [(4, 1), (4, 0), (4, 3), (4, 1)])], "a", [1]
    )
    (pair,) = found.pairs
    assert [(change.problem, change.a_passed, change.b_passed) for change in pair.gained] == [
        ("p2", 3, 0),
        ("p0", 1, 0),
    ]
    assert [change.problem for change in pair.lost] == ["p1"]
    assert (pair.better, pair.worse, pair.equal) == (2, 2, 0)


def test_same_problems_and_new_problems_apart() -> None:
    found = build_comparison([result("a", [(4, 1), (4, 3)]), result("b", [(4, 2), (4, 4)])], "a", [1])
    # within-problem variance of (4, 1) and (4, 3) is 1/16, of (4, 2) 1/12, of (4, 4) 0
    assert found.rows[0].rerun_se[1] == pytest.approx((2 / 16) ** 0.5 / 2)
    assert found.pairs[0].rerun_se == pytest.approx((2 / 16 + 1 / 12) ** 0.5 / 2)
    single = build_comparison([result("a", [(1, 1), (1, 0)]), result("b", [(1, 1), (1, 1)])], "a", [1])
    assert single.pairs[0].rerun_se is None
