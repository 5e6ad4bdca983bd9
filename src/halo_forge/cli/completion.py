"""The option values for shell completion. Each function imports what it needs only when the user presses Tab."""

from __future__ import annotations


def problem_sets() -> list[str]:
    """The names of the built-in problem sets and of those on the hub. If none matches, the shell offers files."""
    from halo_forge.problems import problem_set_names
    from halo_forge.problems.benchmarks import BENCHMARKS, DATA_SETS

    return [*problem_set_names(), *BENCHMARKS, *DATA_SETS]


def models() -> list[str]:
    from halo_forge.models.built_in import MODELS

    return list(MODELS)


def engines() -> list[str]:
    from halo_forge.models.registry import AUTO, engine_names

    return [AUTO, *engine_names()]


def agent_programs() -> list[str]:
    from halo_forge.solvers.program.definition import shipped_programs

    return shipped_programs()


def protocols() -> list[str]:
    from halo_forge.answers.protocols import PROTOCOLS

    return list(PROTOCOLS)


def reasoning_efforts() -> list[str]:
    from halo_forge.models.base import REASONING_EFFORTS

    return list(REASONING_EFFORTS)


def verifiers() -> list[str]:
    from halo_forge.verifiers.registry import verifier_names

    return verifier_names()


def sandboxes() -> list[str]:
    from halo_forge.sandbox.base import SANDBOX_NAMES

    return list(SANDBOX_NAMES)


def trackers() -> list[str]:
    from halo_forge.report.tracking.base import TRACKERS

    return list(TRACKERS)


def gates() -> list[str]:
    return ["no-worse", "better", "equivalent"]


def exports() -> list[str]:
    from halo_forge.training.spec import WEIGHT_TYPES

    return ["gguf", *(f"gguf:{name}" for name in WEIGHT_TYPES)]
