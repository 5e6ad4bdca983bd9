"""What `sft train` refuses before anything is loaded, where it keeps things, and the forms of `--export`."""

from __future__ import annotations

import json
import os
import shutil
import threading
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import Cancelled, ModelError, StoreError, UserError
from halo_forge.models.built_in import BuiltInModel
from halo_forge.models.hardware.layout import Card, Machine
from halo_forge.models.prompts.prompt_style import record_style
from halo_forge.models.registry import ModelSource, find_model
from halo_forge.models.weights.directories import model_directory, resolve
from halo_forge.results.stages import stage_id
from halo_forge.runs.session import inputs
from halo_forge.store.ownership import declare
from halo_forge.training import done_marker
from halo_forge.training.examples.conversations import Encoded
from halo_forge.training.examples.tokenized import Example
from halo_forge.training.job import JOB_FILE, Job, TrainSettings
from halo_forge.training.raft import execute
from halo_forge.training.raft.outputs import raft_outputs, training_outputs
from halo_forge.training.raft.phases import Trainer
from halo_forge.training.raft.plan import RunPaths
from halo_forge.training.sft import execute as sft
from halo_forge.training.sft.data import check_data
from halo_forge.training.sft.execute import (
    SftPaths,
    _identity,
    _refuse_other_settings,
    _refuse_other_uses,
)
from halo_forge.training.spec import RaftSpec, SftSpec, weight_type
from halo_forge.types import PromptStyle
from halo_forge.types.events import Note, ignore
from support.results.rafting import QWEN3_8B

PLAIN = {"model": "m", "data": "a.jsonl"}


@pytest.mark.parametrize(
    ("text", "form"), [(None, None), ("gguf", "f16"), *((f"gguf:{form}", form) for form in ("f32", "bf16", "q8_0"))]
)
def test_forms(text: str | None, form: str | None) -> None:
    assert weight_type(text) == form


@pytest.mark.parametrize("text", ["", "gguf:", "gguf:F16", "gguf:q4_k", "safetensors", ":f16", "gguf:f16:f16"])
def test_no_form(text: str) -> None:
    with pytest.raises(UserError) as caught:
        weight_type(text)
    assert str(caught.value) == f"--export {text}: give gguf, or gguf:TYPE with a TYPE of f32, f16, bf16, q8_0"


@pytest.mark.parametrize(
    ("name", "value", "says"),
    [
        ("batch_size", 0, "--batch-size 0: give 1 or more"),
        ("micro_batch", -1, "--micro-batch -1: give 1 or more"),
        ("rank", 0, "--rank 0: give 1 or more"),
        ("epochs", 0.0, "--epochs 0: "),
        ("epochs", float("nan"), "--epochs nan: "),
        ("epochs", 101.0, "--epochs 101: "),
        ("learning_rate", 0.0, "--learning-rate 0: "),
        ("learning_rate", 1.5, "--learning-rate 1.5: "),
        ("learning_rate", float("nan"), "--learning-rate nan: "),
        ("seed", -1, "--seed -1: "),
        ("seed", 2**32, "--seed 4294967296: "),
    ],
)
def test_a_wrong_number(name: str, value: Any, says: str) -> None:
    SftSpec(**PLAIN)
    with pytest.raises(UserError) as caught:
        SftSpec(**PLAIN, **{name: value})
    assert str(caught.value).startswith(says)
    assert "\n" not in str(caught.value)


def test_an_empty_output_is_not_the_current_folder() -> None:
    with pytest.raises(UserError, match="--output is empty"):
        SftSpec(**PLAIN, output="")
    with pytest.raises(UserError, match="--output is empty"):
        RaftSpec(model="m", prompts="p", output="")


def test_no_gpus() -> None:
    with pytest.raises(UserError, match="--train-gpus 0: give 1 or more"):
        SftSpec(**PLAIN, train_gpus=0)


def test_numbers_at_the_edge_are_taken() -> None:
    edges = {"learning_rate": 1.0, "epochs": 100.0, "batch_size": 1, "micro_batch": 1, "rank": 1, "seed": 2**32 - 1}
    assert SftSpec(**PLAIN, **edges).seed == 2**32 - 1


def test_its_record_has_its_own_name() -> None:
    place = SftPaths(Path("models/sft"))
    assert place.record == Path("models/sft/sft.json")
    assert place.final_model == Path("models/sft/final_model")


def test_names_of_what_was_trained(tmp_path: Path) -> None:
    """``models/sft``, ``models/raft/cycle_1`` and ``models/raft/cycle_1_final``; and nothing that looks like them."""
    for run in ("sft", "cycle_1", "cycle_12"):
        (tmp_path / run / "final_model").mkdir(parents=True)
        (tmp_path / run / "final_model" / "config.json").write_text(json.dumps({}))
    (tmp_path / "cycle_2" / "adapter").mkdir(parents=True)
    (tmp_path / "cycle_2" / "adapter" / "adapter_config.json").write_text("{}")
    for name, meant in (
        ("sft", "sft/final_model"),
        ("cycle_1", "cycle_1/final_model"),
        ("cycle_1_final", "cycle_1/final_model"),
        ("cycle_12_final", "cycle_12/final_model"),
        ("cycle_2", "cycle_2/adapter"),
        ("cycle_2_final", None),  # it has not been merged
        ("cycle_3_final", None),
        ("cycle__final", None),
        ("cycle_1_finally", None),
        ("sft_final", None),
    ):
        assert model_directory(tmp_path / name) == (None if meant is None else tmp_path / meant), name
    own = tmp_path / "cycle_12_final"
    own.mkdir()
    (own / "config.json").write_text("{}")
    assert model_directory(own) == own


def test_one_process_at_a_time_trains_in_a_folder(tmp_path: Path) -> None:
    done_marker.lock_directory(tmp_path / "sft")
    with pytest.raises(StoreError, match="another process is writing"):
        done_marker.lock_directory(tmp_path / "sft")


def test_a_second_training_in_a_folder_is_refused_before_it_loads_a_model(tmp_path: Path) -> None:
    done_marker.lock_directory(tmp_path)
    unused: Any = object()
    with pytest.raises(StoreError, match="another process is writing"):
        sft._train(SftSpec(**PLAIN, output=tmp_path), unused, Path("m"), unused, ignore, threading.Event())


def test_a_folder_that_cannot_be_kept_aside_is_refused_before_the_trial(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("examples.jsonl").touch()
    unused: Any = object()
    with pytest.raises(StoreError, match="cannot be kept aside from within"):
        sft._train(SftSpec(**PLAIN, output=".", fresh=True), unused, Path("m"), unused, ignore, threading.Event())

    Path(done_marker.NAME).touch()  # a finished model that has lost a file is kept aside without --fresh
    with pytest.raises(StoreError, match="cannot be kept aside from within"):
        sft._train(SftSpec(**PLAIN, output="."), unused, Path("m"), unused, ignore, threading.Event())

    Path("plan.json").touch()
    spec = RaftSpec(model="smollm2-135m", prompts="demo-train", fresh=True)
    with pytest.raises(StoreError, match="cannot be kept aside from within"):
        execute._declare_files(spec, find_model("smollm2-135m"), RunPaths(Path()))


def test_a_second_raft_run_in_a_folder_is_refused_before_it_loads_a_model(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    done_marker.lock_directory(tmp_path)
    monkeypatch.setattr(execute, "_checked_problems", lambda *_, **__: None)
    monkeypatch.setattr(execute, "download_model", lambda source, *_: source)
    spec = RaftSpec(model="smollm2-135m", prompts="demo-train", output=tmp_path)
    with pytest.raises(StoreError, match="another process is writing"):
        execute.execute(spec, ignore, threading.Event())


def check(root: Path, *reads: Path) -> None:
    declare(reads=reads, writes=training_outputs(SftPaths(root), exports=True))


@pytest.mark.parametrize("name", ["final_model/model.safetensors", "adapter/x", "examples.jsonl", "model.gguf"])
def test_another_trainers_files_are_refused(tmp_path: Path, name: str) -> None:
    (tmp_path / name).parent.mkdir(exist_ok=True)
    (tmp_path / name).write_text("theirs")
    with pytest.raises(StoreError, match=f"{Path(name).parts[0]} exists"):
        check(tmp_path)


def test_weights_that_replaced_ours_are_not_ours(tmp_path: Path) -> None:
    stored = Path(__file__).parents[2] / "golden/earlier/d936599d/training"
    paths = RunPaths(shutil.copytree(stored, tmp_path / "run"))
    declare(reads=[], writes=raft_outputs(paths, exports=True))
    (paths.cycle(1).final_model / "model.safetensors").write_text("theirs")
    with pytest.raises(StoreError, match="final_model exists"):
        declare(reads=[], writes=raft_outputs(paths, exports=True))


@pytest.mark.parametrize("name", ["examples.jsonl", "training.json"])
def test_a_training_that_lost_one_file_is_still_ours(tmp_path: Path, name: str) -> None:
    stored = Path(__file__).parents[2] / "golden/earlier/d936599d/training"
    paths = RunPaths(shutil.copytree(stored, tmp_path / "run"))
    (paths.cycle(1).root / name).unlink()
    declare(reads=[], writes=raft_outputs(paths, exports=True))


def test_an_interrupted_training_that_lost_its_examples_is_still_ours(tmp_path: Path) -> None:
    paths = SftPaths(tmp_path)
    paths.work.mkdir()
    Job(Path("m"), paths.examples, paths.work, TrainSettings()).write(paths.work / JOB_FILE)
    check(tmp_path)


def test_a_place_that_cannot_be_written(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(StoreError, match=r"cannot write .*/file: .*; choose another --output"):
        done_marker.lock_directory(tmp_path / "file")


def test_the_model_that_is_trained_is_never_where_the_new_one_goes(tmp_path: Path) -> None:
    """Nor is what it is an adapter of: ``--fresh`` would move it away."""
    base = tmp_path / "sft" / "final_model"
    base.mkdir(parents=True)
    (base / "config.json").write_text("{}")
    adapter = tmp_path / "adapter"
    adapter.mkdir()
    (adapter / "adapter_config.json").write_text(json.dumps({"base_model_name_or_path": str(base)}))
    for model in (base, adapter):
        with pytest.raises(StoreError, match="which is an input; choose another --output"):
            check(tmp_path / "sft", *resolve(model).directories)
        check(tmp_path / "sft2", *resolve(model).directories)


@pytest.mark.parametrize("name", ["cycle_1", "cycle_1_final", "cycle_1/final_model"])
def test_a_teacher_is_never_where_the_new_models_go(tmp_path: Path, name: str) -> None:
    paths = RunPaths(tmp_path)
    paths.plan.write_text(json.dumps(dict.fromkeys(["base", "train", "cycles", "drawn"])))
    paths.cycle(1).final_model.mkdir(parents=True)
    (paths.cycle(1).final_model / "config.json").write_text("{}")
    spec = RaftSpec(model="smollm2-135m", prompts="demo-train", teacher=str(tmp_path / name), fresh=True)
    with pytest.raises(StoreError, match="which is an input"):
        execute._declare_files(spec, find_model("smollm2-135m"), paths)


@pytest.mark.parametrize(
    ("name", "says"), [("x" * 300, "name too long"), ("file/x", "is a file")], ids=["long", "file"]
)
def test_a_raft_folder_that_cannot_be_made_is_refused_at_once(tmp_path: Path, name: str, says: str) -> None:
    (tmp_path / "file").touch()
    spec = RaftSpec(model="smollm2-135m", prompts="demo-train")
    with pytest.raises(UserError, match=says):
        execute._declare_files(spec, find_model("smollm2-135m"), RunPaths(tmp_path / name))


def test_data_that_would_be_replaced(tmp_path: Path) -> None:
    check(tmp_path, tmp_path / "answers.jsonl")
    with pytest.raises(StoreError, match="would replace"):
        check(tmp_path, tmp_path / "examples.jsonl")


@pytest.mark.parametrize("name", ["plan.json", "cycle.json", "config.json", "adapter_config.json"])
def test_a_place_of_something_else(tmp_path: Path, name: str) -> None:
    root = tmp_path / "out"
    root.mkdir()
    (root / name).write_text("{}")
    with pytest.raises(StoreError, match=rf"holds something else \({name}\)"):
        _refuse_other_uses(root)


def test_a_missing_data_file_is_not_called_another_setting(tmp_path: Path) -> None:
    place = SftPaths(tmp_path)
    asked = {"model": "m", "base": "m", "data": str(tmp_path / "a.jsonl"), "data_sha256": "ab", "settings": {}}
    place.record.write_text(json.dumps({"asked": asked}))
    for name in ("a.jsonl", "b.jsonl"):
        with pytest.raises(UserError, match=f"{name}: no such file"):
            _refuse_other_settings(place, asked | {"data": str(tmp_path / name), "data_sha256": None})


@pytest.mark.parametrize(
    ("data", "says"), [("typo.jsonl", "no such file"), ("demo-train", "is a problem set"), ("demo", "only test")]
)
def test_wrong_data_is_refused_before_the_model_is_fetched(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, data: str, says: str
) -> None:
    monkeypatch.setattr(sft, "check_installed", lambda: None)
    spec = SftSpec(model="m", data=data, output=tmp_path, prompt_columns="a", answer_columns="b")
    with pytest.raises(UserError, match=says):
        sft.execute(spec, ignore, threading.Event())


def test_other_settings_are_named_and_a_record_that_is_none_too(tmp_path: Path) -> None:
    place = SftPaths(tmp_path)
    asked = {"model": "m", "base": "m", "settings": {"seed": 0, "learning_rate": None}}
    place.record.write_text(json.dumps({"asked": asked, "halo_forge": "1.1.0"}))
    _refuse_other_settings(place, asked)
    with pytest.raises(StoreError, match=r"trained with other settings \(settings.seed: 0 there, 1 now\); .*--fresh"):
        _refuse_other_settings(place, {**asked, "settings": {**asked["settings"], "seed": 1}})
    for text in ("{", "[]", "{}", '{"asked": 1}', '{"asked": null}'):
        place.record.write_text(text)
        with pytest.raises(StoreError, match="is damaged; choose another --output"):
            _refuse_other_settings(place, asked)
    place.record.unlink()
    with pytest.raises(StoreError, match="is damaged"):
        _refuse_other_settings(place, asked)


def test_a_finished_model_is_the_same_if_its_data_and_steps_are(tmp_path: Path) -> None:
    def asked(data: str = f"{tmp_path}/a.jsonl", **settings: Any) -> dict[str, Any]:
        return _identity(SftSpec(model="m", data=data, **settings), Path("m"))

    (tmp_path / "a.jsonl").write_text("{}")
    place = SftPaths(tmp_path)
    record = {"asked": asked(), "halo_forge": "1.2.0", "training": {"examples": 24, "steps": 30}}
    place.record.write_text(json.dumps(record))
    _refuse_other_settings(place, asked(f"{tmp_path}/./a.jsonl", micro_batch=1))
    _refuse_other_settings(place, asked() | {"model": "m/", "base": str(Path("m").absolute())})
    with pytest.raises(StoreError, match=r'base: .*/m" there'):
        _refuse_other_settings(place, asked() | {"model": "other", "base": "other"})
    with pytest.raises(StoreError, match="steps: 30 there, 9 now"):
        _refuse_other_settings(place, asked(epochs=3))
    with pytest.raises(StoreError, match=r'data: "/.* there, "org/data" now'):
        _refuse_other_settings(place, asked("org/data"))

    place.record.write_text(json.dumps(record | {"asked": asked("folder")}))
    _refuse_other_settings(place, asked("./folder/"))
    place.record.write_text(json.dumps(record | {"asked": asked(os.path.relpath(tmp_path))}))
    _refuse_other_settings(place, asked(str(tmp_path)))


@pytest.mark.parametrize("other", [["a", "x"], ["a"]], ids=["trained again", "an ancestor"])
def test_a_finished_model_is_refused_if_it_has_another_base(tmp_path: Path, other: list[str]) -> None:
    place, base = SftPaths(tmp_path), tmp_path / "base"
    asked = _identity(SftSpec(**PLAIN), base)
    place.record.write_text(json.dumps({"asked": asked, "halo_forge": "1.1.0"}))
    for folder, stages in ((base, ["a", "b"]), (place.final_model, ["a", "b", "c"])):
        folder.mkdir()
        record_style(folder, PromptStyle.CHAT, stages)
    _refuse_other_settings(place, asked)

    record_style(base, PromptStyle.CHAT, other)
    with pytest.raises(StoreError, match=r"not trained from the weights that m has now; .*--fresh"):
        _refuse_other_settings(place, asked)


def test_a_base_with_a_relative_path_is_recognised_from_another_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place, asked = SftPaths(tmp_path), _identity(SftSpec(**PLAIN), Path("m"))
    place.record.write_text(json.dumps({"asked": asked, "halo_forge": "1.1.0"}))
    monkeypatch.chdir(tmp_path)
    for name in ("first/m", "m", "final_model"):
        Path(name).mkdir(parents=True)
        Path(name, "config.json").write_text("{}")
        Path(name, "model.safetensors").write_text(name)
    record_style(place.final_model, PromptStyle.CHAT, [stage_id(resolve(Path("first/m")).sha256()), "b"])

    _refuse_other_settings(place, asked | {"base": "first/m"})
    with pytest.raises(StoreError, match="not trained from the weights"):
        _refuse_other_settings(place, asked)


def test_a_model_that_lost_its_record_is_kept_aside_with_its_export(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def train(*_: object, **__: object) -> None:
        raise Cancelled("stopped")

    paths, data = SftPaths(tmp_path / "sft"), Encoded([Example((1,), (2,))] * 20)
    paths.root.mkdir()
    for file in (paths.gguf, paths.root / done_marker.NAME):
        file.write_text("old")
    monkeypatch.setattr(sft, "_read_examples", lambda *_: (None, data))
    monkeypatch.setattr(sft, "describe_base", lambda *_, **__: QWEN3_8B)
    monkeypatch.setattr(sft, "this_machine", lambda: Machine((), 1))
    for name in ("estimate", "model_bytes", "try_training", "gguf_file"):
        monkeypatch.setattr(sft, name, lambda *_: 9)
    monkeypatch.setattr(sft, "first_estimate", lambda *_: Note(""))
    monkeypatch.setattr(Trainer, "train", train)

    unused: Any = object()
    spec = SftSpec(**PLAIN, output=paths.root, export="gguf")
    with pytest.raises(Cancelled):
        sft._train(spec, unused, Path("m"), unused, ignore, threading.Event())
    assert (tmp_path / "sft.old-1/model.gguf").read_text() == "old"


@pytest.mark.parametrize("name", ["qwen2.5", "qwen2.5.samples.jsonl", "qwen2.5.generated.jsonl"])
def test_the_files_of_a_run_are_no_training_data(tmp_path: Path, name: str) -> None:
    """The samples have a column ``text``, so their answers would be learned without any prompt."""
    (tmp_path / "qwen2.5").write_text(json.dumps({"total": 1, "passed": 1, "pass_at_k": {}}, indent=2))
    (tmp_path / "qwen2.5.run.json").write_text('{"problems": {}}')
    for texts in ("qwen2.5.samples.jsonl", "qwen2.5.generated.jsonl"):
        (tmp_path / texts).write_text('{"problem_id": "a", "index": 0, "text": "echo ok"}\n')
    with pytest.raises(UserError, match="is the output of a run; write training data with halo-forge data export"):
        check_data(str(tmp_path / name))


def test_a_training_knows_the_file_that_stands_in_for_a_built_in_model(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An export copies the tokenizer from that file, and the trained model's lineage starts with its hash."""

    def fetch(model: BuiltInModel, *_: object) -> Path:
        if model.fallback is not None:
            raise ModelError("the hub lacks it")
        return tmp_path / model.file

    def trainable(source: ModelSource, *_: object) -> Path:
        raise UserError(f"unpacking {source.path}")

    monkeypatch.setattr(inputs, "_built_in_file", fetch)
    monkeypatch.setattr(sft, "check_installed", lambda: None)
    monkeypatch.setattr(sft, "trainable", trainable)
    with pytest.raises(UserError, match=r"unpacking .*Q8_0\.gguf"):
        sft.execute(SftSpec(model="smollm2-135m", data="demo-train", output=tmp_path), ignore, threading.Event())


@pytest.mark.parametrize(("first", "later", "batch"), [(1, 8, 8), (8, 1, 32)])
def test_a_training_keeps_its_default_batch_on_other_cards(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, first: int, later: int, batch: int
) -> None:
    def settings(cards: int) -> Any:
        spec = SftSpec(**PLAIN, output=tmp_path, train_gpus=cards)
        return sft._checked_work(spec, tmp_path, QWEN3_8B, [Example((1,), (2,))] * 3200).settings

    monkeypatch.setattr(sft, "this_machine", lambda: Machine((Card(80 << 30),) * 8, 500 << 30))
    monkeypatch.setattr(sft, "model_bytes", lambda _: 1)
    paths = SftPaths(tmp_path)
    (checkpoint := paths.work / "trainer/checkpoint-5").mkdir(parents=True)
    Job(tmp_path, paths.examples, paths.work, settings(first)).write(paths.work / JOB_FILE)
    done_marker.mark_complete(checkpoint, [])
    assert settings(later).batch == batch


def test_a_finished_training_with_a_larger_batch_is_refused_only_for_another_given_one(tmp_path: Path) -> None:
    paths, asked = SftPaths(tmp_path), sft._identity(SftSpec(**PLAIN), tmp_path)
    record = {"halo_forge": "1.6.0", "asked": asked, "larger_batch": 32, "training": {"examples": 3200, "steps": 300}}
    paths.record.write_text(json.dumps(record))

    _refuse_other_settings(paths, asked)
    _refuse_other_settings(paths, sft._identity(SftSpec(**PLAIN, batch_size=32), tmp_path), has_batch=True)
    with pytest.raises(UserError, match="32 there, 8 now"):
        _refuse_other_settings(paths, asked, has_batch=True)
