"""The training process. `halo_forge.training.phases` starts it."""
