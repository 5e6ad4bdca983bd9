"""python -m tools.upgrade [NEW]: installs the last release, and compares it with the commit NEW or this environment.

It prints every difference. The exit status is 1 unless ``announced.toml`` and the changelog have each of them.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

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


def announced_in(changelog: str, groups: Iterable[Mapping[str, Any]]) -> Facts:
    """The intended new value of each "scenario: fact" that the text of the changelog announces."""
    text = " ".join(changelog.split())
    return {fact: value for group in groups if group["changelog"] in text for fact, value in group["now"].items()}


def differences(name: str, before: Facts, after: Facts, announced: Facts) -> Iterator[tuple[str, bool]]:
    """A line for each fact of a scenario that has changed or should have, and whether its new value was announced."""
    for fact in before | after:
        key = f"{name}: {fact}"
        if before.get(fact) != after.get(fact) or key in announced:
            yield f"{key}: {before.get(fact)} -> {after.get(fact)}", (key, after.get(fact)) in announced.items()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("new", type=install, nargs="?", default=Path(sys.prefix))
    parser.add_argument("--only", default="", metavar="TEXT", help="run the scenarios with this in their names")
    arguments = parser.parse_args()

    intended = tomllib.loads(Path(__file__).with_name("announced.toml").read_text())
    old, new = install(intended["release"]), arguments.new
    announced = announced_in((ROOT / "CHANGELOG.md").read_text(), intended.get("changes", ()))

    def compare(name: str) -> list[tuple[str, bool]]:
        return list(differences(name, facts_of(name, old, old), facts_of(name, new, old), announced))

    names = [name for name in SCENARIOS if arguments.only in name]
    differing = unannounced = 0
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        for found in filter(None, pool.map(compare, names)):
            differing += 1
            unannounced += not all(is_announced for _, is_announced in found)
            for line, is_announced in found:
                print(line, "(announced)" if is_announced else "(NOT ANNOUNCED)", flush=True)
    print(f"{differing} of {len(names)} scenarios differ, {unannounced} of them unannounced")
    return int(unannounced > 0)


if __name__ == "__main__":
    sys.exit(main())
