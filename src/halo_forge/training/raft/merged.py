"""``--keep-merged chosen``: replaces a cycle's merged weights by its adapter, which is far smaller.

``final_model`` then holds a copy of the adapter, so that its path can still be used as a model.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from halo_forge.models.weights.directories import MODEL_FILE, resolve
from halo_forge.store.files import store_errors
from halo_forge.store.record import RunRecord
from halo_forge.training import done_marker
from halo_forge.training.job import FINAL_MODEL
from halo_forge.training.raft.plan import CyclePaths


def has_merged_weights(paths: CyclePaths) -> bool:
    """Whether a cycle's ``final_model`` holds full weights, and not just an adapter."""
    return os.path.isfile(paths.final_model / MODEL_FILE)


def was_dropped_since(run: RunRecord, final_model: Path) -> bool:
    """Whether the stored `run` has sampled merged weights that are now replaced by their adapter."""
    is_adapter = not os.path.isfile(final_model / MODEL_FILE) and final_model.is_dir()
    return is_adapter and run.model.sha256 != resolve(final_model).sha256()


def drop_merged_weights(paths: CyclePaths) -> None:
    """Keep only the adapter of a complete cycle. If this is interrupted, a second call finishes the work.

    The weights stay if someone has added a file to them, as llama.cpp's converter does, or has merged them anew.
    """
    written = {path for path in done_marker.recorded_sizes(paths.root) if path.is_relative_to(paths.final_model)}
    adapter_copy = paths.work / "adapter"
    was_interrupted = not written and adapter_copy.is_dir()
    has_other_files = any(path.is_file() and path not in written for path in paths.final_model.rglob("*"))
    if has_merged_weights(paths) and has_other_files and not was_interrupted:
        return
    if has_merged_weights(paths) or not paths.final_model.exists():
        shutil.rmtree(paths.work / "merged", ignore_errors=True)
        copy = store_errors(paths.root)(shutil.copy2)  # `copytree` would hide that the disk is full
        with store_errors(paths.root):
            shutil.copytree(paths.adapter, adapter_copy, copy_function=copy, dirs_exist_ok=True)
        done_marker.unlist_folder(paths.root, FINAL_MODEL)  # after the copy, which marks this work as begun
        if paths.final_model.exists():
            paths.final_model.rename(paths.work / "merged")
        adapter_copy.rename(paths.final_model)
    shutil.rmtree(paths.work, ignore_errors=True)
