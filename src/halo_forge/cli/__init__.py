"""The command line. It parses options, calls the library, prints the results and chooses the exit status.

`app` lists the commands. `commands` has their help and options, `options` the shared options, and `handlers` runs them.
The logic of runs and training belongs in `halo_forge.runs` and `halo_forge.training`.

Every function here may raise a `HaloForgeError`, and `halo_forge.cli.app.run` prints it as one line.
"""

import os

OFFERED = "main"

STOPPED = 130
"""Exit status after Ctrl-C. It is defined here because Ctrl-C has to work before any other module is imported."""

USER_ERROR_STATUS = 2
"""Exit status after a mistake in the command or its files."""
NOT_DONE = 3
"""Exit status if something could not be generated, judged or trained."""
UNDECIDED = 4
"""Exit status if the data cannot settle a comparison."""


def discard_output() -> None:
    """Redirect standard output to /dev/null after a failed write, so that flushing it at exit does not fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
