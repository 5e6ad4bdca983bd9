"""The functions that carry out the commands and print their output. `halo_forge.cli.app` says which one runs which.

Each takes the command's options, and returns its exit status, or ``None`` for 0.
"""
