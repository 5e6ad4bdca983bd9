"""No model wins a comparison because the other one's answers were cut."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator

import pytest

import halo_forge as hf
from e2e.conftest import CommandLine
from support.runs.running import problem
from support.servers.serving import serving
from support.servers.writer import Writer, prose

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

WRITERS = {"brief": Writer(), "thinker": Writer(prose(600)), "capped": Writer(prose(600), cap=512)}


@pytest.fixture
def url(halo: CommandLine, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """A server whose models all solve all problems, given room."""
    monkeypatch.chdir(halo.directory)
    halo.write("p.jsonl", *map(problem, "abcdefghijkl"))
    with serving(lambda number, body: WRITERS[body["model"]](number, body), models=tuple(WRITERS)) as server:
        yield server.url


def measure(url: str, model: str, **settings: int) -> None:
    hf.run(f"{url}#{model}", "p.jsonl", greedy=True, output=f"{model}.json", time_limit=3, **settings)


@pytest.mark.extended
def test_a_gate_stays_undecided_and_its_command_finishes_the_answers(halo: CommandLine, url: str) -> None:
    measure(url, "thinker", max_tokens=100)
    measure(url, "brief")
    assert hf.compare("thinker.json", "brief.json").headline.startswith("No verdict: 12 answers of thinker were cut")
    gate = halo("benchmark", "compare", "thinker.json", "brief.json", "--require", "better")
    assert gate.status == 4

    (command,) = (line for line in gate.out.splitlines() if line.startswith("  halo-forge benchmark run"))
    assert halo(*shlex.split(command)[1:]).status == 0
    assert "they scored the same" in hf.compare("thinker.json", "brief.json").headline


def test_a_limit_is_a_part_of_the_question_only_if_the_user_chose_it(halo: CommandLine, url: str) -> None:
    for model in ("thinker", "brief"):
        measure(url, model, max_tokens=512)
    chosen = hf.compare("thinker.json", "brief.json", require="better")
    assert chosen.headline == "brief is better than thinker: +100.0 pts at pass@1 within 512 tokens."
    assert chosen.gate.passed

    for name in ("thinker.json", "brief.json"):  # as version 1.2 wrote them
        result = halo.json(name)
        del result["run"]["max_tokens_given"], result["run"]["max_tokens_origin"], result["samples"]["cut"]
        (halo.directory / name).write_text(json.dumps(result))
    assert hf.compare("thinker.json", "brief.json").pairs[0].depends_on_cut


def test_decide_does_not_settle_on_cut_answers(halo: CommandLine, url: str) -> None:
    answer = halo("benchmark", "decide", "-m", f"{url}#capped", "-m", f"{url}#brief", "-p", "p.jsonl")
    assert answer.status == 4
    assert "12 answers of capped were cut" in " ".join(answer.out.split())
