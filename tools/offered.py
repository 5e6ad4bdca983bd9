"""A contract for import-linter: other packages import only the modules that a package lists in its ``OFFERED``.

A package without that list, such as ``types``, offers all its modules.
"""

from __future__ import annotations

from importlib import import_module

from grimp import ImportGraph
from importlinter import Contract, ContractCheck, output

ROOT = "halo_forge"


class OfferedModules(Contract):
    def check(self, graph: ImportGraph, verbose: bool, **options: object) -> ContractCheck:
        faults = [fault for package in sorted(graph.find_children(ROOT)) for fault in _faults(graph, package)]
        return ContractCheck(kept=not faults, metadata={"faults": faults})

    def render_broken_contract(self, check: ContractCheck) -> None:
        for fault in check.metadata["faults"]:
            output.print_error(fault)


def _faults(graph: ImportGraph, package: str) -> list[str]:
    modules = graph.find_descendants(package)
    listed = vars(import_module(package)).get("OFFERED") if modules else None
    if listed is None:
        return []

    offered = {f"{package}.{name}" for name in listed.split()}
    faults = [f"{package} offers {name}, which does not exist" for name in sorted(offered - modules)]
    for module in sorted(modules - offered):
        outside = graph.find_modules_that_directly_import(module) - modules - {package}
        faults += [f"{importer} imports {module}, which is not in OFFERED of {package}" for importer in sorted(outside)]
    return faults
