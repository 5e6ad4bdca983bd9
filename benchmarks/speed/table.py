"""How much CPU time does each interface of halo-forge take, beside its floor or a peer?

    python -m benchmarks.speed.table [PART …] [--human-eval ENV] [--beside ENV] [--scale 0.1]

An ENV is a virtual environment. `--human-eval` names one with that package. `--beside` names one with another
halo-forge, which gets a second column, so that you can see what a change has done.

All processes of a command count. Each installation has its own cache, which is warm unless a row says otherwise.
Limits: the programs are small, and a busy machine makes CPU time itself vary by about a fifth.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import fmean, median
from typing import NamedTuple

import httpx2
import psutil
from benchmarks.machine import measured_on
from benchmarks.speed.answers import answer, problem, quick_model, write_lines
from benchmarks.speed.clock import TaskClock
from benchmarks.speed.programs import FUNCTIONS, PLAIN_CPP, Function, cpp_programs

from halo_forge.problems import load_problems
from halo_forge.sandbox.bubblewrap import find_bwrap

WORKERS = 2
WARM_UP_CALLS = 5  # they start the processes that stand by, and fill the caches
AFTER_A_CALL_S = 0.03  # the sandbox cleans up, and prepares the next call
BWRAP_OPTIONS = (
    "--unshare-all --die-with-parent --ro-bind /usr /usr --symlink usr/bin /bin --symlink usr/lib /lib "
    "--symlink usr/lib64 /lib64 --proc /proc --dev /dev --tmpfs /tmp bash -c true"
)
HUMAN_EVAL = f"""
import multiprocessing, sys
from human_eval.evaluation import evaluate_functional_correctness
multiprocessing.set_start_method("fork")  # twice as fast as Python's default
assert evaluate_functional_correctness(sys.argv[1], [1], n_workers={WORKERS})["pass@1"] == 1
"""
FIRST_JUDGE_CALL = """
import halo_forge as hf
with hf.Judge() as judge:
    assert judge("def f(): return 1", tests="assert f() == 1").passed
"""
FIRST_REWARD = """
from halo_forge.rewards import compute_score
compute_score("set", "def f(): return 1", "assert f() == 1")
"""
# These two make a call for each line of their input, and answer with a line.
WORKSPACE_STEPS = """
import sys, halo_forge as hf
with hf.Workspace({"file": ""}) as workspace:
    for line in sys.stdin:
        assert workspace.run("true").exit_code == 0
        print(flush=True)
"""
JUDGE_CALLS = """
import json, sys, halo_forge as hf
answer, keys = json.loads(sys.argv[1])
with hf.Judge() as judge:
    for line in sys.stdin:
        verdict = judge(answer.replace("NUMBER", line.strip()), **keys)
        assert verdict.passed, verdict.detail
        print(flush=True)
"""
PEAK_MEMORY = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss / 1024)
"""


class Row(NamedTuple):
    """The CPU seconds of each installation, and those of what they are compared `against`."""

    what: str
    seconds: list[float]
    against: str
    against_seconds: list[float]
    is_peer: bool = False  # then the ratio says how much faster halo-forge is

    def __str__(self) -> str:
        cells = []
        for ours, theirs in zip(self.seconds, self.against_seconds, strict=True):
            ratio = f"{theirs / ours:.2f} times as fast" if self.is_peer else f"{ours / theirs:.2f} times as much"
            cells.append(f"{_duration(ours)}, {ratio}")
        return f"| {self.what} | {self.against}, {_duration(self.against_seconds[0])} | {' | '.join(cells)} |"


def _duration(seconds: float) -> str:
    return f"{seconds * 1000:.3g} ms" if seconds < 0.9995 else f"{seconds:.3g} s"


@dataclass(frozen=True)
class Installation:
    """A virtual environment, with a folder for its cache and its results."""

    environment: Path
    folder: Path
    clock: TaskClock

    @property
    def variables(self) -> dict[str, str]:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("PYTHON")}
        return inherited | {"XDG_CACHE_HOME": str(self.folder / "cache"), "GOCACHE": str(self.folder / "go")}

    def seconds(self, *words: object, statuses: tuple[int, ...] = (0,)) -> float:
        """Run a command. Its output is left in the file ``output``."""
        before = self.clock.seconds()
        with (self.folder / "output").open("w") as output:
            status = subprocess.call(
                list(map(str, words)), cwd=self.folder, env=self.variables, stdout=output, stderr=output
            )
        if status not in statuses:
            raise SystemExit(f"{words} ended with {status}:\n{self.output}")
        return self.clock.seconds() - before

    @property
    def output(self) -> str:
        return (self.folder / "output").read_text()

    def command(self, line: str, statuses: tuple[int, ...] = (0,)) -> float:
        return self.seconds(self.environment / "bin/halo-forge", *line.split(), statuses=statuses)

    def python(self, program: str, *arguments: object) -> float:
        return self.seconds(self.environment / "bin/python", "-W", "ignore", "-c", program, *arguments)

    @contextmanager
    def calls(self, program: str, *arguments: str) -> Iterator[Callable[[int], float]]:
        """Start a program that makes calls, and yield the function that times one."""
        command, pipe = [self.environment / "bin/python", "-c", program, *arguments], subprocess.PIPE
        with psutil.Popen(command, cwd=self.folder, env=self.variables, stdin=pipe, stdout=pipe, text=True) as caller:

            def call(number: int) -> float:
                before = self.clock.seconds()
                print(number, file=caller.stdin, flush=True)
                if not caller.stdout.readline():
                    raise SystemExit(f"a call has failed in {self.environment}")
                time.sleep(AFTER_A_CALL_S)
                return self.clock.seconds() - before

            yield call

    def first_page(self, runs: str) -> float:
        before = self.clock.seconds()
        command = [self.environment / "bin/halo-forge", "view", runs, "--port", "0"]
        with psutil.Popen(
            command, cwd=self.folder, env=self.variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as server:
            address = next(found[0] for line in server.stdout if (found := re.search(r"http://\S+", line)))
            httpx2.get(address, trust_env=False, timeout=None, follow_redirects=True).raise_for_status()
            server.terminate()
        return self.clock.seconds() - before


@dataclass(frozen=True)
class Table:
    """Each public method yields the rows of one part. The installations take turns, so they meet the same load."""

    installations: list[Installation]
    plain: Installation
    model: str
    scale: float

    def start(self) -> Iterator[Row]:
        self._score_answers(1, "first", "second")
        run = f"benchmark run -m {self.model} -p problems.jsonl -n 1"
        lines = {
            "`manual`": "manual",
            "`cache`": "cache",
            "`data list`": "data list",
            "`report` of a small result": "benchmark report first.json",
            "`compare` of two": "benchmark compare first.json second.json",
            "a run of one problem": f"{run} --fresh",
            "its dry run": f"{run} --dry-run",
            "`doctor` again": "doctor",
            "`verifiers list` again": "verifiers list",
        }
        programs = {
            "`hf.load_result`": "import halo_forge as hf; hf.load_result('first.json')",
            "the first call of `Judge`": FIRST_JUDGE_CALL,
            "the first call of a reward": FIRST_REWARD,
        }

        for what, line in lines.items():
            statuses = (0, 1) if line == "doctor" else (0,)  # it may find a tool that is missing
            yield self._against_help(what, Installation.command, line, statuses)
        for what, program in programs.items():
            yield self._against_help(what, Installation.python, program)

    def repeats(self) -> Iterator[Row]:
        count = self._sized(1640)
        judged = self._score_answers(count, "large")
        again = self._each(Installation.command, "benchmark score large.jsonl -p problems.jsonl -o large.json")
        yield Row(f"`score` of {count:,} answers again", again, "the first `score`", judged)
        updated = self._each(Installation.command, "benchmark update large.json")
        yield Row("`update` of them", updated, "the first `score`", judged)

    def pages(self) -> Iterator[Row]:
        names = ("model-a", "model-b", "model-c")
        self._score_answers(self._sized(164), *names)
        floor = self._each(Installation.command, "--help")
        for one in self.installations:
            _copy_runs(one.folder, names, "many", self._sized(200))
            _copy_runs(one.folder, names, "some", self._sized(30))

        pages = self._each(Installation.first_page, "many")
        yield Row(f"`view`'s first page of {self._sized(200)} runs", pages, "`--help`", floor)
        report = ["benchmark", "report", "some", "--html", "some.html"]
        seconds = [one.python(PEAK_MEMORY, one.environment / "bin/halo-forge", *report) for one in self.installations]
        memory = " and ".join(f"{float(one.output.split()[-1]):.0f} MB" for one in self.installations)
        yield Row(f"`report --html` of {self._sized(30)} runs, in {memory}", seconds, "`--help`", floor)

    def workspace(self) -> Iterator[Row]:
        command = (find_bwrap(), *BWRAP_OPTIONS.split())
        plain, *steps = self._each_call(200, lambda _: self.plain.seconds(*command), WORKSPACE_STEPS)
        yield Row("`Workspace.run`", steps, "plain bwrap", [plain] * len(steps))

    def cpp(self) -> Iterator[Row]:
        programs = cpp_programs(self._sized(125))
        plain, passes = 0.0, []
        for program in programs:
            (self.plain.folder / "main.cpp").write_text(program.source)
            plain += self.plain.seconds("sh", "-c", PLAIN_CPP, statuses=(0, 1))
            passes.append(self.plain.output.rstrip() == program.expected_output.rstrip())

        for one in self.installations:
            problems = ({"id": n, "prompt": f"Write program {n}.", "language": "cpp"} for n in range(len(programs)))
            tested = (row | {"expected_output": p.expected_output} for row, p in zip(problems, programs, strict=True))
            write_lines(one.folder / "problems.jsonl", tested)
            write_lines(
                one.folder / "cpp.jsonl", ({"task_id": n, "solution": p.source} for n, p in enumerate(programs))
            )
            shutil.rmtree(one.folder / "cache", ignore_errors=True)
        for cache in ("an empty cache", "a warm cache"):
            seconds = self._score("cpp", "problems.jsonl", passes=sum(passes))
            what = f"`score` of {len(programs)} C++ programs, with {cache}"
            yield Row(what, seconds, "g++", [plain] * len(seconds), is_peer=True)

    def languages(self) -> Iterator[Row]:
        for language, function in FUNCTIONS.items():
            keys = {"language": language, "tests": function.tests, "entry_point": function.entry_point}
            arguments = JUDGE_CALLS, json.dumps([function.answer, keys])
            plain, *seconds = self._each_call(30, partial(self._by_hand, function), *arguments)
            yield Row(f"{function.title} through `Judge()`", seconds, "its toolchain", [plain] * len(seconds), True)

    def humaneval(self) -> Iterator[Row]:
        samples = [
            {"task_id": one.id, "completion": f"{one.solution}\n# {number}\n"}
            for one in load_problems("humaneval").problems
            for number in range(self._sized(5, least=1))
        ]
        for one in (self.plain, *self.installations):
            write_lines(one.folder / "references.jsonl", samples)
        peer = self.plain.python(HUMAN_EVAL, "references.jsonl")
        seconds = self._score("references", "humaneval", passes=len(samples))
        yield Row(f"`score` of {len(samples)} HumanEval answers", seconds, "human-eval", [peer] * len(seconds), True)

    def _sized(self, count: int, least: int = 2) -> int:
        return max(least, round(count * self.scale))

    def _each(self, measure: Callable[..., float], *arguments: object) -> list[float]:
        return [measure(one, *arguments) for one in self.installations]

    def _against_help(self, what: str, measure: Callable[..., float], *arguments: object) -> Row:
        """The medians of several rounds, in which ``--help`` takes turns with the command."""
        rounds = [
            (*self._each(measure, *arguments), *self._each(Installation.command, "--help"))
            for _ in range(self._sized(5))
        ]
        medians, count = [median(times) for times in zip(*rounds, strict=True)], len(self.installations)
        return Row(what, medians[:count], "`--help`", medians[count:])

    def _each_call(self, count: int, plain: Callable[[int], float], program: str, *arguments: str) -> list[float]:
        """The mean seconds of a call, for `plain` and then for each installation. They take turns."""
        with ExitStack() as stack:
            calls = [plain, *(stack.enter_context(one.calls(program, *arguments)) for one in self.installations)]
            turns = [[call(100 + turn) for call in calls] for turn in range(WARM_UP_CALLS + self._sized(count))]
        return [fmean(times) for times in zip(*turns[WARM_UP_CALLS:], strict=True)]

    def _by_hand(self, function: Function, number: int) -> float:
        source = function.answer.replace("NUMBER", str(number)) + function.tests
        (self.plain.folder / function.file).write_text(source)
        return self.plain.seconds("sh", "-c", function.plain_command)

    def _score(self, name: str, problems: str, passes: int | None = None) -> list[float]:
        line = f"benchmark score {name}.jsonl -p {problems} -o {name}.json --workers {WORKERS} --fresh"
        seconds = self._each(Installation.command, line)
        for one in self.installations:
            samples = map(json.loads, (one.folder / f"{name}.samples.jsonl").read_text().splitlines())
            if passes is not None and (found := sum(sample["passed"] for sample in samples)) != passes:
                raise SystemExit(f"{one.environment} passes {found} samples of {name}, and the peer {passes}")
        return seconds

    def _score_answers(self, count: int, *names: str) -> list[float]:
        """Make a result of each name on `count` problems. Returns the seconds of the last."""
        for one in self.installations:
            write_lines(one.folder / "problems.jsonl", map(problem, range(count)))
            for seed, name in enumerate(names):
                samples = ({"task_id": f"total-{n}", "solution": answer(n, seed)} for n in range(count))
                write_lines(one.folder / f"{name}.jsonl", samples)
        return [self._score(name, "problems.jsonl") for name in names][-1]


def _copy_runs(folder: Path, names: tuple[str, ...], target: str, count: int) -> None:
    """Fill a folder with copies of the runs `names`, each under a name of its own."""
    (folder / target).mkdir()
    for number in range(count):
        name, new_name = names[number % len(names)], f"model-{number}"
        for file in folder.glob(f"{name}.*"):
            copy = folder / target / file.name.replace(name, new_name)
            if file.suffix == ".json":
                copy.write_text(file.read_text().replace(name, new_name))
            elif file.name != f"{name}.jsonl":
                copy.hardlink_to(file)


PARTS = [name for name in vars(Table) if not name.startswith("_")]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", choices=PARTS, metavar="PART", help=f"{', '.join(PARTS)}; by default all")
    parser.add_argument("--human-eval", type=Path, metavar="ENV", help="without it, the part humaneval is left out")
    parser.add_argument("--beside", type=Path, metavar="ENV", action="append", default=[])
    parser.add_argument("--scale", type=float, default=1, help="multiplies the sizes of the inputs")
    options = parser.parse_args()
    parts = [name for name in options.parts or PARTS if name != "humaneval" or options.human_eval]

    print(measured_on(os.getloadavg()[0]), end="\n\n")
    print("| CPU time of | against |", *(f"{name} |" for name in ("halo-forge", *options.beside)))
    print("|---" * (3 + len(options.beside)) + "|")
    with tempfile.TemporaryDirectory() as scratch, quick_model() as model:
        clock = TaskClock()  # after the server has started, whose threads it would count
        environments = [options.human_eval or Path(sys.prefix), Path(sys.prefix), *options.beside]
        plain, *ours = (
            Installation(one.absolute(), Path(tempfile.mkdtemp(dir=scratch)), clock) for one in environments
        )
        table = Table(ours, plain, model, options.scale)
        for part in parts:
            for row in getattr(table, part)():
                print(row, flush=True)


if __name__ == "__main__":
    main()
