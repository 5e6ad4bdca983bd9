"""Results read back: files, folders, lines, and what is said about those that are none."""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest

from halo_forge.errors import ResultFileError
from halo_forge.results.reading.companion_files import evidence_of
from halo_forge.results.reading.find import load_results
from halo_forge.results.schema import ProblemCount, Result
from halo_forge.types import JSONObject
from support.results.comparing import write_result

PAIRS = [(4, 1), (4, 3)]
PUBLISHED = {
    "total": 100, "passed": 55, "pass_rate": 0.55, "pass_at_k": {"1": 0.553, "5": 0.784, "10": 0.891},
    "by_category": {"algorithms": {"total": 30, "passed": 18}},
    "timing": {"generation_time": 1234.5, "verification_time": 45.2},
}  # fmt: skip


def load(*paths: Path | str) -> list[str]:
    """The names of the results."""
    return [result.name for result in load_results([str(path) for path in paths]).results]


def test_a_result_file(tmp_path: Path) -> None:
    path = write_result(tmp_path / "x.json", PAIRS, hardware={"gpu_energy_wh": 11.5, "cpu_energy_wh": 0.5}, missing=2)
    (found,) = load_results([str(path)]).results
    assert found.problems == {
        "p0": ProblemCount(n=4, c=1, hash="0" * 16, compiled=4, category="math"),
        "p1": ProblemCount(n=4, c=3, hash="0" * 15 + "1", compiled=4, category="strings"),
    }
    assert (found.model, found.total, found.missing, found.unscored) == ("x", 2, 2, 0)
    assert (found.tokens.completion, found.timing.generation_time, found.timing.verification_time, found.energy_wh) == (
        50_000,
        725.0,
        100.0,
        12.0,
    )
    assert found.run["verifier"] == "auto"


def test_energy_is_what_the_file_says_of_all_together(tmp_path: Path) -> None:
    parts = {"gpu_energy_wh": 11.5, "cpu_energy_wh": 8.0}
    for energy_wh in (12.0, None):  # a GPU on the processor, whose parts do not add up; a GPU that vanished
        path = write_result(tmp_path / "x.json", PAIRS, hardware={**parts, "energy_wh": energy_wh})
        assert load_results([str(path)]).results[0].energy_wh == energy_wh


def test_the_published_shape(tmp_path: Path) -> None:
    (tmp_path / "x.json").write_text(json.dumps(PUBLISHED))
    (found,) = load_results([str(tmp_path / "x.json")]).results
    assert (found.problems, found.total, found.passed) == (None, 100, 55)
    assert found.pass_at_k == {1: 0.553, 5: 0.784, 10: 0.891}
    assert (found.compile_rate, found.energy_wh, found.tokens.completion) == (None, None, None)


@pytest.mark.parametrize("zipped", [False, True])
def test_lines_of_human_eval(tmp_path: Path, zipped: bool) -> None:
    lines = [
        {"task_id": "HumanEval/0", "completion": "x", "result": "passed", "passed": True},
        {"task_id": "HumanEval/0", "completion": "y", "result": "failed: ", "passed": False},
        {"task_id": "HumanEval/1", "completion": "z", "result": "not judged: ", "passed": None},
        {"task_id": "HumanEval/2", "completion": "z", "result": "timed out", "passed": False},
    ]
    text = "".join(json.dumps(line) + "\n" for line in lines).encode()
    path = tmp_path / ("model_results.jsonl.gz" if zipped else "model_results.jsonl")
    path.write_bytes(gzip.compress(text) if zipped else text)
    (found,) = load_results([str(path)]).results
    assert found.problems == {"HumanEval/0": ProblemCount(n=2, c=1), "HumanEval/2": ProblemCount(n=1, c=0)}
    assert (found.total, found.passed, found.solved, found.unscored) == (2, 1, 1, 1)
    assert (found.name, found.tokens.completion) == ("model", None)
    (gap,) = evidence_of(found).gaps
    assert gap.startswith(f"No samples: only verdicts are read from {path.name};")


def test_lines_of_a_run(tmp_path: Path) -> None:
    lines = [
        {"problem_id": "a", "index": 0, "outcome": "accepted", "passed": True, "compiled": True, "n_tokens": 7},
        {"problem_id": "a", "index": 1, "outcome": "compile_error", "passed": False, "compiled": False, "n_tokens": 5},
        {"problem_id": "a", "index": 2, "outcome": "judge_error", "passed": False, "compiled": None, "n_tokens": 1},
    ]
    (tmp_path / "x.samples.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    (found,) = load_results([str(tmp_path / "x.samples.jsonl")]).results
    assert found.problems == {"a": ProblemCount(n=2, c=1, compiled=1)}
    assert (found.tokens.completion, found.unscored) == (13, 1)


def of_lines(path: Path, *lines: object) -> Result:
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))
    return load_results([path]).results[0]


@pytest.mark.parametrize("key", ["task_id", "id", "question_id", "instance_id"])
def test_lines_name_their_problem_as_the_scored_samples_did(tmp_path: Path, key: str) -> None:
    found = of_lines(tmp_path / "x_results.jsonl", {key: 11, "passed": True}, {key: "11", "passed": False})
    assert found.problems == {"11": ProblemCount(n=2, c=1)}


@pytest.mark.parametrize("of_run", [{"judge_revision": 1, "times": {}}, {}])  # `Result.records` has neither
def test_the_earlier_verdict_in_a_line_that_was_scored_again_is_ignored(tmp_path: Path, of_run: JSONObject) -> None:
    earlier = {"problem_id": "a", "outcome": "judge_error", "compiled": False, **of_run}
    found = of_lines(tmp_path / "x_results.jsonl", earlier | {"result": "passed", "passed": True})
    assert (found.problems, found.judge_revisions) == ({"a": ProblemCount(n=1, c=1)}, ())


@pytest.mark.parametrize(("key", "passed"), [("text", 0), ("solution", 1)])
def test_lines_have_the_numbers_with_which_they_were_scored(tmp_path: Path, key: str, passed: int) -> None:
    lines = ({"task_id": "a", key: "", "index": index, "passed": index == 1, "n_tokens": 5.0} for index in (1, 0.0))
    found = of_lines(tmp_path / "x_results.jsonl", *lines)
    assert (found.passed, found.tokens.completion) == (passed, 10)


def test_a_prediction_is_named_by_its_instance(tmp_path: Path) -> None:
    found = of_lines(tmp_path / "x_results.jsonl", {"id": 7, "instance_id": "a", "model_patch": "", "passed": True})
    assert [*(found.problems or ())] == ["a"]


def test_a_line_without_a_verdict_and_without_tokens_was_not_generated(tmp_path: Path) -> None:
    lines = ({"task_id": "a", "passed": passed, "n_tokens": n} for passed, n in ((True, 5), (None, 5), (None, 0)))
    assert of_lines(tmp_path / "x_results.jsonl", *lines).generated_samples == 2


def test_impossible_counts_in_lines_are_unknown(tmp_path: Path) -> None:
    found = of_lines(tmp_path / "x_results.jsonl", {"task_id": "a", "passed": True, "n_tokens": -1, "compiled": 2})
    assert (found.problems, found.tokens.completion) == ({"a": ProblemCount(n=1, c=1)}, None)


def test_the_first_sample_of_a_run_is_the_first_by_its_index(tmp_path: Path) -> None:
    lines = [{"problem_id": "p", "index": index, "passed": index == 0} for index in (2, 0, 1)]  # as they were judged
    path = tmp_path / "x.samples.jsonl"
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))
    assert load_results([str(path)]).results[0].passed == 1


def test_a_name_is_one_line_whatever_files_are_called(tmp_path: Path) -> None:
    paths = [write_result(tmp_path / f"{name}.json", PAIRS, **{"run.model": {}}) for name in ("a", "b\n\x1b[2J")]
    assert all(name.isprintable() for name in load(*paths))


def test_a_rate_for_no_tries_is_passed_over(tmp_path: Path) -> None:
    path = write_result(tmp_path / "x.json", PAIRS, pass_at_k={"0": 0.0, "1": 0.5})
    assert load_results([str(path)]).results[0].pass_at_k == {1: 0.5}


def test_a_folder(tmp_path: Path) -> None:
    for name in ("sft", "raft/cycle_10", "raft/cycle_9"):
        write_result(tmp_path / f"{name}.json", PAIRS)
    (tmp_path / "sft.run.json").write_text("{}")
    (tmp_path / "sft_results.jsonl").write_text('{"task_id": "p0", "passed": true}\n')
    (tmp_path / "notes.json").write_text('{"pass_at_k is": "not here"}')
    (tmp_path / "broken.json").write_text('{"pass_at_k": ')
    (tmp_path / ".hidden").mkdir()
    write_result(tmp_path / ".hidden" / "x.json", PAIRS)
    assert load(tmp_path) == ["cycle_9", "cycle_10", "sft"]


def test_a_backup_is_only_read_if_it_is_named(tmp_path: Path) -> None:
    for name in ("raft/new", "raft.old-1/earlier", "raft.old-1/greedy/earlier_too", "sft.old-prompt/other"):
        write_result(tmp_path / f"{name}.json", PAIRS)
    assert load(tmp_path) == ["new", "other"]
    assert load(tmp_path / "raft.old-1") == ["earlier", "earlier_too"]


def test_the_attribute_files_of_macos_are_no_run(tmp_path: Path) -> None:
    write_result(tmp_path / "a.json", PAIRS)
    for name in ("._a.json", "._a.run.json", "._a.samples.jsonl"):
        (tmp_path / name).write_bytes(b"\0\5\26\7\0\2\0\0Mac OS X")
    assert load(tmp_path) == ["a"]


def test_the_file_of_evalplus_is_no_result(tmp_path: Path) -> None:
    write_result(tmp_path / "a.json", PAIRS)
    other = tmp_path / "samples_eval_results.json"
    other.write_text('{"date": "", "hash": "", "eval": {}, "pass_at_k": {"base": {"pass@1": 0.5}}}')
    assert load(tmp_path) == ["a"]
    with pytest.raises(ResultFileError, match="not a result"):
        load(other)


def test_a_result_with_a_label_named_eval_is_not_taken_for_evalplus(tmp_path: Path) -> None:
    (tmp_path / "a.json").write_text(json.dumps({"eval": "nightly", **PUBLISHED}))
    assert load(tmp_path) == load(tmp_path / "a.json") == ["a"]


def test_a_json_file_that_is_named_after_a_file_of_samples_is_a_result(tmp_path: Path) -> None:
    (tmp_path / "samples.jsonl_results.json").write_text('{"pass_at_k": {"1": 0.5}}')
    assert load_results([tmp_path]).results[0].pass_at_k == {1: 0.5}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_damaged_result_is_not_silently_left_out_of_its_folder(tmp_path: Path, encoding: str) -> None:
    write_result(tmp_path / "a.json", PAIRS)
    (tmp_path / "b.json").write_text(json.dumps(PUBLISHED)[:-20], encoding)
    with pytest.raises(ResultFileError, match=r"b\.json: not JSON"):
        load(tmp_path)


def test_the_emptied_result_of_a_run_is_not_silently_left_out_of_its_folder(tmp_path: Path) -> None:
    write_result(tmp_path / "a.json", PAIRS)
    (tmp_path / "b.run.json").write_text('{"problems": {}}')
    (tmp_path / "b.json").touch()
    with pytest.raises(ResultFileError, match=r"b\.json: not JSON"):
        load(tmp_path)


def test_a_folder_of_lines_alone(tmp_path: Path) -> None:
    for name in ("a", "b"):
        (tmp_path / f"{name}_results.jsonl").write_text('{"task_id": "p0", "passed": true}\n')
    assert load(tmp_path) == ["a", "b"]


def test_what_a_shell_finds_beside_results_is_passed_over(tmp_path: Path) -> None:
    a, b = write_result(tmp_path / "a.json", PAIRS), write_result(tmp_path / "b.json", PAIRS)
    for name in ("a.run.json", "c.run.json"):
        (tmp_path / name).write_text('{"problems": {}}')
    (tmp_path / "d.json").write_text('{"kind": "halo-forge comparison", "pairs": []}')
    loaded = load_results([str(path) for path in (a, b, *sorted(tmp_path.glob("*.*.json")), tmp_path / "d.json", a)])
    assert [result.name for result in loaded.results] == ["a", "b"]
    assert [note.split(": ")[0].split("/")[-1] for note in loaded.notes] == [
        "c.run.json belongs to a run that has no result yet",
        "d.json is an earlier comparison, not a result; skipped",
    ]


def test_a_pattern_that_misses_a_result_without_the_extension_says_so(tmp_path: Path) -> None:
    for name in ("a", "qwen2.5"):
        (tmp_path / f"{name}.run.json").write_text('{"problems": {}}')
    write_result(tmp_path / "a.json", PAIRS)
    missed = write_result(tmp_path / "qwen2.5", PAIRS)
    missed.write_text(json.dumps(json.loads(missed.read_text()), indent=2))
    matched = sorted(tmp_path.glob("*.json"))
    assert load_results(matched).notes == [
        f"{missed} is left out, because its name does not end in .json; name it too, or its folder"
    ]
    assert load_results([*matched, missed]).notes == []


def test_a_pattern_in_the_folder_of_a_training_skips_its_plan(tmp_path: Path) -> None:
    write_result(tmp_path / "final.json", PAIRS)
    for name in ("final.run.json", "plan.json"):
        (tmp_path / name).write_text('{"problems": {}}')
    loaded = load_results(sorted(tmp_path.glob("*.json")))
    assert [result.name for result in loaded.results] == ["final"]
    assert loaded.notes == [f"{tmp_path}/plan.json is not a result; skipped"]

    (tmp_path / "final.json").write_text("{}")
    with pytest.raises(ResultFileError, match=r"final\.json: not a result"):
        load_results(sorted(tmp_path.glob("*.json")))


@pytest.mark.parametrize("part", ["problems", "hardware"])
def test_another_file_of_a_run_is_not_called_unjudged_samples(tmp_path: Path, part: str) -> None:
    write_result(tmp_path / "a.json", PAIRS)
    for name in ("a.run.json", f"a.{part}.jsonl"):
        (tmp_path / name).write_text('{"id": "p0", "problems": {}}')
    with pytest.raises(ResultFileError, match=rf"a\.{part}\.jsonl is a run's own file, not a result; name .*/a\.json"):
        load(*sorted(tmp_path.glob("*")))


def test_names_tell_results_apart(tmp_path: Path) -> None:
    one = write_result(tmp_path / "sft" / "r.json", PAIRS, **{"run.model": {"name": "m"}})
    two = write_result(tmp_path / "raft" / "r.json", PAIRS, **{"run.model": {"name": "m"}})
    three = write_result(tmp_path / "raft" / "s.json", PAIRS)
    assert load(two, three) == ["m", "s"]
    assert load(one, two) == ["sft/r", "raft/r"]
    assert load(*(write_result(tmp_path / folder / "v1.5", PAIRS) for folder in "ab")) == ["a/v1.5", "b/v1.5"]
    assert load(two, write_result(tmp_path / "raft" / "t.json", PAIRS, **{"run.model": {"name": "m"}})) == ["r", "t"]


@pytest.mark.parametrize(
    ("content", "says"),
    [
        ("{", "not JSON"),
        ("[]", "a list, where a result"),
        ("{}", "not a result: it has no 'pass_at_k'"),
        ('{"pass_at_k": 3}', "'pass_at_k' must be an object, not the number 3"),
        ('{"pass_at_k": {"1": 55}}', "'pass_at_k.1' must be 1 or less"),
        ('{"pass_at_k": {"1": NaN}}', "'pass_at_k.1' must be a finite number"),
        ('{"pass_at_k": {}, "total": -1}', "'total' must be 0 or more"),
        ('{"pass_at_k": {}, "total": 20000000}', "'total' must be 10000000 or less"),
        ('{"pass_at_k": {}, "tokens": {"completion": 1%s}}' % ("0" * 400), "'tokens.completion' must be 1e+15 or less"),
        ('{"pass_at_k": {}, "problems": []}', "'problems' must be an object, not a list"),
        ('{"pass_at_k": {}, "problems": {"a": 1}}', "'problems.a' must be an object"),
        ('{"pass_at_k": {}, "problems": {"a": {"n": 0, "c": 0}}}', "'problems.a.n' must be 1 or more"),
        (
            '{"pass_at_k": {}, "problems": {"a": {"n": 2, "c": 3}}}',
            "'problems.a' counts more samples",
        ),
        ('{"pass_at_k": {}, "problems": {"a": {"n": 2}}}', "'problems.a.c' is missing; correct it"),
        ('{"pass_at_k": {}, "warnings": null}', "'warnings' must be a list, not null"),
        ('{"pass_at_k": {}, "caveats": ["x"]}', "'caveats[0]' must be an object"),
        ('{"pass_at_k": {}, "problems": {"a": {"n": 2, "c": true}}}', "'problems.a.c'"),
        ('{"pass_at_k": {}, "problems": {"a\\u001b[2J": {"n": 2, "c": 1}}}', "without control characters"),
        ('{"pass_at_k": {}, "problems": {}}', "'problems' is empty"),
        (
            '{"pass_at_k": {}, "timing": {"generation_time": "1"}}',
            "'timing.generation_time' must be a finite number, not a string",
        ),
        ('{"pass_at_k": {}, "run": 3}', "'run' must be an object"),
        ("[" * 100_000, "not JSON"),
    ],
)
def test_what_is_no_result(tmp_path: Path, content: str, says: str) -> None:
    path = tmp_path / "x.json"
    path.write_text(content)
    with pytest.raises(ResultFileError) as caught:
        load_results([str(path)])
    assert says in str(caught.value)
    assert str(caught.value).startswith(str(path))
    assert "\n" not in str(caught.value)
    assert "\x1b" not in str(caught.value)


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ('{"task_id": "a", "completion": "x"}', "these samples are not judged; benchmark score does that"),
        ('{"passed": true}', "no 'task_id'"),
        ('{"task_id": 3.5, "passed": true}', "'task_id' must be a whole number or one line of text"),
        ('{"task_id": " ", "passed": true}', "'task_id' must be a whole number or one line of text"),
        ('{"task_id": "a", "passed": 1}', "'passed' must be true, false or null"),
        ('{"task_id": "a", "passed": null}', "no judged sample"),
        ("", "no judged sample"),
        ("{", "JSON"),
    ],
)
def test_lines_that_are_no_results(tmp_path: Path, line: str, says: str) -> None:
    path = tmp_path / "x_results.jsonl"
    path.write_text(line + "\n")
    with pytest.raises(ResultFileError, match=says):
        load_results([str(path)])


def test_what_is_not_there(tmp_path: Path) -> None:
    write_result(tmp_path / "model.json", PAIRS)
    with pytest.raises(ResultFileError, match=r"no such file; did you mean .*/model\.json"):
        load_results([str(tmp_path / "modl.json")])
    (tmp_path / "empty").mkdir()
    with pytest.raises(ResultFileError, match="there is no result in this folder; name the result files"):
        load_results([str(tmp_path / "empty")])
    (tmp_path / "empty" / "x.run.json").write_text('{"problems": {}}')
    with pytest.raises(ResultFileError, match="the run of x is not finished"):
        load_results([str(tmp_path / "empty")])


def test_the_settings_of_a_later_try_are_no_run_without_a_result(tmp_path: Path) -> None:
    settings = tmp_path / "a.tries" / "errors-2.run.json"
    settings.parent.mkdir()
    settings.write_text('{"problems": {}}')
    assert load_results([write_result(tmp_path / "a.json", PAIRS), settings]).notes == []


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_folder_has_the_results_that_can_be_named_one_by_one(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "x.json").write_text('{"pass_at_k": {"1": 0.5}}', encoding=encoding)
    assert load_results([tmp_path]).results == load_results([tmp_path / "x.json"]).results


def test_a_pattern_skips_the_results_of_evalplus_as_a_folder_does(tmp_path: Path) -> None:
    write_result(tmp_path / "a.json", PAIRS)
    (tmp_path / "a.run.json").write_text('{"problems": {}}')
    (tmp_path / "s_eval_results.json").write_text('{"eval": {}, "pass_at_k": {"base": {"pass@1": 0.5}}}')
    assert load(*tmp_path.glob("*.json")) == load(tmp_path) == ["a"]
