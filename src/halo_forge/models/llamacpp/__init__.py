"""Engine ``llamacpp``: `sampler` generates, and `library` is llama.cpp itself, inside this process."""

from halo_forge.models.llamacpp.library import same_tokens, tokenize
from halo_forge.models.llamacpp.sampler import LlamaCppSampler

__all__ = ["LlamaCppSampler", "same_tokens", "tokenize"]
