"""Implements ``doctor --gpu``. Its output is meant for a bug report, so it is plain text without the user's paths."""

from __future__ import annotations

import platform

from halo_forge import __version__
from halo_forge._util.privacy import without_home
from halo_forge.cli.handlers.doctor_engines import engine_lines
from halo_forge.cli.selftest.parts import Check, self_test
from halo_forge.cli.terminal import err, out, stoppable
from halo_forge.models.hardware.gpu import machine_gpu
from halo_forge.report.terminal.progress import Display

_OUTCOMES = {True: "ok", False: "FAILED", None: "skipped"}
_PART_WIDTH = len("engine llama-server")


def run_self_test() -> int:
    """Print the machine's description, and then each check as it ends. Returns the exit status."""
    gpu, lines = machine_gpu(), list(engine_lines())
    _print(f"halo-forge {__version__}, Python {platform.python_version()}, {platform.platform()}")
    for line in lines:
        _print(f"{line.label:<{_PART_WIDTH}}  {line.detail}")
    _print("\nThere is no GPU, so everything is tried on the CPU.\n" if gpu is None else "")

    checks: list[Check] = []
    with stoppable() as cancel, Display(err()) as display:
        for check in self_test(gpu is not None, display, cancel):
            checks.append(check)
            _print(f"{check.part:<{_PART_WIDTH}}  {_OUTCOMES[check.works]:<7}  {check.detail}")

    failed = [check.part for check in checks if check.works is False]
    on_gpu = [check.part for check in checks if check.used_gpu]
    is_gpu_unused = gpu is not None and not on_gpu
    if failed:
        _print(f"\nFailed: {', '.join(failed)}. Please paste this report into a bug report.")
    elif is_gpu_unused:
        _print("\nEverything works, but only on the CPU: nothing that is installed can use the GPU.")
    else:
        _print(f"\nEverything works. On the GPU: {', '.join(on_gpu)}." if on_gpu else "\nEverything works on the CPU.")
    if gpu is not None and (fixes := dict.fromkeys(line.fix for line in lines if line.fix is not None)):
        _print("\nTo use the GPU for more:\n" + "\n".join(f"  {fix}" for fix in fixes))
    return 1 if failed or is_gpu_unused else 0


def _print(text: str) -> None:
    out().print(without_home(text), soft_wrap=True)
