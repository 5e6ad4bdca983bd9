"""Train a small model with GRPO. Its reward is the verdict of halo-forge's judge.

Only problems that the model solves sometimes are trained on: GRPO compares answers to the same problem, so it learns
nothing where all of them are right, or none. A first measurement finds them. A quarter of the problems, whose concepts
are never trained on, shows what was learned:

    pip install '.[openvino,train]'
    measure="halo-forge benchmark run --prompts composed:340 --max-tokens 160"
    $measure --model MODEL --samples 4 --output before.json
    python examples/grpo.py --model MODEL --before before.json --output grpo
    $measure --model MODEL --samples 8 --only grpo/test.txt --output before.json
    $measure --model grpo --samples 8 --only grpo/test.txt --output after.json
    halo-forge benchmark compare before.json after.json

MODEL is a directory or a hub id, such as HuggingFaceTB/SmolLM2-135M-Instruct. `grpo/trainer_state.json` has the rewards
and the shares of all outcomes at each step.
"""

import argparse
import json
from pathlib import Path

import torch
from datasets import Dataset
from peft import LoraConfig
from trl import GRPOConfig, GRPOTrainer

from halo_forge.problems import load_problems
from halo_forge.rewards import code_reward
from halo_forge.training.split import split


def main() -> None:
    parser = argparse.ArgumentParser(description="Train a model with GRPO on small Python functions.")
    parser.add_argument("--model", default="HuggingFaceTB/SmolLM2-135M-Instruct", help="a directory or a hub id")
    parser.add_argument("--before", type=Path, help="the result of this model on the same problems")
    parser.add_argument("--output", type=Path, default=Path("grpo"), help="directory for the trained adapter")
    parser.add_argument("--prompts", default="composed:340", help="a problem set with Python tests")
    parser.add_argument("--steps", type=int, default=32)
    parser.add_argument("--batch", type=int, default=16, help="answers a step")
    parser.add_argument("--generations", type=int, default=8, help="answers to the same problem")
    parser.add_argument("--max-tokens", type=int, default=96)
    parser.add_argument("--learning-rate", type=float, default=5e-4)
    options = parser.parse_args()

    parts = split(load_problems(options.prompts).problems, seed=1, dev=0, test=0.235)
    options.output.mkdir(exist_ok=True)
    (options.output / "test.txt").write_text("".join(f"{problem.id}\n" for problem in parts.test))
    problems = parts.train
    if options.before is not None:
        counts = json.loads(options.before.read_text())["problems"]
        sometimes = {name for name, count in counts.items() if 0 < count["c"] < count["n"]}
        problems = tuple(problem for problem in problems if problem.id in sometimes)
    rows = [{"prompt": [{"role": "user", "content": problem.prompt}], "tests": problem.tests} for problem in problems]
    settings = GRPOConfig(
        output_dir=str(options.output),
        max_steps=options.steps,
        per_device_train_batch_size=options.batch,
        num_generations=options.generations,
        max_completion_length=options.max_tokens,
        temperature=0.8,
        top_p=0.95,
        learning_rate=options.learning_rate,
        warmup_steps=3,
        bf16=torch.cuda.is_available(),
        gradient_checkpointing=False,
        logging_steps=1,
        save_strategy="no",
        report_to="none",
    )
    trainer = GRPOTrainer(
        options.model,
        reward_funcs=code_reward,
        args=settings,
        train_dataset=Dataset.from_list(rows),
        peft_config=LoraConfig(
            r=16, lora_alpha=32, target_modules=["gate_proj", "up_proj", "down_proj"], task_type="CAUSAL_LM"
        ),
    )
    trainer.train()
    trainer.save_model()
    trainer.save_state()


if __name__ == "__main__":
    main()
