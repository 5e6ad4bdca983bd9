"""How many steps a training gets, what stops one, how a directory is told to be complete, and jobs as files."""

from __future__ import annotations

import math
import re
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import StoreError, TrainingError, UserError
from halo_forge.training import done_marker
from halo_forge.training.job import FIGURES as FIGURES_FILE
from halo_forge.training.job import (
    MAX_MERGE_GAP,
    MIN_STEPS,
    TRAINING_STAGE,
    Diverged,
    Job,
    TrainFigures,
    TrainingStep,
    TrainSettings,
    check_figures,
    check_losses,
    check_step,
    default_learning_rate,
    loss_start_and_end,
    memory_advice,
    prepare_environment,
    read_figures,
)
from halo_forge.training.spec import LoraSettings
from support.results.rafting import FIGURES, spoilt


@pytest.mark.parametrize(
    ("examples", "settings", "steps"),
    [
        (80, TrainSettings(), 30),  # three passes
        (81, TrainSettings(), 33),
        (800, TrainSettings(), 300),
        (40, TrainSettings(), 30),  # six passes, so that there are enough steps
        (24, TrainSettings(), 30),
        (16, TrainSettings(), 20),  # ten passes and no more
        (9, TrainSettings(), 20),
        (80, TrainSettings(epochs=0.1), 30),
        (8, TrainSettings(epochs=40), 40),  # as many as are asked for
        (8, TrainSettings(batch=1), 30),
    ],
)
def test_how_many_steps(examples: int, settings: TrainSettings, steps: int) -> None:
    assert settings.planned_steps(examples) == steps


@pytest.mark.parametrize("examples", range(1, 9))
def test_too_few_steps_are_refused_with_advice_that_works(examples: int) -> None:
    with pytest.raises(TrainingError, match=f"10 steps in 10 passes, and fewer than {MIN_STEPS}") as caught:
        TrainSettings().planned_steps(examples)
    ((option, value),) = re.findall(r"--([a-z-]+) (\d+)", str(caught.value))
    followed = LoraSettings(**{option.replace("-", "_"): int(value)}).train_settings(0)
    assert followed.planned_steps(examples) >= MIN_STEPS


@pytest.mark.parametrize(("epochs", "examples", "steps"), [(5, 32, 20), (3, 32, 12), (1e-10, 1, 1), (1.1, 80, 11)])
def test_the_users_epochs_are_exact(epochs: float, examples: int, steps: int) -> None:
    assert LoraSettings(epochs=epochs).train_settings(0).planned_steps(examples) == steps


def test_a_note_says_if_a_training_is_longer_than_its_epochs_or_too_short() -> None:
    assert "7.5 epochs" in LoraSettings().train_settings(0).length_note(32)
    assert "--epochs 5 would be enough" in LoraSettings(epochs=3).train_settings(0).length_note(32)
    assert LoraSettings(epochs=5).train_settings(0).length_note(32) is None
    assert LoraSettings().train_settings(0).length_note(800) is None


def test_an_option_for_memory_is_advised_only_where_it_helps(tmp_path: Path) -> None:
    job = Job(tmp_path, tmp_path, tmp_path, TrainSettings())
    assert "--max-length or --load-in-4bit" in memory_advice(job, TRAINING_STAGE)
    assert "4bit" not in memory_advice(replace(job, settings=TrainSettings(load_in_4bit=True)), TRAINING_STAGE)
    assert "--" not in memory_advice(job, "merging")


def test_layers_are_recorded_only_if_they_are_not_the_default() -> None:
    chosen = LoraSettings(layers="routers, attention").train_settings(0)
    assert chosen.as_json()["layers"] == ["attention", "routers"]
    assert TrainSettings.from_json(chosen.as_json()) == chosen == LoraSettings(layers=chosen.layers).train_settings(0)
    assert "layers" not in LoraSettings(layers=["experts", "mlp", "attention"]).train_settings(0).as_json()
    for layers, says in (("vision", "no images"), ("", "give some of attention"), ("q_proj", "give some of")):
        with pytest.raises(UserError, match=says):
            LoraSettings(layers=layers)


def test_too_few_steps_in_more_than_a_pass() -> None:
    with pytest.raises(TrainingError, match="80 examples are 11 steps in 2 passes"):
        TrainSettings(epochs=1.05, steps=1).planned_steps(80)


def test_nothing_to_learn_from() -> None:
    with pytest.raises(TrainingError, match="no example to learn from"):
        TrainSettings().planned_steps(0)


def test_the_learning_rate_by_the_width_of_the_model() -> None:
    assert default_learning_rate(576) == pytest.approx(6.5e-4, rel=0.01)  # smollm2-135m
    assert default_learning_rate(2000) == 2.5e-4
    assert default_learning_rate(4096) < default_learning_rate(896) < default_learning_rate(576)


QUIET = [1.0, 0.9, 1.1, 1.0, 1.2]


@pytest.mark.parametrize("norms", [[1.0], [0.0], QUIET, [*QUIET, 49.0], [*QUIET, 0.0], [0.1, 90.0, 1.0, 1.0, 1.0, 1.0]])
def test_a_step_as_any_other(norms: list[float]) -> None:
    check_step(norms, 0.0)


def test_the_first_steps_may_be_far_apart() -> None:
    """Nobody knows yet what is usual."""
    for count in range(1, 6):
        check_step([1.0] * (count - 1) + [1e6], 1.0)
    with pytest.raises(TrainingError):
        check_step([1.0] * 5 + [1e6], 1.0)


def test_a_spike_counts_only_with_a_risen_loss_or_if_it_lasts() -> None:
    losses = [1.2, 0.8, 1.0, 0.7, 0.9]
    check_step([*QUIET, 900.0], 1.1, losses)
    check_step([*QUIET, 900.0, 1.0, 900.0, 900.0], 1.1, losses)
    for norms, loss in (([900.0], 4.0), ([900.0], math.nan), ([900.0] * 3, 1.1)):
        with pytest.raises(Diverged, match="times the median"):
            check_step([*QUIET, *norms], loss, losses)


def test_norms_of_0_are_no_measure() -> None:
    check_step([0.0] * 6 + [0.3], 0.0)


def test_an_ordinary_norm_after_tiny_ones_is_no_explosion() -> None:
    norms = [0.02, 0.01, 0.04, 0.01, 0.15, 0.02, 0.51, 0.02, 0.92]
    check_step([*norms, 2.56], 8.0)
    with pytest.raises(TrainingError, match="step 10 is 11, 550 times the median"):
        check_step([*norms, 11.0], 8.0)


def test_a_model_that_learns_nothing_any_more() -> None:
    check_step([3.4, 769.3, 0.0], 0.0)  # there is nothing left to learn
    with pytest.raises(TrainingError, match=r"of step 3 is 0 at a loss of 10.8: the model learns nothing"):
        check_step([3.4, 769.3, 0.0], 10.8)


@pytest.mark.parametrize(
    ("norms", "said"),
    [
        ([math.nan], "step 1 is nan"),
        ([*QUIET, math.inf], "step 6 is inf"),
        ([1.0, math.nan], "step 2 is nan"),
        ([*QUIET, 51.0], "step 6 is 51, 51 times the median"),
    ],
)
def test_a_gradient_that_is_no_number_or_explodes(norms: list[float], said: str) -> None:
    with pytest.raises(Diverged) as caught:
        check_step(norms, 1.0)
    assert said in str(caught.value)


def test_a_training_that_went_well() -> None:
    check_figures(FIGURES)
    check_figures(spoilt(logit_gap=MAX_MERGE_GAP * 0.99, same_greedy=0, kl_to_base=0.0))


@pytest.mark.parametrize(
    ("figures", "said"),
    [
        (spoilt(sum_lr=0.0), "the learning rate was 0 at every step"),
        (spoilt(weight_change=0.0), "left every weight as it was"),
        (spoilt(weight_change=math.nan), "left every weight as it was"),
        (spoilt(logit_gap=MAX_MERGE_GAP), "the merged weights are not base and adapter"),
        (spoilt(logit_gap=math.nan), "the merged weights are not base and adapter"),
    ],
)
def test_a_training_that_cannot_help(figures: TrainFigures, said: str) -> None:
    with pytest.raises(TrainingError, match=said):
        check_figures(figures)


def steps_of(losses: list[float]) -> list[TrainingStep]:
    return [TrainingStep(number, loss, 0.5, 1e-4) for number, loss in enumerate(losses, start=1)]


# Steps of a pass: answers of a length come together, the longest first, and each costs what its length is.
BY_LENGTH = [3.0, 2.0, 1.0, 0.5]


@pytest.mark.parametrize(
    ("losses", "ends"),
    [
        (BY_LENGTH * 3, (1.625, 1.625)),
        (BY_LENGTH[::-1] * 3, (1.625, 1.625)),
        ([*BY_LENGTH * 2, 3.0], (1.625, 1.625)),  # the third pass was only begun
        ([*BY_LENGTH, 1.0, 1.0, 1.0, 1.0], (1.625, 1.0)),
        ([4.0, 2.0, 3.0, 1.0], (3.0, 2.0)),  # one pass: its halves
        ([4.0, 2.0, 3.0], (4.0, 3.0)),
        ([4.0], (4.0, 4.0)),
    ],
)
def test_the_loss_at_either_end_does_not_go_by_lengths(losses: list[float], ends: tuple[float, float]) -> None:
    assert loss_start_and_end(losses, 4) == ends
    if len(losses) >= 8:
        check_losses(steps_of(losses), 4)


@pytest.mark.parametrize(
    ("losses", "pass_steps"),
    [([1.0] * 4 + [1.6] * 4, 4), ([1.0] * 10 + [1.6] * 10, 20), ([1.0] * 100 + [1.6] * 100, 900), ([1.0, 1.6], 1)],
)
def test_a_loss_that_rises(losses: list[float], pass_steps: int) -> None:
    with pytest.raises(TrainingError, match=r"the loss rose from 1 to 1.6$"):
        check_losses(steps_of(losses), pass_steps)
    check_losses(steps_of([min(loss, 1.5) for loss in losses]), pass_steps)


def test_noise_in_a_loss_near_0_is_no_rise() -> None:
    check_losses(steps_of([0.001] * 4 + [0.002] * 4), 4)


def test_shorter_answers_later_in_a_pass_are_no_rise() -> None:
    check_losses(steps_of([0.4] * 10 + [0.8] * 10), 80)


def test_a_hard_example_alone_in_the_last_batch_is_no_rise() -> None:
    check_losses(steps_of([0.5, 0.3, 0.4, 1.2]), 2)


def test_a_few_different_batches_do_not_show_a_rise() -> None:
    check_losses(steps_of([1.0, 1.0, 1.6, 1.6]), 4)


def test_a_job_and_its_figures_come_back_as_they_were(tmp_path: Path) -> None:
    job = Job(Path("base"), Path("examples"), tmp_path, TrainSettings(learning_rate=1e-4, seed=7, bf16=False))
    job.write(tmp_path / "job.json")
    assert Job.read(tmp_path / "job.json") == job
    job.write_figures(FIGURES)
    assert read_figures(tmp_path / FIGURES_FILE) == FIGURES


# DONE.json


@pytest.fixture
def finished(tmp_path: Path) -> Path:
    """A directory that is complete: a file, and a directory with another."""
    (tmp_path / "inner" / "deep").mkdir(parents=True)
    (tmp_path / "a.json").write_text("content")
    (tmp_path / "inner" / "deep" / "b").write_text("more")
    (tmp_path / "else").write_text("of nobody's concern")
    assert not done_marker.is_complete(tmp_path)
    with pytest.raises(StoreError, match="not complete"):
        done_marker.verify(tmp_path)
    done_marker.mark_complete(tmp_path, ["a.json", "inner"])
    return tmp_path


def test_a_complete_directory(finished: Path) -> None:
    assert done_marker.is_complete(finished)
    done_marker.verify(finished)
    (finished / "else").unlink()
    (finished / "new").write_text("later")
    assert done_marker.is_complete(finished)
    done_marker.verify(finished)


@pytest.mark.parametrize("name", ["a.json", "inner/deep/b"])
@pytest.mark.parametrize("content", ["", "con", "content and more", None])
def test_a_file_of_another_size_or_none(finished: Path, name: str, content: str | None) -> None:
    path = finished / name
    path.unlink()
    if content is not None:
        path.write_text(content)
    assert not done_marker.is_complete(finished)
    with pytest.raises(StoreError, match="not complete"):
        done_marker.verify(finished)


def test_another_content_of_the_same_size(finished: Path) -> None:
    (finished / "inner" / "deep" / "b").write_text("less")
    assert done_marker.is_complete(finished)  # which has no time to read gigabytes
    with pytest.raises(StoreError, match="deep/b is not what was written"):
        done_marker.verify(finished)


@pytest.mark.parametrize("content", ["", "{", "[]", "{}", '{"files": []}', '{"files": {"a.json": 7}}', "null"])
def test_a_damaged_list(finished: Path, content: str) -> None:
    (finished / done_marker.NAME).write_text(content)
    assert done_marker.recorded_sizes(finished) == {}  # the other files are still recognised as ours
    assert not done_marker.is_complete(finished)
    with pytest.raises(StoreError, match="not complete"):
        done_marker.verify(finished)


def test_what_does_not_get_to_its_end_is_not_complete(tmp_path: Path) -> None:
    (tmp_path / "a").write_text("content")
    with pytest.raises(StoreError):
        done_marker.mark_complete(tmp_path, ["a", "missing"])
    assert not done_marker.is_complete(tmp_path)


@pytest.mark.parametrize(
    ("given", "shown"),
    [
        ({}, {"CUDA_VISIBLE_DEVICES": "0"}),
        ({"CUDA_VISIBLE_DEVICES": "GPU-3f,2"}, {"CUDA_VISIBLE_DEVICES": "GPU-3f"}),
        ({"CUDA_VISIBLE_DEVICES": ""}, {"CUDA_VISIBLE_DEVICES": ""}),
        ({"HIP_VISIBLE_DEVICES": "1,0"}, {"CUDA_VISIBLE_DEVICES": "1", "HIP_VISIBLE_DEVICES": "1"}),
    ],
)
def test_a_single_process_sees_the_first_of_the_users_gpus(given: dict[str, str], shown: dict[str, str]) -> None:
    prepare_environment(given)
    assert given == shown | {"HF_HUB_DISABLE_TELEMETRY": "1"}


def test_a_training_has_full_float32_products_and_sends_no_telemetry() -> None:
    environment = {"TORCH_ALLOW_TF32_CUBLAS_OVERRIDE": "1", "NVIDIA_TF32_OVERRIDE": "1"}
    environment["ACCELERATE_MIXED_PRECISION"] = "bf16"
    prepare_environment(environment)
    assert "ACCELERATE_MIXED_PRECISION" not in environment
    assert not any("TF32" in name for name in environment)
    assert environment["HF_HUB_DISABLE_TELEMETRY"] == "1"
