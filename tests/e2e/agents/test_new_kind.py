"""A kind of task that only `support.problems.new_kind` knows is run, stored, resumed and reported like any other."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from e2e.conftest import HANG_S, Answer, CommandLine
from halo_forge.errors import JudgeError, UserError
from halo_forge.problems.wire import to_wire
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Language, Problem
from support.episodes.agents import is_probe, scripted, step_number
from support.problems.new_kind import Tidying
from support.servers.serving import Body, serving

pytestmark = pytest.mark.nightly

TESTS = Path(__file__).parents[2]
COMMAND = (sys.executable, "-m", "support.problems.new_kind")
PROBLEMS = [
    {"id": name, "prompt": f"Move the notes into docs [{name}].", "untidy": ["a.md"], "tidy": ["docs/a.md"]}
    for name in ("lazy", "tidy")
]


def with_the_kind(halo: CommandLine, *words: str) -> Answer:
    return halo.shell(shlex.join(["env", f"PYTHONPATH={TESTS}", *COMMAND, *words]))


@dataclass(frozen=True)
class Resumed:
    """A run that was killed after the first step of its second episode, and then resumed."""

    halo: CommandLine
    answer: Answer
    steps_after_resuming: list[int]


@pytest.fixture(scope="module")
def resumed(tmp_path_factory: pytest.TempPathFactory) -> Resumed:
    halo = CommandLine(tmp_path_factory.mktemp("new-kind"))
    halo.write("set.jsonl", *PROBLEMS)

    def kill_once(body: Body) -> str:
        if process.poll() is None:
            process.kill()
        return "mv a.md docs"

    with serving(scripted({"[lazy]": ["ls"], "[tidy]": ["mkdir docs", kill_once]}), context=40_000) as server:
        run = ("benchmark", "run", "-m", server.url, "-p", "set.jsonl", "--concurrency", "1", "-o", "r.json")
        process = subprocess.Popen([*COMMAND, *run], cwd=halo.directory, env={**os.environ, "PYTHONPATH": str(TESTS)})
        assert process.wait(HANG_S) == -signal.SIGKILL
        before = len(server.asked)
        answer = with_the_kind(halo, *run)
        steps = [step_number(one.body) for one in server.asked[before:] if not is_probe(one.body)]
    return Resumed(halo, answer, steps)


def test_an_agent_does_the_tasks_and_resumes_in_the_middle_of_one(resumed: Resumed) -> None:
    assert resumed.answer.status == 0, resumed.answer.err
    assert resumed.steps_after_resuming == [1, 2]
    outcomes = {line["problem_id"]: line["outcome"] for line in resumed.halo.lines("r.samples.jsonl")}
    assert outcomes == {"lazy": "wrong_answer", "tidy": "accepted"}


def test_its_record_is_stored_and_reported_without_the_kind(resumed: Resumed) -> None:
    halo = resumed.halo
    assert [problem["tests"] for problem in halo.lines("r.problems.jsonl")] == ["the files are: docs/a.md"] * 2
    assert "50.0%" in halo("benchmark", "report", "r.json").out
    assert "the files are still untidy" in halo("benchmark", "report", "r.json", "--show", "lazy").out
    assert halo("benchmark", "report", "r.json", "--html", "r.html").status == 0


def test_its_data_is_shown_and_audited(resumed: Resumed) -> None:
    assert "tidy paths\ndocs/a.md" in with_the_kind(resumed.halo, "data", "show", "set.jsonl", "lazy").out
    assert "2 of 2 problems worth keeping" in with_the_kind(resumed.halo, "data", "check", "set.jsonl").out


PROBLEM = Problem("p", "Tidy up.", Language.BASH, own_work=Tidying(("a",), ("b",)))


def test_its_data_is_a_part_of_the_hash() -> None:
    assert len({replace(PROBLEM, own_work=work).hash for work in (PROBLEM.work, Tidying(("a",), ("c",)), None)}) == 3


def test_it_is_never_judged_as_an_ordinary_program() -> None:
    with pytest.raises(UserError, match="no kind of task accepts the Tidying of problem 'p'"):
        kind_of(PROBLEM)
    with pytest.raises(JudgeError, match="no judge server knows this kind of task"):
        to_wire(PROBLEM)
