"""What a workspace adds to the time of a command, against ``bash -c`` in the same tree.

    python -m benchmarks.agents.workspace_cost TREE

TREE is a large repository, such as a checkout of django. Both sides work on copies. On a busy machine, only the CPU
times mean anything.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import subprocess
import tempfile
import timeit
from collections.abc import Callable
from functools import partial
from pathlib import Path

from benchmarks.machine import cpu_s, measured_on

import halo_forge as hf

ENV = {"PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8"}
COMMANDS = {  # command -> how often it runs
    "true": 150,
    "ls | head -3; echo x >>scratch.txt": 150,
    "/usr/bin/python3 -S -c pass": 60,
    "grep -r no-such-word . | wc -l": 2,
}


def cost_ms(work: Callable[[], object], times: int) -> tuple[float, float]:
    """The mean CPU time and the median elapsed time of `work`."""
    before_s = cpu_s()
    elapsed = timeit.repeat(work, number=1, repeat=times)
    return (cpu_s() - before_s) * 1000 / times, statistics.median(elapsed) * 1000


def run_inside(workspace: hf.Workspace, command: str) -> None:
    result = workspace.run(command)
    if result.exit_code != 0:
        raise SystemExit(f"{command}: {result}")


def measure(tree: Path, plain: Path, sandbox: str) -> None:
    with hf.Workspace(tree, sandbox=sandbox) as workspace:
        run_inside(workspace, "true")  # starts what stands by
        for command, times in COMMANDS.items():
            bash = partial(subprocess.run, ["bash", "-c", command], cwd=plain, env=ENV, capture_output=True, check=True)
            bash()  # fills the caches
            bash_cpu, bash_elapsed = cost_ms(bash, times)
            cpu, elapsed = cost_ms(partial(run_inside, workspace, command), times)
            figures = " | ".join(f"{ms:.1f}" for ms in (bash_cpu, cpu - bash_cpu, bash_elapsed, elapsed - bash_elapsed))
            shown = command.replace("|", r"\|")
            print(f"| {sandbox} | `{shown}` | {figures} |", flush=True)
        print(f"| {sandbox} | `changes()` | | {cost_ms(workspace.changes, 3)[0]:.1f} | | |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tree", type=Path)
    tree = parser.parse_args().tree
    print(measured_on(os.getloadavg()[0], f"{sum(path.is_file() for path in tree.rglob('*'))} files"), end="\n\n")
    print("| sandbox | command | bash -c, CPU ms | added | bash -c, elapsed ms | added |")
    print("|---|---|--:|--:|--:|--:|")
    with tempfile.TemporaryDirectory() as scratch:
        plain = shutil.copytree(tree, Path(scratch, "tree"), symlinks=True)
        for sandbox in ("strict", "confined"):
            measure(tree, plain, sandbox)


if __name__ == "__main__":
    main()
