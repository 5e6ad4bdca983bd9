"""The anonymous memory that merging a random adapter and saving the model adds: ``merging.py MODEL [--in-memory]``.

Anonymous memory is what the kernel can't reclaim without swap, unlike the pages of mapped files.
"""

from __future__ import annotations

import multiprocessing
import sys
import tempfile
import time
from multiprocessing.synchronize import Barrier
from pathlib import Path

import psutil
import torch

from halo_forge.models.transformers.load import load
from halo_forge.models.transformers.save import save_model
from halo_forge.models.weights.directories import Checkpoint, weight_bytes
from halo_forge.training.job import TrainSettings
from halo_forge.training.trainer.layers import with_new_adapter


def write_adapter(base: Path, place: Path) -> None:
    model = with_new_adapter(load(Checkpoint(base), "cpu", "bfloat16"), TrainSettings()).model
    for tensor in model.parameters():
        if tensor.requires_grad:
            torch.nn.init.normal_(tensor, std=0.02)
    model.save_pretrained(place)


def merge(base: Path, folder: Path, start: Barrier) -> None:
    weights = Checkpoint(base, (folder / "adapter",))
    start.wait()
    model = load(weights, "cpu", "bfloat16", scratch=None if "--in-memory" in sys.argv else folder)
    save_model(model, weights, folder / "merged")


def anonymous_bytes(pid: int | None) -> int:
    memory = psutil.Process(pid).memory_info()
    return memory.rss - memory.shared


def main(base: Path, folder: Path) -> None:
    # Each step has a process, so that none reuses freed memory, and no library keeps the measurement waiting.
    processes = multiprocessing.get_context("fork")
    (writing := processes.Process(target=write_adapter, args=(base, folder / "adapter"))).start()
    writing.join()

    start = processes.Barrier(2)
    (merging := processes.Process(target=merge, args=(base, folder, start))).start()
    before = peak = anonymous_bytes(merging.pid)
    start.wait()
    started = time.monotonic()
    while merging.is_alive():
        peak = max(peak, anonymous_bytes(merging.pid))
        time.sleep(0.005)

    added, size = peak - before, weight_bytes(folder / "merged")
    print(f"{added / 1e9:.2f} GB added, {added / size:.0%} of {size / 1e9:.2f} GB, {time.monotonic() - started:.0f} s")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(dir=".") as temporary:
        main(Path(sys.argv[1]), Path(temporary))
