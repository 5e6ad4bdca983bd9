"""Chooses the prompt style and the template variables for a GGUF file, so that it is prompted as in transformers."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from pathlib import Path

from halo_forge.advice import offer, say
from halo_forge.errors import TemplateRefused
from halo_forge.host import shell_quote
from halo_forge.models.base import SamplingSettings
from halo_forge.models.llamacpp.build import RunningModel
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.prompts.chat_template import QUESTION, recorded_date, thinking_in_effect
from halo_forge.models.prompts.prompt_style import WITH_TEMPLATE, WITHOUT_TEMPLATE, choose, gguf_evidence, gguf_template
from halo_forge.models.weights.gguf import GGUFHeader
from halo_forge.types import PromptStyle

CHATML_TOOLS = Path(__file__).with_name("chatml_tools.jinja")
OWN_TEMPLATE = "as chat_template.jinja beside the base model's safetensors files"


def tool_advice(template: str) -> str:
    """What to do if llama.cpp finds no tool calls in the replies of a model with this chat template."""
    asks_for_tagged_calls = "<|im_start|>" in template and "<tool_call>" in template
    if asks_for_tagged_calls and "tool_calls" not in template:
        option = shell_quote(f"chat_template={CHATML_TOOLS}")
        return say(
            f"its chat template never prints a call, so llama.cpp can't parse one; add [[--engine-option {option}]]"
        )
    return "give it a chat template that handles tools " + offer(
        "with [[--engine-option chat_template=FILE]]", otherwise=OWN_TEMPLATE
    )


class GgufPrompts:
    """How a GGUF file is prompted.

    Attributes:
        variables: the variables for the chat template. llama.cpp would enable thinking and set today's date, so these
            include the template's own defaults.
        dated_template: the template with a fixed date, if it would print today's.
    """

    def __init__(self, path: Path, header: GGUFHeader, options: LlamaOptions, settings: SamplingSettings) -> None:
        self._settings = settings
        original = gguf_template(header, options.template or header.chat_template or "")
        self._template = original.at_fixed_date()
        self.dated_template = None if self._template is original else self._template.source

        if options.chat_template is not None:  # a user who gives a template wants chat prompts
            choice = choose(settings, WITH_TEMPLATE)
        else:
            default_choice = WITH_TEMPLATE if header.has_chat_template else WITHOUT_TEMPLATE
            choice = choose(settings, default_choice, partial(gguf_evidence, path, header, self._template))
        thinking = thinking_in_effect(settings, self._template.question) if choice.style is PromptStyle.CHAT else None
        if settings.uses_prompt_revision_1 and settings.thinking is None and thinking is not None:
            self.variables = settings.template_arguments  # revision 1 leaves the switch for thinking to llama.cpp
            thinking = self._thinks_in_llama_cpp()
        else:
            self.variables = replace(settings, thinking=thinking).template_arguments
        if self.dated_template or not settings.uses_prompt_revision_1:
            self.variables |= self._template.fixed_date
        if not settings.uses_prompt_revision_1:
            self.variables |= self._template.unset_switch(self.variables)

        date = recorded_date(original) if choice.style is PromptStyle.CHAT else None
        self.choice = replace(choice, thinking=thinking, date=date)

    def _thinks_in_llama_cpp(self) -> bool | None:
        """Whether thinking is on if the request does not say, so that llama.cpp sets ``enable_thinking`` itself."""
        return thinking_in_effect(
            self._settings, lambda variables: self._template.question({"enable_thinking": True} | variables)
        )

    def warn_of_other_rendering(self, model: RunningModel) -> None:
        """Warn if the loaded model renders a question differently from transformers."""
        try:
            rendered = model.render(QUESTION, self.variables, "a question")
        except TemplateRefused:  # the first prompt will say why
            return
        self._template.warn_of_difference("llama.cpp", self._settings.template_arguments, rendered)
