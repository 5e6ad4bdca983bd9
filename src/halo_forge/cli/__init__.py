"""The command line. It parses options, calls the library and prints the results; it makes no decisions.

Every function here may raise a `HaloForgeError`, and `halo_forge.cli.app.run` prints it as one line.
"""

STOPPED = 130
"""Exit status after Ctrl-C. It is defined here because Ctrl-C has to work before any other module is imported."""

USERS_MISTAKE = 2
NOT_DONE = 3
"""Exit status if something could not be generated, judged or trained."""
