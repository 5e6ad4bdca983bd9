"""A header goes to its model's server, and nowhere else."""

from __future__ import annotations

from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from halo_forge.runs.spec import RunSettings
from halo_forge.training.teacher import Teacher, parse_teacher_options
from support.runs.running import problem
from support.servers.serving import Act, Body, error, prompt_of, serving
from support.servers.writer import Writer, prose

pytestmark = pytest.mark.extended

TYPED, EXPORTED = "typed-secret", "exported-secret"


@pytest.mark.quick
def test_a_headers_secret_is_in_no_file_and_no_output(halo: CommandLine) -> None:
    def echoing(number: int, body: Body) -> Act:
        if "Say ok, b" in prompt_of(body):
            return error(400, f"bad request with {server.asked[number].headers['x-team']} and {EXPORTED}")
        return Writer(prose(100))(number, body)

    halo.write("p.jsonl", problem("b"), problem("a"))
    options = ["-p", "p.jsonl", "--greedy", "--max-tokens", "9", "--concurrency", "1", "--html", "r.html", "--verbose"]
    headers = ["--header", f"X-Team={TYPED}", "--header=X-Token=Token $TOKEN"]
    with serving(echoing) as server:
        answer = halo("benchmark", "run", "-m", server.url, *options, *headers, env={"TOKEN": EXPORTED})

    assert {(one.headers["x-team"], one.headers["x-token"]) for one in server.asked} == {(TYPED, f"Token {EXPORTED}")}
    written = "".join(file.read_text() for file in halo.directory.rglob("*") if file.is_file())
    assert "bad request with [header] and [header]" in written
    assert "'X-Team=$HEADER_X_TEAM' '--header=X-Token=Token $TOKEN'" in answer.out + answer.err
    assert not any(secret in answer.out + answer.err + written for secret in (TYPED, EXPORTED))


def test_the_models_of_a_decision_have_their_own_keys_and_headers(halo: CommandLine) -> None:
    halo.write("p.jsonl", *map(problem, "abcdefghijkl"))
    with serving(Writer(said="No."), key=EXPORTED) as first, serving(Writer(), key=TYPED) as second:
        decide = ("benchmark", "decide", "-m", first.url, "-m", second.url, "-p", "p.jsonl", "--greedy")
        assert "different servers" in halo(*decide, "--header", "X-Team=red").complaint
        headers = ("--header", "1:X-Team=red", "--header", f"2:Authorization=Bearer {TYPED}")
        answer = halo(*decide, *headers, env={"OPENAI_API_KEY": EXPORTED, "OPENAI_BASE_URL": first.url})
    assert answer.status == 0, answer.err
    assert [{one.headers.get("x-team") for one in server.asked} for server in (first, second)] == [{"red"}, {None}]
    assert not any(TYPED in file.read_text() for file in halo.directory.rglob("*") if file.is_file())


def test_a_training_does_not_store_its_teachers_secrets() -> None:
    options = parse_teacher_options([f"header=X-Team={TYPED}", f"request_field=api_key={TYPED}"])
    teacher = Teacher.of(f"http://localhost/gateway-{TYPED}/v1", RunSettings(), options)
    assert teacher.settings.header == {"X-Team": TYPED}
    assert TYPED not in str(teacher.identity())


@pytest.mark.engines("trl")
def test_the_dry_run_of_a_training_sends_its_teachers_header(halo: CommandLine, small_file: Path) -> None:
    with serving(key=TYPED) as server:
        teacher = ("--teacher", server.url, "--teacher-option", f"header=Authorization=Bearer {TYPED}")
        answer = halo("raft", "train", "-m", str(small_file), "-p", "composed:40", *teacher, "--dry-run")
    assert answer.status == 0, answer.err
    assert TYPED not in answer.out + answer.err
