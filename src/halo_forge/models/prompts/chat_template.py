"""Renders a chat template as transformers does, without importing it, and finds out what a template does by default.

llama.cpp has its own Jinja implementation, and sets variables that transformers leaves undefined. The authors of a
template test it with transformers, so that rendering is the reference for every engine.

Many templates print today's date, which changes nearly every greedy text from one day to the next. So local engines and
training give them `FIXED_DATE`.

Limits: conversations with tools are not rendered here.
"""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from functools import cached_property
from typing import Any, NoReturn

from halo_forge.models.base import SamplingSettings, common_prefix_len
from halo_forge.types import JSONObject

_log = logging.getLogger(__name__)

QUESTION: list[JSONObject] = [{"role": "user", "content": "a question"}]
FIXED_DATE = datetime(2027, 1, 1)
TODAY = "today"  # as the `template_date` of a model whose template can't be given a date
_ANSWER = "an answer"
_DATE_CALL = re.compile(r"""\bstrftime_now\(\s*(["'])([^"'\\]*)\1\s*\)""")  # strftime_now("%d %B %Y")
_READS_CLOCK = re.compile(r"\bstrftime_now\s*\(|\{\{[^}]*\b(currentDate|yesterdayDate)\b")  # Jinja's, and Ollama's
_HARD_CODED_DATE = re.compile(r"""set date_string = ["']([^"']+)["']""")  # set date_string = "26 Jul 2024"
_EXCERPT_CHARS = 40  # how much of each rendering a warning quotes

type Render = Callable[[JSONObject], str | None]
"""Renders `QUESTION` with the given template variables. Returns ``None`` if the template raises an error."""


class ChatTemplate:
    """A Jinja chat template. It is third-party code, so it runs in Jinja's sandbox, and may fail in any way."""

    def __init__(self, source: str, *, bos_token: str = "", eos_token: str = "") -> None:
        self.source = source
        self._tokens = {"bos_token": bos_token, "eos_token": eos_token}

    def at_fixed_date(self) -> ChatTemplate:
        """The template with `FIXED_DATE` written into it, because no engine lets us replace its clock."""
        source = _DATE_CALL.sub(lambda call: f"{call[1]}{FIXED_DATE.strftime(call[2])}{call[1]}", self.source)
        return self if source == self.source else ChatTemplate(source, **self._tokens)

    @property
    def fixed_date(self) -> JSONObject:
        """The variable that keeps a template's hard-coded date (Llama 3.1), which llama.cpp would set to today."""
        match = None if prints_date(self.source) else _HARD_CODED_DATE.search(self.source)
        return {} if match is None else {"date_string": match[1]}

    def unset_switch(self, variables: JSONObject) -> JSONObject:
        """The variable that keeps a template's default if that is neither on nor off (MiniCPM5); otherwise empty.

        llama.cpp always defines ``enable_thinking``, so a null has to stand for the undefined switch.
        """
        default = self.question(variables)
        on, off, null = (self.question({"enable_thinking": value} | variables) for value in (True, False, None))
        return {"enable_thinking": None} if default == null and default not in (on, off) else {}

    def question(self, variables: JSONObject) -> str | None:
        """The prompt for the test conversation `QUESTION`; ``None`` if the template raises an error."""
        return self._render(QUESTION, {**variables, "add_generation_prompt": True})

    def text_after_answer(self) -> str:
        """The text with which the template ends an answer, without the white space around it; may be empty."""
        text = self._render([*QUESTION, {"role": "assistant", "content": _ANSWER}], {"add_generation_prompt": False})
        return text.rpartition(_ANSWER)[2].strip() if text is not None and _ANSWER in text else ""

    def warn_of_difference(self, program: str, variables: JSONObject, rendered: str) -> None:
        """Warn if another program's prompt for `QUESTION` differs from the reference."""
        reference = self.question(variables)
        if reference is None:
            return
        # llama.cpp removes the BOS token from the text if its tokenizer adds it.
        expected, actual = (text.removeprefix(self._tokens["bos_token"]) for text in (reference, rendered))
        if expected == actual:
            return
        start = common_prefix_len(expected, actual)
        end = start + _EXCERPT_CHARS
        difference = f"after {start} equal characters, it has {actual[start:end]!r} for {expected[start:end]!r}"
        message = "%s renders the chat template differently from transformers, which may change the score: %s"
        _log.warning(message, program, difference)

    def _render(self, messages: list[JSONObject], variables: JSONObject) -> str | None:
        try:
            return str(self._compiled.render(messages=messages, tools=None, documents=None, **self._tokens | variables))
        except Exception:  # a template may raise anything
            return None

    @cached_property
    def _compiled(self) -> Any:
        from jinja2 import nodes
        from jinja2.ext import Extension
        from jinja2.parser import Parser
        from jinja2.sandbox import ImmutableSandboxedEnvironment

        class Generation(Extension):
            """``{% generation %}`` marks the tokens that count in the training loss. Here it only renders its body."""

            tags = {"generation"}  # noqa: RUF012  # Jinja's own attribute

            def parse(self, parser: Parser) -> nodes.Node:
                next(parser.stream)
                return nodes.Scope(parser.parse_statements(("name:endgeneration",), drop_needle=True))

        environment = ImmutableSandboxedEnvironment(
            trim_blocks=True, lstrip_blocks=True, extensions=[Generation, "jinja2.ext.loopcontrols"]
        )
        environment.filters["tojson"] = lambda value, **options: json.dumps(value, **{"ensure_ascii": False} | options)
        environment.globals |= {"raise_exception": _refuse, "strftime_now": lambda form: datetime.now().strftime(form)}
        return environment.from_string(self.source)


def prints_date(template: str) -> bool:
    """Whether a template of Jinja or of Ollama asks for today's date."""
    return _READS_CLOCK.search(template) is not None


def recorded_date(template: ChatTemplate) -> str | None:
    """The date that the prompts of `ChatTemplate.at_fixed_date` have, as a result records it."""
    if not prints_date(template.source):
        return None
    return TODAY if prints_date(template.at_fixed_date().source) else FIXED_DATE.date().isoformat()


def _refuse(message: str) -> NoReturn:
    raise ValueError(message)


def thinking_in_effect(settings: SamplingSettings, render: Render) -> bool | None:
    """Whether thinking is on: the user's choice, or else the template's default; ``None`` if it has no switch."""
    if settings.thinking is not None:
        return settings.thinking
    default = render(settings.template_arguments)
    on, off = (render(replace(settings, thinking=value).template_arguments) for value in (True, False))
    if default is None or on == off or default not in (on, off):
        return None
    return default == on
