"""Implements `serve`: checks the options, opens the judge and hands it to the HTTP server."""

from __future__ import annotations

import socket
from contextlib import closing
from dataclasses import replace
from ipaddress import ip_address

from halo_forge.cli import STOPPED
from halo_forge.cli.commands import given
from halo_forge.cli.terminal import note, stoppable
from halo_forge.cli.verbs.serve import ServeOptions
from halo_forge.errors import UserError, pip_install, quote
from halo_forge.judge import Judge
from halo_forge.runs.spec import JudgingSettings
from halo_forge.verifiers.config import JudgeConfig

_BACKLOG = 2048
_END_TIMEOUT_S = 1  # for open requests, once the server is told to stop


class _ServerJudge(Judge):
    """A judge that knows that its problems come from clients."""

    def __init__(self, workers: int, config: JudgeConfig) -> None:
        super().__init__(workers, config.limits, config.python, config.compile_flags, config.sandbox)
        self._config = replace(self._config, serves_clients=True)


def run_server(options: ServeOptions) -> int:
    """Serve until Ctrl-C or SIGTERM."""
    try:
        import uvicorn

        from halo_forge.serve.app import JudgeServer
        from halo_forge.serve.programs import Programs
    except ModuleNotFoundError as error:
        raise UserError(f"{error.name} is not installed; run: {pip_install('halo-forge[serve]')}") from error
    check_access(options.host, options.token)
    settings = JudgingSettings(**given(options, JudgingSettings.model_fields))
    workers, config = settings.worker_count, settings.judge_config()
    if options.queue < 0:
        raise UserError(f"--queue {options.queue}: give 0 or more")
    with (
        stoppable(),
        closing(listen(options.host, options.port)) as listener,
        closing(Programs(config, workers)) as programs,
        closing(_ServerJudge(workers, config)) as judge,
    ):
        app = JudgeServer(judge, programs, workers=workers, queue=options.queue, token=options.token).app()
        host, port = listener.getsockname()[:2]
        if programs.notice is not None:
            note(f"note: {programs.notice}")
        note(f"listening on http://{f'[{host}]' if ':' in host else host}:{port}; Ctrl-C stops it")
        http = uvicorn.Config(
            app, log_level="warning", access_log=False, backlog=_BACKLOG, timeout_graceful_shutdown=_END_TIMEOUT_S
        )
        uvicorn.Server(http).run(sockets=[listener])
    return STOPPED


def check_access(host: str, token: str | None) -> None:
    """Refuse to listen on an address that other machines can reach, unless there is a token."""
    if token == "":
        raise UserError("the token is empty; give --token or HALO_FORGE_TOKEN a long random text")
    if token is None and not _is_loopback(host):
        raise UserError(
            f"--host {quote(host)}: others could run programs here; set HALO_FORGE_TOKEN to a long random text, which "
            "every request then has to include"
        )


def listen(host: str, port: int) -> socket.socket:
    """A listening socket for the HTTP server. Port 0 picks any free port."""
    try:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        listener = socket.create_server((host, port), family=family, backlog=_BACKLOG)
    except (OSError, OverflowError) as error:
        raise UserError(f"cannot listen on {quote(host)}: {error}; choose another --port") from None
    # Connections inherit this option. Without it, a response's body waits about 40 ms for the client to acknowledge the
    # headers.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listener


def _is_loopback(host: str) -> bool:
    try:
        return host == "localhost" or ip_address(host).is_loopback
    except ValueError:
        return False
