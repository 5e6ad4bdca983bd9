"""Compares the CPU time and memory of reading 100,000 rows from a new JSONL file, and through a loader of that file."""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

LOADER = "import json\n\ndef problems():\n    return map(json.loads, open('rows.jsonl'))\n"
MEASURE = """
import resource, sys, time
from halo_forge.problems import load_problems

load_problems(sys.argv[1]).hash
print(f"{sys.argv[1]}: {time.process_time():.1f} s, {resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024} MB")
"""


def row(number: int) -> dict[str, object]:
    """Half of the rows have asserts, and the others have calls."""
    task = {"id": number, "language": "python", "prompt": f"Write f(x) in Python, which adds {number}."}
    if number % 2:
        return task | {"tests": "".join(f"assert f({x}) == {x + number}\n" for x in range(3))}
    return task | {"entry_point": "f", "cases": [{"args": [x], "expected": x + number} for x in range(3)]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=100_000)
    rows = parser.parse_args().rows

    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "load.py").write_text(LOADER)
        with Path(folder, "rows.jsonl").open("w") as file:
            file.writelines(json.dumps(row(number)) + "\n" for number in range(rows))

        environment = os.environ | {"XDG_CACHE_HOME": folder}
        for name in ("rows.jsonl", "load.py"):
            subprocess.run([sys.executable, "-c", MEASURE, name], cwd=folder, env=environment, check=True)


if __name__ == "__main__":
    main()
