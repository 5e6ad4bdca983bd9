"""Decides where judging runs: in this process, in a child, or on a cluster.

All judging, that of the commands too, starts in `opening`. `interface` has the `Judge` of notebooks and trainers, which
sends its answers through `client` to `process`.
"""

OFFERED = """
    client cluster.connect cluster.episodes cluster.node cluster.ray_process helpers hosts.capacity hosts.host
    hosts.local hosts.placing interface opening workspace
"""
