"""Engines ``llamacpp`` and ``llama-server``.

`sampler` generates with a `build` of llama.cpp: `library` inside this process, or the user's `program`.
"""

from halo_forge.models.llamacpp.library import same_tokens, tokenize
from halo_forge.models.llamacpp.sampler import LlamaCppSampler

__all__ = ["LlamaCppSampler", "same_tokens", "tokenize"]
