"""Judges samples on other machines.

`connect` opens the judges of a run. `dispatch` distributes samples and handles lost machines. There are two kinds of
machines: the nodes of a Ray cluster (`ray_nodes`, behind `ray_process`), each of which runs a `node.NodeJudge`, and
servers of ``halo-forge serve`` (`servers`). `episodes` puts the workspaces of an agent on the nodes of a Ray cluster.
"""
