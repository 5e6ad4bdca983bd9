"""Calls each trainer's reward function in the Python of the version under test. It reads and prints JSON."""

import asyncio
import json
import sys
from collections.abc import Callable
from types import SimpleNamespace

from halo_forge import HaloForgeError, rewards

# OpenRLHF's function needs torch; its route is /get_reward.
TRAINERS: dict[str, Callable[[str, str], object]] = {
    "TRL": lambda answer, tests: rewards.code_reward(prompts=[""], completions=[answer], tests=[tests])[0],
    "verl": lambda answer, tests: rewards.compute_score("code", answer, tests),
    "slime": lambda answer, tests: asyncio.run(
        rewards.custom_rm(SimpleNamespace(), SimpleNamespace(prompt="", response=answer, label=tests, metadata={}))
    ),
}

if __name__ == "__main__":
    facts = {}
    for name, (answer, tests) in json.load(sys.stdin).items():
        for trainer, reward in TRAINERS.items():
            try:
                facts[f"{trainer}, {name}"] = reward(answer, tests)
            except HaloForgeError as error:
                facts[f"{trainer}, {name}"] = type(error).__name__
    print(json.dumps(facts))
