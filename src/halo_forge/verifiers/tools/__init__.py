"""Finds the compilers and build tools that the user's shell uses, and what the sandbox has to show of each.

`installed` defines a `Tool` and finds it. It relies on `observing`, which sees what a command on the PATH really
starts, and on `parts` and `compilers`, which list a program's files. `launchers` starts a program as the user's own
script does. `shell` puts all tools on the PATH of a project's or an agent's commands.

`interpreter` and `describe_python` find the Python that runs solutions, and `shipped` packs our own programs for it.
"""
