"""The process that judges on a machine of a cluster: an open sandbox, a verifier, and a host of episodes.

It must not use anything that exists only on the machine that started the run.
"""

from __future__ import annotations

import functools
import hashlib
import os
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from halo_forge._util.remote import sendable
from halo_forge.errors import HaloForgeError, ToolchainError
from halo_forge.judge.cluster.dispatch import SampleToJudge
from halo_forge.judge.hosts.capacity import EpisodeCapacity, room
from halo_forge.judge.hosts.host import Host
from halo_forge.sandbox.base import ThreadCancel, Tier
from halo_forge.tasks.dependencies import store
from halo_forge.tasks.node_checks import check_installed_packages
from halo_forge.tasks.opening import open_judge
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.types import Language, Problem, Verdict
from halo_forge.verifiers.config import JudgeConfig
from halo_forge.verifiers.registry import default_judges
from halo_forge.verifiers.verdict import judge
from halo_forge.version import __version__

WAITING_PER_CPU = 16  # idle commands, on top of the working ones; Ray starts a thread for each in advance


@dataclass(frozen=True, slots=True)
class NodeJob:
    """What a run asks of every machine. The Python environment of `config` must be at the same path on all of them."""

    config: JudgeConfig
    languages: frozenset[Language]
    reserves_cpus: bool = True


@dataclass(frozen=True, slots=True)
class Installation:
    """The versions of halo-forge, tools and packages on a machine. Different versions may give different verdicts."""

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
    root = Path(__file__).parents[2]
    for file in sorted([*root.rglob("*.py"), *root.rglob("*.sh")]):
        digest.update(f"{file.relative_to(root)}\0".encode())
        digest.update(file.read_bytes())
    return f"{__version__} ({digest.hexdigest()[:8]})"


class NodeJudge:
    """Judges batches of samples on one machine of a cluster. Its methods are called remotely, several at a time."""

    def open(
        self, job: NodeJob, problems: Mapping[str, Problem], threads: int
    ) -> tuple[Installation, Tier, EpisodeCapacity]:
        """Open the sandbox and the verifier, and prepare the dependencies.

        Returns:
            The versions, the sandbox's tier, and this process's share of the capacity for episodes.

        Raises:
            HaloForgeError: one of them does not work on this machine.
        """
        self._problems = problems
        self._threads = ThreadPoolExecutor(threads)
        cancel = ThreadCancel()
        opened = open_judge(job.config, cancel)
        self._verifier = opened.verifier
        tools = dict(self._verifier.prepare(job.languages))
        for dependency in opened.tasks.dependencies(list(problems.values())):
            dependency.prepare()
            tools |= store.versions([dependency])
        check_installed_packages(opened.tasks, problems.values())
        try:
            self._host = Host(AgentWorkspaces(opened.tasks), cancel)
            capacity = room(threads, memory_share=min(1.0, threads / len(os.sched_getaffinity(0))))
        except ToolchainError as error:  # it can still judge
            capacity = EpisodeCapacity(0, str(error))
        return Installation(installed_version(), tools, opened.packages), opened.sandbox.tier, capacity

    def call_host(self, method: str, key: int, *arguments: Any) -> Any:
        """Call a method of the `Host`, with a problem's id in place of the problem. An error is returned."""
        if method == "open":
            arguments = (self._problems[arguments[0]], *arguments[1:])
        try:
            return getattr(self._host, method)(key, *arguments)
        except Exception as error:  # raised in Ray, it would look like the loss of this process
            return sendable(error)

    def judge(self, answers: Sequence[SampleToJudge]) -> list[Verdict]:
        """A verdict for each answer, in order."""
        problems = [answer.problem(self._problems) for answer in answers]
        samples = [answer.sample for answer in answers]
        return list(self._threads.map(functools.partial(judge, self._verifier), problems, samples))

    def ping(self) -> None:
        """Do nothing. A successful call shows that the process is alive."""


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
        opened = open_judge(JudgeConfig())
    except HaloForgeError as error:
        return NodeReport(installed_version(), niceness, str(error), {})
    tools = {}
    with opened:
        for language in sorted(default_judges(opened.context)):
            with suppress(ToolchainError):
                tools[language] = dict(opened.verifier.prepare(frozenset({language})))
    return NodeReport(installed_version(), niceness, None, tools)
