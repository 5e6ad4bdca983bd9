"""Re-exports the sampling and judging pipeline, so that imports written for earlier releases keep working."""

from halo_forge.judge.client import default_workers
from halo_forge.runs.pipeline import Observer as Listener
from halo_forge.runs.pipeline import Pipeline, generate_missing, missing_requests
from halo_forge.verifiers.verdict import judge

__all__ = ["Listener", "Pipeline", "default_workers", "generate_missing", "judge", "missing_requests"]
