"""The former place of this name."""

from halo_forge.hub_errors import hub_errors

__all__ = ["hub_errors"]
