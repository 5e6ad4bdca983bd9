"""Which results `compare` gathers, which of them is the baseline, and which options reach the comparison."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import halo_forge
from halo_forge.comparison import Comparison, Leaderboard, Rule, compare, gather, leaderboard, side_by_side, tabulate
from halo_forge.comparison.margin import margin_interval
from halo_forge.errors import UserError
from halo_forge.metrics import Metric
from halo_forge.results.reading.find import load_results
from halo_forge.results.schema import Result
from halo_forge.results.stages import in_training_order
from halo_forge.store import RunFiles
from support.results.comparing import RUN, changed, result, write_result
from unit.comparison.test_leaderboard import GRID, board_of, cell

COUNTS = [(2, 1), (2, 2)]


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def write(*names: str, counts: list[tuple[int, int]] = COUNTS) -> list[str]:
    return [str(write_result(Path(f"{name}.json"), counts)) for name in names]


def as_pattern(files: list[str]) -> list[str]:
    """What a shell makes of ``*.json``, which also matches the settings of a run."""
    settings = Path(files[0]).with_suffix(".run.json")
    settings.write_text("{}")
    return [*files, str(settings)]


def gathered(sources: list[str], **options: bool) -> tuple[list[str], list[str]]:
    results, notes = gather(sources, **options)
    return [loaded.name for loaded in results], list(notes)


def refusal(function: Any, *arguments: Any, **options: Any) -> str:
    with pytest.raises(UserError) as raised:
        function(*arguments, **options)
    return str(raised.value)


def test_a_single_result_is_compared_with_the_comparable_ones_below_it() -> None:
    write("r/base", "r/runs/tuned")
    write("r/runs/other", counts=COUNTS * 2)
    Path("r/runs/cut.json").write_text(Path("r/base.json").read_text()[:100])
    notes = [
        "only r/base.json was named, so it is compared with the results in the folders below: r/runs/tuned.json",
        "left out, as unreadable or not comparable with r/base.json: r/runs/cut.json, r/runs/other.json",
    ]
    assert gathered(["r/base.json"]) == (["base", "tuned"], notes)
    assert list(compare(["r/base.json"]).remarks) == notes


def test_a_file_below_that_is_named_like_the_settings_of_a_run_is_left_out() -> None:
    write("r/base", "r/runs/tuned")
    Path("r/runs/first.run.json").write_text(Path("r/base.json").read_text())
    assert gathered(["r/base.json"])[0] == ["base", "tuned"]


def test_a_single_result_without_a_comparable_one_is_refused() -> None:
    advice = "name two result files or more, or a folder of them"
    assert refusal(gather, []) == f"no result to compare; {advice}"
    assert refusal(gather, write("r/base")) == f"only r/base.json to compare; {advice}"
    write("r/runs/other", counts=COUNTS * 2)
    below = "(unreadable or not comparable with it, in the folders below: r/runs/other.json)"
    assert refusal(gather, ["r/base.json"]) == f"only r/base.json to compare {below}; {advice}"


def test_too_few_results_are_refused_with_the_notes_on_what_was_left_out() -> None:
    write("r/base")
    Path("r/tuned.run.json").write_text('{"problems": {}}')
    assert "(r/tuned.json is left out, because its run is not finished)" in refusal(gather, ["r"])
    assert "(r/tuned.run.json belongs to a run that has no result yet" in refusal(gather, ["r/tuned.run.json"])


def test_a_pattern_gets_the_other_stages_of_its_training_in_order_unless_it_is_for_a_gate() -> None:
    pattern = as_pattern(write("r/cycle_2", "r/sft"))
    write("r/more/unrelated")
    write_result(Path("r/raft/x.json"), COUNTS, **{"run.model.source": "r/cycle_1"})
    left_out = "left out, in the folders below: {}; to compare them too, name them or their folder"
    assert gathered(pattern) == (
        ["sft", "x", "cycle_2"],
        [
            "other stages of the same training, from the folders below: r/raft/x.json",
            left_out.format("r/more/unrelated.json"),
        ],
    )
    both = left_out.format("r/more/unrelated.json, r/raft/x.json")
    assert gathered(pattern, is_gate=True) == (["cycle_2", "sft"], [both])
    assert (compare(pattern).baseline, compare(pattern, require="better").baseline) == ("sft", "cycle_2")


def test_a_result_from_a_subfolder_keeps_the_note_that_its_run_was_started_again() -> None:
    named = write("r/sft", "r/unrelated")
    run = RunFiles.of(Path(*write("r/raft/cycle_2")))
    run.run.write_text("{}")
    run.pending.write_text("{}")
    note = "r/raft/cycle_2.json is an earlier result of a run that has been started again since"
    for sources in (["r"], named[:1], as_pattern(named)):
        assert gather(sources).notes.count(note) == 1


def test_a_pattern_gets_the_stages_on_each_of_two_sets_with_one_name() -> None:
    for name, counts in (("x", COUNTS), ("y", COUNTS * 2)):
        problems = {f"{name}{number}": {"n": n, "c": c} for number, (n, c) in enumerate(counts)}
        for file, model in ((f"r/sft-{name}", "sft"), (f"r/raft/{name}", "cycle_1")):
            write_result(Path(f"{file}.json"), counts, problems=problems, **{"run.model.source": model})
    _, notes = gathered(as_pattern(["r/sft-x.json", "r/sft-y.json"]))
    assert notes == ["other stages of the same training, from the folders below: r/raft/x.json, r/raft/y.json"]


@pytest.mark.parametrize("setting", [{"run.sampling.temperature": 0.0}, {"run.sampling.max_tokens": 8192}])
def test_the_first_result_of_a_pattern_does_not_decide_which_stages_are_added(setting: dict[str, Any]) -> None:
    write_result(Path("r/another.json"), COUNTS, **setting)
    write("r/sft", "r/raft/cycle_1")
    assert gathered(as_pattern(["r/another.json", "r/sft.json"]))[0] == ["another", "sft", "cycle_1"]


def test_work_that_fresh_has_set_aside_is_not_added() -> None:
    for file, model in (("sft", "sft"), ("raft/x", "cycle_1"), ("raft.old-1/x", "cycle_1")):
        write_result(Path(f"r/{file}.json"), COUNTS, **{"run.model.source": model})
    for named in (["r/sft.json"], as_pattern([*write("r/other"), "r/sft.json"])):
        assert [found.path for found in gather(named).results][-2:] == ["r/sft.json", "r/raft/x.json"]


@pytest.mark.parametrize(
    ("below", "listed"),
    [
        (["x/cycle_1", "x/cycle_2"], "r/x/cycle_1.json, r/x/cycle_2.json"),  # a and b are no stages of this training
        ([f"x/{number}" for number in range(6)], ", ".join(f"r/x/{number}.json" for number in range(6))),
        (["a/deep/1", *(f"x/{number}" for number in range(6))], "6 in r/x, 1 in r/a/deep"),
        ([f"{number}/x" for number in range(7)], ", ".join(f"1 in r/{number}" for number in range(6)) + ", and more"),
    ],
)
def test_more_than_six_files_that_are_left_out_are_listed_by_folder(below: list[str], listed: str) -> None:
    write(*(f"r/{name}" for name in below))
    note = f"left out, in the folders below: {listed}; to compare them too, name them or their folder"
    assert gathered(as_pattern(write("r/a", "r/b"))) == (["a", "b"], [note])


def test_the_baseline_is_found_by_path_name_file_name_or_object() -> None:
    a, b = (changed(cell(model, "x", 5), path=f"runs/{file}.json") for model, file in (("a", "first"), ("b", "second")))
    for baseline in ("./runs/second.json", "b", "second", b, changed(b, pass_at_k={1: 0.5})):
        assert side_by_side([a, b], baseline=baseline).baseline == "b"
    assert refusal(side_by_side, [a, b], baseline="z") == "--baseline z: not one of these results; there are a, b"
    assert refusal(side_by_side, [a, b], baseline="bb") == "--baseline bb: not one of these results; did you mean b?"
    assert "is not one of the results" in refusal(side_by_side, [a, b], baseline=Result(pass_at_k={}))


def test_the_baseline_of_a_table_is_a_model_or_one_of_its_results() -> None:
    assert [board_of(GRID, baseline=baseline).baseline for baseline in ("b", "./b-y.json", GRID[4])] == ["b"] * 3
    named_like_b = changed(GRID[0], path="b.json")
    assert [board_of([named_like_b, *GRID[1:]], baseline=one).baseline for one in ("b", named_like_b)] == ["b", "a"]
    board = board_of(GRID, baseline="c")
    assert [comparison.baseline for comparison in board.benchmarks.values()] == ["c", "a"]  # c has no result on y
    assert refusal(compare, GRID, baseline="z") == "--baseline z: not one of these results; there are a, b, c"


def small_results(benchmarks: str, **run: Any) -> list[Result]:
    """Two models with two samples for each of two problems, and pass@1 and pass@2."""
    return [
        changed(
            cell(model, benchmark, 0, total=2, run=run),
            problems={f"{benchmark}{number}": {"n": 2, "c": 2} for number in range(2)},
            pass_at_k={1: 1.0, 2: 1.0, 3: 1.0 if model == "a" else None},
        )
        for benchmark in benchmarks
        for model in "ab"
    ]


def first_comparison(table: Comparison | Leaderboard) -> Comparison:
    return table if isinstance(table, Comparison) else table.benchmarks["x"]


@pytest.mark.parametrize("benchmarks", ["x", "xy"])
def test_the_options_reach_a_comparison_and_a_table_alike(benchmarks: str) -> None:
    results = small_results(benchmarks, tries=2)
    table = compare(results, baseline="b", ks=(2, 1), metrics=[Metric.parse("pass^2")], require="no-worse", margin=3)
    assert (table.ks, table.baseline, table.measure(), table.measure(1)) == ((2, 1), "b", "pass@2", "pass@1")
    comparison = first_comparison(table)
    assert comparison.gate is not None
    assert (comparison.gate.rule, comparison.ks) == (Rule.of("no-worse", 3), (2, 1))
    assert comparison.gate.candidates[0].low == margin_interval([0, 0], 0.05 / len(benchmarks))[0]
    assert "pass^2" in comparison.rows[0].metrics
    assert compare(results, tries=2).measure() == "pass after 2 tries"
    assert tabulate(results).ks == (1, 2)


@pytest.mark.parametrize("benchmarks", ["x", "xy"])
@pytest.mark.parametrize(
    ("options", "start"),
    [
        ({"tries": 0}, "--tries 0 is out of range"),
        ({"tries": 2.0}, "--tries 2.0 is out of range"),
        ({"tries": 2, "ks": (2,)}, "--tries compares the share"),
        ({"tries": 2, "metrics": [Metric.parse("pass^2")]}, "--tries compares the share"),
        ({"ks": ()}, "--k needs at least one number"),
        ({"ks": (1, 0)}, "--k needs at least one number"),
        ({"ks": (3, 1)}, "a-x.json: pass@3 needs 3 samples of every problem, and 'x0' has 2;"),
        ({"require": "better", "margin": True}, "--margin True is no number"),
        ({"require": "better", "margin": "3"}, "--margin '3' is no number"),
    ],
)
def test_impossible_options_are_refused(benchmarks: str, options: dict[str, Any], start: str) -> None:
    assert refusal(compare, small_results(benchmarks, tries=2), **options).startswith(start)


def test_force_is_not_advised_for_results_without_a_common_problem() -> None:
    a, b = result("a", COUNTS, RUN), result("b", COUNTS, RUN)
    b = b.model_copy(update={"problems": {f"other {name}": count for name, count in (b.problems or {}).items()}})
    assert refusal(compare, [a, b]).endswith("; name results that share problems")


@pytest.mark.parametrize(("limits", "end"), [(6, ""), (8, "; and 2 more")])
def test_a_refusal_lists_six_reasons_and_force_keeps_all(limits: int, end: str) -> None:
    a, b = (result(name, COUNTS, RUN | {"limits": dict.fromkeys("stuvwxyz"[:limits], name)}) for name in "ab")
    reasons = [f"limit {name}: a in a.json, b in b.json" for name in "stuvwxyz"[:limits]]
    assert refusal(compare, [a, b]) == f"not comparable: {'; '.join(reasons[:6])}{end}; --force compares them anyway"
    assert compare([a, b], force=True).forced == tuple(reasons)


def test_k_needs_enough_samples_only_of_the_problems_that_are_tested() -> None:
    a = result("a", COUNTS)
    assert side_by_side([a, result("b", [*COUNTS, (1, 1)])], ks=(2,), force=True).pairs[0].problems == 2
    running = changed(result("b", [(2, 1), (1, 1)]), unfinished={"state": "running"})
    assert [row.pass_at_k[2].value for row in side_by_side([a, running], ks=(2,)).rows] == [1, None]


@pytest.mark.parametrize("run", [{}, RUN | {"looks": {"role": "baseline"}}])
def test_more_samples_are_advised_without_an_option_that_score_and_decide_lack(run: dict[str, Any]) -> None:
    assert refusal(side_by_side, [result("a", COUNTS, run)], ks=(3,)).endswith("or use a result with more samples")


def test_a_table_needs_a_result_and_its_gate_a_second_model() -> None:
    assert refusal(leaderboard, {}) == refusal(side_by_side, [])
    message = refusal(leaderboard, {("a", "x"): GRID[0]}, rule=Rule.of("better", None))
    assert message == "--require needs a model to hold against a; name its results too"


@pytest.mark.parametrize(("baseline", "untested"), [("a", ["c"]), ("c", ["a", "b"])])
def test_a_missing_result_leaves_the_gate_undecided(baseline: str, untested: list[str]) -> None:
    gate = board_of(GRID, baseline=baseline, require="better").benchmarks["y"].gate
    assert gate is not None
    reasons = [(model.name, model.outcome, model.why_not) for model in gate.candidates if model.why_not]
    assert reasons == [(name, "undecided", "c has no result") for name in untested]


def test_the_notes_of_a_table_name_their_benchmarks_unless_they_hold_for_all() -> None:
    def on(benchmark: str, **sampling: Any) -> Result:
        run = {"model": {"name": "b", "sha256": benchmark}, "sampling": RUN["sampling"] | sampling}
        return cell("b", benchmark, 5, run=run)

    board = board_of([GRID[0], GRID[3], on("x", temperature=1), on("y", temperature=1, max_tokens=9)])
    assert board.remarks == (
        "temperature: 0.7 in a, 1 in b",
        "y: the token limits differ (max tokens): 512 in a, 9 in b",
        "b is not the same file on all benchmarks",
    )


@pytest.mark.parametrize("function", [compare, tabulate, side_by_side])
def test_by_default_an_obstacle_is_refused_and_an_allowed_difference_is_noted(function: Any) -> None:
    a = result("a", COUNTS)
    assert refusal(function, [a, result("b", COUNTS[:1])]).startswith("not comparable: different problems")
    warmer = result("b", COUNTS, RUN | {"sampling": RUN["sampling"] | {"temperature": 1}})
    assert function([a, warmer]).remarks == ("temperature: 0.7 in a.json, 1 in b.json",)


def test_equal_scores_differ_by_exactly_0() -> None:
    comparison = side_by_side([result("a", [(10, 1), (10, 2)]), result("b", [(10, 3), (10, 0)])])
    assert comparison.pairs[0].difference == 0
    assert "they scored the same" in comparison.headline


def test_a_baseline_in_another_folder_does_not_stand_for_its_namesake() -> None:
    *named, other = write("new/tuned", "new/base", "old/base")
    assert compare(named, baseline="base.json").baseline == "base"
    assert refusal(compare, named, baseline=other).startswith("--baseline old/base.json: not one of these results")
    write("base")
    assert refusal(compare, named, baseline="base.json").startswith("--baseline base.json: not one of these results")


@pytest.mark.parametrize("count", [2, 5])
def test_the_baseline_is_named_alike_on_one_benchmark_and_on_several(count: int) -> None:
    results = [changed(one, path=f"runs/{one.path}") for one in GRID[:count]]
    assert compare(results, baseline="b-x.json").baseline == "b"


def test_the_folder_of_a_decision_keeps_its_baseline_even_if_that_is_the_later_stage() -> None:
    for name, role in (("cycle_2", "baseline"), ("cycle_1", "candidate")):
        write_result(Path(f"decision/{name}.json"), COUNTS, **{"run.looks": {"role": role}})
    assert compare(["decision"]).baseline == "cycle_2"
    assert compare(as_pattern(["decision/cycle_1.json", "decision/cycle_2.json"])).baseline == "cycle_2"
    assert in_training_order(load_results(["decision"]).results)[0].name == "cycle_2", "as benchmark report sorts them"


@pytest.mark.parametrize("benchmarks", ["x", "xy"])
def test_tries_need_no_k(benchmarks: str) -> None:
    results = [cell(model, name, 40, run={"tries": 2}, pass_at_k={2: 1.0}) for model in "ab" for name in benchmarks]
    table = tabulate(results, tries=2)
    assert (table.ks, table.measure()) == ((1,), "pass after 2 tries")


@pytest.mark.parametrize("benchmarks", ["x", "xy"])
@pytest.mark.parametrize("tries", [1, 2])
def test_the_results_in_a_comparison_with_tries_can_be_compared_again(benchmarks: str, tries: int) -> None:
    results = small_results(benchmarks, tries=2)
    rows = first_comparison(compare(results, tries=2)).rows
    assert compare([*(row.result for row in rows), *results[2:]], tries=tries) == compare(results, tries=tries)


@pytest.mark.parametrize("tries", [1, 2])
def test_side_by_side_and_leaderboard_accept_the_results_of_a_comparison_with_tries(tries: int) -> None:
    originals = small_results("x", tries=2)
    results = [row.result for row in side_by_side(originals, tries=2).rows]
    expected = side_by_side(originals, tries=tries)
    assert side_by_side(results, tries=tries) == expected
    table = leaderboard({(result.name, "x"): result for result in results}, tries=tries)
    assert (table.tries, table.benchmarks["x"].pairs) == (tries, expected.pairs)


@pytest.mark.parametrize(("host", "keys"), [("0.0.0.0", ["gpu_peak_memory_gb"]), ("gpu-box", [])])
def test_the_gpu_counts_for_a_server_on_this_machine(host: str, keys: list[str]) -> None:
    served = result("a", COUNTS, RUN | {"model": {"source": f"http://{host}:8000/v1"}})
    comparison = side_by_side([changed(served, hardware={"gpu_peak_memory_gb": 3.0, "peak_memory_gb": 1.0})])
    assert [trade_off.resource.key for trade_off in comparison.trade_offs] == keys


def test_the_memory_of_a_python_function_is_unknown_because_it_runs_in_the_callers_process() -> None:
    called = result("a", COUNTS, RUN | {"model": {"engine": "function"}})
    comparison = side_by_side([changed(called, hardware={"gpu_peak_memory_gb": 3.0, "peak_memory_gb": 1.0})])
    assert [trade_off.resource.key for trade_off in comparison.trade_offs] == ["gpu_peak_memory_gb"]


def test_a_pattern_gets_the_other_stages_on_each_of_its_benchmarks() -> None:
    for benchmark, counts in (("x", COUNTS), ("y", COUNTS * 2)):
        for folder, stage in (("r", "sft"), ("r/raft", "cycle_1")):
            settings = {"run.problems": {"name": benchmark}, "run.model.source": stage}
            write_result(Path(folder, f"{stage}-{benchmark}.json"), counts, **settings)
    names, _ = gathered(as_pattern(["r/sft-x.json", "r/sft-y.json"]))
    assert names == ["sft-x", "sft-y", "cycle_1-x", "cycle_1-y"]


def test_a_pattern_gets_no_copy_of_a_stage() -> None:
    for name in ("sft", "cycle_1", "backup/sft", "raft/cycle_2", "saved/cycle_2", "decide/cycle_2"):
        looks = {"run.looks": {"role": "candidate"}} if name.startswith("decide") else {}
        write_result(Path(f"r/{name}.json"), COUNTS, **{"run.model.source": f"models/{Path(name).name}"}, **looks)
    results, _ = gather(as_pattern(["r/cycle_1.json", "r/sft.json"]))
    assert [one.path for one in results] == ["r/sft.json", "r/cycle_1.json", "r/raft/cycle_2.json"]


def test_stages_behind_one_server_are_no_copies() -> None:
    for name in ("sft", "base", "raft/cycle_1"):
        write_result(Path(f"r/{name}.json"), COUNTS, **{"run.model.source": "http://localhost/v1#model"})
    assert gathered(as_pattern(["r/base.json", "r/sft.json"]))[0] == ["base", "sft", "cycle_1"]


def test_python_callers_may_name_results_in_their_home_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in "ab":
        write_result(tmp_path / f"{name}.json", [(1, 0), (1, 1)])
    assert halo_forge.compare("~/a.json", Path("~/b.json"), baseline="~/b.json").baseline == "b"


def test_a_gate_tests_no_other_result_in_place_of_its_candidate() -> None:
    base, _ = write("r/base", "r/archive/old")
    Path("r/new.run.json").write_text('{"problems": {}}')
    write_result(Path("r/new-0.5b"), COUNTS)  # a pattern matches only its settings
    Path("r/new-0.5b.run.json").write_text('{"problems": {}}')
    pattern = as_pattern([base])
    for sources in ([*pattern, "r/new.run.json"], [*pattern, "r/new-0.5b.run.json"], [base, base]):
        assert refusal(gather, sources, is_gate=True).startswith("only r/base.json to compare")
    for sources in ([base], as_pattern([base])):
        assert gathered(sources, is_gate=True)[0] == ["base", "old"]


def test_decisions_on_several_benchmarks_keep_their_baseline() -> None:
    for benchmark in "xy":
        for name, role in (("z", "baseline"), ("a", "candidate")):
            settings = {"run.looks": {"role": role}, "run.problems": {"name": benchmark}}
            write_result(Path(f"r/{benchmark}/{name}.json"), COUNTS, **settings)
    assert compare(["r"], require="better").baseline == "z"


def test_the_stages_of_decisions_with_different_baselines_are_sorted() -> None:
    for folder, names in {"a": ("cycle_1", "cycle_2"), "b": ("sft", "cycle_1")}.items():
        for name, role in zip(names, ("baseline", "candidate"), strict=True):
            settings = {"run.looks": {"role": role}, "run.model": {"name": name, "source": f"models/{name}"}}
            write_result(Path(f"r/{folder}/{name}.json"), COUNTS, **settings)
    assert gathered(["r"])[0] == ["b/sft", "a/cycle_1", "b/cycle_1", "a/cycle_2"]


def test_the_stages_in_a_folder_are_sorted_beside_files_that_keep_their_places() -> None:
    *_, other = write("r/cycle_1", "r/sft", "other")
    assert gathered(["r", other])[0] == ["sft", "cycle_1", "other"]
    assert gathered(["r", other], is_gate=True)[0] == ["cycle_1", "sft", "other"]
    assert gathered(["r/cycle_1.json", "r/sft.json"])[0] == ["cycle_1", "sft"]


def test_a_link_to_a_stage_does_not_become_the_baseline() -> None:
    write("r/cycle_1", "r/cycle_2", "r/sft")
    Path("r/best.json").symlink_to("cycle_2.json")
    assert gathered(["r"])[0] == ["sft", "cycle_1", "cycle_2"]


def test_a_base_that_is_read_through_a_link_is_the_baseline() -> None:
    write("r/checkpoint-1", "r/checkpoint-2")
    write_result(Path("r/start/base.json"), COUNTS, **{"run.model": {"name": "qwen"}})
    Path("r/first.json").symlink_to("start/base.json")
    assert gathered(["r"])[0] == ["qwen", "checkpoint-1", "checkpoint-2"]


def test_a_result_that_is_also_in_a_named_folder_counts_once() -> None:
    base, _ = load_results(write("r/base", "r/new")).results
    assert [found.name for found in gather([base, "r"]).results] == ["base", "new"]
    write("r/base", counts=COUNTS[::-1])  # a later run
    assert len(gather([base, "r"]).results) == 3


@pytest.mark.parametrize(("first", "other"), [("cycle_1", "other/cycle_1"), ("base", "other/checkpoint-5")])
def test_another_training_in_a_subfolder_does_not_hide_the_stages_of_a_pattern(first: str, other: str) -> None:
    for file, model in ((first, f"m/{first}"), ("sft", "sft"), ("more/x", "m/cycle_2"), (other, other)):
        write_result(Path(f"r/{file}.json"), COUNTS, **{"run.model.source": model})
    assert set(gathered(as_pattern([f"r/{first}.json", "r/sft.json"]))[0]) == {first, "sft", "x"}


def test_a_file_name_is_a_baseline_if_its_results_share_a_row() -> None:
    results = [cell(model, name, 5, path=f"{name}/new-{model}.json") for model in "ab" for name in "xy"]
    assert compare(results, baseline="new-b").baseline == "b"


def test_a_baseline_that_fits_several_rows_is_not_said_to_fit_none() -> None:
    files = write("x/base", "x/new", "y/new")
    assert refusal(compare, files, baseline="new") == "--baseline new: names several results; choose from x/new, y/new"
