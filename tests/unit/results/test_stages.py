"""Which results are stages of one training, and their order."""

from __future__ import annotations

from pathlib import Path

import pytest

from halo_forge.results.schema import Result
from halo_forge.results.stages import in_training_order, stage_id, stage_numbers
from support.results.comparing import result

BASE = "b" * 64


def of(name: str, *stages: str, **model: str) -> Result:
    recorded = {"stages": [stage_id(BASE), *stages]} if stages else {}
    return result(name, [(1, 1)], {"model": model | recorded})


def order(*results: Result) -> list[str]:
    return [one.name for one in in_training_order(results)]


def test_the_record_decides_and_not_the_name() -> None:
    late = of("late", "1", "2", "3", source="models/sft/final_model")
    early, middle = of("early", "1", source="raft/cycle_1"), of("middle", "1", "2", source="raft/cycle_2")
    assert order(late, middle, of("base", sha256=BASE), early) == ["base", "early", "middle", "late"]


def test_other_models_and_side_branches_keep_their_places() -> None:
    results = (of("other", sha256="c" * 64), of("second", "1", "2"), of("sham", "9"), of("first", "1"))
    assert stage_numbers(results) == [None, 2, None, 1]
    assert order(*results) == ["other", "first", "sham", "second"]


def test_a_longer_training_does_not_displace_that_of_the_named_results() -> None:
    results = (of("base", sha256=BASE), of("sft", "1"), of("raft", "1", "2"))
    longer = (of("x", "7"), of("y", "7", "8"), of("z", "7", "8", "9"))
    assert stage_numbers([*results, *longer], named=2) == [0, 1, 2, None, None, None]


def test_models_without_a_record_are_known_by_their_directories() -> None:
    sources = ("models/raft/cycle_10/final_model", "models/raft/cycle_9_final", "models/sft/final_model", "gpt")
    assert stage_numbers([of(source, source=source) for source in sources]) == [10, 9, 0, None]


def test_a_servers_models_are_known_by_their_result_files() -> None:
    assert stage_numbers([of(name, source="http://host/v1") for name in ("cycle_2", "sft", "other")]) == [2, 0, None]


def test_some_stages_may_be_known_by_their_directories_and_others_by_their_result_files() -> None:
    for stage in ("cycle_", "checkpoint-"):
        local = of(f"results/{stage}10", source=f"out/{stage}10")
        for source in ("model.gguf", "http://host/v1#tuned", f"/data/out/{stage}9"):
            assert stage_numbers([local, of(f"results/{stage}9", source=source)]) == [10, 9]
            assert stage_numbers([local, of(f"other/{stage}9", source=source)]) == [None, None], "two runs"


def test_the_path_of_one_training_may_be_spelled_in_several_ways(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    sources = (f"{tmp_path}/out/checkpoint-10", "out/checkpoint-5", "./out/checkpoint-7", "~/out/checkpoint-2")
    assert stage_numbers([of("x", source=source) for source in sources]) == [10, 5, 7, 2]


def test_each_benchmark_may_have_its_own_folder_of_result_files() -> None:
    def on(problems: str, *paths: str) -> list[Result]:
        return [result(path, [(1, 1)], {"problems": {"hash": problems}}) for path in paths]

    for stage in ("cycle_", "checkpoint-"):
        x, y = [f"x/{stage}10", f"x/{stage}9"], [f"y/{stage}10", f"y/{stage}9"]
        assert stage_numbers(on("1", *x) + on("2", *y)) == [10, 9, 10, 9]
        assert stage_numbers(on("1", *x, *y)) == [None] * 4, "two runs on one benchmark"


def test_a_servers_models_are_known_by_their_names() -> None:
    sources = [f"http://host/v1#{name}" for name in ("cycle_1", "cycle_2", "sft")]
    assert stage_numbers([of("x", source=source) for source in sources]) == [1, 2, 0]


def test_each_stage_may_have_its_own_servers() -> None:
    for stage in ("cycle_", "out/checkpoint-"):
        sources = [f"http://a/v1#{stage}10", f"http://b/v1#{stage}9", f"http://a/v1#{stage}2, http://b/v1#{stage}2"]
        assert stage_numbers([of("x", source=source) for source in sources]) == [10, 9, 2]


def test_one_checkpoint_does_not_hide_a_longer_training() -> None:
    results = (of("base", sha256=BASE), of("checkpoint-50"), of("cycle_1", "1", "2"), of("sft", "1"))
    assert order(*results) == ["base", "checkpoint-50", "sft", "cycle_1"]


def test_one_model_of_another_training_does_not_hide_the_stages() -> None:
    other = of("other", "7", "8", "9")
    assert order(of("cycle_1", "1", "2"), other, of("sft", "1")) == ["sft", "other", "cycle_1"]
    assert order(of("cycle_1"), other, of("sft")) == ["sft", "other", "cycle_1"]


def test_cycles_of_two_runs_and_a_single_stage_are_no_training() -> None:
    assert stage_numbers([of("a", source="a/cycle_2"), of("b", source="b/cycle_1")]) == [None, None]
    assert stage_numbers([of("a", "1"), of("b", "1"), of("c", "2")]) == [None] * 3


def test_the_base_of_checkpoints_may_be_a_checkpoint_of_another_run() -> None:
    sources = {"checkpoint-5": "rl/checkpoint-5", "base": "sft/checkpoint-900", "checkpoint-10": "rl/checkpoint-10"}
    assert stage_numbers([of(name, source=source) for name, source in sources.items()]) == [5, -1, 10]


def test_the_end_of_a_longer_word_names_no_stage() -> None:
    for name in ("lifecycle_", "nocheckpoint-"):
        assert stage_numbers([of(f"{name}{number}", source=f"m/{name}{number}") for number in (2, 1)]) == [None, None]
    assert stage_numbers([of("x", source=f"qwen_cycle_{number}") for number in (2, 1)]) == [2, 1]


def test_the_base_of_checkpoints_is_known_by_its_directory() -> None:
    assert order(of("trained", source="out/checkpoint-5"), of("untrained", source="out/base/")) == [
        "untrained",
        "trained",
    ]
