"""The former place of these names."""

from halo_forge.results.common_failure import FailureReasons
from halo_forge.results.summary import judged_by, summarize

__all__ = ["FailureReasons", "judged_by", "summarize"]
