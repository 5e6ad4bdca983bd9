"""Starts the servers that ``.ci/servers`` installs, on loopback, with one thread and without telemetry."""

from __future__ import annotations

import contextlib
import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from support.servers.real_servers import KEY, environment, free_port, started
from support.servers.served_models import Weights

CONTEXT = "512"
_QUIET = {
    **dict.fromkeys(("HF_HUB_OFFLINE", "HF_HUB_DISABLE_TELEMETRY", "HF_HUB_DISABLE_UPDATE_CHECK", "DO_NOT_TRACK"), "1"),
    **dict.fromkeys(("OMP_NUM_THREADS", "MKL_NUM_THREADS", "OPENBLAS_NUM_THREADS"), "1"),
}
_LITELLM_LISTS = ("MODEL_COST_MAP", "ANTHROPIC_BETA_HEADERS", "AUTOROUTER_PRESETS", "BLOG_POSTS", "POLICY_TEMPLATES")


@dataclass
class Installed:
    """One server with one model. It keeps its port when it is started again.

    Attributes:
        asked_as: the model's name in a direct request.
        fragment: what a user has to add to the URL, if the server lists several models.
    """

    name: str
    installations: Path
    weights: Weights
    folder: Path
    port: int = field(default_factory=free_port)
    asked_as: str = "smol"
    fragment: str = ""
    running: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}/v1"

    def start(self) -> None:
        (self.folder / ".cache/huggingface/hub").mkdir(parents=True, exist_ok=True)  # some list the models in it
        SERVERS[self.name](self)

    def close(self) -> None:
        """Kill the server."""
        self.running.close()

    def program(self, name: str) -> str:
        return str(self.installations / self.name / "bin" / name)

    def run(self, program: str, *arguments: object, takes_address: bool = True, **variables: str) -> None:
        address = ["--host", "127.0.0.1", "--port", self.port] if takes_address else []
        command = [self.program(program), *map(str, (*arguments, *address))]
        self.running.enter_context(started(command, _QUIET | variables, self.port, self.folder))

    def adapter_option(self, option: str, form: str) -> list[object]:
        return [] if self.weights.adapter is None else [option, self.weights.adapter / form]


def _vllm(server: Installed) -> None:
    options = ["--served-model-name=smol", "--enforce-eager", "--dtype=float32", "--distributed-executor-backend=uni"]
    options += [f"--max-model-len={CONTEXT}", f"--max-num-batched-tokens={CONTEXT}", "--max-num-seqs=8"]
    if server.weights.adapter is not None:
        options += ["--enable-lora", "--lora-modules", f"tuned={server.weights.adapter / 'peft'}"]
        server.asked_as, server.fragment = "tuned", "#tuned"
    # Without VLLM_HOST_IP, it finds its own address through a public one.
    local = {"VLLM_NO_USAGE_STATS": "1", "VLLM_HOST_IP": "127.0.0.1", "GLOO_SOCKET_IFNAME": "lo"}
    small = {"VLLM_CPU_KVCACHE_SPACE": "1", "VLLM_CPU_OMP_THREADS_BIND": "nobind", "TORCHDYNAMO_DISABLE": "1"}
    server.run("vllm", "serve", server.weights.directory, *options, **local, **small)


def _litellm(server: Installed) -> None:
    """It has a cache, and a llama-server behind it."""
    behind = Installed("llama-server", server.installations, server.weights, server.folder / "behind")
    server.running.callback(behind.close)
    behind.start()

    route = {"model": "hosted_vllm/smol", "api_base": behind.url, "api_key": "none"}
    settings = {"telemetry": False, "cache": True, "cache_params": {"type": "local"}}
    config = server.folder / "config.yaml"
    routes = [{"model_name": "smol", "litellm_params": route}]
    config.write_text(json.dumps({"model_list": routes, "litellm_settings": settings}))
    local = {f"LITELLM_LOCAL_{name}": "True" for name in _LITELLM_LISTS}
    server.run("litellm", "--config", config, "--telemetry", "False", LITELLM_MASTER_KEY=KEY, **local)


def _transformers(server: Installed) -> None:
    server.asked_as = str(server.weights.directory)
    server.run("transformers", "serve", server.asked_as, "--dtype", "float32", "--device", "cpu")


def _mlx(server: Installed) -> None:
    server.asked_as = "default_model"
    adapter = server.adapter_option("--adapter-path", "mlx")
    server.run("mlx_lm.server", "--model", server.weights.directory, *adapter, MLX_DISABLE_COMPILE="1")


def _llama_cpp_python(server: Installed) -> None:
    options = ["--n_threads=1", "--n_threads_batch=1", f"--n_ctx={CONTEXT}"]
    adapter = server.adapter_option("--lora_path", "lora.gguf")
    server.run("python", "-m", "llama_cpp.server", "--model", server.weights.file, *options, *adapter)


def _llama_server(server: Installed) -> None:
    options = ["--alias", "smol", "--ctx-size", CONTEXT, "--parallel", 1, "--threads", 1, "--offline"]
    server.run("llama-server", "--model", server.weights.file, *options, *server.adapter_option("--lora", "lora.gguf"))


def _ollama(server: Installed) -> None:
    variables = {"OLLAMA_HOST": f"127.0.0.1:{server.port}", "OLLAMA_NO_CLOUD": "1"}
    server.run("ollama", "serve", takes_address=False, **variables)

    adapter = " ".join(map(str, server.adapter_option("ADAPTER", "lora.gguf")))
    file = server.folder / "Modelfile"
    file.write_text(f"FROM {server.weights.file}\n{adapter}\nPARAMETER num_thread 1\n")
    create = [server.program("ollama"), "create", "smol", "--file", str(file)]
    subprocess.run(create, env=environment(variables, server.folder), check=True, capture_output=True)


SERVERS: dict[str, Callable[[Installed], None]] = {
    "llama-server": _llama_server,
    "ollama": _ollama,
    "llama-cpp-python": _llama_cpp_python,
    "litellm": _litellm,
    "transformers": _transformers,
    "mlx-lm": _mlx,
    "vllm": _vllm,
}
