"""The process that judges on a machine of a cluster: an open sandbox and a verifier.

It must not use anything that only the machine of the run has.
"""

from __future__ import annotations

import functools
import hashlib
import os
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from halo_forge import __version__
from halo_forge.cluster.dispatch import Answer
from halo_forge.dependencies import store
from halo_forge.errors import HaloForgeError, ToolchainError
from halo_forge.sandbox.base import Tier
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.types import Language, Limits, Problem, Verdict
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.interpreter import find_interpreter
from halo_forge.verifiers.registry import AUTO, AutoVerifier, default_judges, open_verifier
from halo_forge.verifiers.verdict import judge


@dataclass(frozen=True, slots=True)
class JudgeSettings:
    """How to judge, as on the machine of the run.

    Attributes:
        python: the environment that ``--python`` names; it has to be at the same path everywhere.
        tier: the sandbox that ``--sandbox`` insists on.
    """

    verifier: str
    languages: frozenset[Language]
    limits: Limits
    compile_flags: tuple[str, ...] | None = None
    python: str | None = None
    unsafe: bool = False
    tier: Tier | None = None


@dataclass(frozen=True, slots=True)
class Installation:
    """What a machine judges with. Machines that differ in it may reach other verdicts."""

    halo_forge: str
    tools: Mapping[str, str]
    packages: Mapping[str, str] = field(default_factory=dict)

    def difference(self, other: Installation) -> str | None:
        """How `other` differs, in words; ``None`` if it does not. Tools that only `other` has do not matter."""
        if other.halo_forge != self.halo_forge:
            return f"it has halo-forge {other.halo_forge}, and this machine {self.halo_forge}"
        ours, theirs = {**self.packages, **self.tools}, {**other.packages, **other.tools}
        for name in (*self.tools, *sorted(self.packages.keys() | other.packages.keys())):
            if name not in theirs:
                return f"it lacks {name} {ours[name]}"
            if name not in ours:
                return f"it has {name} {theirs[name]}, which this machine lacks"
            if ours[name] != theirs[name]:
                return f"it has {name} {theirs[name]}, and this machine {ours[name]}"
        return None


@functools.cache
def installed_version() -> str:
    """halo-forge's version with the digest of its source, because two checkouts may have the same version."""
    digest = hashlib.sha256()
    root = Path(__file__).parent.parent
    for file in sorted(root.rglob("*.py")):
        digest.update(f"{file.relative_to(root)}\0".encode())
        digest.update(file.read_bytes())
    return f"{__version__} ({digest.hexdigest()[:8]})"


class NodeJudge:
    """Judges batches of samples. The methods are called from outside, several at a time."""

    def open(self, settings: JudgeSettings, problems: Mapping[str, Problem], threads: int) -> tuple[Installation, Tier]:
        """Open the sandbox and the verifier, prepare the problems' dependencies, and return what they are.

        Raises:
            HaloForgeError: one of them does not work on this machine.
        """
        self._problems = problems
        self._threads = ThreadPoolExecutor(threads)
        python = None if settings.python is None else find_interpreter(settings.python)
        sandbox = open_sandbox(unsafe=settings.unsafe, tier=settings.tier)
        context = JudgeContext(sandbox, settings.limits, settings.compile_flags, python)
        self._verifier = open_verifier(settings.verifier, context)
        tools = dict(self._verifier.prepare(settings.languages))
        if isinstance(self._verifier, AutoVerifier):
            judged = (problem for problem in problems.values() if problem.fault is None)
            for dependency in self._verifier.projects.in_order_of_preparing(judged):
                dependency.prepare()
                tools |= store.versions([dependency])
        packages = {} if python is None else dict(python.packages or {})
        return Installation(installed_version(), tools, packages), sandbox.tier

    def judge(self, answers: Sequence[Answer]) -> list[Verdict]:
        """A verdict for each answer, in order."""
        return list(
            self._threads.map(lambda one: judge(self._verifier, one.problem(self._problems), one.sample), answers)
        )

    def ping(self) -> None:
        """Show that the process answers."""


@dataclass(frozen=True, slots=True)
class NodeReport:
    """What `halo-forge doctor` shows of a machine.

    Attributes:
        sandbox: why no sandbox works; ``None`` if one does.
        tools: the versions of the tools for each language that can be judged.
    """

    halo_forge: str
    niceness: int
    sandbox: str | None
    tools: Mapping[Language, Mapping[str, str]]


def report() -> NodeReport:
    """Try the sandbox and the tools of this machine."""
    niceness = os.getpriority(os.PRIO_PROCESS, 0)
    try:
        sandbox = open_sandbox()
    except HaloForgeError as error:
        return NodeReport(installed_version(), niceness, str(error), {})
    try:
        context = JudgeContext(sandbox, Limits())
        verifier, tools = open_verifier(AUTO, context), {}
        for language in sorted(default_judges(context)):
            try:
                tools[language] = dict(verifier.prepare(frozenset({language})))
            except ToolchainError:
                continue
        return NodeReport(installed_version(), niceness, None, tools)
    finally:
        sandbox.close()
