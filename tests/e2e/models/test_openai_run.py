"""`benchmark run` with a server: the key stays out of everything that is written, and a dead server costs nothing."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from support.patience import LONG_S
from support.servers import services
from support.servers.serving import Act, Body, Server, answer, error, prompt_of, serving

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

KEY = "sk-this-must-not-be-found-anywhere"
PROBLEMS = [
    {"id": f"p{n}", "prompt": f"Print {n}.", "language": "python", "expected_output": f"{n}\n"} for n in range(4)
]
SETTINGS = ("--prompts", "problems.jsonl", "--samples", "5", "--k", "1", "--output", "results/x.json")


def solves(number: int, body: Body) -> Act:
    """A model that is always right."""
    wanted = str(body["messages"][-1]["content"]).removeprefix("Print ").rstrip(".")
    return Act(answer(body, message={"content": f"```python\nprint({wanted})\n```"}))


@pytest.fixture
def halo(halo: CommandLine) -> CommandLine:
    """With a file of problems."""
    halo.write("problems.jsonl", *PROBLEMS)
    return halo


@pytest.fixture
def server() -> Iterator[Server]:
    """It takes one key."""
    with serving(solves, key=KEY, models=("org/tiny",)) as running:
        yield running


def holding(directory: Path, words: str) -> list[Path]:
    """The files that hold them."""
    return [path for path in directory.rglob("*") if path.is_file() and words.encode() in path.read_bytes()]


@pytest.mark.quick
def test_a_run_and_where_the_key_is_not(halo: CommandLine, server: Server) -> None:
    environment = {"OPENAI_API_KEY": KEY, "OPENAI_BASE_URL": server.url}
    environment["XDG_CACHE_HOME"] = str(halo.directory / "cache")
    answered = halo("benchmark", "run", "--model", server.url, *SETTINGS, "--results-jsonl", env=environment)
    assert answered.status == 0, answered.err
    result = halo.json("results/x.json")
    assert result["samples"] == {"total": 20, "compiled": 20, "passed": 20, "repeats": 16, "cut": 0}
    assert (result["tokens"]["prompt"], result["tokens"]["completion"]) == (100, 140)
    model = result["run"]["model"]
    assert (model["name"], model["engine"], model["deterministic"]) == ("org/tiny", "openai", False)
    assert holding(halo.directory, "org/tiny")  # the search finds what is there
    assert holding(halo.directory, KEY) == []
    assert KEY not in answered.out + answered.err


def test_the_server_of_the_environment(halo: CommandLine, server: Server) -> None:
    environment = {"OPENAI_API_KEY": KEY, "OPENAI_BASE_URL": server.url}
    command = ("benchmark", "run", "--engine", "openai", *SETTINGS, "--concurrency", "2")
    assert halo(*command, "--model", "org/tiny", env=environment).status == 0
    assert server.most_at_once <= 2
    wrong = halo(*command, "--model", "tiny", env=environment)
    assert wrong.status == 2
    assert "it has org/tiny" in wrong.complaint


@pytest.mark.parametrize("key", [None, "sk-another", KEY + "x"])
def test_a_wrong_key(halo: CommandLine, server: Server, key: str | None) -> None:
    environment = {"OPENAI_API_KEY": KEY} if key is None else {"OPENAI_API_KEY": key, "OPENAI_BASE_URL": server.url}
    answered = halo("benchmark", "run", "--model", server.url, *SETTINGS, env=environment)
    assert answered.status == 2
    assert ("--header 'Authorization=Bearer" if key is None else "OPENAI_API_KEY") in answered.complaint
    assert key is None or key not in answered.err
    assert not (halo.directory / "results").exists()


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (("--model", "http://me:secret@host/v1"), "--header"),
        (("--model", "tiny", "--engine", "openai"), "OPENAI_BASE_URL"),
        (("--model", "http://127.0.0.1:9/v1"), "start the server"),
        (("--model", "http://127.0.0.1:9/v1", "--engine", "llamacpp"), "leave --engine out to get openai"),
        (("--model", "http://127.0.0.1:9/v1", "--concurrency", "0"), "--concurrency 0"),
    ],
)
def test_a_mistake(halo: CommandLine, words: tuple[str, ...], says: str) -> None:
    halo.write("answers.jsonl", {"problem_id": "p0", "text": "x"})
    answered = halo("benchmark", "run", *words, *SETTINGS)
    assert answered.status == 2
    assert says in answered.complaint
    assert not (halo.directory / "results").exists()


def test_what_was_generated_before_a_refusal_is_kept(halo: CommandLine) -> None:
    revoked = threading.Event()

    def act(number: int, body: Body) -> Act:
        if number == 8:
            revoked.set()
        return error(401, f"{KEY} was revoked") if revoked.is_set() else solves(number, body)

    command = ("benchmark", "run", *SETTINGS, "--concurrency", "1", "--model")
    with serving(act) as server:
        answered = halo(*command, server.url, env={"OPENAI_API_KEY": KEY, "OPENAI_BASE_URL": server.url})
        assert answered.status == 2
        assert "[key] was revoked" in answered.complaint
        assert holding(halo.directory, KEY) == []
        asked = len(server.asked)
        assert asked == 9
        server._act = solves
        assert halo(*command, server.url).status == 0
        assert len(server.asked) == asked + 12  # and the eight that were there are not asked for again
    assert halo.json("results/x.json")["samples"]["passed"] == 20


def test_a_server_that_is_gone_for_good(halo: CommandLine) -> None:
    def act(number: int, body: Body) -> Act:
        return solves(number, body) if number < 8 else error(429, "come back tomorrow", Retry_After="86400")

    command = ("benchmark", "run", *SETTINGS, "--concurrency", "1", "--model")
    with serving(act) as server:
        answered = halo(*command, server.url)
        assert answered.status == 3
        assert "come back tomorrow" in answered.err
        assert "run the same command, without --fresh, to resume" in answered.err
        result = halo.json("results/x.json")
        assert (result["samples"]["passed"], result["missing"]) == (8, 12)
        server._act = solves
        assert halo(*command, server.url).status == 0
        assert len(server.asked) == 9 + 12  # a limit that has worked needs no control request
    assert halo.json("results/x.json")["samples"]["passed"] == 20


def test_what_a_service_refuses_is_left_out_unless_it_was_typed(halo: CommandLine) -> None:
    command = ("benchmark", "run", *SETTINGS, "--model")
    with services.running(services.SERVICES["gpt-5"]) as server:
        key = {"OPENAI_API_KEY": services.KEY, "OPENAI_BASE_URL": server.url}
        typed = halo(*command, server.url, "--top-p", "0.9", env=key)
        assert typed.status == 2
        assert typed.complaint.endswith("leave out --top-p")
        for _ in range(2):  # the second time nothing is generated, and it is still known
            answered = halo(*command, server.url, env=key)
            assert answered.status == 0, answered.err
            assert "left out, because the server refuses or ignores it: top_p, temperature" in answered.out
            run = halo.json("results/x.json")["run"]
            assert run["model"]["omitted_settings"] == ["top_p", "temperature"]
            assert run["sampling"]["top_p"] == 0.95
        assert len(server.asked) == 20


def test_a_sample_without_an_answer_enters_no_rate_and_is_asked_for_again(halo: CommandLine) -> None:
    def act(number: int, body: Body) -> Act:
        if prompt_of(body) != "Print 1.":
            return solves(number, body)
        is_refused = body["seed"] % 5  # one of the five is really empty, and its verdict is not the others'
        return error(400, "not this one") if is_refused else Act(answer(body, message={"content": ""}))

    command = ("benchmark", "run", *SETTINGS, "--concurrency", "20", "--model")
    with serving(
        lambda number, body: replace(act(number, body), after_s=0.0 if "1" in prompt_of(body) else 1.0)
    ) as server:
        answered = halo(*command, server.url)
        assert answered.status == 3
        assert "the server refused the prompt: HTTP 400: not this one" in answered.err
        result = halo.json("results/x.json")
        assert (result["samples"]["total"], result["samples"]["passed"], result["unscored"]) == (16, 15, 4)
        asked = len(server.asked)
        server._act = solves
        assert halo(*command, server.url, "--rejudge").status == 0
        assert len(server.asked) == asked + 4
    result = halo.json("results/x.json")
    assert (result["samples"]["total"], result["samples"]["passed"], result["unscored"]) == (20, 19, 0)


def test_another_model_is_refused_unless_the_user_names_it(halo: CommandLine) -> None:
    def act(number: int, body: Body) -> Act:
        content = solves(
            number, body if "Print" in prompt_of(body) else {"messages": [{"content": "Print 0."}]}
        ).content
        assert isinstance(content, dict)
        return Act(content | {"model": "base-1b"})

    fields = ("--request-field", 'provider={"only": ["a"]}', "--request-field", "service_tier=flex")
    with serving(act, models=("base-1b",), owned_by="llamacpp", any_name=True) as server:
        command = ("benchmark", "run", "--model", f"{server.url}#tuned-7b", *SETTINGS, *fields)
        assert "answers with base-1b, not with tuned-7b" in halo(*command).complaint
        assert not any("Print" in prompt_of(request.body) for request in server.asked)
        assert halo(*command, "--model-name", "base-1b").status == 0

    result = halo.json("results/x.json")
    assert (result["run"]["model"]["name"], result["samples"]["passed"]) == ("base-1b", 20)
    assert result["answered_by"] == {"base-1b": 20}
    sent = {"provider": {"only": ["a"]}, "service_tier": "flex"}
    assert result["run"]["sampling"]["request_fields"] == sent
    assert sent.items() <= server.asked[-1].body.items()


def test_ctrl_c_while_the_server_works(halo: CommandLine) -> None:
    """It ends, although no answer comes, and the server is let go."""
    asked = threading.Event()

    def act(number: int, body: Body) -> Act:
        if number == 3:
            asked.set()
        return Act(answer(body), until=threading.Event())

    with serving(act) as server:
        process = halo.start("benchmark", "run", "--model", server.url, *SETTINGS)
        assert asked.wait(LONG_S)
        process.send_signal(signal.SIGINT)
        _, err = process.communicate(timeout=LONG_S)
    assert process.returncode == 130
    assert "stopped: 0 samples are kept" in err
    assert "Traceback" not in err


def test_model_name_names_the_result_and_the_served_name_identifies_the_run(halo: CommandLine) -> None:
    with serving(solves, models=("one", "other")) as server:
        command = ("benchmark", "run", "--prompts", "problems.jsonl", "--samples", "1", "--model-name", "q4")
        assert halo(*command, "--model", f"{server.url}#one").status == 0
        assert halo.json("results/q4-problems.json")["run"]["model"]["name"] == "q4"
        assert "other settings" in halo(*command, "--model", f"{server.url}#other").complaint


def test_two_servers_with_one_name_keep_their_samples_in_a_decision(halo: CommandLine) -> None:
    def fails(number: int, body: Body) -> Act:
        return Act(answer(body, message={"content": "print('no')"}))

    more = (
        {"id": f"more{i}", "prompt": f"Print {i}.", "language": "python", "expected_output": str(i)} for i in (8, 9)
    )
    halo.write("problems.jsonl", *PROBLEMS, *more)  # four are too few for a decision
    with serving(solves, models=("tiny",)) as good, serving(fails, models=("tiny",)) as bad:
        for first, second, points in ((good, bad, "-100.0 pts"), (bad, good, "+100.0 pts")):
            models = ("--model", f"{first.url}#tiny", "--model", f"{second.url}#tiny")
            answered = halo("benchmark", "decide", *models, "--prompts", "problems.jsonl", "--greedy")
            assert points in answered.out, answered.err


def test_a_change_of_the_model_stops_the_run_and_keeps_the_earlier_answers(halo: CommandLine) -> None:
    def changes(number: int, body: Body) -> Act:
        if number < 3:
            return solves(number, body)
        return Act(answer(body, message={"content": "words of another model"}) | {"model": "qwen3-32b"})

    with serving(changes, models=("qwen3-8b",)) as server:
        command = ("benchmark", "run", "--model", server.url, *SETTINGS, "--concurrency", "1")
        stopped = halo(*command)
        assert (stopped.status, len(server.asked)) == (2, 4)
        assert "answers with qwen3-32b, not with qwen3-8b" in stopped.err
        assert not holding(halo.directory, "words of another model")

        server._act = solves
        assert halo(*command).status == 0
    assert (halo.json("results/x.json")["samples"]["passed"], len(server.asked)) == (20, 21)


def test_the_name_of_a_file_is_no_system_prompt(halo: CommandLine, server: Server) -> None:
    refused = halo("benchmark", "run", "--model", server.url, *SETTINGS, "--system-prompt", "problems.jsonl")
    assert '--system-prompt "$(cat problems.jsonl)"' in refused.complaint
    assert not server.asked


def test_cut_and_filtered_samples_have_no_verdict_and_are_drawn_again(halo: CommandLine) -> None:
    def disturbs(number: int, body: Body) -> Act:
        if "Print 0" in prompt_of(body):
            return error(400, "filtered", "content_filter")
        if "Print 1" in prompt_of(body):
            return Act(answer(body) | {"usage": {"prompt_tokens": 256, "completion_tokens": 5}})
        return solves(number, body)

    halo.write("problems.jsonl", PROBLEMS[0], PROBLEMS[1] | {"system_prompt": "word " * 900}, PROBLEMS[2])
    with serving(disturbs) as server:
        command = ("benchmark", "run", "--model", server.url, "--prompts", "problems.jsonl", "--greedy", "-o", "x.json")
        assert halo(*command).status == 3
        causes = {line["problem_id"]: line.get("cause") for line in halo.lines("x.samples.jsonl")}
        assert causes == {"p0": "filtered", "p1": "prompt_cut", "p2": None}

        server._act, asked = solves, len(server.asked)
        assert halo(*command).status == 0
    assert (halo.json("x.json")["samples"]["passed"], len(server.asked)) == (3, asked + 2)
