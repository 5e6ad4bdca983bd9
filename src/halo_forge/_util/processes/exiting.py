"""Lets one of halo-forge's own processes end without freeing its modules. A caller's process is never changed."""

from __future__ import annotations

import atexit
import gc

from halo_forge._util.speedups import speedups_enabled


def skip_collection_at_exit() -> None:
    """Keep Python's last garbage collection from freeing every class and function, a fifth of a short command's time.

    Exit handlers still run, and the standard streams are flushed.
    """
    if speedups_enabled("quick-exit"):
        atexit.register(_freeze)


def _freeze() -> None:
    # A library that is built with nanobind, such as Triton, would list its frozen objects as leaks on standard error.
    if not any(getattr(kind, "__module__", None) == "nanobind" for kind in object.__subclasses__()):
        gc.freeze()
