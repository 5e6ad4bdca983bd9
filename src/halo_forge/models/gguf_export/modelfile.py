"""Writes the Modelfile with which Ollama prompts a GGUF file as the model was trained.

Without a ``TEMPLATE``, Ollama 0.24 ignores the file's Jinja template and takes the most similar of its own Go
templates, which lacks for example the default system message. So the Go template is derived here: the Jinja template
renders a few conversations, which shows the text that stands between the messages of any two roles.

Limits: the Go template has no tools, and does not trim the white space around a message as some Jinja templates do. A
date that the Jinja template inserts stays that of the export.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from halo_forge.errors import ModelError
from halo_forge.models.controls import CONTROLS, Backend
from halo_forge.models.gguf_export.compare import accepted_conversations
from halo_forge.models.messages import Message, Prompt, Role
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.types import PromptStyle

Separators = dict[tuple[str, str], str]
"""(the role before, the role after) -> the text between the two messages. `_BOUNDARY` is the prompt's start or end."""

_BOUNDARY = ""
_TEST_ROLE_SEQUENCES: tuple[tuple[Role, ...], ...] = (("user", "assistant", "user"), ("system", "user"))


def go_template(model: PromptTokenizer, added_text: str) -> str | None:
    """The Go template that renders the model's prompts; ``None`` if fixed separators cannot reproduce them.

    Args:
        added_text: the text of the token, usually BOS, that Ollama itself puts before every prompt.
    """
    if model.style is not PromptStyle.CHAT:
        return "{{ .Prompt }}"
    separators = _separators(model)
    for _, prompt in accepted_conversations(model):
        if _render_like_go(separators, prompt.messages) != model.render(prompt):
            return None
    # Each line is like: {{- if and (eq $last "user") (eq .Role "assistant") }}{{ "<|im_end|>…" }}{{ end }}
    separator_lines, last_line = [], ""
    for (previous, following), text in separators.items():
        literal = _go_string(text.removeprefix(added_text) if previous == _BOUNDARY else text)
        if following == _BOUNDARY:
            last_line = f'{{{{- if eq $last "{previous}" }}}}{{{{ {literal} }}}}{{{{ end }}}}'
        else:
            separator_lines.append(
                f'{{{{- if and (eq $last "{previous}") (eq .Role "{following}") }}}}{{{{ {literal} }}}}{{{{ end }}}}'
            )
    start, content = '{{- $last := "" }}{{ range .Messages }}', "{{- .Content }}{{ $last = .Role }}{{ end }}"
    return "\n".join([start, *separator_lines, content, last_line]) if last_line else None


def _separators(model: PromptTokenizer) -> Separators:
    """Render test conversations, and take the text between their messages."""
    separators: Separators = {}
    for roles in _TEST_ROLE_SEQUENCES:
        messages = tuple(Message(role, f"MESSAGE{number}TEXT") for number, role in enumerate(roles))
        try:
            rest = model.render(Prompt("a conversation", messages))
        except ModelError:  # some templates refuse a system message
            continue
        for before, message in zip((_BOUNDARY, *roles), messages, strict=False):
            separator, _, rest = rest.partition(message.content)
            separators[before, message.role] = separator
        separators[roles[-1], _BOUNDARY] = rest
    return separators


def _render_like_go(separators: Separators, messages: Sequence[Message]) -> str:
    text, last = "", _BOUNDARY
    for message in messages:
        text += separators.get((last, message.role), "") + message.content
        last = message.role
    return text + separators.get((last, _BOUNDARY), "")


def _go_string(text: str) -> str:
    return json.dumps(text, ensure_ascii=False)  # these JSON escapes are also valid in a Go string


def modelfile(gguf: str, model: PromptTokenizer, template: str | None) -> str:
    """The Modelfile for the file at the path `gguf`, with the sampling settings of `model`."""
    settings = model.settings
    # Ollama's own defaults are top-k 40 and a repetition penalty of 1.1, which punishes code for repeating its names.
    parameters = {"temperature": settings.temperature, "top_p": settings.top_p}
    for name, control in CONTROLS.items():
        if Backend.OLLAMA in control.backends:
            parameters[control.llamacpp_name or name] = settings.controls.get(name, control.off)
    lines = [f'FROM "{gguf}"', *([] if template is None else [f'TEMPLATE """{template}"""'])]
    lines += [f'PARAMETER stop "{model.token_text(token)}"' for token in sorted(model.eos_token_ids)]
    lines += [f"PARAMETER {name} {value:.10g}" for name, value in parameters.items()]
    return "\n".join(lines) + "\n"
