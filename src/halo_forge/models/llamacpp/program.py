"""Runs the user's own ``llama-server`` from the ``PATH`` (Vulkan, ROCm, CUDA) as a child process for one run.

It listens on loopback and requires a random API key, which it gets through an environment variable.

Limits: the user's ``LLAMA_ARG_*`` variables are not passed on, because they could change the text without a trace in
the result. ``--engine-option args=…`` takes their place. llama-server always reads its ``config.ini`` files, so their
hash becomes a part of the engine's version.
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

import httpx2

from halo_forge._util.processes.child import Child
from halo_forge._util.processes.closing import on_failure
from halo_forge._util.processes.hangs import HangWatch
from halo_forge.advice import say
from halo_forge.errors import Cancelled, EngineError, EngineUnfit, ModelError, first_line, last_line
from halo_forge.models.base import limit_openmp_spinning
from halo_forge.models.llamacpp.build import (
    Build,
    Gpu,
    RunningModel,
    ServerPlan,
    logged_error,
    placement,
    snapshot_directory,
)
from halo_forge.models.llamacpp.kv_cache import CONTEXT_CHECKPOINTS
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.user_args import check_args, has_draft_model
from halo_forge.types import JSONObject

_log = logging.getLogger(__name__)

NAME = "llama-server"
_QUERY_TIMEOUT_S = 60.0  # a GPU's driver may take long to start
_BLAS_BATCH = 32  # from this many tokens on, a BLAS build rounds differently, so a text would depend on its batch
_POLL_S, _LONGEST_POLL_S = 0.05, 2.0  # frequent requests would make a hung server look busy
_EXIT_WAIT_S = 5.0  # how long a dying server may take to exit after its connections close
_PORT_ATTEMPTS = 3  # another program may take a free port before the server binds it
_LOG_TAIL_BYTES, _MAX_LOG_BYTES = 16_384, 16 * 2**20
# From this build on, the number of offloaded layers is only logged at verbosity 4. Older builds log every token there.
_QUIET_BUILD = 9222
_OFFLOAD_LOG_LINE = re.compile(rb"offloaded (\d+)/(\d+) layers to GPU")
# "  Vulkan0: AMD Radeon 8060S (98304 MiB, 98000 MiB free)"
_DEVICE = re.compile(r"^\s+(\w+): (.*) \((\d+) MiB, (\d+) MiB free\)", re.MULTILINE)
_NON_GPU_DEVICE = re.compile(r"^(CPU|BLAS|RPC)|llvmpipe")
# The list does not mark integrated GPUs. Vulkan's log does, if it is shown; otherwise they are recognised by name.
_SHARES_MEMORY = re.compile(r"ggml_vulkan: (\d+) = .*\| uma: 1")
_INTEGRATED_GPU_NAME = re.compile(
    r"Radeon(\(TM\))? (Graphics|\d{3}M|8\d{3}S|(RX )?Vega \d+ Graphics)|RADV (RAPHAEL|RENOIR|REMBRANDT|PHOENIX|RAVEN)"
    r"|Intel.*\b(U?HD Graphics|Iris|Arc\(TM\) (Graphics|1\d0[VT]))|Intel\(R\) Graphics|NVIDIA GB10\b",
    re.IGNORECASE,
)


def build() -> Build:
    """Read the version and GPUs of the ``llama-server`` on the ``PATH``. Raises `EngineUnfit` if none works."""
    program = _find_program(say("leave [[--engine]] out"))
    version_line = re.search(r"^version: (.*)", _run_with_option(program, "--version"), re.MULTILINE)
    version = "-".join(re.findall(r"[\w.]+", version_line[1])) if version_line else "0"
    files = _config_files()
    settings = (f"config.ini {hashlib.sha256(b''.join(files.values())).hexdigest()[:8]}",) if files else ()
    all_gpus = listed_gpus(_run_with_option(program, "--list-devices"))
    # The build number: 9222 in "9222 (1a2b3c4)" or in "… (build 9222, …".
    number = re.search(r"^\d+(?= )|(?<=build )\d+", version_line[1]) if version_line else None
    is_old_build = number is not None and 1 < int(number[0]) < _QUIET_BUILD  # a build without git's history has 0 or 1
    load = partial(_load, program, is_old_build)
    return Build(
        engine=NAME, program=NAME, version=version, gpus=all_gpus, load=load, is_pinned=False, settings=settings
    )


def check_user_args(args: Sequence[str]) -> None:
    """Raise `ModelError` if ``--engine-option args=…`` has a flag that the server must not get."""
    check_args(args, _run_with_option(_find_program(say("leave [[--engine-option args]] out")), "--help"))


def _find_program(alternative: str) -> str:
    if (program := shutil.which(NAME)) is None:
        raise EngineUnfit(
            f"there is no {NAME} on the PATH; install llama.cpp (see halo-forge manual engines), or ", alternative
        )
    return program


def listed_gpus(listing: str) -> tuple[Gpu, ...]:
    """The GPUs in the output of ``--list-devices``."""
    integrated = {f"Vulkan{number}" for number in _SHARES_MEMORY.findall(listing)}
    return tuple(
        Gpu(name, int(free_mb) << 20, name in integrated or _INTEGRATED_GPU_NAME.search(product) is not None, product)
        for name, product, total_mb, free_mb in _DEVICE.findall(listing)
        if int(total_mb) and not _NON_GPU_DEVICE.search(f"{name} {product}")
    )


def _config_files() -> dict[Path, bytes]:
    """The ``config.ini`` files that newer versions of llama-server read options from, with their contents."""
    contents = {}
    for directory in ("/etc", os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")):
        path = Path(directory, "llama.cpp", "config.ini")
        with suppress(OSError):
            contents[path] = path.read_bytes()
    return contents


def gpus() -> tuple[Gpu, ...]:
    """The GPUs that the build on the ``PATH`` lists; none if there is no build that works."""
    try:
        return build().gpus
    except EngineUnfit:
        return ()


class _StartedModel(RunningModel):
    """A llama-server process that has been started, and may still be loading its model."""

    def __init__(self, command: list[str], *, saves_slots: bool = False) -> None:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        key, self._alias = secrets.token_hex(16), secrets.token_hex(8)
        super().__init__(f"http://127.0.0.1:{port}", key, snapshot_directory() if saves_slots else None)
        if self.snapshots is not None:
            command = [*command, "--slot-save-path", self.snapshots.name]
        self._log = tempfile.TemporaryFile("a+b")  # noqa: SIM115
        address_options = ["--host", "127.0.0.1", "--port", str(port), "--alias", self._alias]
        environment = {**_environment(), "LLAMA_API_KEY": key}
        self._child = Child([*command, *address_options], stdout=self._log, stderr=self._log, env=environment)
        self.process = self._child.process
        self._waiting_threads = {threading.get_ident()}  # silence is only a hang while a thread waits for it
        self._watch = HangWatch(self._child, self._log.fileno(), lambda: bool(self._waiting_threads))

    def wait_until_loaded(self, cancel: threading.Event) -> bool:
        """Wait until the model is loaded, and return False if the server exits first.

        The server's random alias proves that the answer does not come from another program on the same port.
        """
        started = time.monotonic()
        while self.process.poll() is None:
            with suppress(httpx2.HTTPError):
                if self._alias in self._client.get("/v1/models").text and self._client.get("/health").is_success:
                    self._waiting_threads.clear()
                    return True
            if cancel.wait(min(_LONGEST_POLL_S, max(_POLL_S, (time.monotonic() - started) / 10))):
                raise Cancelled("stopped")
        return False

    def offloaded_layers(self) -> tuple[int, int] | tuple[None, None]:
        """(Layers on the GPU, all layers) from the last such log line. Earlier ones are only attempts at fitting."""
        matches = _OFFLOAD_LOG_LINE.findall(os.pread(self._log.fileno(), _MAX_LOG_BYTES, 0))
        return (int(matches[-1][0]), int(matches[-1][1])) if matches else (None, None)

    def generate(self, body: JSONObject, receive: Callable[[JSONObject], bool]) -> None:
        route = "/v1/chat/completions" if "messages" in body else "/v1/completions"
        if os.fstat(self._log.fileno()).st_size > _MAX_LOG_BYTES:
            self._log.truncate(0)
        self._waiting_threads.add(threading.get_ident())
        try:
            # No timeout: a long prompt may take any time. A server that dies or hangs closes the connection.
            with self._client.stream("POST", route, json=body, timeout=None) as response:
                if response.is_error:
                    receive(json.loads(response.read()))
                    return
                rest = b""
                for chunk in response.iter_bytes():
                    *lines, rest = (rest + chunk).split(b"\n")
                    if any(receive(json.loads(line[5:])) for line in lines if line.startswith(b"data: {")):
                        return
        except httpx2.HTTPError as error:
            raise EngineError(self.failure_reason(error)) from error
        finally:
            self._waiting_threads.discard(threading.get_ident())

    def failure_reason(self, error: httpx2.HTTPError) -> str:
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(_EXIT_WAIT_S)
        return super().failure_reason(error) if self.process.poll() is None else self.exit_reason()

    def exit_reason(self) -> str:
        """How the server ended, with the line of its log that says why."""
        if self._watch.reason is not None:
            return f"{NAME} {self._watch.reason}"
        status = self.process.returncode
        if status == -signal.SIGKILL:  # it had no chance to log anything
            return f"{NAME} was ended by SIGKILL, which the system sends if memory is short"
        descriptor = self._log.fileno()
        tail = os.pread(descriptor, _LOG_TAIL_BYTES, max(0, os.fstat(descriptor).st_size - _LOG_TAIL_BYTES))
        how = f"was ended by {signal.Signals(-status).name}" if status < 0 else f"ended with status {status}"
        return f"{NAME} {how}: {logged_error(tail) or last_line(tail)}"

    def close(self) -> None:
        self._watch.close()
        self._child.close()  # the server has nothing to save
        self._log.close()
        super().close()


def _load(program: str, is_old_build: bool, plan: ServerPlan, cancel: threading.Event) -> RunningModel:
    if plan.template is not None:  # the server reads it only while it starts
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", suffix=".jinja") as template:
            template.write(plan.template)
            template.flush()
            options = replace(plan.options, chat_template=Path(template.name))
            return _load(program, is_old_build, replace(plan, options=options, template=None), cancel)

    for file in _config_files():
        _log.warning("%s may take options from %s, which can change the model's text", NAME, file)
    command = [program, "--model", str(plan.path)]
    command += ["--ctx-size", str(plan.context * plan.slots), "--parallel", str(plan.slots)]
    help_text = _run_with_option(program, "--help")
    command += _arguments(help_text, plan.options, on_gpu=bool(plan.gpus))
    if plan.gpus and not is_old_build:  # see `_QUIET_BUILD`
        command += ["--verbosity", "4"]
    command += plan.options.args
    saves_slots = "--slot-save-path" in help_text and not has_draft_model(plan.options.args, help_text)

    for _ in range(_PORT_ATTEMPTS):
        model = _StartedModel(command, saves_slots=saves_slots)
        with on_failure(model.close):
            if model.wait_until_loaded(cancel):
                model.placement = placement(plan.gpus, *model.offloaded_layers())
                return model
            reason = model.exit_reason()
        model.close()
        if "bind" not in reason:  # only a port that was taken is worth another attempt
            break
    raise ModelError(
        f"{program} cannot load {plan.path} ({reason}); ",
        "check [[--engine-option args]]" if plan.options.args else "to try another build, add [[--engine llamacpp]]",
    )


def _arguments(help_text: str, options: LlamaOptions, *, on_gpu: bool) -> list[str]:
    """The command-line arguments for llama-server, as far as its ``--help`` lists them.

    They correspond to the settings in `halo_forge.models.llamacpp.library.parameters`.
    """
    defaults: dict[str, list[str]] = {
        "--jinja": [],
        "--reasoning-format": ["none"],
        "--kv-unified" if options.kv_unified else "--no-kv-unified": [],
        "--no-context-shift": [],
        "--cache-ram": ["0"],
        "--ctx-checkpoints": [str(CONTEXT_CHECKPOINTS)],
        "--no-warmup": [],
        "--no-ui" if "--no-ui" in help_text else "--no-webui": [],
    }
    if not on_gpu:
        defaults["--threads"] = [str(len(os.sched_getaffinity(0)))]
        defaults["--ubatch-size"] = [str(_BLAS_BATCH - 1)]
        if "--flash-attn [on" in help_text:  # newer versions list its values: [on|off|auto]
            defaults["--flash-attn"] = ["off"]
    elif "--fit" not in help_text:  # newer versions put as much on the GPU as fits, older ones nothing
        defaults["--n-gpu-layers"] = ["999"]
    supported = {option: values for option, values in defaults.items() if option in help_text}
    arguments = []
    for option, values in (supported | _user_arguments(help_text, options)).items():
        arguments += [option, *values]
    return arguments


def _user_arguments(help_text: str, options: LlamaOptions) -> dict[str, list[str]]:
    """The llama-server arguments for the user's options. They are always passed, so an unsupported one is an error."""
    values = {
        "--n-gpu-layers": options.gpu_layers,
        "--threads": options.threads,
        "--cache-type-k": options.cache_type,
        "--cache-type-v": options.cache_type,
        "--ubatch-size": options.ubatch_size,
        "--chat-template-file": options.chat_template,
    }
    arguments = {option: [str(value)] for option, value in values.items() if value is not None}
    if options.flash_attention is not None and "--flash-attn [on" in help_text:
        arguments["--flash-attn"] = ["on" if options.flash_attention else "off"]
    elif options.flash_attention:  # in older versions it is a flag, and off by default
        arguments["--flash-attn"] = []
    return arguments


def _environment() -> dict[str, str]:
    limit_openmp_spinning()
    return {name: value for name, value in os.environ.items() if not name.startswith(("LLAMA_ARG_", "LLAMA_LOG_"))}


def _run_with_option(program: str, option: str) -> str:
    command = [program, option]
    try:
        output = subprocess.check_output(
            command, stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT, env=_environment(), timeout=_QUERY_TIMEOUT_S
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise EngineUnfit(f"{program} does not start ({first_line(error)}); install llama.cpp again") from error
    except subprocess.CalledProcessError as error:
        raise EngineUnfit(
            f"{program} {option} fails ({last_line(error.output)}); install a current llama.cpp"
        ) from error
    return output.decode(errors="replace")
