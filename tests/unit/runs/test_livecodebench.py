"""A model card's window of LiveCodeBench gets its problems, its room to think and the harness's verdicts."""

from __future__ import annotations

import json
import threading
from importlib import resources
from pathlib import Path

import pytest
from huggingface_hub import constants

import halo_forge as hf
from halo_forge.comparison.checks import remarks
from halo_forge.problems import load_problems
from halo_forge.problems.sets.benchmarks import BENCHMARKS
from halo_forge.runs.session.publish import write_comparison_page
from halo_forge.training.raft.execute import dry_run
from halo_forge.training.spec import FullSpec
from halo_forge.types import JSONObject
from halo_forge.types.events import ignore
from halo_forge.verifiers.python.in_function import in_function
from support.runs.running import plan, refusal, run, write_lines
from support.servers.serving import Act, Body, error, serving
from support.servers.writer import Writer, prose

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]

RELEASE, CODE = "livecodebench:release_v6", "print(2 * int(input()))"
DAYS = json.loads((resources.files("halo_forge.problems") / "data/livecodebench-days.json").read_bytes())


def row(name: str, day: str = "2025-03-01") -> JSONObject:
    tests = json.dumps([{"input": "4", "output": "8"}])
    return {"question_id": name, "question_content": f"Double {name}.", "contest_date": day, "public_test_cases": tests}


def rows_of(file: str) -> list[JSONObject]:
    return [row(f"{file}-{day}-{number}", day) for day, count in DAYS[file].items() for number in range(count)]


@pytest.fixture(autouse=True)
def snapshot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The data set's folder in an empty cache of the hub, which is offline."""
    monkeypatch.setattr(constants, "HF_HUB_CACHE", str(tmp_path / "hub"))
    monkeypatch.setattr(constants, "HF_HUB_OFFLINE", True)
    return tmp_path / "hub/datasets--livecodebench--code_generation_lite/snapshots" / BENCHMARKS[RELEASE].revision


@pytest.mark.quick
@pytest.mark.parametrize(
    ("release", "since", "until", "count", "megabytes"),
    [
        (6, "2025-02", "2025-05", 131, 134),
        (6, "2024-08", "2025-05", 454, 2515),
        (5, "2024-10", "2025-02", 166, 1758),
        (5, "2024-08", "2025-02", 279, 2381),
    ],
)
def test_a_dry_run_counts_a_window_and_fetches_nothing(
    release: int, since: str, until: str, count: int, megabytes: int
) -> None:
    with serving() as server:
        (planned,) = plan(model=server.url, prompts=f"livecodebench:release_v{release}", since=since, until=until).runs
    assert (planned.problems, [one.size_bytes for one in planned.downloads]) == (count, [megabytes * 10**6])
    assert planned.dates[0].startswith(since)


@pytest.mark.engines("trl")
def test_the_dry_run_of_a_training_fetches_nothing_either(small_file: Path) -> None:
    spec = FullSpec(model=small_file, prompts="livecodebench:v5", also_test=["livecodebench:v6"])
    planned = dry_run(spec, ignore, threading.Event())
    assert [one.size_bytes for one in planned.downloads] == [558 * 10**6, 134 * 10**6]
    problems = {run.title: run.problems for run in planned.runs}
    assert (problems["cycle 1: samples"], problems["final"], problems["final: livecodebench:v6"]) == (100, 50, 175)


def test_skipped_files_do_not_change_a_random_draw(snapshot: Path) -> None:
    write_lines(str(snapshot / "test6.jsonl"), rows_of("test6.jsonl"))
    write_lines("all.jsonl", (one for file in DAYS for one in rows_of(file)))
    of_hub, of_file = (load_problems(name, 20, since="2025-02", shuffle=3) for name in (RELEASE, "all.jsonl"))
    assert of_hub.hash == of_file.hash
    assert of_hub.notes == ()


def test_the_notes_lead_to_the_whole_period_and_to_a_fair_draw() -> None:
    shuffle, wider = load_problems("livecodebench:v6", 20, since="2024-08", is_preview=True).notes
    assert "--shuffle" in shuffle
    assert wider.endswith(f"has 454; for those, give --prompts {RELEASE} --since 2024-08-01")
    assert RELEASE in refusal(load_problems, "livecodebench:v6", until="2024-12")


@pytest.mark.parametrize(("thought", "limit", "sent"), [(2500, None, 34_768), (2500, 2000, 2000), (0, None, 2000)])
def test_only_a_thinking_model_gets_more_than_the_protocols_limit(thought: int, limit: int | None, sent: int) -> None:
    write_lines("p.jsonl", [row("a")])
    with serving(Writer(prose(thought), f"```python\n{CODE}\n```")) as server:
        for samples in (1, 2):  # the second run resumes the first
            result, _ = run(model=server.url, protocol="livecodebench", samples=samples, max_tokens=limit)
    assert server.asked[-1].body["max_tokens"] == sent
    assert ("think_room" in result.run["protocol"]["changed"]) is (sent > 2000)


def test_a_refused_first_prompt_does_not_stop_a_protocols_run() -> None:
    def guarded(number: int, body: Body) -> Act:
        return error(400, "blocked") if "banned" in str(body) else Writer(said=f"```python\n{CODE}\n```")(number, body)

    write_lines("p.jsonl", [row("a") | {"question_content": "A banned word."}, row("b")])
    with serving(guarded) as server:
        result, _ = run(model=server.url, protocol="livecodebench", samples=1)
    assert (result.passed, result.unscored) == (1, 1)


def test_the_output_of_the_harness_passes_under_its_protocol() -> None:
    write_lines("p.jsonl", [row("a")])
    write_lines("s.jsonl", [{"question_id": "a", "code_list": [CODE]}])
    result, _ = run(samples_file="s.jsonl", protocol="livecodebench")
    assert (result.passed, result.run["problems"]["dates"]) == (1, ["2025-03-01", "2025-03-01"])
    assert any("too easy" in line for line in remarks([result, result]))

    write_lines("raw.jsonl", [{"task_id": "a", "solution": CODE}])  # the harness finds no code in such an answer
    raw, _ = run(samples_file="raw.jsonl", protocol="livecodebench", output="raw.json")
    assert raw.passed == 0
    assert not any("too easy" in line for line in remarks([result, raw]))


def test_the_reports_of_a_run_and_of_a_comparison_show_the_dates() -> None:
    write_lines("p.jsonl", [row("a"), row("b", "2025-04-06")])
    write_lines("s.jsonl", [{"question_id": name, "code_list": [CODE]} for name in "ab"])
    results = [run(samples_file="s.jsonl", output=f"{name}.json", html="run.html")[0] for name in "xy"]
    write_comparison_page(Path("both.html"), hf.compare(*results), ignore)
    for page in ("run.html", "both.html"):
        assert "2 problems from 2025-03-01 to 2025-04-06" in Path(page).read_text()


def test_a_program_that_is_fast_enough_in_a_function_passes() -> None:
    write_lines("p.jsonl", [row("a")])
    slow_at_top_level = f"x = 1\nwhile 'x' in globals():\n    pass\n{CODE}"
    write_lines("s.jsonl", [{"question_id": "a", "code_list": [slow_at_top_level, "while True:\n    pass"]}])
    assert run(samples_file="s.jsonl", time_limit=0.5)[0].outcomes == {"accepted": 1, "time_limit": 1}


def test_a_program_in_a_function_keeps_its_global_names(capsys: pytest.CaptureFixture[str]) -> None:
    program = "from math import *\nn = 0\ndef add():\n    global n\n    n += 1\nfor _ in 'abcd': add()\nprint(isqrt(n))"
    exec(in_function(program), {})
    assert capsys.readouterr().out == "2\n"


@pytest.mark.nightly
def test_evalplus_does_not_charge_an_answer_for_a_slow_reference() -> None:
    reference = "import time\ndef f(n):\n    while time.process_time() < 5:\n        pass\n    return n\n"
    problem = {"task_id": "Mbpp/1", "prompt": '"""Return n."""\n', "entry_point": "f", "base_input": [[3]]}
    write_lines("p.jsonl", [problem | {"canonical_solution": reference}])
    write_lines("s.jsonl", [{"task_id": "Mbpp/1", "solution": "def f(n):\n    return n"}])
    assert run(samples_file="s.jsonl", protocol="evalplus")[0].passed == 1
