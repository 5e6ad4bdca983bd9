"""Says why GPU figures are missing, if the user typed ``--hardware-metrics``. By default only the result says it."""

from __future__ import annotations

from collections.abc import Iterable

import typer

from halo_forge.cli.terminal import err
from halo_forge.cli.typer_adapter import typed_options
from halo_forge.results.hardware.sampler import find_devices
from halo_forge.results.hardware.session import DeviceKind
from halo_forge.results.schema import Hardware

_GPU_FIGURES = ("gpu_peak_memory_gb", "gpu_power_avg_w", "gpu_energy_wh")


def explain_missing_figures(context: typer.Context, hardware: Hardware | None) -> None:
    """After a run, print the reason for each GPU figure that its result lacks."""
    if not is_hardware_requested(context):
        return
    if hardware is None:
        _print(["no measurement is stored for these samples"])
    else:
        _print(hardware.reasons.get(figure) for figure in _GPU_FIGURES)


def explain_missing_gpu(context: typer.Context) -> None:
    """Before a training, print why no GPU can be measured."""
    if is_hardware_requested(context):
        _print([find_devices().missing.get(DeviceKind.GPU)])


def is_hardware_requested(context: typer.Context | None) -> bool:
    return context is not None and bool(typed_options(context.params, context).get("hardware_metrics"))


def _print(reasons: Iterable[str | None]) -> None:
    for reason in dict.fromkeys(filter(None, reasons)):
        err().print(f"note: GPU figures are missing: {reason}", markup=False, soft_wrap=True)
