"""Train a model with GRPO in verl. Its reward is the verdict of halo-forge's judge.

Install halo-forge and verl in the same environment, on a machine with an NVIDIA GPU:

    python examples/verl_grpo.py data       # writes the problems of the set `composed` as verl reads them
    python examples/verl_grpo.py train      # options of verl may follow, such as trainer.n_gpus_per_node=8
"""

import json
import os
import sys
from pathlib import Path

DATA = Path("data")
SETTINGS = [
    "algorithm.adv_estimator=grpo",
    f"data.train_files={DATA}/train.parquet",
    f"data.val_files={DATA}/test.parquet",
    "data.train_batch_size=128",
    "data.max_prompt_length=512",
    "data.max_response_length=512",
    "actor_rollout_ref.model.path=Qwen/Qwen2.5-Coder-0.5B-Instruct",
    "actor_rollout_ref.actor.optim.lr=1e-6",
    "actor_rollout_ref.actor.ppo_mini_batch_size=64",
    "actor_rollout_ref.actor.ppo_micro_batch_size_per_gpu=16",
    "actor_rollout_ref.rollout.name=vllm",
    "actor_rollout_ref.rollout.n=8",
    "actor_rollout_ref.rollout.log_prob_micro_batch_size_per_gpu=16",
    "actor_rollout_ref.rollout.tensor_model_parallel_size=1",
    "reward.custom_reward_function.path=pkg://halo_forge.rewards",
    "trainer.n_gpus_per_node=1",
    "trainer.logger=[console]",
    "trainer.total_epochs=5",
]


def write_data(directory: Path) -> None:
    """Write `train.parquet` and `test.parquet`, which share no concept."""
    from datasets import Dataset

    from halo_forge.problems import load_problems
    from halo_forge.training.split import split

    parts = split(load_problems("composed:1000").problems, seed=1, dev=0, test=0.2)
    for name, problems in (("train", parts.train), ("test", parts.test)):
        rows = [
            {
                "data_source": "composed",
                "prompt": [{"role": "user", "content": problem.prompt}],
                "reward_model": {"style": "rule", "ground_truth": json.dumps({"tests": problem.tests})},
                "extra_info": {"id": problem.id},
            }
            for problem in problems
        ]
        Dataset.from_list(rows).to_parquet(directory / f"{name}.parquet")


def main() -> None:
    match sys.argv[1:]:
        case ["data"]:
            DATA.mkdir(exist_ok=True)
            write_data(DATA)
        case ["train", *more]:
            os.execv(sys.executable, [sys.executable, "-m", "verl.trainer.main_ppo", *SETTINGS, *more])
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
