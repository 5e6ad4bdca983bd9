"""Spreads the workspaces of episodes over processes, which are called hosts.

`host` keeps the workspaces of one process, and `placing` presents the hosts to an agent as one `Workspaces`. `local`
chooses a host on this machine, and `cluster.episodes` on a Ray cluster. `capacity` estimates how many episodes fit
on a machine, and `concurrency` limits how many of their commands run at once.
"""
