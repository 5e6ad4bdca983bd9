"""Offers the folder in which `support.runs.running` works."""

from support.runs.run_folder import folder, same_function, shared_self_tests

__all__ = ["folder", "same_function", "shared_self_tests"]
