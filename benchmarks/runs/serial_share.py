"""The share of judging's CPU time that is spent in the run's own process, and so cannot use further cores.

    python -m benchmarks.runs.serial_share

Each kind of test has six problems with 16 right answers. Converting the rows, which happens once, is not counted.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import subprocess
import sys
import tempfile
from datetime import date

from benchmarks.runs.real_sizes import contest_row, packed_tests, write

NAMES = ["a" * length for length in range(1, 7)]
SCORE = """
import atexit, os, runpy
from halo_forge.judge.helpers import HelpedVerifier
verify, starts = HelpedVerifier.verify, []
HelpedVerifier.verify = lambda *arguments: starts.append(os.times()) or verify(*arguments)
atexit.register(lambda: print(*(now - then for now, then in zip(os.times(), starts[0]))))
runpy.run_module("halo_forge", run_name="__main__")
"""


def measure(megabytes: float, *, are_calls: bool) -> str:
    tests = packed_tests(megabytes, are_calls=are_calls)
    method = "class Solution:\n    def add(self, numbers): return sum(numbers)"
    code = method if are_calls else "print(sum(map(int, input().split())))"
    write("p.jsonl", (contest_row(name, date.today(), tests, are_calls=are_calls) for name in NAMES))
    write("a.jsonl", ({"task_id": name, "solution": f"n = {n}\n{code}"} for name in NAMES for n in range(16)))

    command = [sys.executable, "-c", SCORE, "benchmark", "score", "a.jsonl", "-p", "p.jsonl", "--workers", "8"]
    output = subprocess.check_output(command, text=True, env=os.environ | {"XDG_CACHE_HOME": os.getcwd()})
    *times, _ = map(float, output.splitlines()[-1].split())
    return f"{sum(times[:2]):.2f} of {sum(times):.1f} CPU s, or {sum(times[:2]) / sum(times):.1%}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=float, nargs="+", default=[0.5, 5], help="of the tests of a problem")
    sizes = parser.parse_args().megabytes

    for kind in ("standard input", "calls"):
        for megabytes in sizes:
            with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
                print(f"{kind}, {megabytes} MB: {measure(megabytes, are_calls=kind == 'calls')}", flush=True)


if __name__ == "__main__":
    main()
