"""Measures this machine for `models.hardware.layout`, and checks a hub's model against it before its download."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable
from pathlib import Path

from halo_forge.errors import ModelError, convert_errors
from halo_forge.host import own_command
from halo_forge.models.base import limit_openmp_spinning
from halo_forge.models.hardware.gpu_memory import card_memory
from halo_forge.models.hardware.layout import Card, EngineChoice, Machine, sampling_shortage
from halo_forge.models.packages import not_installed
from halo_forge.models.weights import hub
from halo_forge.models.weights.description import ModelDescription
from halo_forge.models.weights.directories import MODEL_FILE, Checkpoint
from halo_forge.sandbox.cgroups import free_memory

_FIRST_WITH_BFLOAT16 = 8  # as a major compute capability
_WSL_DRIVER = "/dev/dxg"  # it lends main memory to a full card


def this_machine() -> Machine:
    """The cards have their total memory, because asking for the free memory would take some for this process."""
    import torch

    from halo_forge.models.transformers.load import has_fast_bfloat16

    found = map(torch.cuda.get_device_properties, range(torch.cuda.device_count() if torch.cuda.is_available() else 0))
    cards = tuple(Card(card_memory(card), card.major >= _FIRST_WITH_BFLOAT16) for card in found)
    return Machine(cards, free_memory(), has_fast_bfloat16("cpu"))


type Shortage = Callable[[Checkpoint, ModelDescription, Machine], str | None]
"""Says why a model will not fit a machine. Raises `ModelError` if its format rules it out."""


def check_before_download(hub_id: str | None, shortage: Shortage) -> None:
    """Raise `ModelError` if a model that is still to be downloaded has the wrong format, or will not fit the GPUs.

    A model that is here is simply tried.
    """
    if hub_id is None or not_installed(["torch", "transformers"]):
        return
    limit_openmp_spinning()
    try:
        from halo_forge.models.transformers.describe import describe
    except ImportError:  # it is broken, and the engine says so
        return
    if not (missing := hub.missing_bytes(hub_id)):
        return

    with tempfile.TemporaryDirectory() as temporary:
        try:
            folder = hub.fetch_description(hub_id, Path(temporary))
        except ModelError:  # the download reports that
            return
        if folder is None or not (folder / MODEL_FILE).is_file():
            return
        with convert_errors(ModelError, to=lambda why: ModelError(why.replace(temporary, hub_id))):
            weights, machine = Checkpoint(folder), this_machine()
            reason = shortage(weights, describe(weights, missing), machine)

    if reason is not None and machine.cards and not os.path.exists(_WSL_DRIVER):
        raise ModelError(reason, f"; to try it anyway, first run `{own_command()} models pull {hub_id}`")


def refuse_sampling(hub_id: str | None, engine: EngineChoice) -> None:
    """`check_before_download` for an engine on torch."""

    def shortage(weights: Checkpoint, model: ModelDescription, machine: Machine) -> str | None:
        if engine.name == "transformers":
            from halo_forge.models.transformers.load import as_sampled

            model = as_sampled(weights, model, "cuda" if machine.cards else "cpu")
        advice = f"give {'a smaller' if model.format else 'a quantised'} model, or a GGUF file"
        return sampling_shortage(model, machine, engine, advice) if machine.cards else None

    check_before_download(hub_id, shortage)
