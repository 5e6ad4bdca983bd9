"""The former place of these names."""

from halo_forge.judge.client import JudgingClient, no_verdict

__all__ = ["JudgingClient", "no_verdict"]
