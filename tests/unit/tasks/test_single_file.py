"""An ordinary problem as a task: one file in a real workspace."""

from __future__ import annotations

import pytest

from halo_forge.sandbox.base import Sandbox
from halo_forge.tasks import single_file
from halo_forge.tasks.registry import Tasks
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.types import Language, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.types.episode import AgentFormat, Episode
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.verdict import judge

TWICE = Problem(
    "twice",
    'def twice(n):\n    """Double n."""\n',
    Language.PYTHON,
    tests="assert twice(58213) == 116426",
    entry_point="twice",
    prompt_is_code=True,
)
FIX = "echo '    return 2 * n' >>solution.py"


@pytest.fixture(scope="module")
def tasks(sandbox: Sandbox) -> Tasks:
    return Tasks(JudgeContext(sandbox, Limits()))


def verdict_after(tasks: Tasks, command: str, problem: Problem = TWICE, submitted: str | None = None) -> Verdict:
    with AgentWorkspaces(tasks).open(problem, "/workspace", {}, 30) as shell:
        done = shell.run(command)
        assert done.exit_code == 0, done.output
        answer = shell.answer(submitted)
    episode = Episode(AgentFormat.TEXT, "", "", left_out=answer.left_out)
    return judge(tasks, problem, Sample(problem.id, 0, answer.text, answer.form, episode=episode))


def test_the_file_starts_with_the_prompts_code_and_can_be_run(tasks: Tasks) -> None:
    check = "python -c 'import solution; assert solution.twice(2) == 4' && ! grep -rq 58213 . /tmp"
    assert verdict_after(tasks, f"{FIX} && {check}").passed
    assert "solution.py" in single_file.describe(TWICE)


def test_nothing_is_extracted_from_the_file(tasks: Tasks) -> None:
    assert verdict_after(tasks, f'{FIX}; printf \'"""\\n```python\\nbroken(\\n```\\n"""\\n\' >>solution.py').passed


def test_an_unchanged_file_fails_even_if_compiling_is_enough(tasks: Tasks) -> None:
    only_compiled = Problem("compiled", TWICE.prompt, Language.PYTHON, prompt_is_code=True)
    assert verdict_after(tasks, "touch solution.py", only_compiled).outcome is Outcome.NO_CODE


@pytest.mark.parametrize(
    ("command", "line"),
    [
        ("mv solution.py twice.py", "only solution.py is judged: twice.py"),
        ("ln -sf /etc/passwd solution.py", "it can't be read (Outside the workspace): solution.py"),
        ("truncate -s 9M solution.py", "it is larger than 8 MB: solution.py"),
    ],
)
def test_the_verdict_names_what_does_not_count(tasks: Tasks, command: str, line: str) -> None:
    verdict = verdict_after(tasks, f"{FIX}; {command}")
    assert verdict.outcome is Outcome.NO_CODE
    assert verdict.detail.endswith(f"\nleft out, because {line}")


@pytest.mark.parametrize(
    ("command", "line"),
    [("rm solution.py; mkdir solution.py", "was deleted"), (r"printf '# \351\n' >>solution.py", "is not UTF-8")],
)
def test_the_verdict_says_what_is_wrong_with_the_file(tasks: Tasks, command: str, line: str) -> None:
    assert f"solution.py {line}" in verdict_after(tasks, f"{FIX}; {command}").detail


def test_the_file_counts_in_place_of_a_submitted_patch_and_not_without_one(tasks: Tasks) -> None:
    assert verdict_after(tasks, FIX, submitted="any patch").passed
    assert verdict_after(tasks, FIX, submitted="").outcome is Outcome.NO_CODE


def test_a_java_file_is_named_after_its_class() -> None:
    in_words = Problem("a", "Print 1.", Language.JAVA)
    in_code = Problem("b", "public class Sums {\n    static int add() {\n", Language.JAVA, prompt_is_code=True)
    assert [single_file.file_name(problem) for problem in (in_words, in_code)] == ["Main.java", "Sums.java"]
