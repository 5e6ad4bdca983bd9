"""``--gpus``: replicas of a local engine. `engine` joins them into one.

The process of each is `halo_forge.models.replica_child`, which stands outside because it opens engines by the registry.
"""
