"""The former place of these names."""

from halo_forge.raft.record import Cycle, Difference, RaftRun, SampleFigures, Training, is_summary, read_run

__all__ = ["Cycle", "Difference", "RaftRun", "SampleFigures", "Training", "is_summary", "read_run"]
