"""Uses the packages that a user has installed for a repository, such as ``node_modules`` or Go's module cache.

Tasks that were made from commits need these packages. Nothing is downloaded, and no repository code is run. Each
package manager's module knows where the packages are, which of them are copies of the project (these contain the
solution, so they are hidden), and which functions of ``link.sh`` make the packages usable in the sandbox.

Limits: a copy of the project under another name, or bundled into another package, is not found.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping, Sequence, Set
from pathlib import Path, PurePosixPath

from halo_forge._util.scripts import shell_script
from halo_forge.tasks.dependencies.installed import cargo, cmake, go, maven, node
from halo_forge.tasks.dependencies.installed.base import Ecosystem, Packages
from halo_forge.types.project import Project

ECOSYSTEMS: Mapping[str, Ecosystem] = {
    "node": node.ECOSYSTEM,
    "go": go.ECOSYSTEM,
    "cargo": cargo.ECOSYSTEM,
    "maven": maven.ECOSYSTEM,
    "cmake": cmake.ECOSYSTEM,
}


def installed_packages(ecosystem: str, repository: str, directories: Sequence[str], own_names: Set[str]) -> Packages:
    """The packages in those of `directories` that still exist."""
    existing = [path for path in map(Path, directories) if path.is_dir()]
    return ECOSYSTEMS[ecosystem].packages(Path(repository), existing, own_names)


def linking_script(lines: Iterable[str]) -> str:
    """A shell script that calls functions of ``link.sh``; empty if there are no `lines`."""
    calls = [f"{line} || exit" for line in lines]
    return "\n".join([shell_script(__package__, "link.sh"), *calls]) if calls else ""


def link_npm_packages(project: Project) -> str:
    """A script that gives a project a ``node_modules`` with the packages that ``data prepare`` has installed."""
    if project.dependencies.npm is None:
        return ""
    target = PurePosixPath(project.dependencies.npm).with_name("node_modules")
    return linking_script([f'link_node_modules "$NODE_PATH" {shlex.quote(f"./{target}")}'])
