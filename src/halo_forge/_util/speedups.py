"""The switch for optimisations that change no result."""

import os


def speedups_enabled() -> bool:
    """Whether optimisations may be used. ``HALO_FORGE_SPEEDUPS=off`` disables them.

    Examples are prestarted processes, precompiled headers, a toolchain's cached files, and the shortcut for streams.
    """
    return os.environ.get("HALO_FORGE_SPEEDUPS") != "off"
