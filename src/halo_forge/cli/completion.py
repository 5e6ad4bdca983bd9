"""The option values for shell completion. Each function imports what it needs only when the user presses Tab."""

from __future__ import annotations

from collections.abc import Callable
from pkgutil import resolve_name


def _names_in(constant: str) -> Callable[[], list[str]]:
    """A function that offers the names in a constant, which is given as ``MODULE:NAME``."""
    return lambda: list(resolve_name(constant))


def _names_from(function: str) -> Callable[[], list[str]]:
    """Like `_names_in`, for a function that returns the names."""
    return lambda: list(resolve_name(function)())


agent_programs = _names_from("halo_forge.solvers.program.definition:shipped_programs")
models = _names_in("halo_forge.models.built_in:MODELS")
protocols = _names_in("halo_forge.answers.protocols:PROTOCOLS")
reasoning_efforts = _names_in("halo_forge.models.base:REASONING_EFFORTS")
sandboxes = _names_in("halo_forge.settings.values:SANDBOX_NAMES")
trackers = _names_in("halo_forge.report.tracking.base:TRACKERS")
verifiers = _names_from("halo_forge.verifiers.names:verifier_names")


def problem_sets() -> list[str]:
    """The names of the built-in problem sets and of those on the hub. If none matches, the shell offers files."""
    from halo_forge.problems import problem_set_names
    from halo_forge.problems.sets.benchmarks import BENCHMARKS, DATA_SETS

    return [*problem_set_names(), *BENCHMARKS, *DATA_SETS]


def engines() -> list[str]:
    from halo_forge.models.registry import AUTO, engine_names

    return [AUTO, *engine_names()]


def gates() -> list[str]:
    return ["no-worse", "better", "equivalent"]


def exports() -> list[str]:
    from halo_forge.training.spec import WEIGHT_TYPES

    return ["gguf", *(f"gguf:{name}" for name in WEIGHT_TYPES)]
