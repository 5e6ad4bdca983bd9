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

from halo_forge._util.processes.remote import to_picklable_error
from halo_forge.errors import HaloForgeError, ToolchainError
from halo_forge.judge.cluster.dispatch import SampleToJudge
from halo_forge.judge.cluster.node_checks import check_installed_packages
from halo_forge.judge.hosts.capacity import EpisodeCapacity, episode_capacity
from halo_forge.judge.hosts.host import Host
from halo_forge.judge.opening import open_judge
from halo_forge.sandbox.base import ThreadCancel, Tier
from halo_forge.tasks.dependencies import store
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.types import Language, Problem, Verdict
from halo_forge.verifiers.config import JudgeConfig
from halo_forge.verifiers.verdict import judge
from halo_forge.version import __version__

IDLE_COMMANDS_PER_CPU = 16  # allowed besides the active ones; Ray starts a thread for each in advance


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


@dataclass(frozen=True, slots=True)
class NodeJob:
    """What a run asks of every machine. The Python environment of `config` must be at the same path on all of them."""

    config: JudgeConfig
    languages: frozenset[Language]
    reserves_cpus: bool  # whether Ray reserves the CPUs; a trainer's judges do not
    installation: Installation  # that of the run's own machine; a machine with a different one is left out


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
        """Open the sandbox and the verifier, and prepare the dependencies. Raises `HaloForgeError` if one fails.

        The returned capacity is only this process's share of the machine.
        """
        self._problems = problems
        self._threads = ThreadPoolExecutor(threads)
        cancel = ThreadCancel()
        local_judge = open_judge(job.config, cancel)
        self._verifier = local_judge.verifier
        tools = {**self._verifier.prepare(job.languages), **local_judge.tasks.tool_versions(problems.values())}
        for dependency in local_judge.tasks.dependencies(list(problems.values())):
            dependency.prepare()
            tools |= store.versions([dependency])
        check_installed_packages(local_judge.tasks, problems.values())
        try:
            self._host = Host(AgentWorkspaces(local_judge.tasks), cancel)
            capacity = episode_capacity(threads, memory_share=min(1.0, threads / len(os.sched_getaffinity(0))))
        except ToolchainError as error:  # this machine cannot host episodes, but it can still judge
            capacity = EpisodeCapacity(0, str(error))
        return Installation(installed_version(), tools, local_judge.packages), local_judge.sandbox.tier, capacity

    def call_host(self, method: str, key: int, *arguments: Any) -> Any:
        """Call a `Host` method for episode `key`, passing problems by id. Exceptions are returned, not raised."""
        if method == "open":  # its first argument after `key` is the problem's id
            arguments = (self._problems[arguments[0]], *arguments[1:])
        try:
            return getattr(self._host, method)(key, *arguments)
        except Exception as error:  # if Ray raised it, the caller would think that this process was lost
            return to_picklable_error(error)

    def judge(self, answers: Sequence[SampleToJudge]) -> list[Verdict]:
        problems = [answer.problem(self._problems) for answer in answers]
        samples = [answer.sample for answer in answers]
        return list(self._threads.map(functools.partial(judge, self._verifier), problems, samples))

    def ping(self) -> None:
        """Do nothing. A successful call shows that the process is alive."""


@dataclass(frozen=True, slots=True)
class NodeReport:
    """What `halo-forge doctor` shows of a machine."""

    halo_forge: str  # its `installed_version`
    niceness: int
    sandbox_error: str | None  # why no sandbox works; `None` if one does
    tools: Mapping[Language, Mapping[str, str]]  # the tools' versions, for each language that can be judged


def report() -> NodeReport:
    """Check which sandbox and which toolchains work on this machine."""
    niceness = os.getpriority(os.PRIO_PROCESS, 0)
    try:
        local_judge = open_judge(JudgeConfig())
    except HaloForgeError as error:
        return NodeReport(installed_version(), niceness, sandbox_error=str(error), tools={})
    tools = {}
    with local_judge:
        for language in sorted(Language):
            with suppress(ToolchainError):
                tools[language] = dict(local_judge.verifier.prepare(frozenset({language})))
    return NodeReport(installed_version(), niceness, sandbox_error=None, tools=tools)
