"""The common interface of the two builds of llama.cpp: the library in this process, and the user's llama-server."""

from __future__ import annotations

import re
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx2

from halo_forge.errors import EngineError, TemplateRefused, first_line
from halo_forge.models.base import Placement
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.types import JSONObject

_REQUEST_TIMEOUT_S = 60
_GPU_RESERVE_BYTES = 3 * 2**29  # 1.5 GiB of each GPU: llama.cpp's own margin of 1 GiB, plus its compute buffers
_LOG_LEVEL = re.compile(r"[\d.]+ ([DIWE]) +")  # "0.01.234.567 E ", a time and a level; older builds print neither
_ERROR_HINT = re.compile(r"error|failed|out of memory|unknown|invalid|couldn't", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Gpu:
    name: str  # llama.cpp's device name, such as CUDA0 or Vulkan0
    free_bytes: int
    is_integrated: bool = False
    product: str = ""

    @property
    def backend(self) -> str:
        return self.name.rstrip("0123456789")


def used_gpus(listed: Sequence[Gpu]) -> tuple[Gpu, ...]:
    """The GPUs that llama.cpp will use. It ignores integrated GPUs if there is a discrete one.

    It also uses a card only once if two backends list it. The list does not show which entries are the same card, so
    only those of the first backend count.
    """
    candidates = [gpu for gpu in listed if not gpu.is_integrated] or listed
    return tuple(gpu for gpu in candidates if gpu.backend == candidates[0].backend)


def usable_gpu_bytes(gpus: Sequence[Gpu]) -> int:
    """The bytes that these GPUs have for weights and the KV cache."""
    return sum(max(0, gpu.free_bytes - _GPU_RESERVE_BYTES) for gpu in gpus)


def placement(gpus: Sequence[Gpu], gpu_layers: int | None, layers: int | None) -> Placement:
    """The `Placement` of a model for which llama.cpp had these GPUs."""
    if not gpus:
        return Placement()
    if gpu_layers == 0:
        return Placement("CPU", gpu_layers, layers)
    names = (f"{gpu.name} ({gpu.product})" if gpu.product else gpu.name for gpu in gpus)
    return Placement(" and ".join(names), gpu_layers, layers)


def logged_error(log: bytes) -> str | None:
    """The first error in a log of llama.cpp. Later errors are only its consequences."""
    for line in log.decode(errors="replace").splitlines():
        level = _LOG_LEVEL.match(line)
        is_error = _ERROR_HINT.search(line) if level is None else level[1] == "E"
        if is_error:
            return " ".join(_LOG_LEVEL.sub("", line, count=1).split())
    return None


def snapshot_directory() -> TemporaryDirectory[str]:
    """A new directory for `RunningModel.snapshots`."""
    return TemporaryDirectory(prefix="halo-forge-prompts-", ignore_cleanup_errors=True)


class RunningModel(ABC):
    """A running llama.cpp server with one GGUF file. It listens on loopback and requires the API key `key`.

    Attributes:
        snapshots: the directory in which the server saves the KV cache of a slot; ``None`` if it cannot do that.
    """

    placement = Placement()

    def __init__(self, address: str, key: str, snapshots: TemporaryDirectory[str] | None = None) -> None:
        self.address = address
        self.snapshots = snapshots
        self._client = httpx2.Client(
            base_url=address,
            # llama.cpp closes a connection after a stream, at which moment another thread may be reusing it.
            headers={"Authorization": f"Bearer {key}", "Connection": "close"},
            timeout=_REQUEST_TIMEOUT_S,
            limits=httpx2.Limits(max_keepalive_connections=0),  # an idle connection delays the server's end by seconds
            trust_env=False,
        )

    @abstractmethod
    def generate(self, body: JSONObject, receive: Callable[[JSONObject], bool]) -> None:
        """Send a request for a streamed completion or chat. `receive` gets each chunk, and returns True to abort."""

    def tokenize(self, text: str) -> list[tuple[int, str]]:
        """The id and the text of each token. Special tokens are parsed, but none is added."""
        response = self.post("/tokenize", {"content": text, "parse_special": True, "with_pieces": True})
        return [(token["id"], str(token["piece"])) for token in response.raise_for_status().json()["tokens"]]

    def prompt_tokens(self, text: str) -> list[int]:
        """The tokens that the model gets for a prompt."""
        response = self.post("/tokenize", {"content": text, "parse_special": True, "add_special": True})
        return list(response.raise_for_status().json()["tokens"])

    def slot_action(self, slot: int, action: str, file: str) -> JSONObject:
        """Save or restore the cache of a slot. Returns the server's counts, or its error."""
        # No timeout: the server does this between two steps, and a step may compute a long prompt.
        return dict(self.post(f"/slots/{slot}?action={action}", {"filename": file}, timeout_s=None).json())

    def is_special(self, piece: str) -> bool:
        """Whether `piece` is a special token: such a token splits into several if it is tokenized as plain text."""
        return len(self.post("/tokenize", {"content": piece, "parse_special": False}).json()["tokens"]) > 1

    def render(
        self, messages: list[JSONObject], arguments: JSONObject, about: str, tools: JSONObject | None = None
    ) -> str:
        """Apply the chat template to `messages`, and return the prompt text up to where the model's answer starts.

        Args:
            arguments: the template's variables.
            about: describes the messages in an error, such as ``problem 'x'``.
            tools: the request's fields for tools.
        """
        response = self.post(
            "/apply-template", {"messages": messages, "chat_template_kwargs": arguments, **(tools or {})}
        )
        if response.is_error:
            reason = str(response.json()["error"]["message"]).strip().splitlines()[-1]  # skips the template excerpt
            raise TemplateRefused("the chat template refused ", about, f": {reason}")
        return str(response.json()["prompt"])

    def close(self) -> None:
        self._client.close()
        if self.snapshots is not None:
            self.snapshots.cleanup()

    def post(self, route: str, body: JSONObject, timeout_s: float | None = _REQUEST_TIMEOUT_S) -> httpx2.Response:
        """Send a POST request that generates no stream, such as one for tokenizing, and return the response."""
        try:
            return self._client.post(route, json=body, timeout=timeout_s)
        except httpx2.HTTPError as error:
            raise EngineError(f"llama.cpp does not answer at {route}: {self.failure_reason(error)}") from error

    def failure_reason(self, error: httpx2.HTTPError) -> str:
        """Explain in one line why a request to the server got no response."""
        return first_line(error)


@dataclass(frozen=True, slots=True)
class ServerPlan:
    """How to start a server for the GGUF file `path`."""

    path: Path
    context: int = 256  # the tokens of each slot; the default is enough to tokenize and to test a file
    slots: int = 1
    options: LlamaOptions = field(default_factory=LlamaOptions)
    gpus: tuple[Gpu, ...] = ()  # those that it will use; see `used_gpus`
    maps_weights: bool = True  # whether the file is mapped into memory, and not read
    template: str | None = None  # replaces the chat template of the file, and that of `options`


@dataclass(frozen=True, slots=True)
class Build:
    """A build of llama.cpp."""

    engine: str  # the name of the engine that uses it
    program: str  # the build's name, which precedes `version` in the reported engine version
    version: str
    gpus: tuple[Gpu, ...]
    load: Callable[[ServerPlan, threading.Event], RunningModel]  # starts a server; raises `ModelError` or `Cancelled`
    is_pinned: bool  # whether this is the bundled build, which is known to support the newest request fields
    settings: tuple[str, ...] = ()  # what else affects its output
