"""Mounts the user's installed dependencies in the sandbox, for a task that was made from a commit.

The judge and an agent's workspace get the same view: the packages are read-only, and copies of the project are hidden,
since they contain the solution. Paths come only from the user's cache, so a problem set cannot choose what is mounted.
"""

from __future__ import annotations

import functools
import re
import threading
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from halo_forge._util.masking import find_secrets, masked
from halo_forge.errors import JudgeError, ToolchainError, UserError, convert_errors, quote
from halo_forge.sandbox.base import WORKDIR, Command
from halo_forge.tasks.commit import own_packages
from halo_forge.tasks.commit.databases import find_servers
from halo_forge.tasks.dependencies import installed
from halo_forge.tasks.dependencies.installed.base import Packages
from halo_forge.tasks.dependencies.installed.python import installed_files
from halo_forge.tasks.dependencies.installed.releases import without_older_releases
from halo_forge.tasks.dependencies.store import Dependency
from halo_forge.tasks.function.origins import CommitOrigin, commit_origin, commit_variables
from halo_forge.tasks.originals import ProjectCopies
from halo_forge.tasks.project.command import commands_of
from halo_forge.tasks.workspaces import CommandEnvironment, with_tools
from halo_forge.types import Execution
from halo_forge.types.project import Commit, Project, Tree
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.tools.interpreter import Interpreter, find_interpreter

_MAY_BE_COMPILED = re.compile(r"\.(?:[ch](?:c|h|pp|xx)?|pyx|px[di]|rs|f|f90|cu)$")  # C, Cython, Rust, Fortran, CUDA


class CommitEnvironments:
    """Builds the `CommandEnvironment` of each commit's project once. Safe to use from several threads at once."""

    def __init__(self, context: JudgeContext) -> None:
        self._context = context
        self._interpreter = functools.cache(find_interpreter)
        self._installed = functools.cache(installed.installed_packages)
        self._cache: dict[object, CommandEnvironment] = {}
        self._lock = threading.Lock()

    def of(self, project: Project, dependencies: Sequence[Dependency]) -> CommandEnvironment:
        """The mounts and variables for the commands of a project. `dependencies` are its prebuilt libraries."""
        commit = commit_of(project)
        installation = (commit.origin, commit.ecosystems, commit.variables, commit.packages, commit.databases)
        key = (project.tree.digest, tuple(project.reference), commands_of(project), installation, tuple(dependencies))
        with self._lock:
            if key not in self._cache:
                self._cache[key] = self._build(project, dependencies)
            return self._cache[key]

    def for_workspace(self, project: Project, dependencies: Sequence[Dependency], path: str) -> CommandEnvironment:
        """The environment in which an agent can run the tests of its tree at `path`."""
        environment = self.of(project, dependencies)
        env = {**environment.env, "REPORT": f"{WORKDIR}/report"}
        if roots := commit_of(project).roots:  # the import directories of a Python project
            directories = [str(Path(path, root)) for root in roots]
            env["PYTHONPATH"] = ":".join(filter(None, [*directories, env.get("PYTHONPATH")]))
            # Otherwise `uv run` and `poetry run` would make an empty environment, and fail to fill it.
            prefix = str(Path(env["PYTHON"]).parents[1])
            env |= {"VIRTUAL_ENV": prefix, "UV_PROJECT_ENVIRONMENT": prefix, "UV_NO_SYNC": "1"}
        return replace(environment, env=env)

    def run_tests(self, project: Project, dependencies: Sequence[Dependency], command: Command) -> Execution:
        """Like `run`, with the user's secret variables, whose values are masked in the output and in the reports."""
        secrets = self.of(project, dependencies).secrets
        run = self.run(project, dependencies, replace(command, env={**command.env, **secrets}))
        stdout, stderr, result = (masked(output, secrets) for output in (run.stdout, run.stderr, run.result))
        return replace(run, stdout=stdout, stderr=stderr, result=result)

    def run(self, project: Project, dependencies: Sequence[Dependency], command: Command) -> Execution:
        """Run a command in the environment of a project."""
        environment = self.of(project, dependencies)
        env = {**environment.env, **command.env}
        return self._context.run(replace(command, read_only=environment.read_only, hidden=environment.hidden, env=env))

    def _build(self, project: Project, dependencies: Sequence[Dependency]) -> CommandEnvironment:
        commit = commit_of(project)
        origin = commit_origin(commit.origin) or CommitOrigin()
        python = self._python(origin)
        own_directory = None
        if commit.packages is not None:
            own_directory = own_packages.directory_of(commit.packages, python if commit.roots else None)
            python = own_packages.with_packages(python, own_directory)
        packages = [self._packages(name, origin, project.tree, own_directory) for name in commit.ecosystems]
        with convert_errors(UserError, to=JudgeError):
            servers = find_servers(commit.databases, self._context.sandbox.tier)

        environment = with_tools(python, dependencies, commands_of(project))
        mounted_directories = list(environment.read_only[len(python.read_only) :])  # Python's mounts are first
        mounted_directories += [directory for ecosystem in packages for directory in ecosystem.read_only]
        mounted_directories += servers.read_only
        to_hide = without_older_releases((path for ecosystem in packages for path in ecosystem.secret), project)
        if origin.folders:
            repository = Path(origin.folders[0])
            # Hide compiled extensions only if they may contain the change. Otherwise the tests still need them.
            hide_compiled = project.build is not None or any(map(_MAY_BE_COMPILED.search, project.reference))
            to_hide += installed_files(python.directories, repository, project.tree, compiled=hide_compiled)
        project_copies = ProjectCopies(python, project.tree, commit.roots, map(Path, origin.folders))
        changed_modules = [path for path in project.reference if path.endswith(".py") and path in project.tree.files]
        visible, hidden = project_copies.mounts(changed_modules, shown=mounted_directories, secret=to_hide)

        env = {**environment.env, **servers.env, "CI": "true"}  # otherwise a runner writes missing snapshots and passes
        first_in_path = [directory for ecosystem in packages for directory in ecosystem.path]
        env["PATH"] = ":".join([*first_in_path, *servers.path, env["PATH"]])
        linking = installed.linking_script(line for ecosystem in packages for line in ecosystem.linking)
        variables = _variable_values(commit)
        secrets = find_secrets(variables, project.tree.files.values())
        env |= {name: value for name, value in variables.items() if name not in secrets}
        return CommandEnvironment(visible, env, hidden, linking, secrets, servers.script)

    def _packages(self, ecosystem: str, origin: CommitOrigin, tree: Tree, own_directory: Path | None) -> Packages:
        # The project may have had another name at this commit.
        names = {*origin.own_names.get(ecosystem, ()), *installed.ECOSYSTEMS[ecosystem].own_names(tree)}
        if ecosystem == "node" and own_directory and (root := own_directory / own_packages.NODE_PROJECT).is_dir():
            directories = tuple(map(str, installed.ECOSYSTEMS[ecosystem].locate(root, tree)))
            return self._installed(ecosystem, str(root), directories, frozenset(names))
        repository = origin.folders[0] if origin.folders else "/"
        if ecosystem == "node" and origin.node_project:
            repository = origin.node_project
            if not Path(repository).is_dir():
                raise JudgeError(
                    "the project's packages are not installed; repeat its data from-repo --install command"
                )
        return self._installed(ecosystem, repository, tuple(origin.installed.get(ecosystem, ())), frozenset(names))

    def _python(self, origin: CommitOrigin) -> Interpreter:
        if self._context.python is not None or origin.python is None:
            return self._context.interpreter
        with convert_errors(ToolchainError, to=JudgeError):
            return self._interpreter(origin.python)


def _variable_values(commit: Commit) -> dict[str, str]:
    stored_values = commit_variables(commit.origin)
    if missing := [name for name in commit.variables if name not in stored_values]:
        advice = "repeat its data from-repo command on this machine"
        raise JudgeError(f"the tests need the variable {quote(missing[0])}, whose value is not in the set; {advice}")
    return {name: stored_values[name] for name in commit.variables}


def commit_of(project: Project) -> Commit:
    assert project.commit is not None
    return project.commit
