"""Gives a repository its tools in our container, and with ``--install`` the packages of its newest commit.

What the user has installed was built for another system. The packages go into the volume, and never into the checkout.
"""

from __future__ import annotations

from dataclasses import replace

from halo_forge._util.image_parts import require_parts
from halo_forge.advice import say
from halo_forge.data.from_repo.commits.log import Log
from halo_forge.data.from_repo.commits.packages.installing import download_packages, install_node_project, node_clients
from halo_forge.data.from_repo.commits.runners.known import PYTEST
from halo_forge.data.from_repo.commits.runners.recognition import detect_runners
from halo_forge.data.from_repo.commits.runners.suites import count_test_files
from halo_forge.data.from_repo.environments import FoundEnvironment
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.host import ALL_TOOLS
from halo_forge.tasks.dependencies.installed import ECOSYSTEMS
from halo_forge.tasks.dependencies.installed.base import paths_named
from halo_forge.tasks.dependencies.python.declared import python_requirements
from halo_forge.tasks.dependencies.python.environment import make_environment
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.image_needs import ECOSYSTEM_PARTS
from halo_forge.types.events import Listener, Note, Waiting
from halo_forge.types.project import Tree


def with_newest_packages(request: SetRequest, log: Log, head: Tree, listener: Listener) -> SetRequest:
    """The request with the environment and the ``node_modules`` that were installed for `head`."""
    spec = request.spec
    if spec.test is None:
        runners = detect_runners(request, head)
        ecosystems, has_python = [name for runner in runners for name in runner.ecosystems], PYTEST in runners
    else:
        ecosystems = [name for name, ecosystem in ECOSYSTEMS.items() if ecosystem.manifest in head.files]
        has_python = count_test_files(PYTEST, head) > 0

    parts = [ECOSYSTEM_PARTS[name] for name in ecosystems] if spec.test is None else [*ALL_TOOLS]
    parts += node_clients(head) if "node" in ecosystems else []
    parts += ["uv"] if has_python and spec.install else []
    if has_python and any(path.endswith((".c", ".cc", ".cpp", ".pyx")) for path in head.files):
        parts.append("cmake")  # with the compilers and Python's headers, for extensions
    require_parts(*parts)
    if not spec.install:
        return request

    for name in [*(["python"] if has_python and spec.python is None else []), *ecosystems]:
        listener(Waiting(f"installing the packages for {name}"))
        try:
            if name == "python":
                request = _with_environment(request, head, listener)
            elif name == "node":
                request = replace(request, node_project=install_node_project(head, log, request.root))
            else:
                download_packages(name, head)
        except DependencyError as error:
            if len(ecosystems) + has_python == 1 and name in ("python", "node"):
                raise DependencyError("[[--install]]: ", error) from None
            # The tests of another language or module may still work.
            listener(Note.warning(say("[[--install]]: ", error)))
    return request


def _with_environment(request: SetRequest, head: Tree, listener: Listener) -> SetRequest:
    # A service with a front end often has its Python project one level down, such as in backend/.
    manifests = paths_named(head, "pyproject.toml", "setup.py", "requirements.txt", "Pipfile.lock")
    directory = min(manifests, key=lambda path: path.count("/"), default="").rpartition("/")[0]

    requirements = python_requirements(head, directory)
    path, remark = make_environment(requirements, request.root / directory, with_pytest=True, needs_all=False)
    if remark is not None:
        listener(Note(f"note: {remark}"))
    return replace(
        request, python=None, other_python=FoundEnvironment(path, say("which [[--install]] has made in the volume"))
    )
