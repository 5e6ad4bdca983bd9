"""The version of halo-forge."""

__version__ = "0.1.0"
