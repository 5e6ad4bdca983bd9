"""A tiny thinking model with a long context, long examples for it, and TRL's own trainer to compare with."""

from __future__ import annotations

import random
from collections.abc import Iterable
from importlib.resources import files
from pathlib import Path

import datasets
import transformers
import trl

from halo_forge.training.examples.tokenized import Example
from halo_forge.training.job import Job
from halo_forge.training.trainer.lora_trainer import LoraTrainer
from support.models.small_models import bytes_tokenizer


def thinker(place: Path, template: str | None = "qwen3", mlp: int = 128, layers: int = 1) -> Path:
    """Write a random Qwen3 with a token for each byte, and one of TRL's chat templates. A wide `mlp` takes memory."""
    bytes_tokenizer(place)
    tokenizer = transformers.AutoTokenizer.from_pretrained(place)
    tokenizer.add_special_tokens({"eos_token": "<|im_end|>"})
    tokenizer.add_tokens(["<think>", "</think>"])
    tokenizer.chat_template = template and (files("trl") / "chat_templates" / f"{template}.jinja").read_text()
    tokenizer.save_pretrained(place)
    config = transformers.Qwen3Config(
        vocab_size=len(tokenizer), hidden_size=64, intermediate_size=mlp, num_hidden_layers=layers,
        num_attention_heads=1, num_key_value_heads=1, head_dim=16, eos_token_id=tokenizer.eos_token_id,
    )  # fmt: skip
    transformers.set_seed(0)
    transformers.Qwen3ForCausalLM(config).save_pretrained(place)
    return place


def examples_of(lengths: Iterable[int]) -> list[Example]:
    """Each has a few tokens of its own, so that a wrong weighting of the examples changes the loss."""
    return [
        Example((20, 21), tuple(random.Random(length).choices(range(30 + 5 * n, 35 + 5 * n), k=length - 2)))
        for n, length in enumerate(lengths)
    ]


def losses_of_trl(job: Job) -> list[float]:
    """Train a job's model and first adapter with plain SFTTrainer. All examples have to be in one batch."""
    ours, settings = LoraTrainer(job, lambda **_: None), job.settings
    arguments = trl.SFTConfig(
        output_dir=str(job.place), num_train_epochs=settings.epochs, learning_rate=ours.learning_rate, max_length=None,
        per_device_train_batch_size=settings.at_once, gradient_accumulation_steps=settings.batch // settings.at_once,
        use_cpu=True, bf16=False, logging_steps=1, save_strategy="no", report_to="none", disable_tqdm=True,
        dataset_kwargs={"skip_prepare_dataset": True},
    )  # fmt: skip
    rows = datasets.Dataset.from_list([{"input_ids": one.input_ids, "labels": one.labels} for one in ours.examples])
    trainer = trl.SFTTrainer(ours.model, arguments, train_dataset=rows, processing_class=ours.tokenizer)
    trainer.train()
    return [entry["loss"] for entry in trainer.state.log_history if "loss" in entry]
