"""Trains a LoRA adapter (PEFT) on a base model with TRL's SFTTrainer, on already tokenized examples.

The adapter is then merged in float32. Each layer is compared with base plus adapter before it is rounded to the base's
original data type, and so is the whole model if `TrainingMemory.is_checked_in_float32`. An interrupted training resumes
from its last checkpoint, and ends with the same weights.

Limits: CUDA and ROCm have not been tested. A step is only reproducible on the same machine with the same number of
threads: the seed is fixed, but torch's order of additions is not controlled.
"""

from __future__ import annotations

import gc
import os
import time
from collections.abc import Callable
from dataclasses import asdict, fields, replace
from typing import Any

import datasets
import peft
import torch
import transformers
import trl

from halo_forge.errors import TrainingError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.hardware.gpu_advice import torch_on_cpu_warning
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.transformers import adapters
from halo_forge.models.transformers.describe import describe, read_config
from halo_forge.models.transformers.load import (
    cast,
    choose_device,
    has_fast_bfloat16,
    load,
    read_eos_ids,
    read_tokenizer,
    usable_memory,
)
from halo_forge.models.transformers.save import save_model
from halo_forge.models.weights.directories import resolve
from halo_forge.sandbox import cgroups
from halo_forge.settings.enums import Layers
from halo_forge.settings.values import SEED_LIMIT
from halo_forge.training.checkpoints import Checkpoint, Checkpoints, interval
from halo_forge.training.examples.tokenized import read_examples
from halo_forge.training.job import (
    ADAPTER,
    FINAL_MODEL,
    LOADING_STAGE,
    TRAINING_STAGE,
    Job,
    Speeds,
    TrainFigures,
    TrainingStep,
    check_step,
    default_learning_rate,
    memory_advice,
    why_none_fits,
)
from halo_forge.training.machine.memory import MERGING_MEMORY, Device, TrainingMemory
from halo_forge.training.micro_batches import Attempt, left_out_warning, may_leave_out, peak_tokens
from halo_forge.training.trainer import checks
from halo_forge.training.trainer.activations import needs_checkpointing
from halo_forge.training.trainer.end_token import end_replacements
from halo_forge.training.trainer.layers import with_new_adapter
from halo_forge.training.trainer.ranks import ALONE, Ranks
from halo_forge.training.trainer.sft_trainer import Batching, MicroBatchTrainer
from halo_forge.training.trainer.speed import measure_speeds
from halo_forge.types.events import as_warning

_TRIAL_LEARNING_RATE = 1e-2  # so that a single step moves the weights enough to show a wrong merge
_MIN_UPDATE_KEPT = 0.9  # a note tells the user if rounding the merged weights keeps less of the update
_OPTIONS = {field.name for field in fields(trl.SFTConfig)}
# transformers 5.23 renamed this option, and 6 drops the old name.
_CHECKPOINTING = "activation_checkpointing" if "activation_checkpointing" in _OPTIONS else "gradient_checkpointing"

type ReportProgress = Callable[..., None]
"""Sends a message, given as keyword arguments, to the parent process."""


class LoraTrainer:
    """A base model and the adapter that is trained on it."""

    def __init__(self, job: Job, report_progress: ReportProgress, ranks: Ranks = ALONE) -> None:
        self.job = job
        self._ranks = ranks
        self._report_progress = report_progress
        examples = read_examples(job.examples)
        self.examples = [example for example in examples if job.admits(len(example.input_ids))]
        self._left_out = [length for example in examples if not job.admits(length := len(example.input_ids))]
        if examples and not self.examples:
            raise TrainingError(why_none_fits(job, min(self._left_out)))
        self.weights = resolve(job.base)
        self.config, self._description = read_config(self.weights), describe(self.weights)
        self.tokenizer = read_tokenizer(self.weights)
        self._longest = longest = max((len(example.input_ids) for example in self.examples), default=0)
        if longest > (context := self._description.context):
            raise TrainingError(
                f"an answer has {longest} tokens with its prompt, and the model was made for {context}; leave it out"
            )
        self.device = choose_device()
        if self.device == "cpu" and (warning := torch_on_cpu_warning("training")) is not None:
            report_progress(note=as_warning(warning))

        self.settings = replace(job.settings, seed=job.settings.seed % SEED_LIMIT)
        transformers.set_seed(self.settings.seed)
        in_bf16 = has_fast_bfloat16(self.device) if self.settings.bf16 is None else self.settings.bf16
        self._dtype = "bfloat16" if ranks.all_agree(in_bf16) else "float32"
        self._is_sharded = ranks.count > 1 and not ranks.all_agree(self._fits_own_card())
        base = load(
            self.weights, "cpu" if self._is_sharded else self.device, self._dtype, in_4_bits=self.settings.load_in_4bit
        )
        if self.settings.load_in_4bit:
            base.train()  # on some CPUs, bitsandbytes would repack the weights for inference
        if base.base_model is base:  # Llama 4 misnames its backbone, which TRL calls to compute the loss
            base.base_model_prefix = "model"
        self._encoder = PromptTokenizer(self.tokenizer, read_eos_ids(self.weights), SamplingSettings(), str(job.base))
        if self.tokenizer.pad_token_id not in range(len(base.get_input_embeddings().weight)):
            self.tokenizer.pad_token_id = self._encoder.eos_token_id or 0  # it needs an embedding
        self._end_map = self._end_replacements(base)
        adapted = with_new_adapter(base, self.settings)
        self.model, self._layers, self._frozen = adapted.model, adapted.layers, adapted.frozen
        if job.trial and adapted.note is not None:
            report_progress(note=adapted.note)
        self.model.peft_config["default"].base_model_name_or_path = os.path.abspath(job.base)

        self._checkpoints = Checkpoints(job)
        latest = self._compatible_checkpoint()
        self._resumed = latest if ranks.all_agree(latest is not None) else None
        if self._is_sharded:
            report_progress(note=f"note: the frozen weights are sharded over {ranks.count} GPUs")
            ranks.shard(self.model)

        self._uses_checkpointing: bool | None = None
        self._speeds: Speeds | None = None
        self._fitted = 0 if self._resumed is None else longest  # the first step has the longest example
        if ranks.is_first:  # a stale checkpoint would look complete while TRL overwrites it
            self._checkpoints.remove_all_but(self._resumed)
        self.pass_steps = self.settings.pass_steps(len(self.examples))
        report_step = (lambda **_: None) if job.trial else report_progress
        self._callback = _StepCallback(report_step, self._checkpoints, self._resumed)
        self.steps = self._callback.steps

    def _fits_own_card(self) -> bool:
        device = Device(self.device, self._dtype, self._free_memory())
        memory = TrainingMemory(self._description, device, self.settings)
        return not self.job.limits.sharded and memory.on(self._ranks.count, self._longest).shards == 1

    def _end_replacements(self, base: Any) -> dict[int, int]:
        label_ids = {label for example in self.examples for label in example.labels}
        special = getattr(self.tokenizer, "added_tokens_decoder", None)  # Mistral's own tokenizer has none
        ends = end_replacements(base, self._encoder, special if isinstance(special, dict) else (), label_ids)
        if self.job.trial:
            for untrained, known in (map(self._encoder.token_text, pair) for pair in ends.items()):
                why = f"the model's {untrained} is untrained, and an adapter cannot learn it"
                self._report_progress(note=f"note: {why}; it learns to end its answers with {known}")
        return ends

    def _compatible_checkpoint(self) -> Checkpoint | None:
        """The latest checkpoint, unless its adapters are on other layers."""
        latest = self._checkpoints.latest()
        if latest is None:
            return None
        shapes = {name: tuple(tensor.shape) for name, tensor in peft.get_peft_model_state_dict(self.model).items()}
        return latest if adapters.adapter_shapes(latest.directory) == shapes else None

    def train(self) -> None:
        """Run the remaining training steps, resuming from a checkpoint if there is one."""
        settings = self.settings
        steps = 1 if self.job.trial else settings.planned_steps(len(self.examples))
        resumed = None if self._resumed is None else str(self._resumed.directory)
        if resumed is not None:
            self._report_progress(note=f"resuming from the checkpoint of step {len(self.steps)} of {steps}")
        if len(self.steps) == steps:  # already finished; TRL would run one more step
            peft.set_peft_model_state_dict(self.model, peft.load_peft_weights(resumed, device=self.device))
            return
        rows = [
            {"input_ids": example.input_ids, "labels": [self._end_map.get(label, label) for label in example.labels]}
            for example in self.examples
        ]
        trainer = self._new_trainer(rows, steps)
        self._report_progress(stage=TRAINING_STAGE)
        by_length = {len(row["input_ids"]): row for row in rows}
        for length in self.job.limits.lengths_to_try(by_length) if resumed is None else ():
            if self._uses_checkpointing:  # the trainer switches it on only when it starts
                self.model.gradient_checkpointing_enable()
            trainer.try_example(by_length[length])

        if resumed is None:
            self._check_enough_fit()
        if self._left_out:
            total = len(self.examples) + len(self._left_out)
            self._report_progress(note=as_warning(left_out_warning(self._left_out, total)))
        if not self.job.trial and (note := settings.length_note(len(self.examples))) is not None:
            self._report_progress(note=note)
        trainer.train(resume_from_checkpoint=resumed)

    def _check_enough_fit(self) -> None:
        too_long = sum(length <= (self.settings.max_length or length) for length in self._left_out)
        if not may_leave_out(too_long, total := too_long + len(self.examples)):
            raise TrainingError(
                f"memory ran out for {too_long} of {total} examples; "
                f"give [[--max-length {self._longest}]] to leave them out, or ",
                memory_advice(self.job, LOADING_STAGE),
            )

    def _new_trainer(self, rows: list[dict[str, list[int]]], steps: int) -> MicroBatchTrainer:
        settings, limits = self.settings, self.job.limits
        at_once = settings.shared_by(self._ranks.count).at_once
        sequences = peak_tokens(self._longest, at_once, limits.tokens) / self._longest
        self._uses_checkpointing = self.model.supports_gradient_checkpointing and (
            limits.checkpointing
            or self._is_sharded
            or needs_checkpointing(self.model, sequences, self._longest, self._free_memory())
        )
        if self.job.trial and not self._uses_checkpointing:
            self._speeds = measure_speeds(self.model)
        arguments = trl.SFTConfig(
            output_dir=str(self._checkpoints.folder),
            max_steps=steps,
            per_device_train_batch_size=settings.batch,
            learning_rate=self.learning_rate,
            warmup_steps=settings.warmup,
            max_grad_norm=settings.clip,
            weight_decay=0.0,
            optim="adamw_torch",
            max_length=None,
            packing=False,
            padding_free=False,
            dataset_kwargs={"skip_prepare_dataset": True},
            bf16=False,  # no autocast, which would convert all weights to bfloat16 again and again
            use_cpu=self.device == "cpu",
            logging_steps=1,
            logging_nan_inf_filter=False,
            save_strategy="steps" if self._ranks.is_first and not self.job.trial else "no",
            save_steps=interval(steps),
            report_to="none",
            disable_tqdm=True,
            seed=settings.seed,
            data_seed=settings.seed,
            dataloader_pin_memory=self.device != "cpu",
            **{_CHECKPOINTING: self._uses_checkpointing},
            **_balancing_option(routers_learn=Layers.ROUTERS in self._layers),
        )
        sorted_batch = settings.batch // self._callback.batch_parts
        return MicroBatchTrainer(
            self.model,
            Batching(at_once, limits.tokens, sorted_batch, self._ranks, self._is_sharded),
            self._report_attempt,
            args=arguments,
            train_dataset=datasets.Dataset.from_list(rows),
            processing_class=self.tokenizer,
            callbacks=[self._callback],
        )

    def _report_attempt(self, examples: int, length: int) -> None:
        """Tell the parent what is computed next, because a process that the kernel kills can't tell it afterwards."""
        can_shard = self._ranks.count > 1 and not self._is_sharded
        attempt = Attempt(examples, length, bool(self._uses_checkpointing), self._fitted, can_shard)
        self._report_progress(attempt=asdict(attempt))
        self._fitted = max(self._fitted, length)

    @property
    def learning_rate(self) -> float:
        """The peak learning rate."""
        if self.job.trial:
            return _TRIAL_LEARNING_RATE
        if self.settings.learning_rate is not None:
            return self.settings.learning_rate
        width = getattr(self.config.get_text_config(), "hidden_size", None)  # BLT has one for each of its parts
        return default_learning_rate(width or self.model.get_input_embeddings().weight.shape[1])

    def _free_memory(self) -> int:
        return cgroups.free_memory() if self.device == "cpu" else usable_memory(self.device)

    def compare_and_save(self) -> TrainFigures:
        """Save the adapter and the merged weights, and return the metrics of the training.

        For the metrics, the trained model is compared with the base model and with the merged weights.
        """
        self._report_progress(stage="comparing with the base")
        self.model.save_pretrained(self.job.place / ADAPTER)
        read_tokenizer(self.weights).save_pretrained(self.job.place / ADAPTER)  # training may change its pad token
        model = self._reload_model()
        # A model that exceeds its GPU is on the CPU now, where passes through all its layers could take hours.
        examples = checks.checked_examples(self.examples) if model.device.type == self.device else []
        weight_change, relative_change = checks.weight_change_norms(model)
        log_probs = checks.log_probs(model, examples)
        kl = checks.kl_to_base(model, examples, log_probs)

        self._report_progress(stage="merging")
        dtype, save_dtype = model.dtype, getattr(torch, self._description.dtype)
        update_kept = checks.update_kept(model, save_dtype)
        if update_kept < _MIN_UPDATE_KEPT and not self.job.trial:
            rounding = f"rounding to {self._description.dtype} keeps {update_kept:.0%} of this small update"
            self._report_progress(note=f"note: {rounding} in {FINAL_MODEL}/; {ADAPTER}/ has all of it")

        scratch = self.job.place if dtype == save_dtype else None  # a model is converted only if memory has the room
        merged = adapters.merged(model, checks.same_output, scratch=scratch)
        same_greedy, gap = checks.agreement(log_probs, checks.log_probs(merged, examples))
        rounding_gap = gap
        if dtype != save_dtype:  # only the weights are rounded: most CPUs are very slow at computing in 16 bits
            rounded = cast(cast(merged, save_dtype), dtype)
            _, rounding_gap = checks.agreement(log_probs, checks.log_probs(rounded, examples))
        save_model(cast(merged, save_dtype), self.weights, self.job.place / FINAL_MODEL, self._encoder.eos_token_ids)
        return TrainFigures(
            examples=len(self.examples),
            steps=tuple(self.steps),
            pass_steps=self.pass_steps,
            sum_lr=sum(step.learning_rate for step in self.steps),
            weight_change=weight_change,
            relative_change=relative_change,
            kl_to_base=kl if examples else None,
            same_greedy=same_greedy if examples else None,
            prompts_checked=len(examples),
            logit_gap=gap if examples and dtype == torch.float32 else None,
            rounding_gap=rounding_gap if examples else None,
            tokens=self._callback.tokens,
            seconds=self._callback.seconds,
            device=self.device,
            dtype=self._dtype,
            versions={library.__name__: library.__version__ for library in (torch, transformers, trl, peft)},
            layers=self._layers,
            frozen=self._frozen,
            end_token=next(map(self._encoder.token_text, self._end_map.values()), None),
            checkpointing=self._uses_checkpointing,
            speeds=self._speeds,
            left_out=len(self._left_out),
            longest=self._longest,
            update_kept=update_kept,
        )

    def _reload_model(self) -> Any:
        """Base and adapter, reloaded as others will load them: in float32, or else as they are stored."""
        size = MERGING_MEMORY * self.model.num_parameters()
        del self.model
        gc.collect()  # the trainer's reference cycles keep the model and the optimiser state alive
        if self.device != "cpu":
            torch.cuda.empty_cache()
        free = self._free_memory()
        memory = TrainingMemory(self._description, Device(self.device, self._dtype, free), self.settings)
        dtype = "float32" if memory.is_checked_in_float32 else self._description.dtype
        has_grown = dtype == "float32" or self.settings.load_in_4bit or self._is_sharded
        is_too_large = has_grown and size * getattr(torch, dtype).itemsize > free
        device = "cpu" if is_too_large else self.device  # where its files are only mapped
        return adapters.with_adapter(load(self.weights, device, dtype), self.job.place / ADAPTER)

    def load_saved(self) -> None:
        """Raise `ModelError` if the merged weights cannot be loaded as they were saved."""
        gc.collect()
        device = "cpu" if self.settings.load_in_4bit or self._is_sharded else self.device
        load(resolve(self.job.place / FINAL_MODEL), device, self._description.dtype)


def _balancing_option(*, routers_learn: bool) -> dict[str, float]:
    """Turn off TRL's MoE load-balancing loss if the routers are frozen, where it would only distort training."""
    name = "router_aux_loss_coef"
    return {name: 0.0} if name in _OPTIONS and not routers_learn else {}


class _StepCallback(transformers.TrainerCallback):  # type: ignore[misc]  # transformers has no types here
    """Reports each step, completes each checkpoint, and stops a training that has gone wrong.

    Attributes:
        steps, tokens, seconds: those of the training so far, including those before the `resumed` checkpoint.
    """

    def __init__(self, report_progress: ReportProgress, checkpoints: Checkpoints, resumed: Checkpoint | None) -> None:
        self.steps: list[TrainingStep] = [] if resumed is None else list(resumed.steps)
        self.tokens: int | None = 0 if resumed is None else resumed.tokens
        self.seconds = 0.0 if resumed is None else resumed.seconds
        self.batch_parts = 1 if resumed is None else resumed.batch_parts
        self._earlier_tokens = self.tokens
        self._started = time.monotonic() - self.seconds
        self._report_progress = report_progress
        self._checkpoints = checkpoints

    def on_save(self, _args: Any, state: Any, _control: Any, **_more: Any) -> None:
        directory = self._checkpoints.folder / f"checkpoint-{state.global_step}"
        self._checkpoints.commit(Checkpoint(directory, tuple(self.steps), self.tokens, self.seconds, self.batch_parts))

    def on_log(self, _args: Any, state: Any, _control: Any, logs: dict[str, Any], **_more: Any) -> None:
        if "grad_norm" not in logs:
            return
        entropy, accuracy = logs.get("entropy"), logs.get("mean_token_accuracy")
        loss, norm, rate = (float(logs[name]) for name in ("loss", "grad_norm", "learning_rate"))
        step = TrainingStep(int(state.global_step), loss, norm, rate, entropy, accuracy)
        self.steps.append(step)
        tokens = logs.get("num_tokens")  # since this process started
        self.tokens = None if tokens is None or self._earlier_tokens is None else self._earlier_tokens + int(tokens)
        self.seconds = time.monotonic() - self._started
        self._report_progress(step=[step.number, state.max_steps, step.loss, step.grad_norm])
        check_step([one.grad_norm for one in self.steps], step.loss, [one.loss for one in self.steps[:-1]])
