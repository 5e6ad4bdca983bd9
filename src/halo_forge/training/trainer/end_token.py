"""Makes sure that a model is trained to end its answers with a token that it can learn.

A base model has never seen its chat template's end-of-turn token. That token's row in the output layer is nearly equal
to those of all other unused tokens, and LoRA does not change this layer. So the model could not tell that token from
the unused ones, and would rarely stop. It is trained on another of its end tokens instead, usually end-of-document.

Only labels are replaced. In the earlier turns of a conversation, the model still reads the template's token.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from halo_forge.errors import TrainingError
from halo_forge.models.prompts.prompt_style import MAX_UNTRAINED_DISTANCE
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer

_INSEPARABLE_WITHIN = 0.02  # a relative distance like `MAX_UNTRAINED_DISTANCE`, but small enough to refuse training


def end_replacements(
    model: Any, tokenizer: PromptTokenizer, special: Iterable[int], learned: Collection[int]
) -> dict[int, int]:
    """For each end token among `learned` that the model cannot learn, the one to learn in its place.

    `special` has the ids of the special tokens. Raises `TrainingError` if the model can learn no end token.
    """
    rows = model.get_output_embeddings().weight.detach()
    end_tokens = {token for token in tokenizer.eos_token_ids if token < len(rows)}
    other_special_rows = rows[sorted(token for token in set(special) - end_tokens if token < len(rows))].float()

    def has_twin(token: int, max_distance: float) -> bool:
        row = rows[token].float()
        return bool(((other_special_rows - row).norm(dim=1) <= max_distance * row.norm()).any())

    untrained = {token for token in end_tokens if has_twin(token, MAX_UNTRAINED_DISTANCE)}
    to_replace = sorted(untrained.intersection(learned))
    if trained_tokens := end_tokens - untrained:
        return dict.fromkeys(to_replace, min(trained_tokens))
    for token in to_replace:  # there is no replacement, so keep the token unless it is hopeless
        if has_twin(token, _INSEPARABLE_WITHIN):
            raise TrainingError(
                f"the model's end token {tokenizer.token_text(token)} is untrained: it has the same weights as unused "
                "tokens, so the trained model would not stop; add the token that ends its documents to eos_token_id in "
                "its generation_config.json (an adapter uses that of its base), or train a chat model"
            )
    return {}
