"""python -m tools.upgrade OLD [NEW]: installs these commits, and compares them. NEW defaults to this environment.

The exit status is 1 if anything differs. Each difference should be a correction that the changelog names.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tools.upgrade.scenarios import SCENARIOS, Facts, Version

ROOT = Path(__file__).parents[2]
_AT_ONCE = 3  # some scenarios mostly wait


def install(commit: str) -> Path:
    """The environment with this commit and its own pinned dependencies. It is kept for the next time."""
    found = subprocess.run(
        ["git", "rev-parse", "-q", "--verify", f"{commit}^{{commit}}"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    if found.returncode:
        raise ValueError(commit)
    environment = ROOT / ".cache/upgrade" / found.stdout.strip()
    if not (environment / "installed").exists():
        print(f"installing {commit} ...", file=sys.stderr)
        with tempfile.TemporaryDirectory() as source:
            archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
            subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
            uv = [sys.executable, "-m", "uv", "--quiet", "--system-certs"]
            subprocess.run([*uv, "venv", "--clear", "--python", sys.executable, environment], check=True)
            packages = ["--constraints", "constraints.txt", ".[serve]"]
            subprocess.run([*uv, "pip", "install", "--python", environment, *packages], cwd=source, check=True)
        (environment / "installed").touch()
    return environment


def facts_of(name: str, environment: Path, older: Path) -> Facts:
    with tempfile.TemporaryDirectory() as folder:
        return SCENARIOS[name](Version(environment, Path(folder)), Version(older, Path(folder)))


def differences(name: str, old: Path, new: Path) -> list[str]:
    before, after = facts_of(name, old, old), facts_of(name, new, old)
    changed = (fact for fact in before | after if before.get(fact) != after.get(fact))
    return [f"{name}: {fact}: {before.get(fact)} -> {after.get(fact)}" for fact in changed]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=install)
    parser.add_argument("new", type=install, nargs="?", default=Path(sys.prefix))
    parser.add_argument("--only", default="", metavar="TEXT", help="run the scenarios with this in their names")
    arguments = parser.parse_args()

    names, differing = [name for name in SCENARIOS if arguments.only in name], 0
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        for lines in filter(None, pool.map(lambda name: differences(name, arguments.old, arguments.new), names)):
            differing += 1
            print(*lines, sep="\n", flush=True)
    print(f"{differing} of {len(names)} scenarios differ")
    return int(differing > 0)


if __name__ == "__main__":
    sys.exit(main())
