"""What a run prints at its end: only what a reader can use, on any terminal, under the model's own name."""

from __future__ import annotations

import json

import pytest

from e2e.conftest import CommandLine

pytestmark = [pytest.mark.extended, pytest.mark.one_process]

RUN = ("benchmark", "run", "--model", "scripted:modèle.jsonl", "--prompts", "p.jsonl")
ASCII = {"PYTHONIOENCODING": "ascii"}


@pytest.fixture(scope="module")
def ran(tmp_path_factory: pytest.TempPathFactory) -> tuple[CommandLine, str]:
    """A run in which no first sample passes, and what it printed."""
    halo = CommandLine(tmp_path_factory.mktemp("summary"))
    problem = {"prompt": "Print 1.", "language": "python", "expected_output": "1\n"}
    halo.write("p.jsonl", *({**problem, "id": name, "category": name} for name in ("café", "maths")))
    answers = {"café": "0111", "maths": "0001"}
    halo.write("modèle.jsonl", *({"problem_id": p, "text": f"print({n})"} for p, ns in answers.items() for n in ns))
    answer = halo(*RUN, "--samples", "4", "--output", "r.json", "--verbose")
    assert answer.status == 0, answer.err
    return halo, answer.out


def test_categories_show_pass_at_1_and_the_file_keeps_its_keys(ran: tuple[CommandLine, str]) -> None:
    halo, out = ran
    rows = [line.split() for line in out.splitlines()]
    assert ["café", "1", "75.0%", "1"] in rows
    assert ["maths", "1", "25.0%", "1"] in rows
    assert halo.json("r.json")["by_category"]["café"] == {"total": 1, "passed": 0, "solved": 1}


def test_one_sample_of_one_problem_has_nothing_empty_or_repeated(ran: tuple[CommandLine, str]) -> None:
    halo, several = ran
    out = halo(*RUN, "--samples", "1", "--limit", "1", "--output", "one.json").out
    assert "\nsolved " in several
    for words in ("solved", "n/a", "not known", "interval"):
        assert words not in out


def test_an_ascii_terminal_gets_escapes_and_a_file_gets_utf_8(ran: tuple[CommandLine, str]) -> None:
    halo, _ = ran
    answer = halo("benchmark", "report", "r.json", env=ASCII)
    assert answer.status == 0, answer.err
    assert answer.out.isascii()
    assert "mod\\xe8le on p" in answer.out
    assert "####" in answer.out
    document = json.loads(halo("benchmark", "report", "r.json", "--format", "json", env=ASCII).out)
    assert document["models"][0]["name"] == "modèle"


def test_samples_that_are_judged_again_keep_their_models_name(ran: tuple[CommandLine, str]) -> None:
    halo, _ = ran
    for source, output in (("r", "again"), ("again", "third")):
        words = (f"{source}.samples.jsonl", "--prompts", "p.jsonl", "--output", f"{output}.json")
        assert halo("benchmark", "score", *words).status == 0
        assert halo.json(f"{output}.json")["run"]["model"]["name"] == "modèle"
