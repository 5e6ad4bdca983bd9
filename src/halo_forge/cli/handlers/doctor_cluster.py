"""Implements `doctor --cluster`: shows which languages each machine of a cluster can judge."""

from __future__ import annotations

from collections import Counter

from rich.text import Text

from halo_forge.cli.terminal import out
from halo_forge.judge.cluster.node import Installation, NodeReport, installed_version, report
from halo_forge.judge.cluster.ray_process import import_ray_nodes
from halo_forge.report.terminal import plain_table
from halo_forge.types import Language


def run_cluster_doctor(address: str) -> int:
    """Print which of this machine's languages each cluster machine can judge. Returns 1 if none can judge any."""
    ray_nodes = import_ray_nodes()
    with ray_nodes.joined(address):
        machines = list(ray_nodes.reports())
    here = report()
    table = plain_table("machine", "CPUs", "judges", "")
    niceness: Counter[int] = Counter()
    judging = 0
    for machine, cpu_count, found in machines:
        if isinstance(found, str):
            refusals = dict.fromkeys(here.tools, found)
        else:
            refusals = {language: why for language in here.tools if (why := _difference(here, found, language))}
            niceness[found.niceness] += found.niceness > here.niceness
        judging += len(refusals) < len(here.tools)
        if not refusals:
            works = Text("all", "green")
        elif len(refusals) < len(here.tools):
            works = Text("some", "yellow")
        else:
            works = Text("none", "red")
        reasons = {why: [language for language, other in refusals.items() if other == why] for why in refusals.values()}
        is_for_all = len(refusals) == len(here.tools) and len(reasons) == 1
        shown = [why if is_for_all else f"not {', '.join(languages)}: {why}" for why, languages in reasons.items()]
        table.add_row(machine, str(cpu_count), works, "; ".join(shown))
    out().print(f"{len(machines)} machines; this one has halo-forge {installed_version()}\n")
    out().print(table)
    for level, count in (+niceness).items():
        out().print(f"\n{count} judge at niceness {level}; start Ray there with RAY_worker_niceness=0", soft_wrap=True)
    return 0 if judging else 1


def _difference(here: NodeReport, there: NodeReport, language: Language) -> str | None:
    """Why a machine would be left out of a run in this language; ``None`` if it would not."""
    if there.sandbox is not None:
        return there.sandbox
    ours, theirs = (Installation(one.halo_forge, one.tools.get(language, {})) for one in (here, there))
    return ours.difference(theirs)
