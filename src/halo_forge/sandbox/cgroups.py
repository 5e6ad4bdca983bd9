"""Finds the control groups (cgroup v1 and v2) of this process, so that callers can read their limits and counters."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

_ROOT = Path("/sys/fs/cgroup")
CGROUP_V2 = ""  # in place of a controller's name, because version 2 has one hierarchy for all controllers


def own_cgroups(controller: str) -> Iterator[Path]:
    """The folders of this process's cgroup and of its ancestors. A container may see only the root.

    `controller` is a cgroup v1 controller, such as ``memory``, or `CGROUP_V2`.
    """
    with suppress(OSError):
        for line in Path("/proc/self/cgroup").read_text().splitlines():
            _, controllers, name = line.split(":", 2)  # "4:memory:/docker/1f2e", or "0::/user.slice" in version 2
            if controller in controllers.split(","):
                own_group = Path(name.lstrip("/"))
                yield from (_ROOT / controller / path for path in (own_group, *own_group.parents))
