"""The names of the verifiers. Unlike `halo_forge.verifiers.registry`, this can be imported on macOS and Windows."""

from __future__ import annotations

from importlib.metadata import EntryPoint, entry_points

from halo_forge.errors import ToolchainError, closest

BUILT_IN_NAMES = (
    "auto", "bash", "cargo", "clang", "custom", "gcc", "go", "java", "mingw", "mono", "node", "php", "python", "rustc",
    "typescript",
)  # fmt: skip


def plugins() -> dict[str, EntryPoint]:
    return {entry_point.name: entry_point for entry_point in entry_points(group="halo_forge.verifiers")}


def verifier_names() -> list[str]:
    """The names of all verifiers, including plug-ins."""
    return sorted({*BUILT_IN_NAMES, *plugins()})


def require_verifier(name: str) -> None:
    """Raise `ToolchainError` unless a verifier has this name."""
    if name in verifier_names():
        return
    suggestion = closest(name, verifier_names())
    hint = "" if suggestion is None else f"did you mean '{suggestion}'? "
    raise ToolchainError(f"unknown verifier '{name}': {hint}there are {', '.join(verifier_names())}")
