"""A scripted model in a real llama-server, with a chat template that is as strict as Mistral's.

Each reply is one token of a constructed model. A proxy records each request, and chooses the token with ``logit_bias``.
So llama-server itself renders the template, makes a grammar of the tools, and parses the call.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import httpx2

from support.models.small_gguf import WIDTH, WORDS, Reader, talkative_gguf
from support.servers import real_servers
from support.servers.serving import Act, Body, Server, error, serving

TEMPLATE = """\
{%- set turns = messages[1:] if messages[0].role == 'system' else messages %}
{%- if messages[0].role == 'system' %}[SYSTEM_PROMPT]{{ messages[0].content }}[/SYSTEM_PROMPT]{% endif %}
{%- if tools %}[AVAILABLE_TOOLS]{{ tools | tojson }}[/AVAILABLE_TOOLS]{% endif %}
{%- set state = namespace(expected='user') %}
{%- for message in turns %}
{%- if message.role != 'tool' and not message.tool_calls %}
{%- if message.role != state.expected %}{{ raise_exception('Roles must alternate, except for calls.') }}{% endif %}
{%- if not message.content %}{{ raise_exception('A message must have a text or a call.') }}{% endif %}
{%- set state.expected = 'assistant' if message.role == 'user' else 'user' %}
{%- endif %}
{%- if message.role == 'user' %}[INST]{{ message.content }}[/INST]
{%- elif message.role == 'tool' %}[TOOL_RESULTS]{{ message.content }}[/TOOL_RESULTS]
{%- else %}
{%- if message.content is string %}{{ message.content }}
{%- else %}{% for part in message.content or [] %}{{ part.text }}{% endfor %}{% endif %}
{%- for call in message.tool_calls or [] %}[TOOL_CALLS]{{ call.function.name }}[ARGS]
{{- call.function.arguments if call.function.arguments is string else call.function.arguments | tojson }}
{%- endfor %}{{ eos_token }}
{%- endif %}
{%- endfor %}"""
_BIAS = 10  # enough to choose among the replies, and too little to repeat one


@dataclass(frozen=True)
class Line:
    """What the model writes.

    Attributes:
        is_cut: whether the token limit ends it.
        prompt_tokens: what the proxy reports instead of the real count, because a full context would take minutes.
    """

    text: str
    is_cut: bool = False
    prompt_tokens: int | None = None


def calling(call: Body) -> str:
    """A tool call as the model writes it."""
    return f"[TOOL_CALLS]{call['function']['name']}[ARGS]{call['function']['arguments']}"


@contextlib.contextmanager
def strict_model(
    source: Path, folder: Path, lines: Iterable[Line], choose: Callable[[Body], Line], context: int
) -> Iterator[tuple[Server, list[Body]]]:
    """The proxy, and a list of the requests that llama-server refuses. `choose` returns one of the `lines`."""
    numbers = {text: WORDS - at for at, text in enumerate(dict.fromkeys(line.text for line in lines), 1)}
    _write_model(source, folder / "tiny.gguf", numbers, context)
    refused: list[Body] = []

    def forward(_number: int, body: Body) -> Act:
        line = choose(body)
        more = {"logit_bias": [[numbers[line.text], _BIAS]], "temperature": 0, "max_tokens": 1 if line.is_cut else 8}
        response = httpx2.post(f"{real.root}/v1/chat/completions", json=body | more, trust_env=False, timeout=None)
        content = response.content
        if b"proxy error" in content:  # no other status would end the run at once
            return error(401, "llama-server has crashed, as it does if a call does not follow its grammar")
        if not response.is_success:
            refused.append(body | {"error": response.text})
        if line.prompt_tokens is not None:
            content = re.sub(rb'(?<="prompt_tokens":)\d+', json.dumps(line.prompt_tokens).encode(), content)
        return Act(content, response.status_code, {"content-type": response.headers["content-type"]})

    with (
        real_servers.llama_server(folder, folder, context, is_verbose=False) as real,
        serving(forward, owned_by="llamacpp", context=context) as proxy,
    ):
        yield proxy, refused


def _write_model(source: Path, place: Path, numbers: dict[str, int], context: int) -> None:
    """A model that writes any one of the texts, which replace the tokens with these numbers, and then ends."""
    tokens = Reader(source).fields["tokenizer.ggml.tokens"].contents()
    renamed = {tokens[number]: text.replace(" ", "\u0120").replace("\n", "\u010a") for text, number in numbers.items()}
    shares = {"": dict.fromkeys(renamed.values(), 1.0), **{token: {"<|im_end|>": 1.0} for token in renamed.values()}}
    # One head, because attention is what takes the time in a long prompt.
    heads = {"attention.head_count": 1, "attention.head_count_kv": 1, "rope.dimension_count": WIDTH}
    talkative_gguf(source, place, shares, renamed, TEMPLATE, {"context_length": context, **heads})
