"""The server of `halo-forge view`: whom it answers, what it serves, and that it keeps up with a run's files."""

from __future__ import annotations

import json
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit
from urllib.request import urlopen

import pytest

import halo_forge as hf
from halo_forge.errors import ResultFileError
from halo_forge.report.view.catalogue import Catalogue
from halo_forge.report.view.pauses import Pauses
from halo_forge.report.view.site import Site
from halo_forge.store import RunStore, Times
from halo_forge.store.pending import PendingResult, ProblemFacts
from halo_forge.store.running import Pace, RunningLog
from halo_forge.store.steps import StepLog
from halo_forge.types import Language, Problem
from halo_forge.types.episode import Call, Step
from halo_forge.types.running import AnswerSoFar, RunningAnswer, RunningAnswers
from support.results.comparing import write_result
from support.results.raft_summaries import summary
from support.results.viewing import viewing
from support.runs.storing import files_in, judge, sample

pytestmark = pytest.mark.extended

GOLDEN = Path(__file__).parents[3] / "golden"
LONG = "# " + "long " * 20_000 + 'Ärger "quoted"\n'


def get(url: str, route: str = "", *, host: str | None = None, method: str = "GET", **query: Any) -> tuple[int, str]:
    """The status and the body of a response. The path is sent as it is given."""
    parts = urlsplit(url)
    connection = HTTPConnection(parts.netloc)
    target = parts.path + route + (f"?{urlencode(query, doseq=True)}" if query else "")
    connection.request(method, target, headers={} if host is None else {"Host": host})
    with connection.getresponse() as response:
        return response.status, response.read().decode()


def data(url: str, route: str, **query: Any) -> Any:
    status, body = get(url, route, **query)
    assert status == 200, body
    if route == "page":
        (body,) = re.findall(r'<script type="application/json" id="index">(.*?)</script>', body)
    return json.loads(body)


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """One model's runs on two benchmarks. On the first, it needs a second try."""
    place = tmp_path_factory.mktemp("view") / "results"
    place.mkdir()

    def model(messages: list[dict[str, str]]) -> str:
        return f"```python\n{LONG}print(0)\n```" if len(messages) < 3 else "```python\nprint(1)  # repaired\n```"

    for name, expected in (("one", "1"), ("zero", "0")):
        problem = {"id": name[0], "prompt": f"Print {name}.", "language": "python", "expected_output": expected}
        (place / f"{name}.jsonl").write_text(json.dumps(problem))
        hf.run(model, place / f"{name}.jsonl", samples=1, tries=2, model_name="m", output=place / f"{name}.json")
    (place / "notes.json").write_text('{"private": "words"}')
    return place


@pytest.fixture(scope="module")
def url(folder: Path) -> Iterator[str]:
    with viewing(folder) as server:
        yield server.url


@pytest.mark.quick
@pytest.mark.parametrize("token", ["", "wrong/", "%C3%A4/"])
def test_a_request_without_the_token_is_refused(url: str, token: str) -> None:
    base = url.rsplit("/", 2)[0] + "/" + token
    for route in ("", "runs", "page", "problem", "search", "changes"):
        status, body = get(base, route, run="one.json")
        assert status == 403
        assert urlsplit(url).path.strip("/") not in body


def test_only_loopback_names_are_answered_at_any_port(url: str) -> None:
    for host in ("example.com", "example.com:8766", "localhost.example.com", "127.0.0.1.example.com:1", ""):
        assert get(url, "runs", host=host)[0] == 403
    for host in ("localhost:9999", "127.0.0.1:1", "[::1]:8000", "localhost"):  # as through a tunnel
        assert get(url, "runs", host=host)[0] == 200


def test_no_other_file_is_served_and_nothing_is_written(url: str, folder: Path) -> None:
    shutil.copy(folder / "one.json", folder.parent / "outside.json")
    before = files_in(folder / "one.tries"), sorted(folder.iterdir())
    for name in (
        "notes.json",
        "one.jsonl",
        "one.run.json",
        "../outside.json",
        str(folder.parent / "outside.json"),
        "\0",
    ):
        assert get(url, "page", run=name)[0] == 404
        assert get(url, "problem", run=["one.json", name], id="o")[0] == 404
    for route in ("notes.json", "one.json", "../outside.json", "%2e%2e/outside.json"):
        assert get(url, route)[0] == 404
    assert get(url, "page", method="POST", run="one.json")[0] == 501
    assert get(url, "page", run="one.json")[0] == 200
    assert (files_in(folder / "one.tries"), sorted(folder.iterdir())) == before


@pytest.mark.parametrize("linked", ["one.json", "one.samples.jsonl", "one.problems.jsonl", "one.tries"])
def test_a_link_out_of_the_folder_is_not_followed(folder: Path, tmp_path: Path, linked: str) -> None:
    copy = Path(shutil.copytree(folder, tmp_path / "copy"))
    (copy / "more").symlink_to(folder)
    with viewing(copy) as server:
        assert get(server.url, "page", run="one.json")[0] == 200
        (copy / linked).rename(tmp_path / linked)
        (copy / linked).symlink_to(tmp_path / linked)
        assert get(server.url, "page", run="one.json")[0] == 404
        assert get(server.url, "page", run="more/one.json")[0] == 404
        assert "one.json" not in get(server.url, "runs")[1]


def test_a_named_result_hides_its_neighbours(folder: Path) -> None:
    with viewing(folder / "one.json") as server:
        assert [get(server.url, "page", run=name)[0] for name in ("one.json", "zero.json")] == [200, 404]
    with pytest.raises(ResultFileError, match="no such result"):
        Catalogue(str(folder / "missing.json"))


def test_texts_are_not_in_the_page_and_are_whole_when_opened(url: str) -> None:
    assert "long long" not in get(url, "page", run="one.json")[1]
    (answer,) = data(url, "problem", run="one.json", id="o")["answers"][0]
    assert LONG in answer["text"]
    assert [later["letter"] for later in answer["later"]] == ["A"]


def test_search_finds_any_case_and_escaped_characters_but_no_keys(url: str) -> None:
    for text in ('äRGER "q', "REPAIRED", "Ä"):
        assert data(url, "search", run="one.json", text=text) == [["o", [[0]]]]
    assert data(url, "search", run="one.json", text="print one") == [["o", True]]
    for text in ("finish_reason", "nprint"):
        assert data(url, "search", run="one.json", text=text) == []


def test_runs_on_several_benchmarks_are_a_leaderboard(url: str) -> None:
    runs = ["one.json", "zero.json"]
    assert [problem["id"] for problem in data(url, "page", run=runs)["problems"]] == ["one: o", "zero: z"]
    assert data(url, "problem", run=runs, id="zero: z")["stored"]["prompt"] == "Print zero."
    assert data(url, "search", run=runs, text="repaired") == [["one: o", [[0]]]]


def test_steps_verdicts_and_the_end_of_the_process_are_changes(tmp_path: Path) -> None:
    problem = Problem("p", "Do it.", Language.PYTHON)
    with RunStore.open(tmp_path / "x.json", {"model": {"name": "m"}}) as store, viewing(tmp_path) as server:
        store.write_pending(
            PendingResult({"model": {"name": "m"}, "samples": 2}, (ProblemFacts.of(problem),), wanted=2)
        )
        first = data(server.url, "changes", run="x.json")
        assert "unjudged" not in data(server.url, "changes", run="x.json", seen=first["version"])
        log = StepLog(store.files.steps, lambda key: False)
        log.add(problem, 1, 0, Step("", (Call("1", "pip install numpy"),)))
        log.close()
        second = data(server.url, "changes", run="x.json", seen=first["version"])
        (row,) = second["unjudged"]
        assert (row["index"], row["letter"], row["episode"]["facts"]) == (1, "P", ["network"])
        assert second["results"] == first["results"]
        assert data(server.url, "search", run="x.json", text="numpy") == [["p", [[1]]]]
        judge(store, sample(0, "p"))
        assert data(server.url, "changes", run="x.json")["results"] != first["results"]
        assert data(server.url, "page", run="x.json")["problems"][0]["outcomes"] == ["A"]
        store.close()
        assert data(server.url, "changes", run="x.json")["unjudged"][0]["letter"] == "S"


def test_an_answer_is_shown_as_it_grows(tmp_path: Path) -> None:
    facts = (ProblemFacts.of(Problem("p", "Do it.", Language.PYTHON)),)
    record = RunningAnswers()
    answer = RunningAnswer(record, AnswerSoFar("p", 0))
    with RunStore.open(tmp_path / "x.json", {"model": {"name": "m"}}) as store, viewing(tmp_path) as server:
        store.write_pending(PendingResult({"model": {"name": "m"}, "samples": 1}, facts, wanted=1))
        log, shown = RunningLog(store.files.running, store.has_answer), []
        news = data(server.url, "changes", run="x.json")
        for text, thought in [("", "Hm."), ("42", "")]:
            answer.add(text, thought)
            log.add(record.changes(), Pace(Times()))
            news = data(server.url, "changes", run="x.json", seen=news["version"])
            shown += [(one["state"], one["text"]) for one in news["writing"]["answers"]]
        log.close()
    assert shown == [("1 token, thinking", "Hm."), ("2 tokens, answering", "Hm.\n\n42")]


def test_running_answers_have_their_models_names_and_an_outage_or_a_stall_is_shown(tmp_path: Path) -> None:
    facts = (ProblemFacts.of(Problem("p", "Do it.", Language.PYTHON)),)
    long_ago = Times(generation_started_at=1.0, generated_at=2.0)
    with ExitStack() as stack:
        for name, pace in {"down": Pace(long_ago, 50.0, outage_s=65.0), "stalled": Pace(long_ago, 50.0)}.items():
            store = stack.enter_context(RunStore.open(tmp_path / f"{name}.json", {"model": {"name": name}}))
            store.write_pending(PendingResult({"model": {"name": name}, "samples": 1}, facts, wanted=1))
            RunningAnswer(record := RunningAnswers(), AnswerSoFar("p", 0)).add(f"By {name}.", "")
            stack.enter_context(closing(RunningLog(store.files.running, store.has_answer))).add(record.changes(), pace)

        url, runs = stack.enter_context(viewing(tmp_path)).url, ["down.json", "stalled.json"]
        writing = data(url, "changes", run=runs)["writing"]
        opened = data(url, "changes", run=runs, open=writing["answers"][1]["key"])["writing"]["answers"]

    assert [(one["name"], one["text"]) for one in opened] == [
        ("down: p #0", "By down."),
        ("stalled: p #0", "By stalled."),
    ]
    assert re.fullmatch(r"down: .* waiting for the server … 1:05; stalled: .* no new token for [\d:]+", writing["pace"])


def test_one_slow_request_does_not_pause_a_page() -> None:
    pauses = Pauses(longest_s=10)
    assert [pauses.after(cpu_s) for cpu_s in (0.6, 0.001, 0.3, 0.05, 0.6, 0.6)] == [2, 2, 2, 5, 5, 10]


def test_a_run_that_starts_over_is_read_again(folder: Path, tmp_path: Path) -> None:
    copy = Path(shutil.copytree(folder, tmp_path / "copy"))
    with viewing(copy) as server:
        assert data(server.url, "page", run="zero.json")["problems"][0]["outcomes"] == ["A"]
        hf.run(lambda messages: "print(5)", copy / "zero.jsonl", samples=1, fresh=True, output=copy / "zero.json")
        assert data(server.url, "page", run="zero.json")["problems"][0]["outcomes"] == ["W"]
        assert data(server.url, "problem", run="zero.json", id="z")["answers"][0][0]["text"] == "print(5)"


def test_runs_of_earlier_releases_and_of_raft_are_shown_and_a_damaged_one_is_named(tmp_path: Path) -> None:
    for name in ("runs", "earlier"):
        shutil.copytree(GOLDEN / name, tmp_path / name)
    (tmp_path / "summary.json").write_text(json.dumps(summary()))
    (tmp_path / "damaged.json").write_text('{"pass_at_k": {"1": 7}}')
    names = [name for name in Catalogue(str(tmp_path)).names() if name != "damaged.json"]
    assert len(names) > 5
    with viewing(tmp_path) as server:
        assert get(server.url, "runs")[1].count("cannot be read") == 1
        assert get(server.url, "page", run="damaged.json")[0] == 409
        assert {name: get(server.url, "page", run=name)[0] for name in names} == dict.fromkeys(names, 200)


def test_a_folder_opens_on_its_ranking(tmp_path: Path) -> None:
    for name, passed in {"a": 1, "b": 9, "c": 5}.items():
        write_result(tmp_path / f"{name}.json", [(1, int(number < passed)) for number in range(10)])
    with viewing(tmp_path) as server, urlopen(server.url) as response:
        page = response.read().decode()
    assert re.search(r"<h1[^>]*>b (leads|is the best)", page)
    assert 'href="runs"' in page


def test_a_folder_without_a_ranking_opens_on_its_list(folder: Path, tmp_path: Path) -> None:
    assert Site(Catalogue(str(folder))).opening_address() == "runs"  # one model
    for name in "ab":
        write_result(tmp_path / f"{name}.json", [(1, 1), (1, 0)])
    assert Site(Catalogue(str(tmp_path))).opening_address() is None

    for name, content in {"damaged.json": {"pass_at_k": {"1": 7}}, "summary.json": summary()}.items():
        (tmp_path / name).write_text(json.dumps(content))
        assert Site(Catalogue(str(tmp_path))).opening_address() == "runs"
        (tmp_path / name).unlink()


def test_a_summary_of_raft_that_can_be_read_but_not_shown_is_named(tmp_path: Path) -> None:
    (tmp_path / "summary.json").write_text(json.dumps(summary() | {"chosen_cycle": 9}))
    with viewing(tmp_path) as server:
        status, text = get(server.url, "page", run="summary.json")
    assert status == 409
    assert "a damaged summary of RAFT" in text


def test_deeply_nested_files_break_only_their_own_run(folder: Path, tmp_path: Path) -> None:
    copy = Path(shutil.copytree(folder, tmp_path / "copy"))
    nested = "[" * 100_000 + "]" * 100_000
    (copy / "summary.json").write_text(f'{{"chosen_cycle": {nested}}}')
    for name in ("samples", "generated", "steps", "problems"):
        with (copy / f"zero.{name}.jsonl").open("a") as file:
            file.write(f'{{"problem_id": "z", "index": 1, "more": {nested}}}\n')
    with viewing(copy) as server:
        status, page = get(server.url, "runs")
        assert (status, "zero.json" in page, page.count("cannot be read")) == (200, True, 1)
        assert get(server.url, "page", run="summary.json")[0] == 409
        assert get(server.url, "page", run="zero.json")[0] == 200
        assert get(server.url, "search", run="zero.json", text="more")[0] == 200


def test_the_command_prints_its_address_and_refuses_a_taken_port(folder: Path) -> None:
    command = [sys.executable, "-m", "halo_forge", "view"]
    with subprocess.Popen([*command, "--port", "0"], cwd=folder.parent, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            url = server.stdout.readline().strip()
            assert url.startswith("http://127.0.0.1:")
            assert "zero.json" in get(url, "runs")[1]
            port = str(urlsplit(url).port)
            second = subprocess.run([*command, folder, "--port", port], capture_output=True, text=True, check=False)
        finally:
            server.send_signal(signal.SIGINT)
    assert server.returncode == 130
    assert (second.returncode, second.stderr.count("\n")) == (2, 1)
    assert "choose another --port" in second.stderr


def test_the_run_that_started_first_is_the_baseline_whatever_the_times_of_its_files(
    folder: Path, tmp_path: Path
) -> None:
    copy = Path(shutil.copytree(folder, tmp_path / "copy"))
    (copy / "one.json").touch()
    site = Site(Catalogue(str(copy)))
    assert site.oldest_first(["zero.json", "one.json"]) == ["one.json", "zero.json"]
    with viewing(copy) as server:
        assert get(server.url, "compare", run=["one.json", "../outside.json"])[0] == 404


def test_a_model_on_several_benchmarks_can_become_the_baseline(folder: Path, tmp_path: Path) -> None:
    names = [f"{model}-{benchmark}.json" for model in "ab" for benchmark in ("one", "zero")]
    for name in names:
        result = json.loads((folder / name[2:]).read_text())
        result["run"]["model"]["name"] = name[0]
        (tmp_path / name).write_text(json.dumps(result))
    site = Site(Catalogue(str(tmp_path)))
    page = site.page(names).decode()
    (address,) = re.findall(r'href="([^"]+)">Swap', page)
    assert "Baseline: <b>a</b>" in page
    assert "Baseline: <b>b</b>" in site.page(re.findall(r"run=([\w.-]+)", address)).decode()
