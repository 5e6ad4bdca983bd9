"""An agent's workspace for an instance: the installed commit at ``/testbed``, without its later history or tests."""

from __future__ import annotations

from halo_forge.dependencies.swe_bench.environments import LAYER_VARIABLE
from halo_forge.errors import JudgeError, SandboxError, last_line
from halo_forge.sandbox.base import WORKDIR
from halo_forge.sandbox.workspace import Workspace
from halo_forge.verifiers.project.git_patches import fitting_a_patch
from halo_forge.verifiers.project.instance import checkout, patches
from halo_forge.verifiers.project.instance.script import TREE
from halo_forge.verifiers.project.instance.verifier import Prepared

_SETUP_S = 600
_SETUP = f"""
{checkout.UNPACK}
rm -f "$TMPDIR"/{{{checkout.GIT},{checkout.FILES},{checkout.LAYER}}}
git update-index -q --refresh
git config gc.auto 0
"""
_CACHES = frozenset({"__pycache__", ".pytest_cache", ".mypy_cache", ".hypothesis", ".tox"})


def open_workspace(prepared: Prepared) -> Workspace:
    """A new workspace for an instance. The caller closes it.

    Raises:
        JudgeError: it can't be set up.
    """
    tools, limits = prepared.tools, checkout.LIMITS
    env = {**tools.env, "PATH": f"{WORKDIR}/env/bin:{tools.env['PATH']}", LAYER_VARIABLE: f"{WORKDIR}/env"}
    if tools.environment is None:
        env["PYTHONPATH"] = f"{TREE}:{TREE}/src"
    archives = prepared.archives(with_bytecode=False)  # its gaps would show which files the gold patch changes
    try:
        workspace = Workspace(
            {f"{WORKDIR}/{name}": content for name, content in archives.items()},
            path=TREE,
            env=env,
            read_only=[path for path in tools.read_only if path.is_symlink() or path.exists()],
            hidden=tools.hidden,
            sandbox=tools.context.sandbox,
            memory_mb=limits.memory_mb,
            disk_mb=limits.tmp_mb,
            processes=limits.processes,
        )
    except SandboxError as error:
        raise JudgeError(str(error)) from error
    try:
        done = workspace.run(_SETUP, timeout_s=_SETUP_S)
        if done.exit_code != 0:
            raise JudgeError(f"the tree could not be made: {last_line(done.stderr) or done.killed_by}")
        workspace.mark()
    except BaseException:
        workspace.close()
        raise
    return workspace


def final_patch(prepared: Prepared, workspace: Workspace) -> str:
    """The changes in the workspace as a patch, without caches and without the files that git ignores."""
    changes = workspace.changes(fitting_a_patch(lambda path: _CACHES.isdisjoint(path.lower().split("/"))))
    return patches.to_patch(changes, prepared.git(), prepared.tools)
