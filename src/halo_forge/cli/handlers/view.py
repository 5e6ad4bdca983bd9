"""Implements `view`: checks the path, prints the address, and serves until it is stopped."""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path

import typer

from halo_forge._util.processes.threads import start_daemon
from halo_forge.cli import STOPPED
from halo_forge.cli.commands.tools import VIEW_PORT, ViewOptions
from halo_forge.cli.terminal import note, stoppable
from halo_forge.errors import UserError, os_errors, quote_path
from halo_forge.report.view.catalogue import Catalogue
from halo_forge.report.view.server import HOST, ViewServer
from halo_forge.report.view.site import Site
from halo_forge.results.reading.run_state import files_of_run

_DEFAULT_FOLDER = "results"
_WAIT_FOR_FOLDER_S = 10


def run_view(options: ViewOptions) -> int:
    """Serve until Ctrl-C or SIGTERM."""
    default_path = _DEFAULT_FOLDER if os.path.isdir(_DEFAULT_FOLDER) else "."
    if options.path is not None:
        _wait_for(options.path)
    catalogue = Catalogue(default_path if options.path is None else options.path)
    site = Site(catalogue)
    if catalogue.is_one_run:
        site.check(*catalogue.names())  # an unreadable run fails now, and not in the browser
    with stoppable() as cancel, _open_server(site, options.port) as server:
        typer.echo(server.url)
        tunnel = f"ssh -L {server.port}:{HOST}:{server.port} THIS_MACHINE"
        note(f"Open this address; Ctrl-C stops it. From another machine, first run: {tunnel}")
        for work in (server.read_ahead, server.serve_forever):
            start_daemon("view", work)
        while not cancel.wait(1):  # poll, because on Windows a signal does not interrupt an unbounded wait
            pass
        server.shutdown()
    return STOPPED


def _wait_for(path: str) -> None:
    """Give a command that has just started the time to make its folder. A mistyped one is refused after that."""
    if os.path.lexists(path) or Path(path).suffix == ".json" or files_of_run(path) is not None:
        return
    note(f"{quote_path(path)} is not there; waiting up to {_WAIT_FOR_FOLDER_S} seconds for it")
    give_up_at = time.monotonic() + _WAIT_FOR_FOLDER_S
    while not os.path.lexists(path) and time.monotonic() < give_up_at:
        time.sleep(0.2)


def _open_server(site: Site, port: int | None) -> ViewServer:
    if port is None:
        with suppress(OSError):
            return ViewServer(site, VIEW_PORT)
    with os_errors(UserError, f"cannot listen on port {port or 0}", "choose another --port"):
        return ViewServer(site, port or 0)  # 0 takes any free port
