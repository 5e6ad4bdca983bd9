"""Finds out whether optional dependencies are installed, without importing them."""

from __future__ import annotations

from collections.abc import Iterable
from importlib.util import find_spec

TRAINING_PACKAGES = ("torch", "transformers", "peft", "trl", "datasets", "accelerate")


def not_installed(packages: Iterable[str]) -> list[str]:
    """The names in `packages` that are not installed. Nothing is imported."""

    def is_installed(name: str) -> bool:
        try:
            return find_spec(name) is not None
        except ModuleNotFoundError:  # an import hook may raise it
            return False

    return [name for name in packages if not is_installed(name)]
