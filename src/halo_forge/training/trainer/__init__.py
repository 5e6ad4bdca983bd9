"""The training process. `halo_forge.training.raft.phases` starts it."""
