"""The process that runs vLLM for halo-forge: ``python -m halo_forge.models.vllm.child``.

It reads lines of JSON from standard input and answers with lines of JSON. `halo_forge.models.vllm.process` is the other
end, and describes the messages. Everything else that vLLM prints goes to standard error.

Limits: it trusts the process that started it. Nothing but this file imports vLLM.
"""

from __future__ import annotations

import json
import os
import queue
import sys
import threading
import traceback
from collections.abc import Callable
from typing import Any, TextIO

from halo_forge.errors import first_line
from halo_forge.models.base import limit_openmp_spinning
from halo_forge.models.vllm.worker import EXTENSION, ReportsMemory
from halo_forge.types import JSONObject

type Send = Callable[[JSONObject], None]
_REPORT_EVERY_TOKENS = 8


def main() -> None:
    """Start vLLM with the settings in the first line of standard input, and serve requests until that input ends."""
    limit_openmp_spinning()
    to_parent = os.fdopen(os.dup(sys.stdout.fileno()), "w")
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # keeps the output of libraries out of our messages
    # Read from a copy of stdin: vLLM forks its engine, and the fork closes `sys.stdin`. It would deadlock if the
    # listener thread held that stream's lock.
    from_parent = os.fdopen(os.dup(sys.stdin.fileno()))
    with open(os.devnull) as devnull:
        os.dup2(devnull.fileno(), sys.stdin.fileno())

    def send(message: JSONObject) -> None:
        print(json.dumps(message), file=to_parent, flush=True)

    inbox: queue.SimpleQueue[JSONObject | None] = queue.SimpleQueue()
    threading.Thread(target=_listen, args=(from_parent, inbox), daemon=True).start()
    try:
        first_message = inbox.get()
        if first_message is not None:
            _Engine(first_message, send).serve(inbox)
    except Exception as error:  # vLLM may raise anything; halo-forge reports it in one line
        traceback.print_exc()
        send({"failed": _describe_error(error)})
    os._exit(0)  # a regular exit of all libraries would take seconds


class _Engine:
    def __init__(self, first_message: JSONObject, send: Send) -> None:
        from vllm.engine.arg_utils import EngineArgs
        from vllm.v1.engine.llm_engine import LLMEngine

        self._send = send
        self._sampling = first_message["sampling"]
        self._reported: dict[int, int] = {}  # a request's id -> the number of its tokens that were sent
        self._engine = LLMEngine.from_engine_args(EngineArgs(**first_message["arguments"]))
        self._adapter: Any = None
        if first_message["adapter"] is not None:
            from vllm.lora.request import LoRARequest

            layout = {"is_3d_lora_weight": True} if "enable_mixed_moe_lora_format" in first_message["arguments"] else {}
            self._adapter = LoRARequest("adapter", 1, first_message["adapter"], **layout)
            self._engine.add_lora(self._adapter)  # loads it now, so that errors show before the first request

        ready = {"ready": self._engine.model_config.max_model_len}
        if first_message["arguments"].get("worker_extension_cls") == EXTENSION:
            ready["weights_gb"] = self._weights_gb()
        self._send(ready)

    def _weights_gb(self) -> float | None:
        """The GiB that the weights take on all GPUs, rounded so that the sessions of a run agree."""
        try:
            sizes: list[int] = self._engine.collective_rpc(ReportsMemory.halo_forge_weights_bytes.__name__)
        except Exception:  # vLLM may raise anything, and a missing figure must not stop the run
            return None
        return round(sum(sizes) / 2**30, 2) if sizes and all(sizes) else None

    def serve(self, inbox: queue.SimpleQueue[JSONObject | None]) -> None:
        """Run the engine step by step, and read new messages before each step. At the end, stop vLLM's processes."""
        while True:
            while not self._engine.has_unfinished_requests() or not inbox.empty():  # an idle engine waits here
                message = inbox.get()
                if message is None:
                    self._engine.engine_core.shutdown()
                    return
                self._receive(message)
            for output in self._engine.step():
                self._report(output)

    def _report(self, output: Any) -> None:
        """Send a sample's new tokens, if it has finished or there are enough of them."""
        request_id, answer = int(output.request_id), output.outputs[0]
        new_ids = list(map(int, answer.token_ids[self._reported.get(request_id, 0) :]))
        if output.finished:
            self._reported.pop(request_id, None)
            self._send({"done": request_id, "ids": new_ids, "finish": answer.finish_reason})
        elif len(new_ids) >= _REPORT_EVERY_TOKENS:
            self._reported[request_id] = len(answer.token_ids)
            self._send({"more": request_id, "ids": new_ids})

    def _receive(self, message: JSONObject) -> None:
        from vllm import SamplingParams

        if "drop" in message:
            self._engine.abort_request([str(request_id) for request_id in message["drop"]])
            for request_id in message["drop"]:
                self._reported.pop(request_id, None)
            return
        settings = SamplingParams(**self._sampling, **message["sampling"])
        (prompt,) = self._engine.renderer.render_cmpl([{"prompt_token_ids": message["prompt"]}])
        self._engine.add_request(str(message["ask"]), prompt, settings, lora_request=self._adapter)


def _listen(source: TextIO, inbox: queue.SimpleQueue[JSONObject | None]) -> None:
    for line in source:
        if line.endswith("\n"):  # otherwise halo-forge was killed while writing the line
            inbox.put(json.loads(line))
    inbox.put(None)


def _describe_error(error: BaseException) -> str:
    import pydantic

    if isinstance(error, pydantic.ValidationError):
        first = error.errors()[0]
        field = ".".join(str(part) for part in first["loc"])
        return f"{field}: {first['msg']}" if field else first["msg"].removeprefix("Value error, ")
    return first_line(error)


if __name__ == "__main__":
    main()
