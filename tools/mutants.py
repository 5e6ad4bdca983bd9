"""``make mutants`` measures how many small bugs the quick tests notice, in the code that decides a number.

mutmut makes the mutants of the files that ``pyproject.toml`` lists, and runs the tests that reach each. Trying all of
them takes hours, so this draws some at random. It prints the diff of each survivor: either it changes nothing, or a
test is missing.

Limit: mutmut does not see that a test reaches code in a child process, so the share is a lower bound.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import subprocess
import sys
from fnmatch import fnmatch
from pathlib import Path

_MUTMUT = (sys.executable, "-m", "mutmut")
# mutmut's exit codes for: not run, the tests passed, no test collected, no test reaches it.
_SURVIVED = (None, 0, 5, 33)


def exit_codes() -> dict[str, int | None]:
    """The result of each mutant by its name, such as ``halo_forge.store.run.x_open__mutmut_3``."""
    files = Path("mutants").rglob("*.py.meta")
    return {name: code for file in files for name, code in json.loads(file.read_text())["exit_code_by_key"].items()}


def generate() -> None:
    """Write the mutants to ``mutants/``. mutmut has no command that does only this."""
    from mutmut.__main__ import copy_src_dir, create_mutants

    os.environ["MUTANT_UNDER_TEST"] = "mutant_generation"
    copy_src_dir()
    create_mutants(os.cpu_count() or 1)
    del os.environ["MUTANT_UNDER_TEST"]


def main() -> None:
    """Draw mutants, try them, and print the survivors."""
    parser = argparse.ArgumentParser(prog="python -m tools.mutants", description=__doc__)
    parser.add_argument("pattern", nargs="?", default="*", help="such as 'halo_forge.store.*'")
    parser.add_argument("--count", type=int, default=40)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    options = parser.parse_args()

    generate()
    names = sorted(name for name in exit_codes() if fnmatch(name, options.pattern))
    drawn = random.Random(options.seed).sample(names, min(options.count, len(names)))
    subprocess.run([*_MUTMUT, "run", *drawn], check=True)

    codes = exit_codes()
    survivors = [name for name in drawn if codes[name] in _SURVIVED]
    for name in survivors:
        subprocess.run([*_MUTMUT, "show", name], check=True)
    caught = len(drawn) - len(survivors)
    sys.stdout.write(f"caught {caught} of {len(drawn)} mutants, drawn from {len(names)} with seed {options.seed}\n")


if __name__ == "__main__":
    main()
