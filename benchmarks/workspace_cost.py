"""What a workspace adds to the time of a command, against ``bash -c`` in the same tree.

    python benchmarks/workspace_cost.py TREE

TREE is a large repository, such as a checkout of django. Both sides work on copies, and take turns.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from machine import measured_on

import halo_forge as hf

COMMANDS = {  # command -> how often it runs
    "true": 300,
    "ls | head -3; echo x >>scratch.txt": 300,
    "python3 -S -c pass": 100,
    "grep -r no-such-word . | wc -l": 7,
}


def elapsed_ms(work: Callable[[], object]) -> float:
    started = time.perf_counter()
    work()
    return (time.perf_counter() - started) * 1000


def run_inside(workspace: hf.Workspace, command: str) -> None:
    result = workspace.run(command)
    if result.exit_code != 0:
        raise SystemExit(f"{command}: {result}")


def measure(tree: Path, plain: Path, sandbox: str) -> None:
    started = time.perf_counter()
    with hf.Workspace(tree, sandbox=sandbox) as workspace:
        run_inside(workspace, "true")
        open_s = time.perf_counter() - started
        env = {"PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8"}
        for command, times in COMMANDS.items():
            bash = partial(subprocess.run, ["bash", "-c", command], cwd=plain, env=env, capture_output=True, check=True)
            pairs = [(elapsed_ms(bash), elapsed_ms(partial(run_inside, workspace, command))) for _ in range(times)]
            outside, inside = map(statistics.median, zip(*pairs, strict=True))
            mean_added = statistics.mean(ours - theirs for theirs, ours in pairs)
            shown = command.replace("|", r"\|")
            print(
                f"| {sandbox} | `{shown}` | {outside:.1f} | {inside:.1f} | {inside - outside:.1f} | {mean_added:.1f} |"
            )
        print(f"| {sandbox} | open, with the copy | | {open_s * 1000:.0f} | | |")
        print(f"| {sandbox} | `changes()` | | {elapsed_ms(workspace.changes):.0f} | | |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tree", type=Path)
    tree = parser.parse_args().tree
    print(measured_on(os.getloadavg()[0], f"{sum(path.is_file() for path in tree.rglob('*'))} files"), end="\n\n")
    print("| sandbox | command | bash -c, median ms | workspace, median ms | added | added, mean |")
    print("|---|---|--:|--:|--:|--:|")
    with tempfile.TemporaryDirectory() as scratch:
        plain = shutil.copytree(tree, Path(scratch, "tree"), symlinks=True)
        for sandbox in ("strict", "confined"):
            measure(tree, plain, sandbox)


if __name__ == "__main__":
    main()
