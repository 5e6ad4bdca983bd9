"""The tests besides the main one: how they are sampled, what the summary shows of them, and that they stay held out."""

from __future__ import annotations

import json
import threading
from dataclasses import replace
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.errors import UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.weights.directories import Checkpoint
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.runs.session.judging import adapt_to_verifier
from halo_forge.training.exporting import data, model, sources
from halo_forge.training.exporting.data import export_data
from halo_forge.training.exporting.model import ExportCheck
from halo_forge.training.exporting.spec import ExportSpec, ModelExportSpec
from halo_forge.training.raft import plan, summary
from halo_forge.training.raft.further_tests import other_tests
from halo_forge.training.raft.plan import Plan, RunPaths, Sampling
from halo_forge.types import Language, Problem
from halo_forge.types.events import ignore
from support.results.comparing import changed, result, write_result

OTHER = plan.TestSet("other.jsonl", "other-0a1b", ("x",), ("x",))
PLAN = Plan("m", Path("base"), "p", None, None, ("a",), ("b",), (), (), (), 1, Sampling(4, 0.8), Sampling(2, 0.7))


def test_a_set_with_temperatures_of_its_own_is_not_called_greedy(tmp_path: Path) -> None:
    both = replace(PLAN, also_test=(OTHER, replace(OTHER, has_own_temperatures=True)))
    assert [test.sampling.temperature for test in other_tests(both, RunPaths(tmp_path))] == [0, 0.7]


def test_without_test_problems_the_dev_problems_show_that_a_model_thinks(tmp_path: Path) -> None:
    paths = RunPaths(tmp_path)
    write_result(paths.base_dev, [(1, 1)], **{"tokens.thinking": 9})
    (test,) = other_tests(replace(PLAN, also_test=(OTHER,)), paths)
    assert test.sampling == PLAN.tested


def test_without_a_readable_baseline_the_first_cycle_shows_that_a_model_thinks(tmp_path: Path) -> None:
    paths = RunPaths(tmp_path)
    paths.base_dev.parent.mkdir()
    paths.base_dev.write_text('{"tokens":')
    write_result(paths.cycle(1).samples, [(1, 1)], **{"tokens.thinking": 9})
    (test,) = other_tests(replace(PLAN, also_test=(OTHER,)), paths)
    assert test.sampling == PLAN.tested


@pytest.mark.extended
def test_a_sham_whose_test_is_not_complete_is_not_compared(tmp_path: Path) -> None:
    problems = [{"id": name, "prompt": name, "language": "python", "expected_output": "1"} for name in "ab"]
    (tmp_path / "m").write_text("".join(f'{{"problem_id": "{name}", "text": "print(1)"}}\n' for name in "ab"))
    paths = RunPaths(tmp_path / "out")
    hf.run(f"scripted:{tmp_path}/m", problems, samples=1, workers=1, output=paths.baseline)
    for file in list(paths.root.glob("baseline.*")):
        for name in ("final", "sham"):
            file.with_name(file.name.replace("baseline", name)).write_bytes(file.read_bytes())
    assert list(summary._test_metrics(paths)["differences"]) == ["final - baseline", "final - sham", "sham - baseline"]

    paths.cycle(1).root.mkdir()
    paths.cycle(1).record.write_text("{}")
    assert summary.summary(PLAN, paths, 1, 0)["sham"] is None  # its folder was deleted, to make room

    sham = json.loads(paths.sham_result.read_bytes())
    del sham["problems"]["b"]
    paths.sham_result.write_text(json.dumps(sham | {"total": 1, "passed": 1, "missing": 1}))
    assert list(summary._test_metrics(paths)["differences"]) == ["final - baseline"]


@pytest.mark.parametrize(("folder", "count"), [(".", 1), ("greedy", 1), ("also/other-0a1b", 3), ("cycle_1", 0)])
@pytest.mark.parametrize("name", ["demo-train", "mbpp-train"])
def test_an_export_knows_the_problems_that_a_training_tested(
    tmp_path: Path, name: str, folder: str, count: int
) -> None:
    problems = ProblemSet(name, name, load_problems("demo-train", 3).problems)
    RunPaths(tmp_path).plan.write_text(json.dumps({"test": [problems.problems[0].id]}))
    assert sources.count_test_problems(name, problems, tmp_path / folder / "final.json") == count

    link = tmp_path / "links" / "of" / "mine"
    link.parent.mkdir(parents=True)
    link.symlink_to(tmp_path / folder)
    assert sources.count_test_problems(name, problems, link / "final.json") == count

    (tmp_path / "links/latest.json").symlink_to(tmp_path / folder / "final.json")
    assert sources.count_test_problems(name, problems, tmp_path / "links/latest.json") == count


@pytest.mark.parametrize(
    ("prompts", "name", "problem_id", "count"),
    [
        ("demo", "demo", "a", 1),
        ("demo.jsonl", "demo", "a", 0),
        ("mbpp", "mbpp", "Mbpp/11", 1),
        ("mbpp:train", "mbpp-train", "Mbpp/601", 0),
        ("mbpp-train.jsonl", "mbpp-train", "Mbpp/601", 0),
        ("apps:test", "apps-test", "a", 1),
        ("polyglot:go", "polyglot-go", "a", 1),
        ("./polyglot-benchmark", "polyglot-benchmark", "a", 1),
        ("polyglot-practice.jsonl", "polyglot-practice", "a", 0),
    ],
)
def test_an_export_tells_test_sets_from_others(prompts: str, name: str, problem_id: str, count: int) -> None:
    problems = ProblemSet(name, prompts, (Problem(problem_id, "Print 1.", Language.PYTHON),))
    assert sources.count_test_problems(prompts, problems, None) == count


@pytest.mark.parametrize(
    ("options", "says"),
    [
        ({"few_shot": "missing.jsonl", "n_few_shot": 1}, "missing.jsonl"),
        ({"html": ""}, "--html"),
        ({"margin": -1}, "--margin"),
        ({"limit": 1}, "no decision is possible"),
    ],
)
def test_an_exports_check_is_validated_before_the_conversion(options: dict[str, object], says: str) -> None:
    with pytest.raises(UserError, match=says):
        ExportCheck.of("demo", {"margin": 5, **options})


def test_a_checks_tries_and_prompt_revision_stay_out_of_the_modelfile() -> None:
    check = ExportCheck.of("demo", {"margin": 50, "tries": 2, "prompt_revision": 1, "temperature": 0.2})
    assert check.modelfile_settings() == SamplingSettings(temperature=0.2, max_tokens=4096, think_room=32_768)


def test_an_export_claims_only_the_files_that_it_has_converted(tmp_path: Path) -> None:
    ours, theirs = tmp_path / "a-F16.gguf", tmp_path / "mmproj-F16.gguf"
    identity = {"model_sha256": "1", "config_sha256": "2", "quantization": "F16"}
    model._claim_folder(tmp_path, identity, ours, fresh=False)
    ours.write_bytes(b"GGUF")
    theirs.write_bytes(b"GGUF")
    assert {output.path for output in model._outputs(tmp_path, None)} & {ours, theirs} == {ours}


def test_a_fresh_export_does_not_claim_the_name_that_it_has_set_aside(tmp_path: Path) -> None:
    (folder := tmp_path / "out").mkdir()
    identity = {"model_sha256": "1", "config_sha256": "2", "quantization": "F16"}
    (folder / "export.json").write_text(json.dumps(identity | {"files": ["a-Q8_0.gguf"]}))
    (folder / "a-Q8_0.gguf").write_bytes(b"GGUF")
    model._claim_folder(folder, identity, folder / "a-F16.gguf", fresh=True)
    assert json.loads((folder / "export.json").read_text())["files"] == ["a-F16.gguf"]


def test_a_changed_named_template_makes_another_export(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.training.done_marker.lock_directory", lambda folder: folder.mkdir(exist_ok=True))
    (template := tmp_path / "additional_chat_templates/tool_use.jinja").parent.mkdir()
    (tmp_path / "model.safetensors").touch()
    gguf = tmp_path / "out/m-F16.gguf"

    def claim(text: str, without: str = "") -> None:
        template.write_text(text)
        identity = model._identity(ModelExportSpec(model=tmp_path), Checkpoint(tmp_path), "F16")
        identity.pop(without, None)
        model._claim_folder(gguf.parent, identity, gguf, fresh=False)

    claim("old", without="templates_sha256")  # as an earlier version
    gguf.write_bytes(b"GGUF")
    claim("old")
    with pytest.raises(UserError, match=r"holds another export .*tool_use"):
        claim("newer")


def test_an_export_takes_a_result_of_any_name(tmp_path: Path) -> None:
    measured = result("run", [(1, 1)]).model_copy(update={"path": str(tmp_path / "run.jsonl")})
    with pytest.raises(UserError, match="its samples beside it"):
        sources._check_exportable(measured)
    (tmp_path / "run.jsonl.samples.jsonl").touch()
    sources._check_exportable(measured)


def test_an_export_of_a_folder_names_ignored_keys_and_keeps_its_problem_file(tmp_path: Path) -> None:
    file, events = tmp_path / "problems.jsonl", list[object]()
    file.write_text(json.dumps({"prompt": "Write one().", "tests": "assert one() == 1", "timelimit": 9}))
    spec = ExportSpec(sources=[tmp_path], format="grpo", output=file, overwrite=True)
    with pytest.raises(UserError, match="which is an input"):
        export_data(spec, events.append, threading.Event())
    assert "timelimit" in str(events)


@pytest.mark.parametrize("in_process", [True, None])
def test_an_export_does_not_speak_of_the_process_of_a_problem_that_no_row_can_hold(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, in_process: bool | None
) -> None:
    loaded = load_problems(str(Path(__file__).parents[3] / "examples/project/problems.jsonl"), 1)
    unusable = replace(loaded, problems=(replace(loaded.problems[0], in_process=in_process, fault="no tests"),))
    monkeypatch.setattr(data, "select_problems", lambda *_, **__: unusable)
    spec, events = ExportSpec(sources=["mine"], format="grpo", output=tmp_path / "x.jsonl"), list[object]()
    assert export_data(spec, events.append, threading.Event()).dropped == {"its tests cannot be used": 1}
    assert events == []


def test_an_export_drops_a_problem_whose_tests_do_not_parse(tmp_path: Path) -> None:
    (file := tmp_path / "mine.jsonl").write_text(json.dumps({"prompt": "Write one().", "tests": "assert one(("}))
    spec = ExportSpec(sources=[file], format="grpo", output=tmp_path / "x.jsonl")
    assert export_data(spec, ignore, threading.Event()).dropped == {"its tests cannot be used": 1}


def test_an_export_refuses_an_id_that_matches_several_problems(tmp_path: Path) -> None:
    counts = {name: {"n": 1, "c": 1} for name in ("a/1", "b/1")}
    (tmp_path / "run.json").write_text(changed(result("run", [(1, 1)] * 2), problems=counts).model_dump_json())
    (tmp_path / "ids").write_text("1")
    with pytest.raises(UserError, match="'1' matches several problems"):
        sources.load_sources(
            ExportSpec(sources=[tmp_path / "run.json"], only=tmp_path / "ids", output="x.jsonl"), ignore
        )


def test_an_export_finds_a_training_set_by_its_name(tmp_path: Path) -> None:
    measured = result(str(tmp_path / "run"), [(1, 1)])
    assert next(sources._candidate_sets(measured, "mbcpp-one-example-train"), None) == "mbcpp:one-example-train"


def test_an_export_does_not_blame_a_folder_with_the_name_of_its_set(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "results/mine").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)
    measured = result("results/run", [(1, 1)], {"problems": {"name": "mine"}})
    with pytest.raises(UserError, match=r"found no set mine .*; give the --prompts"):
        sources._problems_of(measured, ["a"], load_problems, ExportSpec(sources=["run.json"], output="x.jsonl"), ignore)


def test_an_export_searches_the_parent_of_a_folder_above(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "results/data").mkdir(parents=True)
    (tmp_path / "mine.jsonl").touch()
    monkeypatch.chdir(tmp_path / "results/data")
    assert list(sources._files_named("mine", Path("../run.json"))) == ["./../../mine.jsonl"]


def test_an_export_searches_beside_the_target_of_a_link(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "links/new").mkdir(parents=True)
    (tmp_path / "mine.jsonl").touch()
    monkeypatch.chdir(tmp_path / "links/new")
    Path("latest.json").symlink_to(tmp_path / "results/run.json")
    assert list(sources._files_named("mine", Path("latest.json"))) == ["./../../mine.jsonl"]


def test_an_export_tries_the_recorded_prompts_first(tmp_path: Path) -> None:
    def first_candidate(prompts: str, **problems: str) -> str:
        measured = result(str(tmp_path / "run"), [(1, 1)], {"prompts": prompts, "problems": problems})
        return next(sources._candidate_sets(measured, "composed"))

    assert first_candidate(str(tmp_path)) == str(tmp_path)
    assert first_candidate("apps:test", revision="0a1b") == "apps:test"
    assert first_candidate("moved/away") == "composed"


def test_an_export_recognises_the_problems_of_a_verifier_that_only_compiles() -> None:
    (judged,) = adapt_to_verifier(load_problems("demo-train", 1), "mingw", ignore).problems
    counts = {judged.id: {"n": 1, "c": 1, "hash": judged.hash}}
    measured = changed(result("run", [(1, 1)], {"verifier": "mingw"}), problems=counts)
    assert sources._load_matching(measured, "demo-train", [judged.id], load_problems).problems == (judged,)


def test_a_failed_model_export_does_not_block_its_folder(tmp_path: Path) -> None:
    gguf = tmp_path / "m-IQ1_S.gguf"

    def claim(**more: str) -> None:
        identity = {"model_sha256": "a", "config_sha256": "b", "quantization": "IQ1_S", **more}
        try:
            model._claim_folder(tmp_path, identity, gguf, fresh=False)
        finally:
            (tmp_path / "run.lock").unlink()  # the lock lasts as long as this process

    claim()
    claim(imatrix_sha256="c")
    gguf.write_bytes(b"GGUF")
    claim(imatrix_sha256="c")
    with pytest.raises(UserError, match="holds another export"):
        claim()
