"""Shows the user's installed dependencies to the commands of a project that was made from a commit.

The judge and an agent's workspace get the same view: the packages read-only, and no copy of the project. Where the
packages are is known only from the user's cache, so that a set cannot choose which directories become visible.
"""

from __future__ import annotations

import functools
import re
import threading
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from halo_forge._util.masking import masked, secrets_among
from halo_forge.errors import JudgeError, ToolchainError, quote
from halo_forge.sandbox.base import WORKDIR, Command
from halo_forge.tasks.dependencies import installed
from halo_forge.tasks.dependencies.installed.base import Packages
from halo_forge.tasks.dependencies.installed.python import installed_files
from halo_forge.tasks.dependencies.installed.releases import without_older_releases
from halo_forge.tasks.dependencies.store import Dependency
from halo_forge.tasks.function.originals import Originals
from halo_forge.tasks.function.origins import CommitOrigin, commit_origin, commit_variables
from halo_forge.tasks.workspaces import Surroundings, with_tools
from halo_forge.types import Execution
from halo_forge.types.project import Commit, Dependencies, Project, Tree
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python.interpreter import Interpreter, find_interpreter
from halo_forge.verifiers.registry import all_tools

_UNKNOWN_ORIGIN = CommitOrigin(None, [], {}, {}, "", {})
_MAY_BE_COMPILED = re.compile(r"\.(?:[ch](?:c|h|pp|xx)?|pyx|px[di]|rs|f|f90|cu)$")


class CommitSurroundings:
    """Finds the surroundings of each commit's project once. Safe to use from several threads at once."""

    def __init__(self, context: JudgeContext) -> None:
        self._context = context
        self._interpreter = functools.cache(find_interpreter)
        self._installed = functools.cache(installed.installed_packages)
        self._found: dict[object, Surroundings] = {}
        self._lock = threading.Lock()

    def of(self, project: Project, dependencies: Sequence[Dependency]) -> Surroundings:
        """What the commands of a project get, with the build caches `dependencies`."""
        commit = commit_of(project)
        given = (commit.origin, commit.ecosystems, commit.variables)
        key = (project.tree.digest, tuple(project.reference), project.build, given, tuple(dependencies))
        with self._lock:
            if key not in self._found:
                self._found[key] = self._find(project, dependencies)
            return self._found[key]

    def for_workspace(self, project: Project, dependencies: Sequence[Dependency], path: str) -> Surroundings:
        """The surroundings in which an agent can run the tests of its tree at `path`."""
        surroundings = self.of(project, dependencies)
        env = {**surroundings.env, "REPORT": f"{WORKDIR}/report"}
        if roots := commit_of(project).roots:
            env["PYTHONPATH"] = ":".join(str(Path(path, root)) for root in roots)
            # Otherwise `uv run` and `poetry run` would make an empty environment, and fail to fill it.
            prefix = str(Path(env["PYTHON"]).parents[1])
            env |= {"VIRTUAL_ENV": prefix, "UV_PROJECT_ENVIRONMENT": prefix, "UV_NO_SYNC": "1"}
        return replace(surroundings, env=env)

    def run_tests(self, project: Project, dependencies: Sequence[Dependency], command: Command) -> Execution:
        """Like `run`, with the user's secret variables, whose values are masked in the output and in the reports."""
        secrets = self.of(project, dependencies).secrets
        done = self.run(project, dependencies, replace(command, env=secrets))
        stdout, stderr, result = (masked(output, secrets) for output in (done.stdout, done.stderr, done.result))
        return replace(done, stdout=stdout, stderr=stderr, result=result)

    def run(self, project: Project, dependencies: Sequence[Dependency], command: Command) -> Execution:
        """Run a command in the surroundings of a project."""
        found = self.of(project, dependencies)
        env = {**found.env, **command.env}
        return self._context.run(replace(command, read_only=found.read_only, hidden=found.hidden, env=env))

    def _find(self, project: Project, dependencies: Sequence[Dependency]) -> Surroundings:
        commit = commit_of(project)
        origin = commit_origin(commit.origin) or _UNKNOWN_ORIGIN
        python = self._python(origin)
        packages = [self._packages(name, origin, project.tree) for name in commit.ecosystems]
        shown = [*all_tools().directories, *(one.directory for one in dependencies)]
        shown += [directory for one in packages for directory in one.read_only]
        secret = without_older_releases((path for one in packages for path in one.secret), project)
        if origin.folders:
            # Without a build, a change to Python files is tested with the installed extension, which lacks it.
            compiles = project.build is not None or any(map(_MAY_BE_COMPILED.search, project.reference))
            secret += installed_files(python.directories, Path(origin.folders[0]), project.tree, compiled=compiles)
        originals = Originals(python, project.tree, commit.roots, map(Path, origin.folders))
        changed = [path for path in project.reference if path.endswith(".py") and path in project.tree.files]
        mounts = originals.mounts(changed, shown=shown, secret=secret)

        surroundings = with_tools(python, dependencies)
        env = {**surroundings.env, "CI": "true"}  # or a runner would write a missing snapshot, and pass
        first = [directory for one in packages for directory in one.path]
        env["PATH"] = ":".join([*first, env["PATH"]])
        linking = installed.linking_script(line for one in packages for line in one.linking)
        variables = _variables(commit)
        secrets = secrets_among(variables, project.tree.files.values())
        env |= {name: value for name, value in variables.items() if name not in secrets}
        visible, hidden = mounts
        return replace(surroundings, read_only=visible, hidden=hidden, env=env, linking=linking, secrets=secrets)

    def _packages(self, ecosystem: str, origin: CommitOrigin, tree: Tree) -> Packages:
        # The project may have had another name at this commit.
        names = {*origin.own_names.get(ecosystem, ()), *installed.ECOSYSTEMS[ecosystem].own_names(tree)}
        repository = origin.folders[0] if origin.folders else "/"
        return self._installed(ecosystem, repository, tuple(origin.installed.get(ecosystem, ())), frozenset(names))

    def _python(self, origin: CommitOrigin) -> Interpreter:
        if self._context.python is not None or origin.python is None:
            return self._context.interpreter
        try:
            return self._interpreter(origin.python)
        except ToolchainError as error:
            raise JudgeError(str(error)) from error


def _variables(commit: Commit) -> dict[str, str]:
    known = commit_variables(commit.origin) if commit.variables else {}
    if unknown := [name for name in commit.variables if name not in known]:
        advice = "repeat its data from-repo command on this machine"
        raise JudgeError(f"the tests need the variable {quote(unknown[0])}, whose value is not in the set; {advice}")
    return {name: known[name] for name in commit.variables}


def setup_project(commit: Commit) -> Project | None:
    """A project whose ``setup`` compiles the dependencies of a commit's repository; ``None`` if there are none."""
    command, files = (commit_origin(commit.origin) or _UNKNOWN_ORIGIN).setup_for(commit.ecosystems)
    if not command:
        return None
    setup = Dependencies(setup=command, setup_files=tuple(files))
    return Project(Tree(), editable=(), test="", files=files, dependencies=setup)


def commit_of(project: Project) -> Commit:
    """The commit of a project that was made from one."""
    assert project.commit is not None
    return project.commit
