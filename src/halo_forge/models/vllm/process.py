"""Start the process that runs vLLM, and exchange messages with it.

vLLM has a separate process for three reasons: it writes to the terminal, Ctrl-C and a lack of memory must not reach
halo-forge, and loading a model can only be cancelled by ending the process. Both ends write lines of JSON.

Messages to vLLM: first ``{"arguments": …, "sampling": …, "adapter": …}``, then ``{"ask": 7, "prompt": [ids],
"sampling": …}`` and ``{"drop": [7, …]}``. The process ends when its input ends. Messages from vLLM: once ``{"ready":
context}``, for each sample ``{"done": 7, "ids": [ids], "finish": "stop" | "length"}``, and ``{"failed": reason}`` as
the last message after an error. Until it is done, a sample gives ``{"more": 7, "ids": [ids]}`` every few tokens. Each
token is sent once. On a GPU, the message ``ready`` also has ``weights_gb``.

``--engine-option KEY=VALUE`` sets a field of vLLM's ``EngineArgs``, such as ``tensor_parallel_size=2``.
"""

from __future__ import annotations

import ast
import json
import os
import queue
import re
import signal
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from halo_forge._util.processes.child import Child, python_module
from halo_forge._util.processes.hangs import HangWatch
from halo_forge._util.processes.threads import start_daemon
from halo_forge.advice import say
from halo_forge.errors import ModelError, did_you_mean
from halo_forge.models.request_pool import JOIN_TIMEOUT_S
from halo_forge.types import JSONObject

# The time in which vLLM's processes can free their shared memory (/dev/shm), which would outlive them.
EXIT_GRACE_S = 3
_LOG_TAIL_BYTES = 200_000  # bytes at the end of the log that are searched for errors
_ERROR = re.compile(r"(?:^|\s)(?:[\w.]*\.)?((?:\w+Error|\w*Exception): .+)$")  # "torch.OutOfMemoryError: CUDA out of …"
# Errors that only refer to another error in the log.
_SECONDARY_ERROR = re.compile("root cause|stack trace|EngineDead|EngineCore failed")
_TOO_MANY_SEQUENCES = re.compile(r"max_num_seqs \(\d+\) exceeds available Mamba cache blocks \((\d+)\)")
_TOO_LITTLE_FREE = re.compile(r"Free memory on device \S+ \(([\d.]+)/([\d.]+) GiB\) on startup")
_HEADROOM = 0.04  # the fraction of a GPU's memory that is left free for other programs
_MAX_TEMP_PATH_CHARS = 40  # vLLM's sockets are in the temporary directory, and a socket's path has 107 bytes at most


class VllmProcess:
    """One vLLM process, from its start to `close`."""

    def __init__(self, first_message: JSONObject, environment: Mapping[str, str]) -> None:
        """Start the process, with additional variables, and send the first message. The model loads meanwhile."""
        parent = None if len(tempfile.gettempdir()) <= _MAX_TEMP_PATH_CHARS else "/tmp"
        self._temp_directory = tempfile.TemporaryDirectory("", "halo-forge-vllm-", parent, ignore_cleanup_errors=True)
        self._log = tempfile.TemporaryFile(dir=self._temp_directory.name)  # noqa: SIM115, closed in `close`
        self._inbox: queue.SimpleQueue[JSONObject | None] = queue.SimpleQueue()
        self._child = Child(
            python_module("halo_forge.models.vllm.child"),
            grace_s=EXIT_GRACE_S,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._log,
            text=True,
            env={**os.environ, **environment, "TMPDIR": self._temp_directory.name},
        )
        self._process = self._child.process
        self._is_ready = False
        self._unanswered: set[int] = set()  # request ids; silence is only a hang while there are any, or during loading
        self._watch = HangWatch(self._child, self._log.fileno(), lambda: not self._is_ready or bool(self._unanswered))
        self._listener = start_daemon("vllm", self._listen)
        self.send(first_message)

    def send(self, message: JSONObject) -> None:
        """Send a message. If the process has ended, nothing is raised here: `receive` reports it."""
        assert self._process.stdin is not None
        if "ask" in message:
            self._unanswered.add(message["ask"])
        self._unanswered.difference_update(message.get("drop", ()))
        with suppress(BrokenPipeError):
            print(json.dumps(message), file=self._process.stdin, flush=True)

    def receive(self, timeout_s: float) -> JSONObject | None:
        """The next message, or ``None`` after `timeout_s`. The process's end is reported as ``failed`` too."""
        try:
            message = self._inbox.get(timeout=timeout_s)
        except queue.Empty:
            if self._process.poll() is not None:
                self._child.kill()  # vLLM's subprocesses would keep the pipe open
            return None
        if message is None:  # the process has closed its output
            self._inbox.put(None)  # for every later call
            status = self._process.wait()
            if self._watch.reason is not None:
                return {"failed": f"it {self._watch.reason}"}
            if status == -signal.SIGKILL:
                return {"failed": "its process was killed, as the system does when memory runs out"}
            return {"failed": self._last_error() or f"its process ended with status {status}"}
        if "failed" in message and _SECONDARY_ERROR.search(message["failed"]):
            return {"failed": self._last_error() or message["failed"]}
        return message

    def close(self, timeout_s: float) -> None:
        """End the process and all that it started, by force after `timeout_s`. May be called twice."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        with suppress(BrokenPipeError):
            self._process.stdin.close()
        self._watch.close()
        self._listener.join(timeout_s)
        self._child.close()
        self._listener.join(JOIN_TIMEOUT_S)
        self._process.stdout.close()
        self._log.close()
        self._temp_directory.cleanup()

    def _listen(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            if line.endswith("\n"):  # otherwise vLLM was killed while writing the line
                message = json.loads(line)
                self._is_ready = True
                self._unanswered.discard(message.get("done"))
                self._inbox.put(message)
        self._inbox.put(None)

    def _last_error(self) -> str | None:
        """The last error message in vLLM's log, skipping those that only point to another error; ``None`` if none."""
        self._log.seek(max(0, self._log.seek(0, os.SEEK_END) - _LOG_TAIL_BYTES))
        lines = self._log.read().decode(errors="replace").splitlines()
        errors = [match[1] for line in lines if (match := _ERROR.search(line)) and not _SECONDARY_ERROR.search(line)]
        return errors[-1] if errors else None


def options_for_retry(reason: str) -> JSONObject:
    """The options with which vLLM may start after this error; empty if none is known."""
    # leave 10%, because a hybrid model's block count varies between starts
    if found := _TOO_MANY_SEQUENCES.search(reason):
        return {"max_num_seqs": int(found[1]) - int(found[1]) // 10}
    if found := _TOO_LITTLE_FREE.search(reason):  # other programs, such as a desktop, use more than vLLM leaves free
        share = round(float(found[1]) / float(found[2]) - _HEADROOM, 2)
        return {"gpu_memory_utilization": share} if share > 0 else {}
    return {}


_RESERVED_OPTIONS = {
    "model": say("use [[--model]]"),
    "model_weights": say("use [[--model]]"),
    "tokenizer": "it is the model's own",
    "skip_tokenizer_init": "stop sequences need the tokenizer",
    "generation_config": say("use the sampling options, such as [[--temperature]] and [[--top-p]]"),
    "override_generation_config": say("use the sampling options, such as [[--temperature]] and [[--top-p]]"),
    "trust_remote_code": "code that comes with a model is never run",
    "seed": say("use [[--seed]]"),
    "data_parallel_size": say("use [[--gpus]]"),
    "enable_lora": say("an adapter's directory for [[--model]] does that"),
    "enable_mixed_moe_lora_format": "it follows from the adapter's tensors",
}
# Placement and batch sizes. They do not affect what is computed, so a run may be resumed with other values.
PERFORMANCE_OPTIONS = frozenset(
    {
        "gpu_memory_utilization",
        "kv_cache_memory_bytes",
        "max_num_seqs",
        "max_num_batched_tokens",
        "tensor_parallel_size",
        "pipeline_parallel_size",
        "distributed_executor_backend",
        "block_size",
        "enforce_eager",
        "load_format",
        "max_parallel_loading_workers",
        "max_lora_rank",
        "enable_prefix_caching",
    }
)
_PLAIN_TYPES: Mapping[str, type] = {"bool": bool, "int": int, "float": float, "str": str, "None": type(None)}


def engine_options(options: Mapping[str, str]) -> dict[str, Any]:
    """Validate the user's ``--engine-option`` names for vLLM, and convert each value to the type of its field."""
    types = _engine_args_fields() if options else {}
    return {
        name.replace("-", "_"): _parse_option(name.replace("-", "_"), text, types) for name, text in options.items()
    }


def shown(options: Mapping[str, Any]) -> list[str]:
    """The options that may change a model's output, for the result file: ``quantization=fp8``."""
    return [f"{name}={value}" for name, value in sorted(options.items()) if name not in PERFORMANCE_OPTIONS]


def _parse_option(name: str, text: str, types: Mapping[str, str]) -> Any:
    if name in _RESERVED_OPTIONS:
        raise ModelError(f"[[--engine-option {name}]] is set by halo-forge; ", _RESERVED_OPTIONS[name])
    if name not in types:
        hint = did_you_mean(name, types) or "; see `vllm serve --help`"
        raise ModelError(f"[[--engine-option {name}]]: vLLM has no such option{hint}")
    type_names = {type_name.strip() for type_name in types[name].split("|")}
    value = text if type_names == {"str"} else _parse_literal(text)
    if type_names <= _PLAIN_TYPES.keys():  # such as "int | None"; values of other types are left to vLLM to check
        accepted = {_PLAIN_TYPES[type_name] for type_name in type_names} | ({int} if "float" in type_names else set())
        if type(value) not in accepted:  # isinstance would accept a bool as an int
            if "str" not in type_names:
                raise ModelError(f"[[--engine-option {name}={text}]]: give a value of type {types[name]}")
            return text
    return value


def _parse_literal(text: str) -> Any:
    with suppress(ValueError):
        return json.loads(text)
    with suppress(ValueError, SyntaxError, TypeError, MemoryError, RecursionError):
        return ast.literal_eval(text)
    return text


def _engine_args_fields() -> dict[str, str]:
    """The fields of ``EngineArgs``: name -> type, as text. They are read from the source, without importing vLLM."""
    spec = find_spec("vllm")
    assert spec is not None
    assert spec.origin is not None
    source = Path(spec.origin).parent / "engine" / "arg_utils.py"
    classes = [node for node in ast.parse(source.read_bytes()).body if isinstance(node, ast.ClassDef)]
    (arguments,) = [node for node in classes if node.name == "EngineArgs"]
    return {
        node.target.id: ast.unparse(node.annotation)
        for node in arguments.body
        if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name)
    }
