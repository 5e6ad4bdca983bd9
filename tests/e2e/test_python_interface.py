"""`halo_forge.run`, `score` and `compare`, as a script and a notebook call them."""

from __future__ import annotations

import asyncio
import ctypes
import inspect
import os
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Any

import psutil
import pytest

import halo_forge as hf
from e2e.conftest import CommandLine
from e2e.running.test_growing import result as comparable
from halo_forge.errors import RunKilled
from halo_forge.runs.spec import RunSettings, ScoreSettings
from support.patience import SOON_S

pytestmark = pytest.mark.nightly

RIGHT, WRONG = "def add(a, b):\n    return a + b", "def add(a, b):\n    return a - b"
PROBLEMS = [
    {"id": f"p{n}", "prompt": f"Write add, version {n}.", "language": "python", "tests": "assert add(1, 2) == 3"}
    for n in range(3)
]
MANUAL = Path(__file__).parents[2] / "docs/reference/python.md"
MODEL = "scripted:base.jsonl"
RUN = ("benchmark", "run", "--model", MODEL, "--prompts", "problems.jsonl")


@pytest.fixture(autouse=True)
def here(halo: CommandLine, monkeypatch: pytest.MonkeyPatch) -> None:
    """A directory with problems, and a model that gets each of them right and wrong in turn."""
    monkeypatch.chdir(halo.directory)
    halo.write("problems.jsonl", *PROBLEMS)
    halo.write("base.jsonl", *({"problem_id": one["id"], "text": text} for one in PROBLEMS for text in (RIGHT, WRONG)))


def test_the_public_names() -> None:
    assert {"run", "score", "compare", "Judge", "Result", "Comparison", "UserError", "HaloForgeError"} <= {*hf.__all__}
    documented = MANUAL.read_text()
    for name in hf.__all__:
        assert getattr(hf, name).__name__ == name
        assert f"`hf.{name}`" in documented
    code = "import sys, halo_forge; print([name for name in sys.modules if name.startswith('halo_forge.')])"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "[]\n"


def test_the_keywords_are_the_settings() -> None:
    assert list(inspect.signature(hf.run).parameters) == ["model", "prompts", "dry_run", *RunSettings.model_fields]
    score_parameters = list(inspect.signature(hf.score).parameters)
    assert score_parameters == [
        "samples",
        "prompts",
        "dry_run",
        *ScoreSettings.model_fields,
        "skip_unknown",
        "thinking_opened",
    ]
    assert str(inspect.signature(hf.run).parameters["samples"]) == "samples: int | None = None"


def test_function_and_command_resume_each_other_and_give_the_same_file(
    halo: CommandLine, capsys: pytest.CaptureFixture[str]
) -> None:
    assert halo(*RUN, "--samples", "1", "--output", "x.json").status == 0
    found = hf.run(MODEL, Path("problems.jsonl"), samples=2, output="x.json")
    assert "resuming: 3 of 6 samples are there" in capsys.readouterr().err
    assert found.model_dump(mode="json") == halo.json("x.json")
    once = halo(*RUN, "--samples", "2", "--output", "once.json")
    assert comparable(halo, "x", once) == comparable(halo, "once", once)
    assert "resuming: 6 of 9 samples are there" in halo(*RUN, "--samples", "3", "--output", "x.json").err
    records = found.records()  # only its own, though the run has grown
    assert [(one["problem_id"], one["passed"], one["text"]) for one in records] == [
        (problem["id"], text == RIGHT, text) for problem in PROBLEMS for text in (RIGHT, WRONG)
    ]
    assert hf.compare(found, "once.json").headline


def test_a_function_that_fails_loses_nothing_and_is_resumed_by_its_name() -> None:
    asked: list[Any] = []

    def model(messages: list[dict[str, str]]) -> str:
        asked.append((messages, threading.current_thread()))
        if len(asked) == 3:
            raise ZeroDivisionError
        return RIGHT

    settings: Any = {"samples": 2, "model_name": "mine", "system_prompt": "Be brief."}
    with pytest.raises(ZeroDivisionError):
        hf.run(model, PROBLEMS, **settings)
    found = hf.run(model, PROBLEMS, **settings)
    assert len(asked) == 7
    first = [{"role": "system", "content": "Be brief."}, {"role": "user", "content": PROBLEMS[2]["prompt"]}]
    assert asked[0] == (first, threading.current_thread())
    assert (found.model, found.pass_at_k[1], found.caveats) == ("mine", 1.0, ())
    assert found.setting("sampling", "temperature") is None, "nobody knows how it samples"


def test_functions_without_a_name_never_share_samples_and_may_run_in_threads_and_event_loops() -> None:
    async def both() -> list[hf.Result]:
        other = asyncio.get_running_loop().run_in_executor(None, lambda: hf.run(lambda _: WRONG, PROBLEMS, samples=1))
        return [hf.run(lambda _: RIGHT, PROBLEMS[:2], samples=1), await other]

    right, wrong = asyncio.run(both())
    assert (right.pass_at_k[1], wrong.pass_at_k[1]) == (1.0, 0.0)
    with pytest.raises(hf.UserError, match=r"not comparable: .*force=True"):
        hf.compare(right, wrong)


@pytest.mark.quick
def test_the_manuals_example_of_a_function() -> None:
    pytest.importorskip("pandas")
    section = MANUAL.read_text().split("\n## Your own model and problems\n")[1]
    names: dict[str, Any] = {}
    exec(section.split("```python\n")[1].split("```")[0], names)
    frame = names["pd"].DataFrame(
        [*names["problems"], {"prompt": "Print 1.", "language": "python", "expected_output": "1"}]
    )
    grown = hf.run(names["answer"], frame, samples=2, model_name="adder")
    assert (grown.path, grown.outcomes) == (names["result"].path, {"accepted": 2, "wrong_answer": 2})


def process_state() -> tuple[object, ...]:
    adopts_orphans = ctypes.c_int()
    ctypes.CDLL(None).prctl(37, ctypes.byref(adopts_orphans), 0, 0, 0)  # PR_GET_CHILD_SUBREAPER
    me, handlers = psutil.Process(), [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)]
    return adopts_orphans.value, handlers, me.children(), threading.enumerate(), me.num_fds(), dict(os.environ)


def test_ctrl_c_keeps_the_work_and_leaves_the_process_as_it_was(capsys: pytest.CaptureFixture[str]) -> None:
    answers = [RIGHT]

    def model(_: object) -> str:
        if not answers:
            raise KeyboardInterrupt  # as Ctrl-C does; a job in the background ignores the signal itself
        return answers.pop()

    before = process_state()
    with pytest.raises(KeyboardInterrupt):
        hf.run(model, PROBLEMS, samples=1)
    assert process_state() == before
    assert "stopped: 1 sample is kept" in capsys.readouterr().err


def test_a_stopped_rejudging_is_resumed_without_that_keyword(capsys: pytest.CaptureFixture[str]) -> None:
    def model(_: object) -> str:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        hf.run(model, PROBLEMS, samples=1, model_name="mine", rejudge=True)
    assert "make the same call, without rejudge=True, " in " ".join(capsys.readouterr().err.split())


def test_a_run_whose_process_is_killed_says_so() -> None:
    others = psutil.Process().children()

    def model(_: object) -> str:
        (child,) = (child for child in psutil.Process().children() if child not in others and child.name() != "sh")
        child.kill()
        return RIGHT

    with pytest.raises(RunKilled, match="as the system does when memory runs out"):
        hf.run(model, PROBLEMS, samples=1)


def test_the_run_ends_with_a_caller_that_is_killed() -> None:
    code = "import halo_forge as hf; hf.run(lambda _: print(flush=True) or input(), 'problems.jsonl')"
    with subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as caller:
        assert caller.stdout is not None
        caller.stdout.readline()
        watchdog, child = psutil.Process(caller.pid).children()
        caller.kill()
    end = time.monotonic() + SOON_S
    while (is_running(child) or is_running(watchdog)) and time.monotonic() < end:
        time.sleep(0.02)
    assert not is_running(child)
    assert not is_running(watchdog)


def is_running(process: psutil.Process) -> bool:
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


@pytest.mark.parametrize(
    ("model", "prompts", "settings", "complaint"),
    [
        (MODEL, "problems.jsonl", {"top_p": 2}, "top_p=2 is out of range"),
        (MODEL, PROBLEMS, {"feedback": "full"}, "before its next try; add tries=2, or leave it out"),
        (MODEL, PROBLEMS, {"agent": False, "max_steps": 3}, "so it can't be combined with agent=False"),
        (MODEL, "problems.jsonl", {"max_token": 2}, "there is no setting 'max_token' (did you mean 'max_tokens'?)"),
        (MODEL, PROBLEMS[0], {}, "prompts has the type dict; give a name, a file, or a list of dicts"),
        (MODEL, ["Write add."], {}, "prompts: item 1 has the type str"),
        (MODEL, [PROBLEMS[0], {"id": "x"}], {}, "item 2"),
        (str, PROBLEMS, {"temperature": 0.2}, "temperature cannot be applied to a model that is a function"),
        (asyncio.sleep, PROBLEMS, {}, "the model's function is async"),
        (len, PROBLEMS, {}, "the model's function returned a value of type int"),
    ],
)
def test_a_mistake_names_its_keyword(model: Any, prompts: Any, settings: dict[str, Any], complaint: str) -> None:
    with pytest.raises(hf.UserError, match=re.escape(complaint)):
        hf.run(model, prompts, **settings)


def test_mistakes_in_the_arguments_of_score_and_compare() -> None:
    wrong: Any = [{"task_id": "p0", "completion": RIGHT}]
    with pytest.raises(hf.UserError, match="samples has the type list; give a file"):
        hf.score(wrong, PROBLEMS)
    wrong = "3"
    with pytest.raises(hf.UserError, match="margin='3' is no number"):
        hf.compare("a.json", "b.json", require="no-worse", margin=wrong)


def test_a_stopped_function_without_a_name_is_told_the_one_that_resumes_it(capsys: pytest.CaptureFixture[str]) -> None:
    answers = [RIGHT]
    with pytest.raises(IndexError):
        hf.run(lambda messages: answers.pop(), PROBLEMS[:2], samples=1)
    (name,) = re.findall(r"make the call with model_name='(.+?)'", capsys.readouterr().err)
    answers.append(RIGHT)  # enough for the missing sample only
    assert hf.run(lambda messages: answers.pop(), PROBLEMS[:2], samples=1, model_name=name).passed == 2


CELLS = [
    "import halo_forge as hf\nbase = hf.run('scripted:base.jsonl', 'problems.jsonl', samples=2, output='base.json')",
    f"tuned = hf.run(lambda messages: {RIGHT!r}, 'problems.jsonl', samples=2, model_name='<tuned>')\ntuned",
    "print(hf.compare(base, tuned).headline, base.pass_at_k)",
    "hf.score('samples.jsonl', 'problems.jsonl').pass_at_k[1]",
]


def test_in_a_notebook(halo: CommandLine) -> None:
    pytest.importorskip("nbclient")
    notebooks = pytest.importorskip("nbformat")
    halo.write("samples.jsonl", *({"task_id": one["id"], "solution": RIGHT} for one in PROBLEMS))
    cells = [notebooks.v4.new_code_cell(cell) for cell in CELLS]
    notebooks.write(notebooks.v4.new_notebook(cells=cells), "n.ipynb")
    command = [sys.executable, "-c", "from nbclient.cli import main; main()", "n.ipynb", "--inplace"]
    # Given a relative path, IPython makes temporary directories instead, and leaves them behind.
    folders = {"IPYTHONDIR": os.path.abspath("ipython"), "JUPYTER_RUNTIME_DIR": os.path.abspath("jupyter")}
    subprocess.run(command, check=True, env=os.environ | folders)
    first, second, third, fourth = (cell.outputs for cell in notebooks.read("n.ipynb", 4).cells)
    (progress,) = (output.data["text/html"] for output in first if output.output_type == "display_data")
    assert progress.startswith('<progress value="6" max="6"></progress> generated 6/6, judged 6/6')
    assert "&lt;tuned&gt; on problems: 3 problems, 6 samples" in second[-1].data["text/html"]
    assert "<th>pass@1</th><td>100.0%</td>" in second[-1].data["text/html"]
    assert "{1: 0.5, 5: None, 10: None}" in third[-1].text
    assert fourth[-1].data["text/plain"] == "1.0"
