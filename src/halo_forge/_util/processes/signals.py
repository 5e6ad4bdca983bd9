"""The signals that stop a command. The entry point imports this module, so it has to stay light."""

from __future__ import annotations

import errno
import io
import signal
import sys
from collections.abc import Buffer
from types import FrameType


def stop_signals() -> tuple[signal.Signals, ...]:
    """SIGINT and SIGTERM, and SIGHUP unless that is ignored, as under ``nohup``."""
    return (signal.SIGINT, signal.SIGTERM, *([signal.SIGHUP] if _gets_hangups() else []))


def stop_at_hangup() -> None:
    """Make a closed terminal count as one SIGTERM, whichever handler that has by then."""
    if _gets_hangups():
        signal.signal(signal.SIGHUP, _hang_up)
    if hasattr(signal, "SIGHUP") and (stream := sys.__stderr__) is not None and stream is sys.stderr:
        raw = _StandardError(stream.fileno(), "w", closefd=False)
        sys.stderr = io.TextIOWrapper(io.BufferedWriter(raw), stream.encoding, stream.errors, line_buffering=True)


def ignore_further_hangups() -> None:
    """A hangup must not count as the second signal, which ends a command before it has saved its work."""
    if _gets_hangups():
        signal.signal(signal.SIGHUP, lambda *_: None)  # children would inherit SIG_IGN


def _gets_hangups() -> bool:
    return hasattr(signal, "SIGHUP") and signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN  # Windows has none


def _hang_up(_number: int, _frame: FrameType | None) -> None:
    ignore_further_hangups()  # both the shell and the kernel send one
    _StandardError.has_hung_up = True
    signal.raise_signal(signal.SIGTERM)


class _StandardError(io.FileIO):
    """Discards what a closed terminal cannot take. That fails before the signal comes, and a disowned job gets none."""

    has_hung_up = False

    def write(self, data: Buffer, /) -> int:
        try:
            return super().write(data)
        except OSError as error:
            if error.errno != errno.EIO and not self.has_hung_up:  # a hangup also ends a reader, such as `tee`
                raise
            return memoryview(data).nbytes
