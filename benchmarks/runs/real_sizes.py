"""CPU time at the sizes that the guide recommends.

    python -m benchmarks.runs.real_sizes FOLDER [WORK...]

It generates 4 GB of rows in the real sets' formats in FOLDER, once. The recipe needs the extra `train`.
"""

from __future__ import annotations

import base64
import json
import os
import pickle
import random
import shutil
import subprocess
import sys
import zlib
from collections.abc import Iterable
from datetime import date
from pathlib import Path

from halo_forge.problems.sets import livecodebench_files
from halo_forge.problems.sets.benchmarks import BENCHMARKS, UPDATES

PERIOD = ["-p", "livecodebench:release_v6", "--since", "2024-08"]
RUN = ["-m", "halo_forge", "benchmark", "run", "-m", "scripted:answers.jsonl", "-n", "1", "-o", "out/r.json"]
RECIPE = (
    "-m halo_forge benchmark full --model HuggingFaceTB/SmolLM2-135M --prompts instruct.jsonl --limit 15000 --cycles 1 "
    "--train-samples 4 --per-problem 2 --references unsolved --test-share 0.05 --dev-share 0 --samples 2 "
    "--also-test humaneval --dry-run"
)
UNTIL_FIRST_REQUEST = """
import os, runpy
from halo_forge.runs.from_model import generation
generation.judge_all = lambda *_: os._exit(0)
runpy.run_module("halo_forge", run_name="__main__")
"""
REWARDS = """
import json, time
from halo_forge.rewards import code_reward
code_reward(["Write f."], ["def f(): return 1"], tests=["assert f() == 1"])
rows = [json.load(open("row.json")) for _ in range(16)]
start = time.process_time()
code_reward(["Add."] * 16, [f"print({-n})" for n in range(16)], **{key: [row[key] for row in rows] for key in rows[0]})
print(time.process_time() - start)
"""


def write(path: str | Path, rows: Iterable[object]) -> None:
    if not (path := Path(path)).exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("w") as file:
            file.writelines(json.dumps(row) + "\n" for row in rows)


def packed_tests(megabytes: float, *, are_calls: bool) -> str:
    """40 tests in LiveCodeBench's encoding, of about this size. The task is to add numbers."""
    draw = random.Random(0)
    inputs = [draw.choices(range(10**9), k=int(megabytes * 4000)) for _ in range(40)]
    tests = [{"input": str(one) if are_calls else " ".join(map(str, one)), "output": str(sum(one))} for one in inputs]
    return base64.b64encode(zlib.compress(pickle.dumps(json.dumps(tests)), 1)).decode()


def contest_row(name: str, day: date, tests: str, *, are_calls: bool) -> dict[str, str]:
    public = [{"input": f"[{len(name)}, 0]" if are_calls else f"{len(name)} 0", "output": str(len(name))}]
    return {
        "question_id": name,
        "question_content": f"Add the numbers of {name}.",
        "starter_code": "def add(numbers):" if are_calls else "",
        "contest_date": str(day),
        "metadata": json.dumps({"func_name": "add"} if are_calls else {}),
        "public_test_cases": json.dumps(public),
        "private_test_cases": tests,
    }


def write_livecodebench() -> None:
    release = BENCHMARKS[PERIOD[1]]
    folder = Path("hub", f"datasets--{release.repository.replace('/', '--')}", "snapshots", release.revision)
    calendar = livecodebench_files._calendar()
    for file, count, megabytes in UPDATES:
        if max(calendar[file]) >= date(2024, 8, 1) and not (folder / file).exists():
            tests = [packed_tests(megabytes / count, are_calls=are_calls) for are_calls in (False, True)]
            days = enumerate(calendar[file])
            write(
                folder / file, (contest_row(f"{file}-{n}", day, tests[n % 2], are_calls=n % 2 == 1) for n, day in days)
            )
    names = [f"{file}-{n}" for file in calendar for n in range(len(calendar[file]))]
    names += [f"HumanEval/{n}" for n in range(164)]
    write("answers.jsonl", ({"problem_id": name, "text": "    return 1" if "/" in name else "No."} for name in names))


def instruct_row(number: int, sentences: int = 10) -> dict[str, str]:
    """A row like OpenCodeInstruct's."""
    draw = random.Random(number)
    words = ["".join(draw.choices("abcdefghiklmnoprstu", k=draw.randint(3, 9))) for _ in range(3 * sentences)]
    name = "_".join(words[:2])
    task = " ".join(" ".join(draw.choices(words, k=12)).capitalize() + "." for _ in range(sentences))
    tests = [f"assert {name}([{n}, 2, 3], {number}) == [{n}, 2, 3, {number}]" for n in range(sentences)]
    code = f'```python\ndef {name}(values, last):\n    """{task[:400]}"""\n    return [*values, last]\n```'
    texts = {"input": f"Write `{name}`. {task}", "output": code, "llm_judgement": task}
    return {"id": f"r{number}", **texts, "unit_tests": json.dumps(tests)}


def measure(*arguments: str, hub: bool = False) -> tuple[float, int]:
    """The CPU seconds of a Python command with its children, and the peak memory of the largest in MB."""
    variables = {"XDG_CACHE_HOME": os.path.abspath("cache")}
    variables |= {"HF_HUB_CACHE": os.path.abspath("hub"), "HF_HUB_OFFLINE": "1"} if hub else {}
    with open("log", "w") as log:
        process = subprocess.Popen([sys.executable, *arguments], env=os.environ | variables, stdout=log, stderr=log)
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, Path("log").read_text()[-2000:]
    return round(usage.ru_utime + usage.ru_stime, 2), usage.ru_maxrss // 1024


def trial() -> list[float]:
    write_livecodebench()
    command = ["-c", UNTIL_FIRST_REQUEST, *RUN[2:], *PERIOD, "--shuffle", "0", "--limit", "20"]
    return [measure(*command, hub=True)[0] for _ in range(2)]


def resume() -> list[float]:
    write_livecodebench()
    return [measure(*RUN, *PERIOD, hub=True)[0] for _ in range(2)]


def recipe() -> list[float]:
    write("instruct.jsonl", map(instruct_row, range(20_000)))
    return [measure(*RECIPE.split())[0] for _ in range(2)]


def rewards() -> list[float]:
    write("row.json", [contest_row("a", date.today(), packed_tests(5, are_calls=False), are_calls=False)])
    measure("-c", REWARDS)
    return [round(float(Path("log").read_text().split()[-1]), 3)]


def memory() -> list[float]:
    """The MB for choosing among 100,000 short rows, and among a million."""
    peaks = []
    for count in (100_000, 1_000_000):
        row = instruct_row(0, sentences=3)
        write(f"{count}.jsonl", (row | {"id": f"r{number}"} for number in range(count)))
        code = f"from halo_forge.problems import load_problems; load_problems('{count}.jsonl', 15000, shuffle=0)"
        peaks.append(float(measure("-c", code)[1]))
    return peaks


def main() -> None:
    folder, *chosen = sys.argv[1:]
    os.makedirs(folder, exist_ok=True)
    os.chdir(folder)
    for work in (trial, resume, recipe, rewards, memory):
        if work.__name__ in chosen or not chosen:
            for written in ("out", "cache/halo-forge/problems"):
                shutil.rmtree(written, ignore_errors=True)
            print(work.__name__, *work(), sep="    ", flush=True)


if __name__ == "__main__":
    main()
