"""Implements `models list`, `models pull` and `models build-engine`."""

from __future__ import annotations

import threading
from dataclasses import replace
from functools import partial
from pathlib import Path

from halo_forge.cli.commands.tools import PullOptions
from halo_forge.cli.terminal import out
from halo_forge.cli.typer_adapter import Options
from halo_forge.cli.work_output import with_progress
from halo_forge.errors import UserError, stop_if_cancelled
from halo_forge.host import program, shell_join
from halo_forge.models.built_in import MODELS, cached
from halo_forge.models.registry import find_model
from halo_forge.models.remote.discovery.local_models import running_models
from halo_forge.models.weights import hub
from halo_forge.report.terminal.tables import plain_table
from halo_forge.types.events import Listener, waiting


def list_models(_: Options) -> None:
    """Print a table of the built-in models, those in the Hugging Face cache, and those of local servers."""
    table = plain_table("model", "size", "where")
    table.columns[0].overflow = table.columns[-1].overflow = "fold"
    for local in (served := running_models()):
        size = "" if local.size_bytes is None else f"{local.size_bytes / 1e6:.0f} MB"
        table.add_row(local.short_name, size, local.service.title)
    table.columns[0].no_wrap = bool(served)  # so that a name can be pasted
    for name, model in MODELS.items():
        path = cached(model)
        where = f"not fetched yet (halo-forge models pull {name})" if path is None else str(path)
        table.add_row(name, f"{(model.size_bytes if path is None else path.stat().st_size) / 1e6:.0f} MB", where)
    for snapshot in hub.cached():
        table.add_row(snapshot.hub_id, f"{snapshot.size_bytes / 1e6:.0f} MB", str(snapshot.path))
    out().print(table)
    out().print(
        "\nYour own: --model FILE.gguf, OWNER/NAME:Q4_K_M, a model's or an adapter's directory, a hub id, "
        "SERVICE:NAME such as ollama:qwen3-coder, or a server: --model http://localhost:8000/v1",
    )


def print_local_models() -> None:
    """Print the models of a running Ollama or LM Studio for `doctor`, and the command that ranks them."""
    if not (models := running_models()):
        return

    services = dict.fromkeys(model.service for model in models)
    out().print(f"\nYour models in {' and '.join(service.title for service in services)}:")
    for model in models:
        out().print(f"  --model {shell_join([model.short_name])}", soft_wrap=True)
    if len(models) > 1:
        patterns = shell_join([word for service in services for word in ("--model", f"{service.name}:*")])
        command = f"{program()} benchmark suite {patterns} --prompts humaneval --samples 1"
        out().print(f"To rank them:\n  {command}", soft_wrap=True)


def pull(options: PullOptions) -> None:
    """Download a model, and print its path."""
    from halo_forge.runs.session.inputs import download_model  # slow to import, and `list_models` does not need it

    name = options.name
    source = find_model(name)
    if source.hub_id is not None:
        out().print(str(hub.fetch(source.hub_id)), soft_wrap=True)
        return
    if source.address is not None and (service := source.address.local_service) is not None:
        raise UserError(
            f"{service.title} fetches its own models; run: {service.fetch_command} {shell_join([source.name])}"
        )
    if source.built_in is not None:
        source = replace(source, name=name, built_in=MODELS[name])  # the exact model, not a cached fallback
    elif source.hub_gguf is None:
        raise UserError(f"'{name}' is here or at a server; only {', '.join(MODELS)} and hub ids are fetched")
    path = with_progress(download_model, source).path
    out().print(str(path), soft_wrap=True)


def build_engine(_: Options) -> None:
    """Build llama.cpp's CPU backend for this machine, unless that is done already."""
    from halo_forge.models.llamacpp import native  # slow to import

    def build(listener: Listener, cancel: threading.Event) -> Path:
        return native.build(partial(waiting, listener), partial(stop_if_cancelled, cancel))

    directory = with_progress(build)
    out().print(f"Runs of GGUF models now use llama.cpp's build for this CPU, in {directory}", soft_wrap=True)
