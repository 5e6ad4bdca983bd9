"""A loader yields exact rows, and runs only when the user names it."""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.cli.commands.benchmark import RunOptions
from halo_forge.cli.container.sharing import shared_by
from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from halo_forge.problems.ground_truth import ground_truth_of
from halo_forge.problems.own_files.exact import ExactCase, ExactRecord
from halo_forge.problems.projects.keys import ProjectRecord
from halo_forge.runs.dry_run import dry_run
from halo_forge.runs.merge import merge
from halo_forge.settings.roles import roles_of
from halo_forge.training.sft.data import as_problem_set
from halo_forge.training.sft.execute import _data_hash
from halo_forge.types import Limits
from halo_forge.types.rows import CallRow, ProjectRow, RunRow
from support.problems.problem_files import fault
from support.runs.running import Events, passes, run, spec, write_answers, write_lines

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]

TASK = {"id": "a", "language": "python", "prompt": "Write f."}
ROW = TASK | {"tests": "assert f() == 1"}
CALLS = TASK | {"entry_point": "f"}
RIGHT = "def f(): return 1"


@pytest.fixture(scope="module")
def judge() -> Iterator[hf.Judge]:
    with hf.Judge(workers=1) as opened:
        yield opened


def loader(*rows: object, start: str = "", name: str = "load.py") -> str:
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(f"{start}\ndef problems():\n    yield from {rows!r}\n")
    return name


@pytest.mark.quick
def test_the_rows_are_hashed_and_imported_data_is_read_again() -> None:
    loader(start="from my_rows import ROWS\ndef other(): return ROWS")
    for row in (ROW, ROW | {"tests": "assert f() == 2"}):
        Path("my_rows.py").write_text(f"ROWS = [{row}]")
        write_lines("p.jsonl", [row])
        assert load_problems("load.py:other").hash == load_problems("p.jsonl").hash


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ("import json\ndef problems():\n    yield json.loads('')", "load.py:3: JSONDecodeError"),
        ("\ndef problems(:", "load.py:2: SyntaxError"),
        ("def problems():\n    yield next(iter([]))", "load.py:2: RuntimeError"),
        ("raise SystemExit(0)", "load.py:1: SystemExit"),
        ("def problem(): pass", "no function problems()"),
        ("def problems(): pass", "returned NoneType"),
        ("def problems(): return []", "no rows"),
        ("def problems(): yield 1", "row 1 has the type int"),
    ],
)
def test_a_broken_loader_is_refused_with_its_line(source: str, message: str) -> None:
    Path("load.py").write_text(source)
    assert message in fault("load.py")


@pytest.mark.parametrize(
    ("row", "message"),
    [
        (ROW | {"solutoin": "x"}, "did you mean 'solution'?"),
        (ROW | {"task_id": "x"}, "did you mean 'id'?"),
        (ROW | {"language": None}, "'language' is missing"),
        (ROW | {"tests": "checks/test_f.py"}, "is the path"),
        (TASK | {"language": "c"}, "'needs_main'"),
        (TASK | {"cases": [{"expected": 1}]}, "'entry_point' is missing"),
        (CALLS | {"cases": [{"kwarg": {}, "expected": 1}]}, "did you mean 'kwargs'?"),
        (CALLS | {"cases": [{"args": [range(3)], "expected": 1}]}, "not plain data"),
    ],
)
def test_nothing_is_guessed_about_a_row(row: Any, message: str) -> None:
    assert message in fault(loader(row))


def test_what_a_loader_prints_goes_to_standard_error(capfd: pytest.CaptureFixture[str]) -> None:
    load_problems(loader(ROW, start="import os\nprint('one', flush=True)\nos.system('echo two')"))
    assert capfd.readouterr() == ("", "one\ntwo\n")


def test_rows_are_streamed_and_limited_in_size(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.problems.base.LARGE_BYTES", 1000)
    loader(start=f"def endless():\n    while True: yield {ROW | {'id': None}}")
    assert len(load_problems("load.py:endless", 2).problems) == 2

    monkeypatch.setattr("halo_forge._util.readers.files.MAX_LINE_BYTES", 10)
    assert "larger than" in fault("load.py:endless")


def test_neither_a_result_nor_a_folder_runs_a_loader() -> None:
    name = loader(ROW, ROW | {"id": "b"}, start="open('ran', 'w').close()", name="set/load.py")
    write_answers(a=[RIGHT], b=[RIGHT])
    results = [run(prompts=name, shard=f"{n}/2", output=f"{n}.json")[0].path for n in (1, 2)]
    Path("ran").unlink()

    fault("set")
    with pytest.raises(hf.UserError, match="only if you name it"):
        merge(results, Events(), prompts=None, output="all.json", html=None)
    with pytest.raises(hf.UserError, match="only if you name it"):
        hf.export(results[0], format="sft", output="sft.jsonl")
    assert not Path("ran").exists()

    hf.export(results[0], format="sft", output="sft.jsonl", prompts=name)
    assert RIGHT in Path("sft.jsonl").read_text()


def test_the_container_gets_the_folder_of_a_loader(monkeypatch: pytest.MonkeyPatch) -> None:
    file = Path(loader(ROW, name="set/load.py")).absolute()
    Path("work").mkdir()
    monkeypatch.chdir("work")
    assert shared_by({"prompts": f"{file}:hard"}, roles_of(RunOptions)).paths[str(file.parent)] is False


@pytest.mark.parametrize(
    ("keys", "right", "wrong"),
    [
        ({"cases": [{"args": [3], "kwargs": {"k": 5}, "expected": 15}]}, "x * k", "x"),
        ({"cases": [{"kwargs": {"k": 5, "x": 3}, "expected": 2}]}, "k - x", "x - k"),
        ({"cases": [{"args": [10], "expected": [3.33]}], "tolerance": 0.01}, "[x / 3]", "[3.35]"),
        ({"cases": [{"args": [1], "expected": 6.6e-11, "tolerance": 1e-13}]}, "6.601e-11", "0.0"),
        ({"cases": [{"args": [(1,), {2: b"a"}], "expected": {(1, 97)}}]}, "{x + tuple(k[2])}", "{x}"),
        ({"cases": [{"args": ["101"], "expected": "101"}]}, "x", "int(x)"),
    ],
)
def test_calls_mean_the_same_in_a_loader_a_row_and_an_export(
    judge: hf.Judge, keys: Any, right: str, wrong: str
) -> None:
    (problem,) = load_problems(loader(CALLS | keys)).problems
    answers = [f"def f(x, k=1): return {result}" for result in (right, wrong)]
    for form in (problem, CALLS | keys, {"ground_truth": ground_truth_of(problem, Limits())}):
        assert [verdict.score for verdict in judge.batch(answers, [form] * 2)] == [1, 0]


def test_rows_that_python_gives_to_a_run_keep_their_tuples() -> None:
    write_answers(a=["def f(x): return {x}"])
    assert passes(run(prompts=[CALLS | {"cases": [{"args": [(1,)], "expected": {(1,)}}]}])[0]) == {"a": (2, 2)}


@pytest.mark.parametrize(("prompt", "needs_main"), [("Write f. Omit main().", False), ("Write a function.", True)])
def test_a_key_decides_whether_main_is_needed(judge: hf.Judge, prompt: str, needs_main: bool) -> None:
    row = {"prompt": prompt, "language": "c", "needs_main": needs_main}
    assert judge.batch(["int f(void) { return 1; }"], [row])[0].passed != needs_main


@pytest.mark.parametrize("language", [None, "sed"])
def test_a_project_may_be_in_any_language(judge: hf.Judge, language: str | None) -> None:
    test = '[ "$(echo a | sed -f f.sed)" = b ] && echo "ok 1 all" > "$REPORT" || echo "not ok 1 all" > "$REPORT"'
    project = {"editable": "f.sed", "test": test, "expected_tests": "all"}
    problems = load_problems(loader(TASK | {"language": language, "project": project})).problems
    verdicts = judge.batch([f"```sed\ns/a/{new}/\n```" for new in "bc"], problems * 2)
    assert [verdict.score for verdict in verdicts] == [1, 0]


def test_the_type_for_editors_has_the_keys_that_are_read() -> None:
    assert hf.ProblemRow.__annotations__.keys() == ExactRecord.model_fields.keys()
    assert ProjectRow.__annotations__.keys() == ProjectRecord.model_fields.keys()
    assert {*CallRow.__annotations__, *RunRow.__annotations__} == ExactCase.model_fields.keys()


def test_a_dry_run_finds_tests_that_cannot_run() -> None:
    write_answers(a=[RIGHT])
    name = loader(ROW | {"tests": "from shop import f\nassert f() == 1"})
    dry_run(spec(prompts=name), events := Events(), threading.Event())
    assert "a stub gets no verdict" in " ".join(events.alarms)


def test_the_loader_of_a_refusal_needs_only_the_keys() -> None:
    write_lines("p.jsonl", [{"ask": "Write f.", "proof": "assert f() == 1"}])
    with pytest.raises(ProblemFileError) as refused:
        load_problems("p.jsonl")

    source = refused.value.__notes__[0].partition("\n\n")[2]
    Path("load.py").write_text(source.replace("...", "ask", 1).replace("...", "proof"))
    assert load_problems("load.py").problems[0].tests == "assert f() == 1"


def test_unread_keys_are_listed_beside_calls() -> None:
    write_lines(
        "p.jsonl", [CALLS | {"buggy": RIGHT, "description": "y", "cases": [{"args": [], "expected": 1, "weight": 2}]}]
    )
    assert load_problems("p.jsonl").unread_keys == ("buggy", "cases.weight", "description")
    assert "'buggy', which is not read" in str(load_problems("p.jsonl").caveats[0])


def test_sft_takes_a_loader_and_notices_other_references() -> None:
    loader(start=f"from pathlib import Path\ndef rows(): yield {ROW} | {{'solution': Path('gold').read_text()}}")
    hashes = set()
    for reference in (RIGHT, "f = lambda: 1"):
        Path("gold").write_text(reference)
        hashes.add(_data_hash(Path("load.py:rows")))
    assert len(hashes) == 2
    assert as_problem_set("load.py:rows") is not None


def test_a_loader_neither_moves_the_command_nor_sees_its_arguments(monkeypatch: pytest.MonkeyPatch) -> None:
    start = "import argparse, os\nos.chdir('set')\nargparse.ArgumentParser().parse_args()"
    monkeypatch.setattr(sys, "argv", ["halo-forge", "data", "check"])
    folder = Path.cwd()

    assert len(load_problems(loader(ROW, start=start, name="set/load.py")).problems) == 1
    assert (Path.cwd(), sys.argv[1:]) == (folder, ["data", "check"])


def test_each_load_py_has_its_own_result_and_finds_that_of_an_earlier_release() -> None:
    first, second = loader(ROW, name="one/load.py"), loader(ROW | {"prompt": "Write f!"}, name="two/load.py")
    write_answers(a=[RIGHT])
    own = Path(run(prompts=first, output=None)[0].path)
    assert own.name.endswith("-one-load.json")

    former = own.with_name(own.name.replace("-one-load", "-load"))
    for path in own.parent.iterdir():
        path.rename(path.with_name(path.name.replace("-one-load", "-load")))
    assert Path(run(prompts=second, output=None)[0].path).name.endswith("-two-load.json")
    assert Path(run(prompts=first, output=None)[0].path) == former
    assert load_problems(loader(ROW)).name == "load"
