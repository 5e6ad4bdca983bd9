"""Implements `doctor --cluster`: shows which languages each machine of a cluster can judge."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from rich.text import Text

from halo_forge.cli.terminal import out
from halo_forge.judge.cluster.node import Installation, NodeReport, installed_version, report
from halo_forge.judge.cluster.ray_process import import_ray_nodes
from halo_forge.report.terminal.tables import plain_table
from halo_forge.types import Language


def run_cluster_doctor(address: str) -> int:
    """Print which of this machine's languages each cluster machine can judge. Returns 1 if none can judge any."""
    ray_nodes = import_ray_nodes()
    with ray_nodes.joined(address):
        machines = list(ray_nodes.reports())
    local = report()
    table = plain_table("machine", "CPUs", "judges", "")
    niceness: Counter[int] = Counter()  # counts machines with a lower priority than ours, by niceness
    usable_machines = 0
    for machine, cpu_count, remote in machines:
        if isinstance(remote, str):  # why the machine sent no report
            refusals = dict.fromkeys(local.tools, remote)
        else:
            refusals = {language: why for language in local.tools if (why := _difference(local, remote, language))}
            if remote.niceness > local.niceness:
                niceness[remote.niceness] += 1
        can_judge_some = len(refusals) < len(local.tools)
        usable_machines += can_judge_some
        if not refusals:
            works = Text("all", "green")
        elif can_judge_some:
            works = Text("some", "yellow")
        else:
            works = Text("none", "red")
        table.add_row(machine, str(cpu_count), works, _reasons(refusals, len(local.tools)))
    out().print(f"{len(machines)} machines; this one has halo-forge {installed_version()}\n")
    out().print(table)
    for level, count in niceness.items():
        out().print(f"\n{count} judge at niceness {level}; start Ray there with RAY_worker_niceness=0", soft_wrap=True)
    return 0 if usable_machines else 1


def _reasons(refusals: Mapping[Language, str], language_count: int) -> str:
    """Each reason with its languages, as in ``not c, cpp: it lacks gcc``. A reason for all languages stands alone."""
    by_reason: dict[str, list[Language]] = {}
    for language, why in refusals.items():
        by_reason.setdefault(why, []).append(language)
    return "; ".join(
        why if len(languages) == language_count else f"not {', '.join(languages)}: {why}"
        for why, languages in by_reason.items()
    )


def _difference(local: NodeReport, remote: NodeReport, language: Language) -> str | None:
    """Why a machine would be left out of a run in this language; ``None`` if it would not."""
    if remote.sandbox_error is not None:
        return remote.sandbox_error
    ours, theirs = (Installation(node.halo_forge, node.tools.get(language, {})) for node in (local, remote))
    return ours.difference(theirs)
