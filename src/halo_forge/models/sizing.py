"""Measures this machine and a Hugging Face model for `halo_forge.models.layout`. No weights are read or downloaded."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from halo_forge.errors import ModelError
from halo_forge.host import own_command
from halo_forge.models import hub
from halo_forge.models.cards import card_count
from halo_forge.models.directories import Checkpoint
from halo_forge.models.layout import Card, Machine, ModelSize
from halo_forge.sandbox.cgroups import free_memory

_FIRST_WITH_BFLOAT16 = 8  # as a major compute capability
_WSL_DRIVER = "/dev/dxg"  # it lends main memory to a full card


def this_machine() -> Machine:
    """The cards have their total memory, because asking for the free memory would take some for this process."""
    import torch

    from halo_forge.models.transformers.load import has_fast_bfloat16

    found = map(torch.cuda.get_device_properties, range(torch.cuda.device_count() if torch.cuda.is_available() else 0))
    cards = tuple(Card(card.total_memory, card.major >= _FIRST_WITH_BFLOAT16) for card in found)
    return Machine(cards, free_memory(), has_fast_bfloat16("cpu"))


def model_size(weights: Checkpoint, file_bytes: int) -> ModelSize:
    """The size of a loaded model. Its files may have more, such as vision layers, but only they show a quantisation."""
    from halo_forge.models.transformers import load

    config, size = load.read_config(weights), file_bytes
    if not (is_quantized := load.quantization_of(config) is not None):
        with suppress(ModelError):  # vLLM may know an architecture that transformers can't build
            size = load.count_parameters(weights, config) * load.stored_dtype(config).itemsize

    return ModelSize(size, load.stored_dtype_name(config), is_quantized, load.attention_heads(config))


def check_before_download(hub_id: str | None, shortage: Callable[[Path, int, Machine], str | None]) -> None:
    """Raise `ModelError` if a model that is still to be downloaded will not fit the GPUs.

    `shortage` gets a folder with its configuration, and the bytes to download. A model that is here is simply tried.
    """
    if hub_id is None or not card_count() or os.path.exists(_WSL_DRIVER):
        return
    if not (machine := this_machine()).cards or not (missing := hub.missing_bytes(hub_id)):
        return

    with tempfile.TemporaryDirectory() as temporary:
        try:
            folder = hub.fetch_description(hub_id, Path(temporary))
            reason = None if folder is None else shortage(folder, missing, machine)
        except ModelError:  # the run itself reports that, with the model's real path
            return
    if reason is not None:
        raise ModelError(f"{reason}; to try it anyway, first run `{own_command()} models pull {hub_id}`")
