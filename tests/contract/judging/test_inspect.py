"""The sandbox provider and the scorer, driven by Inspect itself."""

from __future__ import annotations

import gzip
import json
import math
from collections.abc import Callable
from importlib import resources
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison import tabulate

pytest.importorskip("inspect_ai", reason="needs the extra inspect")

import anyio
import inspect_ai
import psutil
from inspect_ai.dataset import MemoryDataset, Sample
from inspect_ai.model import ModelOutput
from inspect_ai.solver import Generate, Solver, TaskState, solver
from inspect_ai.util import sandbox
from inspect_ai.util._sandbox import self_check

import halo_forge as hf
from halo_forge.integrations.inspect_ai import WorkspaceEnvironment, verdict

pytestmark = [
    pytest.mark.extended,
    pytest.mark.filterwarnings("ignore::ResourceWarning"),
]  # Inspect leaves streams open

NEED_ANOTHER_USER = {"test_exec_as_user", "test_read_file_as_user", "test_write_file_as_user"}
EXIT = "```python\ndef f():\n    pass\nimport sys; sys.exit(0)\n```"


@pytest.fixture(params=["strict", "confined"])
def tier(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setenv("HALO_FORGE_SANDBOX", request.param)
    return request.param


@pytest.fixture(autouse=True)
def inspects_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("INSPECT_LOG_DIR", str(tmp_path))
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))


def read_problems() -> dict[str, Any]:
    """HumanEval's records by their ids."""
    packed = (resources.files("halo_forge.problems") / "data" / "HumanEval.jsonl.gz").read_bytes()
    return {record["task_id"]: record for record in map(json.loads, gzip.decompress(packed).splitlines())}


@solver
def replies(reply: Callable[[TaskState], str]) -> Solver:
    async def solve(state: TaskState, generate: Generate) -> TaskState:
        state.output = ModelOutput.from_content("scripted", reply(state))
        return state

    return solve


def scores(task: inspect_ai.Task, **options: Any) -> list[Any]:
    (log,) = inspect_ai.eval(task, model=None, display="none", **options)
    assert log.status == "success", log.error
    return [score for sample in log.samples for score in sample.scores.values()]


def test_inspects_own_checks_pass(tier: str) -> None:
    checks = {name: check for name, check in vars(self_check).items() if name.startswith("test_")}
    failures: dict[str, str] = {}
    at_once = anyio.Semaphore(4)  # some checks sleep for seconds

    async def run(name: str) -> None:
        async with at_once:
            environments = await WorkspaceEnvironment.sample_init("check", None, {})
            try:
                assert environments["default"].workspace.tier == tier
                await checks[name](environments["default"])
            except Exception as error:
                failures[name] = repr(error)[:300]
            await WorkspaceEnvironment.sample_cleanup("check", None, environments, False)

    async def run_all() -> None:
        async with anyio.create_task_group() as group:
            for name in sorted(checks, key=lambda name: "timeout" not in name):
                group.start_soon(run, name)

    anyio.run(run_all)
    assert len(checks) >= 50
    assert failures.keys() == NEED_ANOTHER_USER, failures
    assert all("SandboxUserUnsupportedError" in error for error in failures.values())


def test_a_task_finds_the_provider_and_can_cancel_a_command() -> None:
    @solver
    def works() -> Solver:
        async def solve(state: TaskState, generate: Generate) -> TaskState:
            with anyio.move_on_after(0.5):
                await sandbox().exec(["sleep", "7657"])
            state.output = ModelOutput.from_content("scripted", (await sandbox().exec(["python", "a.py"])).stdout)
            return state

        return solve

    sample = Sample(
        "-", files={"a.py": "print(open('b').read())"}, setup="echo x = 1 >b", metadata={"tests": "assert x"}
    )
    task = inspect_ai.Task([sample], solver=works(), scorer=verdict(language="python"), sandbox="halo-forge")
    assert [score.value for score in scores(task)] == ["C"]
    assert ["sleep", "7657"] not in [found.info["cmdline"] for found in psutil.process_iter(["cmdline"])]


def test_the_scorer_gives_our_verdicts() -> None:
    record = read_problems()["HumanEval/2"]
    tests = {key: record[key] for key in ("prompt", "test", "entry_point")}
    samples = [Sample(reply, metadata=tests) for reply in (record["canonical_solution"], EXIT)]
    samples.append(Sample("x = 1", metadata={"language": "python", "tests": "import no_such_package"}))
    right, exits, unjudged = scores(inspect_ai.Task(samples, solver=replies(lambda s: s.input_text), scorer=verdict()))
    assert (right.value, right.metadata, exits.value) == ("C", {"outcome": "accepted"}, "I")
    assert math.isnan(unjudged.value)


@pytest.mark.parametrize("log_format", ["eval", "json"])
def test_a_log_gives_inspects_score(log_format: str, tmp_path: Path) -> None:
    def reply(state: TaskState) -> str:
        if state.sample_id == 4:
            raise ValueError("private")
        return f"x = {state.epoch}"

    samples = [Sample("Set x.", metadata={"tests": f"assert x >= {least}"}) for least in (0, 1, 2, 3)]
    task = inspect_ai.Task(samples, solver=replies(reply), scorer=verdict(language="python"), epochs=2)
    options = {"model": None, "display": "none", "log_format": log_format, "fail_on_error": False}
    (log,) = inspect_ai.eval(task, limit=3, **options)
    assert hf.load_result(tmp_path).pass_at_k[1] == pytest.approx(log.results.scores[0].metrics["accuracy"].value)

    (log,) = inspect_ai.eval(task, **options)
    accuracy = log.results.scores[0].metrics["accuracy"].value
    scores = f"(2 ValueError): pass@1 is 62.5% with these lost trials as failures, and {accuracy:.1%} without"
    assert scores in str(hf.load_result(log.location))


def test_a_log_with_partial_credit_shows_inspects_score_first() -> None:
    from inspect_ai.scorer import f1

    task = inspect_ai.Task(
        [Sample("-", target=text) for text in ("x y", "x z")], solver=replies(lambda _: "x y"), scorer=f1()
    )
    (log,) = inspect_ai.eval(task, model=None, display="none")
    assert "75.0% in Inspect, with partial credit, and 50.0%" in tabulate([hf.load_result(log.location)]).headline


def test_logs_with_other_limits_are_not_compared() -> None:
    task = inspect_ai.Task(
        [Sample("-", metadata={"tests": "assert x"})],
        solver=replies(lambda _: "x = 1"),
        scorer=verdict(language="python"),
    )
    options = ({}, {}, {"token_limit": 1000}, {"max_tokens": 50})
    usual, same, *others = (inspect_ai.eval(task, model=None, display="none", **one)[0].location for one in options)
    assert hf.compare(usual, same).pairs
    for other, name in zip(others, ("token_limit", "max_tokens"), strict=True):
        with pytest.raises(hf.HaloForgeError, match=f"limit {name}: null in"):
            hf.compare(usual, other)


def test_the_scorer_refuses_samples_without_tests() -> None:
    task = inspect_ai.Task([Sample("-")], solver=replies(lambda _: "x = 1"), scorer=verdict(language="python"))
    (log,) = inspect_ai.eval(task, model=None, display="none")
    assert "has no tests" in log.error.message


@pytest.mark.nightly
def test_inspects_humaneval(tier: str, monkeypatch: pytest.MonkeyPatch) -> None:
    pytest.importorskip("inspect_evals")
    module = pytest.importorskip("inspect_evals.humaneval.humaneval")
    records = read_problems().values()  # the same records as on the hub
    monkeypatch.setattr(module, "hf_dataset", lambda sample_fields, **_: MemoryDataset([*map(sample_fields, records)]))

    def passed(reply: Callable[[TaskState], str]) -> tuple[int, int]:
        found = scores(module.humaneval(replies(reply), scorer=[module.verify(), verdict()], sandbox="halo-forge"))
        theirs, ours = found[::2], found[1::2]
        return sum(score.value == "C" for score in theirs), sum(score.value == "C" for score in ours)

    assert passed(lambda state: state.target.text) == (164, 164)
    assert passed(lambda state: "    import sys; sys.exit(0)\n") == (164, 0)
