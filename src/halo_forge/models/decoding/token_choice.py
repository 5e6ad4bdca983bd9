"""Choose the next token from a model's logits: penalties, then the temperature, then the truncations, then a draw.

Order and rules are those of transformers' own logits processors. The presence penalty, which transformers lacks, is
that of OpenAI's API and vLLM. A row's choice does not depend on the other rows.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from typing import Any

import torch

from halo_forge.models.base import SamplingSettings

_TOP_CANDIDATES = 128  # nearly always enough for the nucleus; sorting the whole vocabulary is slower than the model


@torch.inference_mode()
def apply_penalties(
    logits: Any, settings: SamplingSettings, prompts: Sequence[Collection[int]], answers: Sequence[Collection[int]]
) -> Any:
    """The logits after the penalties, given the tokens of each row's prompt and answer."""
    repetition, presence = settings.repetition_penalty, settings.presence_penalty
    if repetition is None and presence is None:
        return logits
    logits = logits.to(torch.float32, copy=True)
    for row, prompt, answer in zip(logits, prompts, answers, strict=True):
        if repetition is not None:
            seen_ids = torch.tensor(list({*prompt, *answer}), dtype=torch.long, device=row.device)
            values = row[seen_ids]
            row[seen_ids] = torch.where(values > 0, values / repetition, values * repetition)
        if presence is not None:
            row[torch.tensor(list(set(answer)), dtype=torch.long, device=row.device)] -= presence
    return logits


@torch.inference_mode()
def sample_tokens(logits: Any, settings: SamplingSettings, uniforms: list[float]) -> list[int]:
    """Choose the next token of each row, with the row's own random number.

    The nucleus is the smallest set of the most probable tokens whose total probability is at least top-p.

    Args:
        logits: shape (rows, vocabulary).
        uniforms: one number from [0, 1) per row; ignored at a temperature of 0, which takes the most probable token.
    """
    if settings.temperature == 0.0:
        tokens = logits.argmax(-1)
    else:
        scores, ids = logits.float() / settings.temperature, None
        if settings.top_k is not None and settings.top_k < scores.shape[-1]:
            scores, ids = scores.topk(settings.top_k, dim=-1)
        log_normalizer = scores.logsumexp(-1, keepdim=True)
        draws = torch.tensor(uniforms, dtype=torch.float64, device=scores.device)
        tokens, needs_more = _draw(scores, log_normalizer, settings, draws, min(_TOP_CANDIDATES, scores.shape[-1]))
        if bool(needs_more.any()):
            rows = needs_more.nonzero()[:, 0]
            tokens[rows], _ = _draw(scores[rows], log_normalizer[rows], settings, draws[rows], scores.shape[-1])
        if ids is not None:
            tokens = ids.gather(-1, tokens[:, None])[:, 0]
    token_ids: list[int] = tokens.tolist()
    return token_ids


def _draw(scores: Any, log_normalizer: Any, settings: SamplingSettings, draws: Any, count: int) -> tuple[Any, Any]:
    """Sample one token per row of logits, looking only at the row's `count` most probable tokens.

    Returns the token ids, and a mask of the rows for which `count` was too small, so that their token is not valid.
    """
    top_logits, top_ids = scores.topk(count, dim=-1)
    cumulative = (top_logits - log_normalizer).double().exp().cumsum(-1)
    cutoffs = []  # for each truncation, the index of the last token that it keeps; `count` if that may lie further on
    if settings.top_p < 1:
        cutoffs.append((cumulative < settings.top_p).sum(-1))
    if settings.min_p is not None:
        kept_count = (top_logits >= top_logits[:, :1] + math.log(settings.min_p)).sum(-1)
        cutoffs.append(torch.where(kept_count < count, kept_count - 1, count))
    if cutoffs:
        last_kept = torch.stack(cutoffs).amin(0)
        # Scaling each random number to the probability of the kept tokens is the same as renormalising them.
        draws = draws * cumulative.gather(-1, last_kept.clamp(max=count - 1)[:, None])[:, 0]
    index = (cumulative <= draws[:, None]).sum(-1)
    needs_more = (last_kept if cutoffs else index) >= count
    return top_ids.gather(-1, index.clamp(max=count - 1)[:, None])[:, 0], needs_more
