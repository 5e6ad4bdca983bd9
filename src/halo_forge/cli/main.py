"""The entry point of ``halo-forge``. It imports almost nothing, so that Ctrl-C works from the start."""

from __future__ import annotations

import codecs
import io
import os
import sys

from halo_forge.cli import STOPPED

_STDERR = 2
_ERROR_HANDLER = "halo-forge-plain"
# ASCII substitutes for the symbols that we print. Other characters may be part of a name or path, so they are escaped.
_ASCII_FORMS = {"█": "#", "─": "-", "│": "|", "·": "-", "…": "...", "±": "+/-", "→": "->"}

try:
    import signal
except KeyboardInterrupt:  # this import takes longer than everything else before `main`
    os._exit(STOPPED)


def main() -> None:
    """Run the command line and end the process with its exit status."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _exit_immediately)
    _open_standard_streams()
    from halo_forge._util.processes.signals import stop_at_hangup

    stop_at_hangup()
    from halo_forge.cli.app import run  # takes most of the first tenth of a second

    _tolerate_unencodable_output()
    sys.exit(run())


def _exit_immediately(_number: int, _frame: object) -> None:
    """End the process at once. `KeyboardInterrupt` would make libraries that are being imported print a traceback.

    Commands that have to save their work replace this handler (`halo_forge.cli.terminal.stoppable`).
    """
    os._exit(STOPPED)


def _open_standard_streams() -> None:
    """Open closed standard streams on /dev/null.

    Otherwise the next pipe would get the free descriptor, and a program's output would go into that pipe.
    """
    while (fd := os.open(os.devnull, os.O_RDWR)) <= _STDERR:  # `open` returns the lowest free descriptor
        pass
    os.close(fd)


def _tolerate_unencodable_output() -> None:
    """Make standard output and standard error replace the characters that their encoding lacks, if it is not UTF-8."""
    codecs.register_error(_ERROR_HANDLER, _replace_unencodable)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and codecs.lookup(stream.encoding).name != "utf-8":
            stream.reconfigure(errors=_ERROR_HANDLER)


def _replace_unencodable(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    unencodable = error.object[error.start : error.end]
    return "".join(_ASCII_FORMS.get(character) or ascii(character)[1:-1] for character in unencodable), error.end
