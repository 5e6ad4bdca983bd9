"""Token healing: removes white space from the end of a base model's prompt, so that the model writes it itself.

Tokenizers join a space with the word after it, and some join a line break with the indentation after it. A model that
gets such white space as a separate token concludes that no word, or no indented line, follows: after the last line
break of a HumanEval prompt, SmolLM2 and StarCoder start the next function. Other tokenizers join the line break with
the text before it, and their models need it. So what is removed depends on the tokenizer. `heal_prompt` shortens the
prompt, and `restore_reply` strips the same white space from the answer.

Limits: only white space is held back, and the model is not forced to write it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from halo_forge.models.base import common_prefix_len
from halo_forge.models.messages import Prompt, Reply
from halo_forge.models.prompts.prompting import truncate_at_stop
from halo_forge.types import FinishReason

PROBE_TEXTS = ("x\n", "x\n   ")
"""Two texts that have equally many tokens if the tokenizer joins a line break with the indentation after it."""
PROBE_TOKENS = range(2, 5)  # the plausible token counts of the first probe, with or without BOS
_INDENTATION = "    "


def depends_on_tokenizer(prompt: Prompt) -> bool:
    """Whether `heal_prompt` has to know the tokenizer for this prompt."""
    return prompt.ends_before_code and prompt.text.endswith("\n")


def joins_indentation(count_tokens: Callable[[str], int]) -> bool:
    """Whether a tokenizer makes one token of a line break and the indentation after it."""
    return len(set(map(count_tokens, PROBE_TEXTS))) == 1


def heal_prompt(prompt: Prompt, *, joins: bool) -> Prompt:
    """The completion prompt to send. `joins` is the result of `joins_indentation` for the model."""
    if not prompt.ends_before_code or (depends_on_tokenizer(prompt) and not joins):
        return prompt
    # After a line break, all trailing white space is removed; otherwise only the last character.
    text = prompt.text.rstrip() if depends_on_tokenizer(prompt) else prompt.text[:-1]
    # A stop sequence inside the removed white space would end the answer too early. `restore_reply` applies it later.
    whitespace = prompt.text[len(text) :] + _INDENTATION
    stops = tuple(stop for stop in prompt.completion_stop if stop not in whitespace)
    return replace(prompt, text=text, completion_stop=stops, ends_before_code=False)


def removed_whitespace(prompt: Prompt, sent: Prompt) -> str:
    """The white space at the end of `prompt` that the `heal_prompt` prompt `sent` lacks."""
    return prompt.text[len(sent.text) :]


def restore_reply(reply: Reply, prompt: Prompt, sent: Prompt) -> Reply:
    """Turn the reply to the `heal_prompt` prompt `sent` into a continuation of the original `prompt`."""
    if sent is prompt:
        return reply
    written = common_prefix_len(reply.text, removed_whitespace(prompt, sent))  # it may be only a part
    text = reply.text[written:]
    cut = truncate_at_stop(text, prompt.completion_stop)
    return replace(reply, text=text) if cut is None else replace(reply, text=cut, finish_reason=FinishReason.STOP)
