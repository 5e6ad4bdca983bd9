"""Trains a model of 0.1M parameters as an agent, with TRL's ``GRPOTrainer`` and `Environment.for_trl`.

The model is first taught four commands for each of two projects, equally often. They differ only in a factor, and each
project needs another one. So chance is a reward of a quarter, and more than a half needs a choice for each task.
"""

from __future__ import annotations

import copy
import tempfile
from typing import Any

import tokenizers
import torch
import transformers
from datasets import Dataset
from trl import GRPOConfig, GRPOTrainer
from trl.chat_template_utils import qwen2_5_chat_template

import halo_forge as hf
from support.episodes.agents import project

_CHECK = 'from twice import twice\nprint("1..1")\nprint("ok" if twice(5) == 5 * %d else "not ok", "1 - doubles")\n'


def _project(name: str, factor: int) -> dict[str, Any]:
    files = {"twice.py": f"def twice(n):\n    return {name} * n\n", "fill.sh": 'sed -i "s/$1/$2/" twice.py\n'}
    return project(name, files=files | {"check.py": _CHECK % factor}, hidden=["check.py"])


PROBLEMS = [_project("double", 2), _project("triple", 3)]
_FACTORS = (2, 3, 4, 5)
_MARKS = ["<|endoftext|>", "<|im_start|>", "<|im_end|>"]


def taught_model(environment: hf.Environment) -> tuple[Any, Any]:
    """A model that calls the tool with one of the factors and then ends its turn, and its tokenizer."""
    chats = [_chat(environment, name, factor) for name in environment.problem_ids for factor in _FACTORS]
    render = transformers.utils.chat_template_utils.render_jinja_template
    texts = render(chats, tools=environment.tools, chat_template=qwen2_5_chat_template)[0]
    words = tokenizers.ByteLevelBPETokenizer()
    words.train_from_iterator(texts, vocab_size=900, min_frequency=1, special_tokens=_MARKS, show_progress=False)
    tokenizer = transformers.PreTrainedTokenizerFast(
        tokenizer_object=words._tokenizer, pad_token=_MARKS[0], eos_token=_MARKS[2], chat_template=qwen2_5_chat_template
    )

    torch.manual_seed(0)
    sizes = {"hidden_size": 48, "intermediate_size": 96, "num_hidden_layers": 2, "num_attention_heads": 4}
    config = transformers.LlamaConfig(vocab_size=len(tokenizer), pad_token_id=0, eos_token_id=2, **sizes)
    model = transformers.LlamaForCausalLM(config)
    batch = tokenizer(texts, padding=True, return_tensors="pt")
    labels = batch["input_ids"].masked_fill(batch["attention_mask"] == 0, -100)
    labels[(batch["input_ids"] == 1).cumsum(dim=1) < 3] = -100  # the prompt
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-2)
    schedule = torch.optim.lr_scheduler.LinearLR(optimizer, 1.0, 0.1, total_iters=200)
    for _ in range(200):
        model(batch["input_ids"], batch["attention_mask"], labels=labels).loss.backward()
        optimizer.step()
        schedule.step()
        optimizer.zero_grad()
    return model, tokenizer


def _chat(environment: hf.Environment, problem_id: str, factor: int) -> list[dict[str, Any]]:
    command = f"sh fill.sh {problem_id} {factor}"
    call = {"type": "function", "function": {"name": "bash", "arguments": {"command": command}}}
    with environment.open(problem_id) as episode:
        told = {"role": "tool", "content": episode.run(command)}
    asked = {"role": "assistant", "content": "", "tool_calls": [call]}
    return [*episode.messages, asked, told, {"role": "assistant", "content": "Done."}]


def trained_rewards(
    environment: hf.Environment, model: Any, tokenizer: Any, *, seed: int, steps: int, shuffles: bool = False
) -> list[float]:
    """Train the output layer of a copy of the model, and return the mean reward of each step's 16 episodes.

    With `shuffles`, the rewards of a step go to its episodes in a random order, which keeps their mean.
    """

    class Trainer(GRPOTrainer):
        def _calculate_rewards(self, *arguments: Any) -> Any:
            rewards = super()._calculate_rewards(*arguments)
            return rewards[torch.randperm(len(rewards))] if shuffles else rewards

    # The inner layers have learnt eight texts by heart. A step that is large enough to teach anything ruins them.
    model = copy.deepcopy(model)
    model.model.requires_grad_(False)
    with tempfile.TemporaryDirectory() as directory:
        settings = GRPOConfig(
            directory, seed=seed, max_steps=steps, per_device_train_batch_size=16, num_generations=8,
            max_completion_length=96, optim="sgd", learning_rate=2.0, lr_scheduler_type="constant", logging_steps=1,
            bf16=False, gradient_checkpointing=False, save_strategy="no", report_to="none", disable_tqdm=True,
            use_cpu=True,
        )  # fmt: skip
        trainer = Trainer(
            model,
            args=settings,
            processing_class=tokenizer,
            train_dataset=Dataset.from_list(environment.rows()),
            environment_factory=environment.for_trl,
        )
        trainer.remove_callback(transformers.PrinterCallback)
        trainer.train()
    return [line["reward"] for line in trainer.state.log_history if "reward" in line]
