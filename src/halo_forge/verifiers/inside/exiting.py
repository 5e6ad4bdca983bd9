"""Ends a sandboxed Python solution without the interpreter's clean-up at exit, if skipping it has no visible effect.

The clean-up frees every object. A solution runs in a fork of a prestarted Python, so freeing would copy all the
shared copy-on-write pages, which takes longer than most programs run. The clean-up is skipped only if the program has
left no object with a finaliser, such as a file that it never flushed. Threads have been joined by then, and the
program's own `atexit` functions have run.
"""

from __future__ import annotations

import atexit
import gc
import io
import sys
from collections.abc import Callable
from types import GeneratorType

_HARMLESS_FINALISERS = frozenset({io.BytesIO, io.StringIO, io.BufferedReader})  # their finalisers write nothing
_FILE_CLASSES = frozenset({io.TextIOWrapper, io.FileIO})


class QuickExit:
    """An `atexit` handler that runs last, and ends the process without Python's clean-up if that is safe."""

    def __init__(self) -> None:
        self.has_succeeded = False  # whether the program ends with the status 0; otherwise Python ends as usual
        self._is_enabled = False

    def enable(self) -> None:
        """Register the handler. Call this in a process that calls `gc.freeze` before it forks.

        `gc.get_objects` then returns only the program's own objects.
        """
        import ctypes

        if not self._is_enabled:
            self._is_enabled = True
            atexit.register(self._exit_if_safe, ctypes.CDLL(None).exit)  # unlike os._exit, this flushes C's stdio

    def _exit_if_safe(self, end_process: Callable[[int], None]) -> None:
        try:
            if not self.has_succeeded or _has_finalisers():
                return
            for stream in (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__):
                stream.flush()  # type: ignore[union-attr]
        except BaseException:  # Python's normal exit will hit the same error and report it
            return
        end_process(0)


quick_exit = QuickExit()


def _has_finalisers() -> bool:
    objects = gc.get_objects()
    kinds = {kind for kind in set(map(type, objects)) if hasattr(kind, "__del__")} - _HARMLESS_FINALISERS
    return bool(kinds) and any(type(value) in kinds and not _needs_no_finaliser(value) for value in objects)


def _needs_no_finaliser(value: object) -> bool:
    if isinstance(value, GeneratorType):
        return value.gi_frame is None  # it has finished, so no `finally` is pending
    return type(value) in _FILE_CLASSES and (value.closed or not value.writable())  # type: ignore[attr-defined]
