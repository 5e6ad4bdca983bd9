"""Engine openvino, layers of the real model: rows of a step are alike to the last bit, whatever else is in the step."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("openvino", reason="engine openvino is not installed (openvino)")
pytest.importorskip("torch", reason="engine openvino is not installed (torch)")

import numpy as np
from safetensors.torch import load_file, save_file

from halo_forge.models.openvino.engine import max_slots
from halo_forge.models.openvino.export import export_graph
from halo_forge.models.openvino.graph import Graph, PagedSlots
from halo_forge.models.weights.directories import Checkpoint

pytestmark = [pytest.mark.extended, pytest.mark.engines]


@pytest.fixture
def shallow_directory(model_directory: Path, tmp_path: Path) -> Path:
    """The first layers of the built-in model: it writes nonsense, with the shapes of a real one."""
    weights = load_file(model_directory / "model.safetensors")
    kept = {name: tensor for name, tensor in weights.items() if int((re.findall(r"layers\.(\d+)", name) or "0")[0]) < 2}
    save_file(kept, tmp_path / "model.safetensors", {"format": "pt"})
    config = json.loads((model_directory / "config.json").read_text())
    (tmp_path / "config.json").write_text(json.dumps({**config, "num_hidden_layers": 2}))
    return tmp_path


def test_rows_do_not_see_each_other(shallow_directory: Path) -> None:
    """With others beside it, in other slots, in steps of other sizes."""
    weights = Checkpoint(shallow_directory)
    graph = Graph(export_graph(weights, weights.sha256()))
    prompts = [list(range(50, 60 + 10 * i)) for i in range(12)]

    def logits(order: list[int], count: int) -> dict[int, Any]:
        slots = PagedSlots(graph, count)
        for row, i in enumerate(order):
            if row == 0 or i != order[row - 1]:
                worked = graph.prefill(prompts[i])
            slots.place(row, worked, len(prompts[i]) + 1)
        rows = slots.step([7] * len(order), [len(prompts[i]) for i in order])
        return dict(zip(order, rows.numpy().copy(), strict=True))

    alone = {i: logits([i], 16)[i] for i in range(12)}
    for order in (list(range(12)), list(reversed(range(12))), [3, 9, 1], [*range(12), *[5] * (max_slots() - 8)]):
        for i, row in logits(order, len(order) + 8).items():
            assert np.array_equal(row, alone[i]), (i, len(order))
