"""The switch for optimisations."""

import os


def speedups_enabled(name: str = "") -> bool:
    """Whether optimisations may be used. ``HALO_FORGE_SPEEDUPS=off`` disables all, and ``no-NAME,…`` the named ones.

    Examples are prestarted processes, precompiled headers, a toolchain's cached files, and the shortcut for streams.
    """
    settings = os.environ.get("HALO_FORGE_SPEEDUPS", "").split(",")
    return "off" not in settings and f"no-{name}" not in settings
