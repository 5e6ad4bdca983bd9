"""Does TRL's GRPO learn from `Environment.for_trl`? Each seed is also trained with shuffled rewards, as a control.

python -m benchmarks.agents.agent_grpo [--steps N] [--seeds N]
"""

from __future__ import annotations

import argparse
from statistics import mean

from benchmarks.machine import measured_on

import halo_forge as hf
from support.episodes.tiny_agent import PROBLEMS, taught_model, trained_rewards

SHOWN_STEPS = 5


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, default=20)
    parser.add_argument("--seeds", type=int, default=3)
    options = parser.parse_args()
    print(measured_on(), end="\n\n")
    print(f"| seed | rewards | first step | last {SHOWN_STEPS} steps | each step |\n|--:|---|--:|--:|---|")
    with hf.Environment(PROBLEMS, allow_in_process=True) as environment:
        taught = taught_model(environment)
        for seed in range(1, options.seeds + 1):
            for shuffles in (False, True):
                rewards = trained_rewards(environment, *taught, seed=seed, steps=options.steps, shuffles=shuffles)
                figures = f"{rewards[0]:.2f} | {mean(rewards[-SHOWN_STEPS:]):.2f}"
                each = " ".join(f"{reward:.2f}" for reward in rewards)
                print(f"| {seed} | {'shuffled' if shuffles else 'real'} | {figures} | {each} |", flush=True)


if __name__ == "__main__":
    main()
