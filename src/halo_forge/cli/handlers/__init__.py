"""The functions that carry out the commands and print their output. `halo_forge.cli.app` maps commands to them.

Each takes the command's options, and returns its exit status, or ``None`` for 0.
"""
