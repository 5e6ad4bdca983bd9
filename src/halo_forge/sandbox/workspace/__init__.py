"""A directory tree in a sandbox whose files outlive the commands that run in it (docs/reference/python.md).

`shell` has the class, and `arguments` checks what it is given. `files` reads and writes for the host, `changes` finds
what commands have changed, and `disk` enforces the disk limit. This package can be imported on any system; opening a
workspace needs Linux.
"""

from halo_forge.sandbox.workspace.changes import File
from halo_forge.sandbox.workspace.shell import Workspace

__all__ = ["File", "Workspace"]
