"""``--agent`` on ordinary problems: the agent writes one file, which is judged as any answer is."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.problems import load_problems
from halo_forge.types import JSONObject

pytestmark = pytest.mark.nightly

SUM = "#include <iostream>\nint main() { int a, b; std::cin >> a >> b; std::cout << a + b; }\n"


def block(command: str) -> str:
    return f"```bash\n{command}\n```"


@pytest.mark.parametrize("count", [4, 164])
def test_humanevals_references_pass_and_saying_done_fails(tmp_path: Path, count: int) -> None:
    problems = load_problems("humaneval", count).problems

    def writes_the_reference(messages: list[JSONObject]) -> str:
        if len(messages) > 2:
            return "Done."
        (problem,) = (one for one in problems if f"\n{one.prompt.rstrip()}\n```" in messages[1]["content"])
        return block(f"printf %s {shlex.quote(str(problem.solution))} >>solution.py")

    def passed(model: object, name: str) -> tuple[int, int | None]:
        result = hf.run(model, "humaneval", agent=True, limit=count, output=tmp_path / name, hardware_metrics=False)
        return result.passed, result.total

    assert passed(writes_the_reference, "references.json") == (count, count)
    assert passed(lambda messages: "Done.", "done.json") == (0, count)


@pytest.mark.parametrize(("verifier", "sandbox"), [("auto", "strict"), ("gcc", "confined")])
def test_an_agent_compiles_its_program_and_finds_no_tests(tmp_path: Path, verifier: str, sandbox: str) -> None:
    (problems := tmp_path / "sum.jsonl").write_text(
        '{"id": "sum", "prompt": "Add two numbers.", "language": "cpp", '
        '"cases": [{"stdin": "58213 1", "expected_output": "58214"}]}'
    )
    commands = [
        f"printf %s {shlex.quote(SUM)} >solution.cpp && g++ solution.cpp && echo 3 4 | ./a.out",
        f"cat {problems}; grep -rs '5821[3]' . /tmp",
    ]

    def agent(messages: list[JSONObject]) -> str:
        step = len(messages) // 2 - 1
        return block(commands[step]) if step < len(commands) else "Done."

    settings = {"verifier": verifier, "sandbox": sandbox, "output": tmp_path / "r.json", "hardware_metrics": False}
    (record,) = hf.run(agent, problems, agent=True, **settings).records()
    assert (record["passed"], record["text"]) == (True, SUM)
    assert record["messages"][3]["content"] == "exit status 0\n7"
    assert "58213" not in record["messages"][5]["content"]
    assert record["detail"] == "left out, because only solution.cpp is judged: a.out"
