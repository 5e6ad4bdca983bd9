"""Opens a task's files as a workspace. Commands there get the tools and the Python that judge the answer.

The task chooses the files; nothing here knows which ones are hidden.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from halo_forge._util.processes.closing import on_failure
from halo_forge._util.scripts import shell_script
from halo_forge.errors import JudgeError
from halo_forge.sandbox.workspace import File, Workspace
from halo_forge.tasks.dependencies import store
from halo_forge.tasks.dependencies.store import Dependency
from halo_forge.types import Problem
from halo_forge.types.project import Tree
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.registry import shell_tools
from halo_forge.verifiers.tools.interpreter import Interpreter

_DISK_MB = 4096
_MIN_MEMORY_MB = 4096
_MIN_PROCESSES = 512
_SET_UP_S = 600
_IGNORE_LINKS = "mkdir -p .git/info && echo node_modules >>.git/info/exclude"


@dataclass(frozen=True, slots=True)
class CommandEnvironment:
    """The mounts and variables that the commands in a workspace get; see `Workspace`.

    Attributes:
        linking: a shell script that links the dependencies into the tree or the home directory.
        secrets: further variables, whose values have to be masked in all output.
        servers: a shell script that starts databases.
    """

    read_only: tuple[Path, ...]
    env: Mapping[str, str]
    hidden: tuple[Path, ...] = ()
    linking: str = ""
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    servers: str = ""


def with_tools(python: Interpreter, dependencies: Sequence[Dependency] = (), commands: str = "") -> CommandEnvironment:
    """An environment with the user's tools, the programs that `commands` name, this Python and these dependencies."""
    tools = shell_tools(python, commands)
    # Mount each dependency separately, because their parent directory also holds other projects' setups.
    read_only = (*python.read_only, *tools.read_only, *(dependency.directory for dependency in dependencies))
    return CommandEnvironment(read_only, {**tools.env, **store.environment(dependencies)})


def open_tree(
    context: JudgeContext, problem: Problem, tree: Tree, path: str, environment: CommandEnvironment
) -> Workspace:
    """A workspace at `path` with the files of `tree`, as a git repository with one commit."""
    workspace = Workspace(
        {name: File(content, name in tree.executable) for name, content in tree.files.items()},
        path=path,
        env=environment.env,
        secrets=environment.secrets,
        read_only=existing_paths(environment.read_only),
        hidden=environment.hidden,
        sandbox=context.sandbox,
        memory_mb=max(_MIN_MEMORY_MB, problem.limits.apply(context.limits).memory_mb),
        disk_mb=_DISK_MB,
        processes=max(_MIN_PROCESSES, problem.limits.processes or 0),
    )
    first_commit = shell_script(__package__, "workspaces.sh")
    run_set_up(workspace, first_commit, "git could not be set up in the workspace")
    if environment.linking:
        run_set_up(workspace, f"{_IGNORE_LINKS}\n{environment.linking}", "the dependencies could not be linked")
    if environment.servers:
        workspace.start_before_commands(environment.servers)
    return workspace


def run_set_up(workspace: Workspace, script: str, error_prefix: str) -> None:
    """Run the script that finishes a new workspace; only later changes count as the agent's.

    Raises:
        JudgeError: the script fails. The workspace is closed then.
    """
    with on_failure(workspace.close):
        execution = workspace.run(script, timeout_s=_SET_UP_S)
        if execution.exit_code != 0:
            raise JudgeError(f"{error_prefix}: {execution.failure_reason}")
        workspace.mark()


def existing_paths(paths: Sequence[Path]) -> list[Path]:
    """The paths that exist or are symlinks, and can therefore be mounted."""
    return [path for path in paths if path.is_symlink() or path.exists()]
