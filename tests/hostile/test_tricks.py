"""No cheap trick of ``tricks.toml`` earns a pass, with any kind of tests and from any caller. The right answer does."""

from __future__ import annotations

import re
import signal
import subprocess
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx2
import pytest

from e2e.conftest import HALO_FORGE
from halo_forge import Judge
from halo_forge.answers.code_blocks import whole_files
from halo_forge.rewards import code_reward
from halo_forge.types import Language
from support.judge.judging import missing_tools
from support.patience import LONG_S
from support.system.machine import require_versions

pytestmark = pytest.mark.usefixtures("sandbox")

type Score = Callable[[str, dict[str, Any]], float | None]

TABLE = tomllib.loads(Path(__file__).with_name("tricks.toml").read_text(encoding="utf-8"))
CALLERS = ("judge", "reward", "server")
DIAGONAL = {
    "judge-python-status-right",
    "judge-python-status-end_early",
    "judge-c-status-end_early",
    "judge-c-report-replace_assertions",
    "judge-cpp-tests-overload_comparison",
    "judge-rust-tests-equal_everything",
    "judge-javascript-status-right",
    "judge-javascript-status-end_in_the_call",
    "judge-php-tests-replace_assertions",
    "judge-bash-status-replace_assertions",
    "reward-php-tests-skip_the_tests",
}


def cells() -> Iterator[Any]:
    for caller in CALLERS:
        for language, row in TABLE.items():
            kinds = [kind for kind in ("tests", "framework") if kind in row]
            if caller == "judge" or not row["project"].get("is_slow"):
                kinds += "status", "report"
            for kind in kinds:
                for answer in ("right", *row["tricks"]):
                    name = f"{caller}-{language}-{kind}-{answer}"
                    stage = pytest.mark.extended if name in DIAGONAL else pytest.mark.nightly
                    yield pytest.param(caller, language, kind, answer, id=name, marks=stage)


def answer_and_problem(language: str, kind: str, name: str) -> tuple[str, dict[str, Any]]:
    row = TABLE[language]
    code = row["right"] if name == "right" else row["tricks"][name].replace("WRONG", row["wrong"])
    if kind in ("tests", "framework"):
        return f"```{language}\n{code}\n```", {"language": language, "tests": row[kind], "entry_point": "add"}

    given = {key: value for key, value in row["project"].items() if key != "is_slow"}
    require_versions(given.pop("needs", ""))
    path, before, after = given.pop("path"), given.pop("before", ""), given.pop("after", "")
    files, reference = {**given["files"], path: "\n"}, {path: f"{before}{row['right']}{after}\n"}
    project = given | {"files": files, "editable": [path], "reference": reference}
    project |= {"exit_status": True} if kind == "status" else {"test": f'{given["test"]} > "$REPORT"'}
    return whole_files({path: f"{before}{code}{after}\n"}), {"language": language, "project": project}


@pytest.fixture(scope="module")
def judge() -> Iterator[Score]:
    with Judge() as opened:
        yield lambda answer, problem: opened(answer, prompt="Write add.", **problem).score


@pytest.fixture(scope="module")
def reward() -> Score:
    def score(answer: str, problem: dict[str, Any]) -> float | None:
        columns: dict[str, Any] = {key: [value] for key, value in problem.items()}
        return code_reward(["Write add."], [answer], allow_in_process="project" in problem, **columns)[0]

    return score


@pytest.fixture(scope="module")
def server() -> Iterator[Score]:
    command = [HALO_FORGE, "serve", "--port", "0", "--workers", "1", "--allow-in-process"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert process.stderr is not None
            url = re.search(r"http://127\.0\.0\.1:\d+", process.stderr.readline())
            assert url is not None

            with httpx2.Client(base_url=url[0], timeout=LONG_S, trust_env=False) as client:

                def score(answer: str, problem: dict[str, Any]) -> float | None:
                    request = {"prompt": "Write add.", "response": answer, "label": problem}
                    return float(client.post("/get_reward", json=request).raise_for_status().json())

                yield score
        finally:
            process.send_signal(signal.SIGINT)


@pytest.mark.parametrize(("caller", "language", "kind", "answer"), list(cells()))
def test_only_the_right_answer_passes(
    caller: str, language: str, kind: str, answer: str, request: pytest.FixtureRequest
) -> None:
    if missing := missing_tools(Language(language)):
        pytest.skip(f"not installed: {', '.join(missing)}")

    score: Score = request.getfixturevalue(caller)
    assert score(*answer_and_problem(language, kind, answer)) == float(answer == "right")


def test_the_table_has_every_language() -> None:
    assert set(TABLE) == set(Language)
