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

_CANDIDATES = 128  # nearly always enough for the nucleus; sorting the whole vocabulary costs more than the model


@torch.inference_mode()
def penalized(
    logits: Any, settings: SamplingSettings, prompts: Sequence[Collection[int]], answers: Sequence[Collection[int]]
) -> Any:
    """The logits after the penalties, given the tokens of each row's prompt and answer."""
    repetition, presence = settings.repetition_penalty, settings.presence_penalty
    if repetition is None and presence is None:
        return logits
    logits = logits.to(torch.float32, copy=True)
    for row, prompt, answer in zip(logits, prompts, answers, strict=True):
        if repetition is not None:
            seen = torch.tensor(list({*prompt, *answer}), dtype=torch.long, device=row.device)
            values = row[seen]
            row[seen] = torch.where(values > 0, values / repetition, values * repetition)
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
        scaled, ids = logits.float() / settings.temperature, None
        if settings.top_k is not None and settings.top_k < scaled.shape[-1]:
            scaled, ids = scaled.topk(settings.top_k, dim=-1)
        total = scaled.logsumexp(-1, keepdim=True)
        draws = torch.tensor(uniforms, dtype=torch.float64, device=scaled.device)
        tokens, needs_more = _draw(scaled, total, settings, draws, min(_CANDIDATES, scaled.shape[-1]))
        if bool(needs_more.any()):
            rows = needs_more.nonzero()[:, 0]
            tokens[rows], _ = _draw(scaled[rows], total[rows], settings, draws[rows], scaled.shape[-1])
        if ids is not None:
            tokens = ids.gather(-1, tokens[:, None])[:, 0]
    listed: list[int] = tokens.tolist()
    return listed


def _draw(scaled: Any, total: Any, settings: SamplingSettings, draws: Any, count: int) -> tuple[Any, Any]:
    """Sample one token per row of logits, looking only at the row's `count` most probable tokens.

    Returns the token ids, and a mask of the rows for which `count` was too small, so that their token is not valid.
    """
    best, ids = scaled.topk(count, dim=-1)
    cumulative = (best - total).double().exp().cumsum(-1)
    cutoffs = []  # for each truncation, the index of the last token that it keeps; `count` if that may lie further on
    if settings.top_p < 1:
        cutoffs.append((cumulative < settings.top_p).sum(-1))
    if settings.min_p is not None:
        kept = (best >= best[:, :1] + math.log(settings.min_p)).sum(-1)
        cutoffs.append(torch.where(kept < count, kept - 1, count))
    if cutoffs:
        last = torch.stack(cutoffs).amin(0)
        draws = draws * cumulative.gather(-1, last.clamp(max=count - 1)[:, None])[:, 0]
    index = (cumulative <= draws[:, None]).sum(-1)
    return ids.gather(-1, index.clamp(max=count - 1)[:, None])[:, 0], (last if cutoffs else index) >= count
