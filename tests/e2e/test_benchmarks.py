"""The scripts in benchmarks/: a page cites each, and each still runs. At these sizes their figures mean nothing."""

from __future__ import annotations

import json
import os
import random
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from tools.manual import links

ROOT = Path(__file__).parents[2]
FOLDER = ROOT / "benchmarks"
SCRIPTS = {file.relative_to(FOLDER).as_posix(): file for file in sorted(FOLDER.glob("*/*.py"))}

# The arguments for a tiny size. `inputs` writes the files, and a name in braces is a fixture, or `here`.
TINY = {
    "agents/agent_grpo.py": "--steps 1 --seeds 1",
    "agents/agent_programs.py": "overhead",
    "agents/step_cost.py": "--episodes 1 --steps 2 --rounds 1",
    "comparing/compare.py": "--results 2 --problems 10 --samples 2 --repeat 1",
    "comparing/decide.py": "rates.jsonl --against-itself 2",
    "comparing/effort.py": "published --simulations 2",
    "comparing/time_limit.py": "leaderboards.json --runs 20",
    "comparing/tries.py": "--runs 1",
    "judging/busy.py": "--samples 1 --busy 1 --rounds 1",
    "judging/cluster.py": "--rounds 1 --short 2 --long 200 --many 1000 1000",
    "judging/confined_cost.py": "episodes --count 1",
    "judging/cpp_answers.py": "cpp-answers.jsonl cpp-problems.jsonl",
    "judging/judge.py": "--answers 4 --rounds 1 --callers 2",
    "judging/load.py": "--samples 4 --limit 0.5 --busy 1",
    "judging/many_tests.py": "--tests 2 --answers 1 --rounds 1",
    "models/after_code.py": "{model_directory}/tokenizer.json problems.jsonl answers.jsonl",
    "models/checkpoints.py": "cache {small_directory}/config.json",
    "models/engines.py": "{small_directory} --engine transformers --dtype float32 --samples 1 --plain-samples 1 "
    "--tokens 2 --rounds 1",
    "models/hardware.py": "--seconds 0.2",
    "models/llama_cpp.py": "generate 1",
    "models/replicas.py": "2",
    "models/streams.py": "--streams 2 --tokens 2 --gap 0",
    "raft/go_table.py": "run/baseline.json run",
    "raft/many_problems.py": "20",
    "raft/memory.py": "estimate {small_directory} 16",
    "raft/merging.py": "{small_directory}",
    "raft/scripted_teacher.py": "composed:2 --port 0 true",
    "raft/table.py": "{here}/kept=run",  # a name that is a path keeps the copy out of benchmarks/
    "reports/html_report.py": "--samples 1 --repeat 1",
    "reports/view.py": "published --prompts problems.jsonl --only server --watch 1",
    "runs/loader_rows.py": "--rows 10",
    "runs/real_sizes.py": "rows rewards",
    "runs/scale.py": "--problems 10 --samples 10 --resumes 1",
    "runs/serial_share.py": "--megabytes 0.001",
    "speed/table.py": "--scale 0.001",
}
LACKING = {
    "agents/replay_agent.py": "a download of SWE-bench",
    "agents/verifiers_client.py": "the library verifiers",
    "judging/exercism.py": "a download of Aider's polyglot set",
    "judging/swe_bench.py": "a download of SWE-bench",
    "models/llama_server.py": "llama-server and llama-batched-bench",
    "runs/protocols.py": "EvalPlus or lm-evaluation-harness",
    "runs/whole_job.py": "llama-server, Inspect and lm-evaluation-harness",
}
PACKAGES = {"judging/cluster.py": "ray", "runs/protocols.py": "transformers"} | dict.fromkeys(
    ("agents/agent_grpo.py", "raft/many_problems.py", "raft/memory.py"), "trl"
)
# These exit with 1 if a speed is missed. Each has a text that it prints only after it has measured.
WITH_GOALS = {
    "judging/busy.py": "|",
    "comparing/compare.py": "whole process",
    "models/hardware.py": "|",
    "reports/html_report.py": "whole process",
}


def cited() -> set[str]:
    """The scripts that a page names, as a module or as a file. The page beside a script may leave out the folder."""
    names: set[str] = set()
    for page in links.pages(ROOT):
        text = page.read_text(encoding="utf-8")
        names.update(named_in(text))
        if page.parent.parent == FOLDER:
            names.update({f"{page.parent.name}/{name}" for name in re.findall(r"`(\w+\.py)", text)} & SCRIPTS.keys())
    return names


def named_in(text: str) -> set[str]:
    found = re.findall(r"\bbenchmarks(?:\.(\w+)(?:\.| import )(\w+)|/(\w+)/(\w+)\.py)", text)
    return {"/".join(filter(None, parts)) + ".py" for parts in found}


def used_by(name: str) -> set[str]:
    """The scripts that one imports, or starts from its own folder."""
    text, folder = SCRIPTS[name].read_text(encoding="utf-8"), name.partition("/")[0]
    return (named_in(text) | {f"{folder}/{file}" for file in re.findall(r'"(\w+\.py)"', text)}) & SCRIPTS.keys()


def test_every_script_is_cited_or_used_by_a_cited_one() -> None:
    names = cited()
    assert names - SCRIPTS.keys() == set()
    assert SCRIPTS.keys() - names.union(*map(used_by, names)) == set(), "cite these in a page, or delete them"
    assert names - TINY.keys() - LACKING.keys() == set(), "give these a tiny size"


def write(file: Path, *rows: object) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))


def write_trajectory(folder: Path, name: str, *, is_resolved: bool) -> None:
    """An episode as mini-swe-agent 1 publishes it, with the report of SWE-bench's grader."""
    messages: list[dict[str, object]] = [{"role": "system", "content": "Work."}, {"role": "user", "content": "Fix it."}]
    output = "reproduce" if is_resolved else "reproduce RecursionError"  # each search of view.py finds other episodes
    for step in range(41):  # view.py watches episodes of more than 40 steps
        usage = {"prompt_tokens": 10 + len(name) + is_resolved, "completion_tokens": 5 + is_resolved}
        response = {"choices": [{"message": {}}], "usage": usage, "created": step}
        messages.append({"role": "assistant", "content": "```bash\nls\n```", "extra": {"response": response}})
        messages.append({"role": "user", "content": f"<returncode>0</returncode> {output}"})
    info = {"exit_status": "Submitted", "submission": "", "model_stats": {"instance_cost": 1 + is_resolved}}
    write(folder / f"trajs/{name}/{name}.traj.json", {"messages": messages, "info": info})

    tests = {kind: {"success": ["test"], "failure": []} for kind in ("FAIL_TO_PASS", "PASS_TO_PASS")}
    write(folder / f"logs/{name}/report.json", {"resolved": is_resolved, "patch_exists": False, "tests_status": tests})


@pytest.fixture
def inputs(tmp_path: Path) -> Path:
    """A folder with made-up files in the formats of the published data that the scripts read."""
    draw, names = random.Random(0), [f"p{number}" for number in range(10)]
    problem = {"prompt": "Write f() in Python.", "tests": "assert f() == 1"}
    write(tmp_path / "problems.jsonl", *({"id": name, **problem} for name in names))
    write(tmp_path / "answers.jsonl", *({"problem_id": name, "text": "def f(): return 1"} for name in names))
    for number, name in enumerate(names):
        write_trajectory(tmp_path / "published", name, is_resolved=number % 2 == 0)

    tests = "#include <cassert>\nint main() { assert(f() == 1); }"
    write(tmp_path / "cpp-problems.jsonl", {"id": "f", "prompt": "Write f().", "language": "cpp", "tests": tests})
    write(tmp_path / "cpp-answers.jsonl", {"task_id": "f", "solution": "int f() { return 1; }"})

    rates = ((rate, number) for rate in (0.3, 0.31, 0.34, 0.5) for number in range(64))
    write(tmp_path / "rates.jsonl", *({"model": str(rate), "example_id": n, "pass1": rate} for rate, n in rates))
    details = [{f"i{n}": {"cost": 1, "resolved": draw.random() < 0.5} for n in range(500)} for _ in range(2)]
    results = [{"folder": str(number), "per_instance_details": one} for number, one in enumerate(details)]
    write(tmp_path / "leaderboards.json", {"leaderboards": [{"results": results}]})

    ids = [f"{part}/{number}" for part in ("MBGP", "easy-go") for number in range(8)]
    for arm in ("baseline", "sham", "final"):
        samples = ({"problem_id": name, "compiled": draw.random() < 0.5, "passed": draw.random() < 0.5} for name in ids)
        write(tmp_path / f"run/{arm}.samples.jsonl", *samples)
    (tmp_path / "run/summary.json").write_bytes((FOLDER / "raft/go-seed-1.json").read_bytes())
    return tmp_path


def case(name: str) -> object:
    package = PACKAGES.get(name, "transformers" if "_directory}" in TINY.get(name, "") else None)
    return pytest.param(name, marks=[] if package is None else [pytest.mark.engines(package)])


@pytest.mark.nightly
@pytest.mark.parametrize("name", [case(name) for name in sorted(TINY | LACKING)])
def test_a_script_runs_at_a_tiny_size(name: str, inputs: Path, request: pytest.FixtureRequest) -> None:
    paths = {"here": inputs}
    words = [
        re.sub(r"\{(\w+)\}", lambda found: str(paths.get(found[1]) or request.getfixturevalue(found[1])), word)
        for word in shlex.split(TINY.get(name, "--help"))
    ]
    search_path = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), str(ROOT), str(ROOT / "tests")]))
    module = f"benchmarks.{name.removesuffix('.py').replace('/', '.')}"
    command, environment = [sys.executable, "-m", module, *words], os.environ | {"PYTHONPATH": search_path}
    done = subprocess.run(command, cwd=inputs, env=environment, capture_output=True, text=True, check=False)

    has_missed_a_goal = name in WITH_GOALS and done.returncode == 1 and WITH_GOALS[name] in done.stdout
    assert done.returncode == 0 or (has_missed_a_goal and "Traceback" not in done.stderr), done.stdout + done.stderr
    if name in LACKING:
        pytest.skip(f"the benchmark needs {LACKING[name]}")
