"""A server whose answers show which weights gave them, and to which conversation."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable

from support.servers.serving import Act, Body, Server


class TunedModel(Server):
    """It has llama-server's routes. Each answer is a Bash program that prints 0 or 1, depending on its request.

    Attributes:
        weights: the fine-tune that it serves. All have the same name and size, and only the path tells them apart.
        answered: the weights and the messages of each answer that it has given.
    """

    def __init__(self) -> None:
        self.weights = 0
        self.answered: list[tuple[int, str]] = []
        self.on_answer: Callable[[], None] = lambda: None
        super().__init__(self._reply, models=("coder",), owned_by="llamacpp")

    async def _answered(self, path: str, headers: dict[str, str], content: bytes) -> Act:
        if path == "/props":
            return Act({"model_path": f"/models/week-{self.weights}.gguf"})
        return await super()._answered(path, headers, content)

    def _reply(self, number: int, body: Body) -> Act:
        asked = (self.weights, json.dumps(body["messages"]))
        digest = hashlib.sha256(repr(asked).encode()).hexdigest()[:8]
        message = {"role": "assistant", "content": f"```bash\n# {digest}\necho {int(digest, 16) % 2}\n```"}
        choices = [{"index": index, "finish_reason": "stop", "message": message} for index in range(body.get("n", 1))]

        self.answered += [asked] * len(choices)
        self.on_answer()
        return Act({"choices": choices, "usage": {"prompt_tokens": len(asked[1]), "completion_tokens": 9}})
