"""How fast are problems with 100 tests judged, against a bare process for each test?

The peer starts `python -I -S`, or the compiled C++ program, for each test, without isolation and with no limit but a
timeout. It compiles with the flags that halo-forge uses. Both sides have two workers and take turns, so that a machine
that becomes busy slows both down. All answers are right and differ by a comment, so every test is run.

    python -m benchmarks.judging.many_tests
"""

from __future__ import annotations

import argparse
import itertools
import os
import random
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from operator import truediv
from pathlib import Path

from benchmarks.machine import measured_on

from halo_forge import Judge

WORKERS, TIMEOUT_S = 2, 60.0
PLAIN = "input()\nxs = list(map(int, input().split()))\nprint(max(xs) - min(xs))\n"
WITH_IMPORTS = """\
import sys
from collections import Counter
from heapq import nlargest, nsmallest

def main():
    counts = Counter(map(int, sys.stdin.read().split()[1:]))
    print(nlargest(1, counts)[0] - nsmallest(1, counts)[0])

main()
"""
CPP = """\
#include <algorithm>
#include <iostream>
#include <vector>
int main() {
    int n;
    std::cin >> n;
    std::vector<int> xs(n);
    for (int &x : xs) std::cin >> x;
    std::cout << *std::max_element(xs.begin(), xs.end()) - *std::min_element(xs.begin(), xs.end()) << '\\n';
}
"""
PROGRAMS = {
    "Python, no imports": ("python", PLAIN),
    "Python, `collections` and `heapq`": ("python", WITH_IMPORTS),
    "C++, with compiling": ("cpp", CPP),
}
Cases = list[dict[str, str]]


def make_cases(count: int) -> Cases:
    """Lists of up to 200 numbers, with their range."""
    rng = random.Random(0)
    lists = [rng.choices(range(10**6), k=rng.randint(1, 200)) for _ in range(count)]
    return [
        {"stdin": f"{len(xs)}\n{' '.join(map(str, xs))}\n", "expected_output": f"{max(xs) - min(xs)}\n"} for xs in lists
    ]


def by_processes(language: str, cases: Cases, code: str) -> bool:
    """Whether a new process for each case prints what is expected."""
    with tempfile.TemporaryDirectory() as directory:
        source, program = Path(directory, "main.py" if language == "python" else "main.cpp"), Path(directory, "main")
        source.write_text(code)
        command = [os.path.realpath(sys.executable), "-I", "-S", str(source)]
        if language == "cpp":
            subprocess.run(["g++", "-O2", "-std=gnu++17", "-pthread", "-o", program, source], check=True)
            command = [str(program)]
        run = partial(subprocess.run, command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        return all(run(input=case["stdin"]).stdout == case["expected_output"] for case in cases)


def by_judge(judge: Judge, language: str, cases: Cases, code: str) -> bool:
    """Whether halo-forge accepts the program."""
    return judge(code, language=language, cases=cases).passed


def answers_a_second(passes: Callable[[str], bool], answers: list[str]) -> float:
    """The rate at which the workers judge answers, which are all right."""
    with ThreadPoolExecutor(WORKERS) as pool:
        began = time.perf_counter()
        assert all(pool.map(passes, answers))
        return len(answers) / (time.perf_counter() - began)


def main() -> None:
    """Measure, and print a section of Markdown."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tests", type=int, default=100, help="of the problem")
    parser.add_argument("--answers", type=int, default=8, help="in each round")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    command = shlex.join(["python", "-m", "benchmarks.judging.many_tests", *sys.argv[1:]])
    cases, numbers = make_cases(options.tests), itertools.count()
    print(f"\n## Problems with many tests\n\n{measured_on(os.getloadavg()[0])}\n")
    print(f"`{command}`: tests a second with {WORKERS} workers, as medians of rounds in which both took turns.\n")
    print("| program | a bare process for each test | `Judge` | ratio (lowest to highest) |\n|---|---|---|---|")
    with Judge(workers=WORKERS) as judge:
        for title, (language, code) in PROGRAMS.items():
            sides = partial(by_processes, language, cases), partial(by_judge, judge, language, cases)
            comment = "#" if language == "python" else "//"
            rounds = []
            for _ in range(1 + options.rounds):  # the first one starts the workers
                answers = [f"{code}{comment} {next(numbers)}\n" for _ in range(options.answers)]
                rounds.append([options.tests * answers_a_second(side, answers) for side in sides])
            bare, ours = zip(*rounds[1:], strict=True)
            ratios = list(map(truediv, ours, bare))
            rates = f"{statistics.median(bare):.0f} | {statistics.median(ours):.0f}"
            spread = f"{min(ratios):.1f} to {max(ratios):.1f}"
            print(f"| {title} | {rates} | {statistics.median(ratios):.1f} ({spread}) |", flush=True)


if __name__ == "__main__":
    main()
