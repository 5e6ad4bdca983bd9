"""Implements `serve`: checks the options, opens the judge and hands it to the HTTP server."""

from __future__ import annotations

import math
import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path
from typing import ClassVar

from halo_forge._util.network import is_loopback
from halo_forge.advice import Wording
from halo_forge.cli import STOPPED
from halo_forge.cli.commands.serve import ServeOptions
from halo_forge.cli.terminal import note, stoppable
from halo_forge.cli.typer_adapter import given_options, typed_options
from halo_forge.errors import UserError, option_of, pip_install, quote, quote_path
from halo_forge.integrations.environment import SETTINGS, Environment
from halo_forge.integrations.serve.nemo_gym import folder
from halo_forge.integrations.serve.sessions import Sessions
from halo_forge.judge.interface import Judge
from halo_forge.runs.spec import JudgingSettings
from halo_forge.store.ownership import declare

_BACKLOG = 2048  # the listen queue; a trainer opens connections for a whole batch at once
_SESSION_OPTIONS = ("sessions", "session_timeout", "session_wait", "nemo_gym", "max_steps", "agent_config")
_END_TIMEOUT_S = 1  # for open requests, once the server is told to stop


class _CommandLineEnvironment(Environment):
    """An environment whose errors name options, because its settings come from the command line."""

    _KEYWORDS: ClassVar = Wording(ServeOptions.__dataclass_fields__)


def run_server(options: ServeOptions) -> int:
    """Serve until Ctrl-C or SIGTERM."""
    try:
        import uvicorn

        from halo_forge.integrations.serve.app import JudgeServer
        from halo_forge.integrations.serve.programs import ProgramRunner
    except ModuleNotFoundError as error:
        raise UserError(f"{error.name} is not installed; run: {pip_install('halo-forge[serve]')}") from error
    check_access(options.host, options.token)
    settings = JudgingSettings(**given_options(options, JudgingSettings.model_fields))
    workers, config = settings.worker_count, settings.judge_config()
    no_verdict = _parse_no_verdict(options.no_verdict)
    if options.queue < 0:
        raise UserError(f"--queue {options.queue}: give 0 or more")
    if options.nemo_gym is not None:
        declare(reads=[options.prompts, options.agent_config], writes=folder.outputs(Path(options.nemo_gym)))
    with (
        closing(listen(options.host, options.port)) as listener,
        _open_sessions(options) as sessions,  # may take minutes; before `stoppable`, Ctrl-C exits at once
        stoppable(),
        closing(ProgramRunner(config, workers)) as programs,
        closing(Judge.from_config(replace(config, serves_clients=True), workers)) as judge,
    ):
        server = JudgeServer(
            judge,
            programs,
            workers=workers,
            queue=options.queue,
            token=options.token,
            sessions=sessions,
            allow_in_process=options.allow_in_process,
            no_verdict=no_verdict,
        )
        app = server.app()
        host, port = listener.getsockname()[:2]
        if (notice := programs.judge.sandbox.notice) is not None:
            note(f"note: {notice}")
        if sessions is not None and options.nemo_gym is not None:
            _write_nemo_gym(Path(options.nemo_gym), sessions, host, port)
        note(f"listening on {_url(host, port)}; Ctrl-C stops it")
        uvicorn_config = uvicorn.Config(
            app, log_level="warning", access_log=False, backlog=_BACKLOG, timeout_graceful_shutdown=_END_TIMEOUT_S
        )
        uvicorn.Server(uvicorn_config).run(sockets=[listener])
    return STOPPED


def _parse_no_verdict(given: str) -> float | None:
    if given == "error":
        return None
    with suppress(ValueError):
        if math.isfinite(reward := float(given)):
            return reward
    raise UserError(f"--no-verdict {quote(given)}: give a number, or 'error'")


def _url(host: str, port: int) -> str:
    return f"http://[{host}]:{port}" if ":" in host else f"http://{host}:{port}"


def _write_nemo_gym(directory: Path, sessions: Sessions, host: str, port: int) -> None:
    # NeMo Gym may run on another machine, where an address such as 0.0.0.0 is useless.
    url = _url(socket.gethostname() if ip_address(host).is_unspecified else host, port)
    folder.write_folder(directory, url, sessions.rows(), sessions.max_steps)
    start = f"gym env start --config {folder.CONFIG}"
    note(f"wrote NeMo Gym's files to {quote_path(str(directory))}; run there, with your model's options: {start}")


@contextmanager
def _open_sessions(options: ServeOptions) -> Iterator[Sessions | None]:
    if options.prompts is None:
        for name in typed_options(given_options(options, _SESSION_OPTIONS), options.context):
            raise UserError(f"{option_of(name)} is for the episodes of an agent; add --prompts SET")
        yield None
        return
    max_open, idle_s, wait_s = options.sessions, options.session_timeout, options.session_wait
    if max_open < 1:
        raise UserError(f"--sessions {max_open}: give 1 or more")
    if not 1 <= idle_s < math.inf:
        raise UserError(f"--session-timeout {idle_s:g}: give 1 or more seconds")
    if not 0 <= wait_s < math.inf:
        raise UserError(f"--session-wait {wait_s:g}: give 0 or more seconds")
    settings = given_options(options, SETTINGS)
    with _CommandLineEnvironment(options.prompts, allow_in_process=options.allow_in_process, **settings) as environment:
        if not environment.tools:
            raise UserError(f"--agent-config {options.agent_config} has no tool calls, which NeMo Gym's agents need")
        if (capacity := environment.max_episodes) is not None and capacity < max_open:
            note(f"note: the open files (ulimit -Hn) and the free memory allow only {capacity} sessions at once")
            max_open = capacity
        yield Sessions(environment, max_open=max_open, idle_s=idle_s, wait_s=wait_s)


def check_access(host: str, token: str | None) -> None:
    """Refuse to listen on an address that other machines can reach, unless there is a token."""
    if token == "":
        raise UserError("the token is empty; give --token or HALO_FORGE_TOKEN a long random text")
    if token is None and not is_loopback(host):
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
