"""Prompt templates for fill-in-the-middle (FIM), and their detection from a model's special tokens.

The model writes the code for the gap between a prefix and a suffix. The template depends on the model, not the problem,
so that models of different families can be compared.

Limits: a vocabulary shows neither the order of the tokens, nor that the model was trained with them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Protocol, runtime_checkable

from halo_forge.advice import say
from halo_forge.errors import ModelError, UserError, did_you_mean, quote

TEMPLATES: Mapping[str, str] = {
    "qwen": "<|fim_prefix|>{prefix}<|fim_suffix|>{suffix}<|fim_middle|>",  # also Granite 4 and CodeGemma
    "starcoder": "<fim_prefix>{prefix}<fim_suffix>{suffix}<fim_middle>",  # also CodeQwen1.5
    "mellum": "<fim_suffix>{suffix}<fim_prefix>{prefix}<fim_middle>",
    "seed-coder": "<[fim-suffix]>{suffix}<[fim-prefix]>{prefix}<[fim-middle]>",
    "deepseek": "<\uff5cfim\u2581begin\uff5c>{prefix}<\uff5cfim\u2581hole\uff5c>{suffix}<\uff5cfim\u2581end\uff5c>",
    "codestral": "[SUFFIX]{suffix}[PREFIX]{prefix}",
    "code-llama": "<PRE> {prefix} <SUF>{suffix} <MID>",
    "glm": "<|code_prefix|>{prefix}<|code_suffix|>{suffix}<|code_middle|>",
}
# The tokens that end a file or start the next one. A model may write them instead of its end token.
_SEPARATORS = (
    "<|endoftext|>", "<|file_sep|>", "<|repo_name|>", "<|fim_pad|>", "<|file_separator|>", "<file_sep>", "<fim_pad>",
    "<EOT>", " <EOT>", "\u2581<EOT>",  # Code Llama's token has a space, which is shown in either way
)  # fmt: skip
_PLACEHOLDER = re.compile(r"\{(prefix|suffix)\}")
_TOKEN = re.compile(r"<[^<>\s]+>|\[[A-Z]+\]")  # <|fim_prefix|> or [PREFIX]
CODESTRAL_START = "[SUFFIX]"


@runtime_checkable
class KnowsTokens(Protocol):
    """An engine that may have access to its model's vocabulary."""

    def known_tokens(self, texts: Sequence[str]) -> Collection[str] | None:
        """Those of `texts` that are single tokens of the model; ``None`` if that cannot be found out."""


def parse_template(template: str) -> str:
    """Check the value of ``--fim-template``. The text of a known template is replaced by that template's name."""
    if template in TEMPLATES or "{prefix}" in template:
        return next((name for name, text in TEMPLATES.items() if text == template), template)
    advice = f"give one of {', '.join(TEMPLATES)}, or a text with {{prefix}} and {{suffix}}"
    raise UserError(f"[[--fim-template]] {quote(template)}{did_you_mean(template, list(TEMPLATES))}: {advice}")


def render(template: str, prefix: str, suffix: str) -> str:
    """The prompt for a gap. `template` is a name in `TEMPLATES`, or the text of a template."""
    parts = {"prefix": prefix, "suffix": suffix}
    return _PLACEHOLDER.sub(lambda match: parts[match[1]], TEMPLATES.get(template, template))


def encode(text: str, tokenize: Callable[[str], list[int]]) -> list[int]:
    """The tokens of a prompt. A tokenizer may add a space after a special token, and so indent Codestral's suffix."""
    if not text.startswith(CODESTRAL_START):
        return tokenize(text)
    # As in Mistral's own tokenizer, a character that merges with nothing takes that space, and is then removed.
    anchor = CODESTRAL_START + "\ue000"
    return tokenize(CODESTRAL_START) + tokenize(anchor + text.removeprefix(CODESTRAL_START))[len(tokenize(anchor)) :]


def tokens_of(template: str) -> list[str]:
    return _TOKEN.findall(TEMPLATES.get(template, template))


def end_tokens(template: str | None) -> tuple[str, ...]:
    """The tokens at which an answer ends, besides the model's end token. Empty without a template."""
    return () if template is None else tuple(dict.fromkeys([*tokens_of(template), *_SEPARATORS]))


def in_vocabulary(texts: Sequence[str], vocabulary: Collection[str]) -> list[str]:
    """The `texts` that are in `vocabulary`, with or without SentencePiece's leading space marker (Code Llama)."""
    return [text for text in texts if text in vocabulary or f"\u2581{text}" in vocabulary]


def choose(engine: object, model: str) -> str:
    """The name of the template whose tokens the model has. Raises `ModelError` unless exactly one is found."""
    known = known_tokens(engine, [token for name in TEMPLATES for token in tokens_of(name)])
    if known is None:
        advice = say(f"give [[--fim-template]] with one of {', '.join(TEMPLATES)}")
        raise ModelError(f"the server or engine of {model} does not report its tokens; ", advice)
    matches = [name for name in TEMPLATES if all(token in known for token in tokens_of(name))]
    if not matches:
        advice = say("choose a model for code completion, or give its own template with [[--fim-template]]")
        raise ModelError(f"{model} has none of the known tokens for fill-in-the-middle; ", advice)
    if len(matches) > 1:
        advice = say("see its model card, and give [[--fim-template]]")
        raise ModelError(f"the tokens of {model} fit {' and '.join(matches)}; ", advice)
    return matches[0]


def missing_tokens(engine: object, template: str) -> list[str]:
    """The tokens of a template that the model is known to lack."""
    tokens = tokens_of(template)
    known = known_tokens(engine, tokens)
    return [] if known is None else [token for token in tokens if token not in known]


def known_tokens(engine: object, tokens: Sequence[str]) -> Collection[str] | None:
    """Those of `tokens` that are in the vocabulary of an engine's model; ``None`` if the engine cannot tell."""
    return engine.known_tokens(list(dict.fromkeys(tokens))) if isinstance(engine, KnowsTokens) else None
