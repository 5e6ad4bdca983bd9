"""The plain facts about an episode: when each is true, when it is unknown, and how they are counted."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.problems.jsonl import StoredProblem, to_stored
from halo_forge.problems.references import changed_files
from halo_forge.report.terminal.console import TextConsole
from halo_forge.report.terminal.result import render
from halo_forge.results.failure_facts import EpisodeOutline, Fact, FactCount, count_facts, outline_of
from halo_forge.results.reading.inspecting import Overview
from halo_forge.store import JudgedSample, Times
from halo_forge.store.lines import decode_as, encode_line
from halo_forge.types import Language, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.episode import AgentFormat, Call, Ending, Episode, Step
from halo_forge.types.project import Instance
from halo_forge.verifiers.base import shorten
from halo_forge.verifiers.frameworks.messages import failure_details
from halo_forge.verifiers.frameworks.reports import Status, TestResult
from support.episodes.agents import FIX, project

PASSED = Verdict("p", 0, Outcome.ACCEPTED, True)


def patch(*paths: str) -> str:
    return "".join(f"diff --git a/{path} b/{path}\n@@ -1 +1 @@\n-diff --git a/x b/x\n+new\n" for path in paths)


INSTANCE = Instance("p", "a/b", "abcdef0", patch("src/a.py"), "", ("test_new", "test_other"), ("test_old",), "")
STORED = decode_as(StoredProblem, encode_line(to_stored(Problem("p", "Fix it.", Language.PYTHON, instance=INSTANCE))))


def outline(
    *calls: Call, text: str = "", verdict: Verdict = PASSED, problem: StoredProblem | None = STORED
) -> EpisodeOutline:
    episode = Episode(AgentFormat.TOOLS, "", "", tuple(Step("", (call,)) for call in calls), Ending.FINISHED)
    found = outline_of(Sample("p", 0, text, SampleForm.PATCH, episode=episode), verdict, problem)
    assert found is not None
    return found


def failing(*names: str) -> Verdict:
    detail = failure_details([TestResult(name, Status.FAILED) for name in names], 3) + "\n\ncleanup: failed"
    return Verdict("p", 0, Outcome.WRONG_ANSWER, True, 3 - len(names), 3, detail)


def test_repeating_needs_three_equal_steps_in_a_row() -> None:
    same, other = Call("1", "ls", "a", 0), Call("2", "ls", "b", 0)
    assert outline(other, same, replace(same, id="3"), same).first_steps == {Fact.REPEATED: 4}
    assert not outline(same, same, other, same).facts[Fact.REPEATED]


@pytest.mark.parametrize(
    ("command", "uses_network"),
    [
        ("pip install numpy", True),
        ("cd x && /opt/bin/python3.9 -m pip install -q numpy | tail", True),
        ("sudo apt-get -y install dvipng", True),
        ("curl -sI https://example.com", True),
        ("git fetch origin", True),
        ("cat > a <<EOF\ntext\nEOF\nnpm install", True),
        ("python -c 'print(1 << n)' && pip install numpy", True),
        ("cat > a <<-EOF\n\ttext\n\tEOF\nnpm install", True),
        ("cat <<EOF > a && pip install -r a\nnumpy\nEOF", True),
        ("grep a <<< text\npip install numpy", True),
        ("DEBIAN_FRONTEND=noninteractive apt-get install -y git", True),
        ("if true; then .venv/bin/pip -q install numpy; fi", True),
        ("timeout 60s pip install numpy", True),
        pytest.param("f(a);" * 20_000 + "pip install numpy", True, id="after 100 kB without a space"),
        ("pip install -r ./requirements.txt", True),
        ("pip install numpy > /dev/null", True),
        ("pip install -e git+https://example.com/a", True),
        ("pip install https://example.com/a-1.whl", True),
        ("npm ci", True),
        ("npm i lodash", True),
        ("go mod download", True),
        ("go mod tidy", True),
        ("cargo fetch", True),
        ("poetry add numpy", True),
        ("pnpm install", True),
        ("dnf install -y gcc", True),
        ("/opt/miniconda3/bin/conda install -y numpy", True),
        ("conda run -n testbed pip install numpy", True),
        ("if ! pip install numpy; then exit 1; fi", True),
        ("if false; then :; else pip install numpy; fi", True),
        ("false || { pip install numpy; }", True),
        ("time env A=1 python3 -u -m pip install numpy", True),
        ("pip install --target ./lib numpy", True),
        ("git clone git@example.com:a/b.git", True),
        ("git -C /testbed pull", True),
        ("curl -I example.com", True),
        ("curl -I 'example.com/a?b=1'", True),
        ("curl -o a.com.txt localhost:8000", False),
        ('curl -H "Host: example.com" localhost:8000', False),
        ('curl -H "Origin: https://example.com" http://127.0.0.1:8000/', False),
        ("curl http://[::1]:8000", False),
        ("wget https://example.com/lib-1.127.0.tar.gz", True),
        ("pip install numpy -c ./constraints.txt", True),
        ("pip install --requirement ./requirements.txt", True),
        ("bundle install --local", False),
        ("cargo install --list", False),
        ("git clone /testbed copy", False),
        ("python setup.py install", False),
        ("echo pip install numpy", False),
        ("go install ./...", False),
        ("cargo install --path .", False),
        ("npm install --offline", False),
        ("pip install /testbed", False),
        ("pip install --user /testbed", False),
        ("pip install -q --no-deps /testbed", False),
        ("pip install --editable /testbed", False),
        ("pip install -e.", False),
        ("pip install -q -r /testbed/requirements.txt", True),
        ("go install .", False),
        ("npm install --help", False),
        ("pip install dist/a-1.whl", False),
        ("pip install -e testbed", False),
        ("pip install '..'", False),
        ("pip install -e .", False),
        ("pip install -e '.[dev]'", False),
        ("pip install -e /testbed", False),
        (r"grep 'conda\|pip install' README", False),
        ("pip list", False),
        ('grep -E "a|pip install" README', False),
        ('python -c "\nprint(1 << n)\n"\npip install numpy', True),
        ("# it's missing\npip install 'numpy<2'", True),
        ("cat > a <<EOF\nit's\nEOF\npip install 'numpy<2'", True),
        ('curl -H "A: b; c" \\\n  "https://example.com"', True),
        ("uv add numpy", True),
        ("uv sync", True),
        ("uv sync --offline", False),
        ("sudo -H pip install numpy", True),
        ("cat > README <<\\EOF\npip install numpy\nEOF", False),
        ("cat > a <<'END-OF-FILE'\ntext\nEND-OF-FILE\npip install numpy", True),
        ("python -c 'print(1 << 2)'\npip install numpy", True),
        ("curl http://localhost:8000", False),
        ("grep -r 'pip install' docs", False),
        ("cat > README <<'EOF'\npip install numpy\nEOF", False),
    ],
)
def test_commands_that_need_the_network(command: str, uses_network: bool) -> None:
    assert outline(Call("1", command, "", 0)).facts[Fact.NETWORK] is uses_network


def test_a_network_error_counts_only_if_the_command_failed() -> None:
    error = "OSError: Network is unreachable"
    assert outline(Call("1", "python fetch.py", error, 1)).facts[Fact.NETWORK]
    assert not outline(Call("1", "cat errors.py", error, 0)).facts[Fact.NETWORK]
    assert not outline(Call("1", "", error, tool="read", arguments={"path": "errors.py"})).facts[Fact.NETWORK]


def test_no_change_and_other_files_exclude_each_other() -> None:
    for text, expected in {
        "": (True, False),
        patch("b.py"): (False, True),
        patch("b.py", "src/a.py"): (False, False),
    }.items():
        facts = outline(text=text).facts
        assert (facts[Fact.NO_CHANGE], facts[Fact.OTHER_FILES]) == expected


def test_paths_with_spaces_quotes_and_new_names() -> None:
    headers = ["a/x b/y.py b/x b/y.py", r'"a/\303\244.py" "b/\303\244.py"', "a/old.py b/newer.py"]
    text = "".join(f"diff --git {header}\n" for header in headers)
    assert changed_files(text) == ["x b/y.py", "ä.py", "old.py", "newer.py"]


def test_only_a_test_that_passed_before_can_be_broken() -> None:
    assert not outline(verdict=failing("test_new")).facts[Fact.BROKE_TESTS]
    assert outline(verdict=failing("test_old")).facts[Fact.BROKE_TESTS]
    assert outline(verdict=replace(failing("test_new", "test_other", "test_old"), detail="")).facts[Fact.BROKE_TESTS]
    assert Fact.BROKE_TESTS not in outline(verdict=Verdict("p", 0, Outcome.TIME_LIMIT, True, 0, 3)).facts


def test_broken_tests_are_unknown_if_the_verdict_names_only_some_failures() -> None:
    to_fix = tuple(f"test_{number}" for number in range(12))
    failed = [TestResult(name, Status.FAILED) for name in (*to_fix[:11], "test_old")]
    verdict = Verdict("p", 0, Outcome.WRONG_ANSWER, True, 1, 13, failure_details(failed, 13))
    assert Fact.BROKE_TESTS not in outline(verdict=verdict, problem=replace(STORED, tests_to_fix=to_fix)).facts


def test_a_name_that_lost_its_start_in_a_long_detail_is_no_broken_test() -> None:
    to_fix = tuple(f"test_{number}[{'x' * 500}]" for number in range(10))
    detail = shorten(failure_details([TestResult(name, Status.FAILED) for name in to_fix], 11))
    verdict = Verdict("p", 0, Outcome.WRONG_ANSWER, True, 1, 11, detail)
    assert Fact.BROKE_TESTS not in outline(verdict=verdict, problem=replace(STORED, tests_to_fix=to_fix)).facts


def test_unknown_facts_and_unjudged_episodes_are_not_counted() -> None:
    failed, not_judged = failing("test_old"), Verdict("p", 0, Outcome.JUDGE_ERROR, None)
    wrong_file = patch("b.py")
    counts = count_facts(
        [
            (outline(text=wrong_file, verdict=failed), failed),
            (outline(text=wrong_file, verdict=failed, problem=None), failed),
            (outline(text=patch("src/a.py")), PASSED),
            (outline(verdict=not_judged), not_judged),
        ]
    )
    assert counts[Fact.OTHER_FILES] == FactCount(failed=1, of_failed=1, passed=0, of_passed=1)
    assert counts[Fact.NO_CHANGE] == FactCount(failed=0, of_failed=2, passed=0, of_passed=1)


@pytest.mark.nightly
def test_the_terminal_counts_them_and_does_without_the_samples(tmp_path: Path) -> None:
    def model(messages: list[dict[str, str]]) -> str:
        if "[c]" in messages[1]["content"] and len(messages) < 8:
            return "```bash\ntrue\n```"
        return f"```bash\n{FIX}\n```" if len(messages) == 2 and "[a]" in messages[1]["content"] else "Done."

    def printed() -> list[str]:
        console = TextConsole()
        with console.capture() as captured:
            console.print(render(result))
        return [" ".join(line.split()) for line in captured.get().splitlines()]

    result = hf.run(model, [project(name) for name in "abc"], agent=True, output=tmp_path / "r.json")
    assert any(line.startswith("repeated itself 1 of 2 0 of 1") for line in printed())
    (unchanged,) = (line for line in printed() if "file was changed" in line)
    assert unchanged.startswith("no_code 2 ")
    (tmp_path / "r.samples.jsonl").unlink()
    assert not any("why it failed" in line for line in printed())


def test_the_overview_has_examples_for_each_fact_that_a_step_shows() -> None:
    def failure(name: str, *commands: str) -> JudgedSample:
        steps = tuple(Step("", (Call("1", command, "", 0),)) for command in commands)
        sample = Sample(name, 0, "", episode=Episode(AgentFormat.TOOLS, "", "", steps, Ending.FINISHED))
        return JudgedSample(sample, Verdict(name, 0, Outcome.NO_CODE, False), Times())

    overview = Overview()
    overview.add([failure("a", "pip install x"), failure("b", "ls"), failure("c", *["ls"] * 3), failure("d", "pwd")])
    listed = {kind.facts: ids for kind, ids in overview.failed.items()}
    assert listed == {(Fact.NETWORK,): ["a"], (): ["b", "d"], (Fact.REPEATED,): ["c"]}


def test_the_output_after_a_shortened_list_of_failures_names_no_broken_test() -> None:
    to_fix = tuple(f"test_{number}" for number in range(12))
    detail = failure_details([TestResult(name, Status.FAILED) for name in to_fix], 13) + "\n\nAssertionError: failed"
    verdict = Verdict("p", 0, Outcome.WRONG_ANSWER, True, 1, 13, detail)
    assert Fact.BROKE_TESTS not in outline(verdict=verdict, problem=replace(STORED, tests_to_fix=to_fix)).facts
