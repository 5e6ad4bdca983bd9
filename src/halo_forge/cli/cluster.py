"""Implements `doctor --cluster`: what each machine of a cluster judges with."""

from __future__ import annotations

from collections import Counter

from rich.text import Text

from halo_forge.cli.terminal import out
from halo_forge.cluster.connect import import_ray_nodes
from halo_forge.cluster.node import Installation, NodeReport, installed_version, report
from halo_forge.report.terminal import plain_table
from halo_forge.types import Language


def run_cluster_doctor(address: str) -> int:
    """Print for each machine what it can judge for this one. Returns 1 if no machine can judge anything."""
    ray_nodes = import_ray_nodes()
    with ray_nodes.joined(address):
        machines = list(ray_nodes.reports())
    here = report()
    table = plain_table("machine", "processors", "judges", "")
    niceness: Counter[int] = Counter()
    judging = 0
    for machine, processors, found in machines:
        if isinstance(found, str):
            wrong = dict.fromkeys(here.tools, found)
        else:
            wrong = {language: why for language in here.tools if (why := _difference(here, found, language))}
            niceness[found.niceness] += found.niceness > here.niceness
        judging += len(wrong) < len(here.tools)
        works = Text("some", "yellow") if len(wrong) < len(here.tools) else Text("none", "red")
        works = works if wrong else Text("all", "green")
        reasons = {why: [language for language, other in wrong.items() if other == why] for why in wrong.values()}
        is_for_all = len(wrong) == len(here.tools) and len(reasons) == 1
        shown = [why if is_for_all else f"not {', '.join(languages)}: {why}" for why, languages in reasons.items()]
        table.add_row(machine, str(processors), works, "; ".join(shown))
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
