"""Job folders like those of Harbor."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

SECRET = "not-for-a-report"


def write_job(folder: Path, rewards: Sequence[float | None], *, model: str = "", first: int = 0, **keys: Any) -> Path:
    """Add a trial for each reward, on the tasks from number `first`. ``None`` is a lost trial."""
    model = model or folder.name
    count = len(list(folder.glob("*/result.json")))
    for number, reward in enumerate(rewards, first):
        exception = {"exception_type": "RuntimeError", "exception_message": SECRET}
        trial = {
            "task_name": f"task-{number}",
            "task_checksum": f"{number:064}",
            "source": "chores",
            "config": {"timeout_multiplier": 1.0, "agent": {"env": {"KEY": SECRET}, "kwargs": {"key": SECRET}}},
            "agent_info": {"name": "shell", "version": "1", "model_info": {"name": model}},
            "agent_result": {"n_input_tokens": 900, "n_output_tokens": 90, "cost_usd": 0.5},
            "verifier_result": None if reward is None else {"rewards": {"reward": reward, "other": 1}},
            "exception_info": exception if reward is None else None,
        }
        file = folder / f"task-{number}__{count}" / "result.json"
        file.parent.mkdir(parents=True)
        file.write_text(json.dumps(trial | keys))
    (folder / "result.json").write_text(json.dumps({"n_total_trials": count + len(rewards)}))
    return folder
