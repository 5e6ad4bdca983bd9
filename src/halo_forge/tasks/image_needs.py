"""Says which parts of our container's image a set needs, so that they are added before any answer is generated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from halo_forge._util.image_parts import parts_with, require_parts
from halo_forge.host import ALL_TOOLS, LANGUAGE_PARTS, container_host
from halo_forge.types import Language, Problem
from halo_forge.verifiers.registry import AUTO, DEFAULT_JUDGES, TOOLCHAINS, VERIFIERS

ECOSYSTEM_PARTS = {"node": "node", "go": "go", "cargo": "rust", "maven": "java", "cmake": "cmake"}


def require_tools(problems: Iterable[Problem], verifier: str) -> None:
    """In our container, have the tools added that `verifier` may need for any answer to these problems."""
    if container_host() is not None:
        require_parts(
            *dict.fromkeys(part for one in problems if one.fault is None for part in parts_for(one, verifier))
        )


def parts_for(problem: Problem, verifier: str) -> Iterator[str]:
    """Nobody knows which tools a command or a plug-in runs, and a missing one would look like the answer's failure."""
    if problem.project is not None and (commit := problem.project.commit) is not None:
        yield from ("git", *(ECOSYSTEM_PARTS[name] for name in commit.ecosystems))
    elif problem.instance is not None:
        yield from ("git", "cmake", "swe-bench")
    elif problem.project is not None or problem.custom is not None or verifier not in VERIFIERS:
        yield from ALL_TOOLS

    if problem.any_language and verifier == AUTO:
        yield from LANGUAGE_PARTS
    if problem.language is not Language.PYTHON:
        specs = TOOLCHAINS.get(DEFAULT_JUDGES[problem.language] if verifier == AUTO else verifier, {})
        if spec := specs.get(problem.language):
            yield from parts_with(tool.name for tool in spec.tools)
