"""Offers the folder in which `support.running` works."""

from support.run_folder import folder, shared_self_tests

__all__ = ["folder", "shared_self_tests"]
