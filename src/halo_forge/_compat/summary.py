"""Re-exports the helpers that summarise a run, so that imports written for earlier releases keep working."""

from halo_forge.results.common_failure import FailureReasons
from halo_forge.results.summary import judged_by, summarize

__all__ = ["FailureReasons", "judged_by", "summarize"]
