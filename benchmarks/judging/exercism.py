"""The CPU time of one answer to an exercise: in halo-forge, without it, and in the track's usual way.

The first three exercises of each language are judged with their examples. "Same commands" are the problem's own, with
what was prepared, in a temporary directory and without a sandbox. The "usual way" has nothing that was built before.

    halo-forge data prepare DIRECTORY
    python -m benchmarks.judging.exercism DIRECTORY

Limits: the examples run with your own rights. Each is measured once, and halo-forge's one run of a reference before a
problem's first answer is not counted. Java's usual way is plain javac and JUnit, because Gradle needs a network.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import psutil
from benchmarks.machine import measured_on

from halo_forge.problems import load_problems
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.tasks.dependencies.store import environment
from halo_forge.tasks.project.command import archive
from halo_forge.tasks.registry import Tasks
from halo_forge.types import Language, Limits, Problem, Sample
from halo_forge.verifiers.base import JudgeContext

EXERCISES = 3
USUAL = {
    Language.CPP: ("cmake, make", "cmake -B build -DEXERCISM_RUN_ALL_TESTS=1 && make -C build"),
    Language.GO: ("go test, empty cache", "go test ./..."),
    Language.JAVA: (
        "javac, JUnit",
        "javac -d classes $(find src -name '*.java') && "
        "java org.junit.platform.console.ConsoleLauncher -cp classes --scan-classpath classes",
    ),
    Language.JAVASCRIPT: ("jest, empty cache", 'ln -s "$NODE_PATH" node_modules && node_modules/.bin/jest'),
    Language.PYTHON: ("pytest", '"$PYTHON" -m pytest'),
    Language.RUST: ("cargo test", "cargo test --offline -- --include-ignored"),
}


def processor_s(work: Callable[[], object]) -> float:
    """What this process and all below it spend on `work`, also those that are kept ready."""

    def so_far() -> float:
        total = 0.0
        for process in (psutil.Process(), *psutil.Process().children(recursive=True)):
            with suppress(psutil.NoSuchProcess):
                total += sum(process.cpu_times()[:4])
        return total

    before = so_far()
    work()
    return so_far() - before


def judged(verifier: Tasks, problem: Problem) -> None:
    verdict = verifier.verify(problem, Sample(problem.id, 0, str(problem.solution)))
    assert verdict.passed, verdict


def by_hand(problem: Problem, commands: str, prepared: Mapping[str, str]) -> None:
    assert problem.project is not None
    with tempfile.TemporaryDirectory() as home:
        directory = Path(home, problem.id.partition("/")[2])  # CMake takes the exercise's name from it
        directory.mkdir()
        subprocess.run(
            ["tar", "-x"], input=archive(problem.project, problem.project.reference), cwd=directory, check=True
        )
        env = {"RUSTUP_HOME": str(Path.home() / ".rustup"), **os.environ, **prepared}
        env |= {"HOME": home, "TMPDIR": home, "REPORT": f"{home}/report", "PYTHON": sys.executable}
        env |= {"GOCACHE": f"{home}/go-cache", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        subprocess.run(commands, shell=True, cwd=directory, env=env, capture_output=True, check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", help="a copy of Aider's polyglot set")
    problems = [one for one in load_problems(parser.parse_args().directory).problems if one.solution is not None]
    print(f"\n## Exercism's exercises\n\n{measured_on(os.getloadavg()[0])}\n")
    print(
        f"`python -m benchmarks.judging.exercism DIRECTORY`: CPU seconds for one right answer, the mean of\n"
        f"{EXERCISES} exercises of Aider's polyglot set. The ratios are halo-forge's time divided by the other.\n\n"
        "| language | halo-forge | same commands, no sandbox | ratio | usual way | its time | ratio |\n"
        + "|---" * 7
        + "|"
    )
    with closing(open_sandbox()) as sandbox:
        verifier = Tasks(JudgeContext(sandbox, Limits()))
        for language, (title, usual) in USUAL.items():
            verifier.prepare(frozenset({language}))
            ours = same = other = 0.0
            for problem in [one for one in problems if one.language is language][:EXERCISES]:
                assert problem.project is not None
                prepared = environment(verifier.dependencies([problem]))
                judged(verifier, problem)
                ours += processor_s(partial(judged, verifier, problem)) / EXERCISES
                own = f"({problem.project.build}\n) && ({problem.project.test}\n)"
                same += processor_s(partial(by_hand, problem, own, prepared)) / EXERCISES
                other += processor_s(partial(by_hand, problem, usual, prepared)) / EXERCISES
            cells = (language, f"{ours:.2f}", f"{same:.2f}", f"{ours / same:.2f}", title, f"{other:.2f}")
            print(f"| {' | '.join(cells)} | {ours / other:.2f} |", flush=True)


if __name__ == "__main__":
    main()
