"""Implements `doctor` on macOS and Windows: it checks the container's engine, and then the container."""

from __future__ import annotations

import platform
from collections.abc import Callable

from halo_forge.cli.container.image import find_image
from halo_forge.cli.handlers.models import print_local_models
from halo_forge.cli.terminal import out, suggest
from halo_forge.errors import UserError
from halo_forge.host import program
from halo_forge.report.terminal.console import wrapped
from halo_forge.version import __version__


def check_container(run_in_container: Callable[[], int]) -> int:
    """Returns the exit status: 1 without a running engine. It builds no image, because that takes minutes."""
    status = _check_engine(run_in_container)
    print_local_models()  # the container gets only the servers that a command names
    return status


def _check_engine(run_in_container: Callable[[], int]) -> int:
    console = out()
    console.print(f"halo-forge {__version__}, Python {platform.python_version()}, {platform.system()}\n")
    console.print(wrapped("compare, report and view work as they are. Programs run in a Linux container.", console))
    try:
        image = find_image()
    except UserError as error:
        console.print(wrapped(f"No container can start: {error}", console), soft_wrap=True)
        return 1

    if image.is_built:
        console.print(f"{image.engine_name} runs, and has the image. In the container:\n")
        return run_in_container()
    console.print(f"{image.engine_name} runs. The first command that needs the image builds it.\n")
    suggest(console, "build it now, and test it", f"{program()} doctor --container")
    return 0
