"""A server with Ollama's native API, whose models fill the context that a request asks for."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field

from support.runs.running import RIGHT
from support.servers.serving import Act, Body, Server, error
from support.servers.writer import prose, tokens_of

DEFAULT_CONTEXT = 4096


@dataclass
class Model:
    """It answers `support.servers.limited.task`. Unless it `repeats`, only its first answer is that long."""

    capabilities: tuple[str, ...] = ("completion",)
    listed: Body = field(default_factory=lambda: {"digest": "1"})
    continues: bool = True
    repeats: bool = True
    most_context: int = 1_000_000


class Ollama(Server):
    def __init__(self, models: dict[str, Model]) -> None:
        self.models = models
        pages = {"/api/version": {"version": "0.24.0"}}
        paths = ("/api/chat", "/api/generate")
        super().__init__(self._generate, models=tuple(models), owned_by="library", pages=pages, paths=paths)

    @property
    def chats(self) -> list[Body]:
        return [asked.body for asked in self.asked if asked.path == "/api/chat"]

    @property
    def contexts(self) -> list[int]:
        """Those of the chats, each once."""
        return list(dict.fromkeys(body["options"].get("num_ctx", DEFAULT_CONTEXT) for body in self.chats))

    async def _answered(self, path: str, headers: dict[str, str], content: bytes) -> Act:
        if path == "/api/tags":
            return Act({"models": [{"name": name, **model.listed} for name, model in self.models.items()]})
        if path == "/api/show":
            model = self.models[json.loads(content)["model"]]
            return Act({"template": "User: {{ .Prompt }}", "capabilities": model.capabilities})
        return await super()._answered(path, headers, content)

    def _generate(self, number: int, body: Body) -> Act:
        model, context = self.models[body["model"]], body["options"].get("num_ctx", DEFAULT_CONTEXT)
        if context > model.most_context:
            return error(500, "not enough memory")
        self._pages["/api/ps"] = {"models": [{"name": body["model"], "context_length": context}]}
        if "messages" not in body:
            return Act({"done": True})

        question, *prefill = (message["content"] for message in body["messages"])
        done = len(tokens_of("".join(prefill)))
        if (prompt := len(question) + done) > context:
            return Act({"error": "the input length exceeds the context length"}, 400)

        length = re.search(r"Think for (\d+)", question) if model.repeats or len(self.chats) == 1 else None
        whole = tokens_of(f"First {prose(int(length[1]) if length else 60)}\n{RIGHT}")
        rest = whole[done:] if model.continues else whole
        written = rest[: min(body["options"]["num_predict"], context - prompt)]
        counts = {"prompt_eval_count": prompt, "eval_count": len(written)}
        reason = "stop" if written == rest else "length"
        return Act({"message": {"content": "".join(written)}, "done": True, "done_reason": reason, **counts})
