"""``benchmark report`` at a terminal, and what a failed assertion shows there."""

from __future__ import annotations

import json

import pytest

from e2e.conftest import CommandLine

pytestmark = pytest.mark.extended

RUN = ("benchmark", "run", "-m", "scripted:answers.jsonl", "-p", "problems.jsonl", "-n", "1", "-o", "r.json")
REPORT = ("benchmark", "report", "r.json")
RETURNED = "the last call of the solution"
CASES = {
    "plain": ("assert f(58213) == 7", "def f(n): return [n, {'a': (1,)}]"),
    "loop": ("for n in (1, 2):\n    assert abs(f(n) - 1) < 0.1, 'wrong'", "def f(n): return n"),
    "changed": ("assert f([2, 1]) == 0", "def f(items): items.sort()"),
    "huge": ("assert f() == 0", "def f(): return [10**400, *range(10**5)]"),
    "object": ("assert f() is None", "class A:\n    def __repr__(self): raise SystemExit\ndef f(): return A()"),
    "lines": ("assert f(\n    58213,\n) == [\n    'expected',\n], 'wrong'", "def f(n): return []"),
    "right": ("assert f() == 1", "def f(): return 1"),
}


@pytest.fixture
def halo(halo: CommandLine) -> CommandLine:
    problem = {"prompt": "Write f.", "language": "python", "entry_point": "f"}
    halo.write("problems.jsonl", *({"id": name, **problem, "tests": tests} for name, (tests, _) in CASES.items()))
    halo.write("answers.jsonl", *({"problem_id": name, "text": code} for name, (_, code) in CASES.items()))
    return halo


def test_a_failed_assertion_shows_the_value_to_the_user_and_not_to_the_model(halo: CommandLine) -> None:
    assert halo(*RUN, "--tries", "2").status == 0
    lines = {line["problem_id"]: line for line in halo.lines("r.samples.jsonl")}
    assert [name for name, line in lines.items() if line["outcome"] != "wrong_answer"] == ["right"]
    last = {name: line["detail"].strip().rpartition("\n")[2] for name, line in lines.items()}
    assert last["plain"] == f"{RETURNED}, with (58213), returned [58213, {{'a': (1,)}}]"
    assert last["loop"] == f"{RETURNED}, with (2), returned 2"
    assert lines["lines"]["detail"].startswith(f"{CASES['lines'][0]}\nAssertionError: wrong\n{RETURNED}")
    assert last["changed"] == f"{RETURNED} returned None"
    assert last["object"] == f"{RETURNED} returned <an object>"
    assert last["huge"].startswith(f"{RETURNED} returned [<an integer of 1329 bits>, 0, 1, ")
    assert len(last["huge"]) < 400
    feedback = [line["feedback"] for line in halo.lines("r.tries/errors-2.samples.jsonl")]
    assert len(feedback) == len(CASES) - 1
    assert not any(hidden in one for one in feedback for hidden in ("58213", "'expected'", RETURNED))
    shown = halo(*REPORT, "--show", "plain").out
    assert [shown.count(part) for part in ("Write f.", "sample 0, try 2", "verdict: wrong_answer")] == [1, 1, 2]
    assert last["plain"] in shown
    assert shown.splitlines()[1] == "verdicts of the last tries: 1 wrong_answer"


@pytest.mark.quick
def test_a_report_prints_finished_and_stopped_runs_in_every_format(halo: CommandLine) -> None:
    assert halo(*RUN).status == 0
    finished = halo(*REPORT)
    assert "UNFINISHED" not in finished.out
    assert "wrong_answer   6   changed, huge, lines, loop, object, …" in finished.out
    assert "did you mean 'plain'?" in halo(*REPORT, "--show", "plan").complaint
    assert "--full is for --show" in halo(*REPORT, "--full").complaint

    (halo.directory / "r.json").unlink()
    samples = halo.directory / "r.samples.jsonl"
    samples.write_bytes(samples.read_bytes()[:-20])
    for name in ("table", "json", "csv", "markdown", "latex"):
        stopped = halo(*REPORT, "--format", name)
        assert (stopped.status, "UNFINISHED (stopped, 6 judged)" in stopped.out) == (0, True), name
    assert json.loads(halo(*REPORT, "--format", "json").out)["models"][0]["unfinished"]["state"] == "stopped"
    assert "is unfinished" in halo("data", "export", "r.json", "--format", "sft", "-o", "sft.jsonl").complaint


def test_the_help_starts_with_benchmark_and_names_agents(halo: CommandLine) -> None:
    text = " ".join(halo("--help").out.split())
    assert "Commands: benchmark " in text
    assert ("agent" in text, "SWE-bench" in text) == (True, True)
