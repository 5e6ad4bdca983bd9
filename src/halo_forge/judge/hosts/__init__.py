"""Spreads the workspaces of episodes over processes, which are called hosts.

`host` keeps the workspaces of one process, and `placing` offers any hosts as the `Workspaces` of an agent. `local` has
the hosts of this machine, and `cluster.episodes` those of a Ray cluster. `capacity` says how many episodes fit
on a machine, and `concurrency` how many of them work at once.
"""
