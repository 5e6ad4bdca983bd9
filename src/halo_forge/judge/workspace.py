"""`halo_forge.Workspace`: a sandboxed directory in which users run shell commands, with their tools on its PATH."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

from halo_forge.advice import Keywords
from halo_forge.errors import require_linux
from halo_forge.sandbox import workspace
from halo_forge.sandbox.workspace import File, arguments
from halo_forge.sandbox.workspace.arguments import PathName, Paths
from halo_forge.sandbox.workspace.shell import PROGRAMS


class Workspace(workspace.Workspace):
    """A tree of files in a sandbox, and a new bash for each command. The tree and /tmp outlive the commands.

    Args:
        python: a virtual environment, or its ``python``, to put first on PATH, read-only. By default ``python`` is the
            Python that runs halo-forge, with only its standard library.
        options: see `halo_forge.sandbox.workspace.Workspace`, which also describes the other arguments.
    """

    def __init__(
        self,
        files: Mapping[str, str | bytes | File] | str | os.PathLike[str] | None = None,
        *,
        python: PathName | None = None,
        env: Mapping[str, str] | None = None,
        read_only: Paths = (),
        programs: Mapping[str, PathName] | None = None,
        **options: Any,
    ) -> None:
        require_linux()
        from halo_forge.tasks.dependencies.python.environment import named_environment
        from halo_forge.verifiers.registry import shell_tools
        from halo_forge.verifiers.tools.interpreter import find_interpreter, own_interpreter  # needs Linux

        path = None if python is None else arguments.path_name("python", python)
        with Keywords(["python"]).errors():
            interpreter = own_interpreter() if path is None else find_interpreter(named_environment(path))
        links = dict.fromkeys(("python", "python3"), interpreter.executable) if python is None else {}
        tools = shell_tools(interpreter)
        super().__init__(
            files,
            env={**tools.env, "PATH": f"{PROGRAMS}:{tools.env['PATH']}", **arguments.variables(env)},
            read_only=(*interpreter.read_only, *tools.read_only, *arguments.paths("read_only", read_only)),
            programs={**links, **arguments.programs(programs)},
            **options,
        )
