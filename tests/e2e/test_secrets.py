"""Planted secrets reach the server that they are for, and no other server, no file and no output."""

from __future__ import annotations

import json
import random
import re
import shutil
import string
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from e2e.conftest import Answer, CommandLine
from support.judge.environments import add_pytest, make_environment
from support.problems.histories import commit, write
from support.results.reporting import text_of
from support.runs.running import problem
from support.servers.serving import Act, Body, Server, error, prompt_of, serving
from support.servers.writer import Writer, prose

pytestmark = pytest.mark.extended


def made_up(seed: str, length: int = 32) -> str:
    return "".join(random.Random(seed).choices(string.ascii_letters + string.digits, k=length))


OPENAI, ANTHROPIC, HEADER, FIELD, NESTED, PATH = SECRETS = [made_up(seed) for seed in "abcdef"]
KEYS = {"OPENAI_API_KEY": OPENAI, "ANTHROPIC_API_KEY": ANTHROPIC}
FIELDS = {"api_key": FIELD, "extra_headers": {"X-Portal": NESTED}}
OPTIONS = ["--header", f"Authorization=Bearer {HEADER}", "--request-field", f"api_key={FIELD}"]
OPTIONS += [f"--request-field=extra_headers={json.dumps(FIELDS['extra_headers'])}", "-p", "p.jsonl", "--greedy"]


def leaks(secrets: Iterable[str], folder: Path, *answers: Answer, but: str = "") -> list[str]:
    """The files and the outputs that have one of the `secrets`."""
    texts = {str(file): text_of(file) for file in folder.rglob("*") if file.is_file() and file.name != but}
    texts |= {f"output {number}": answer.out + answer.err for number, answer in enumerate(answers)}
    return [f"{where}: {secret}" for secret in secrets for where, text in texts.items() if secret in where + text]


@contextmanager
def gateway() -> Iterator[tuple[Server, str]]:
    """A server with a secret in its URL. Its error for the problem ``b`` repeats the secrets."""

    def echoing(number: int, body: Body) -> Act:
        if "ok, b" not in prompt_of(body):
            return Writer(prose(20))(number, body)
        asked = server.asked[number]
        return error(400, f"{asked.path} {asked.headers['authorization']} {[body[name] for name in FIELDS]}")

    pages = {f"/{PATH}/v1/models": {"data": [{"id": "tiny"}]}}
    with serving(echoing, key=HEADER, pages=pages, paths=(f"/{PATH}/v1/chat/completions",)) as server:
        yield server, server.url.replace("/v1", f"/{PATH}/v1")


def test_a_run_sends_its_secrets_only_to_its_server(halo: CommandLine) -> None:
    halo.write("p.jsonl", problem("a"), problem("b"))
    with gateway() as (server, url):
        command = ("benchmark", "run", "-m", url, *OPTIONS, "--max-tokens", "9", "--verbose")
        plan = halo(*command, "--dry-run", "--json", env=KEYS)
        ran = halo(*command, "-o", "r.json", "--html", "r.html", env=KEYS)
    gone = halo(*command, "-o", "other.json", env=KEYS)

    assert all(one.body.items() >= FIELDS.items() for one in server.asked)
    assert not any(key in str(server.asked) for key in KEYS.values())
    assert (plan.status, halo.json("r.json")["total"], gone.status) == (0, 1, 2), ran.err
    assert "Bearer [key] ['[hidden]'" in (halo.directory / "r.samples.jsonl").read_text()
    assert leaks(SECRETS, halo.directory, plan, ran, gone) == []

    suggested = re.search(r"http://\S+\[hidden:\w+\]/v1", ran.out + ran.err)
    assert "put that in its place" in halo("benchmark", "run", "-m", suggested[0], "-p", "p.jsonl").complaint


@pytest.mark.nightly
def test_a_suite_and_a_decision_keep_the_secrets_from_their_other_server(halo: CommandLine) -> None:
    halo.write("p.jsonl", *map(problem, "acdefghijklm"))
    with gateway() as (_, url), serving(Writer(said="No."), models=("other",)) as other:
        own = f'header = {{Authorization = "Bearer {HEADER}"}}\nrequest_field = {{api_key = "{FIELD}"}}'
        models = f'[[models]]\nmodel = "{url}"\n{own}\n[[models]]\nmodel = "{other.url}"\n'
        (halo.directory / "mine.toml").write_text(f'benchmarks = ["p.jsonl"]\ngreedy = true\n{models}')
        suite = halo("benchmark", "suite", "mine.toml", "--html", "s.html", env=KEYS)
        options = ("-p", "p.jsonl", "--greedy", "--header", f"2:Authorization=Bearer {HEADER}")
        decision = halo("benchmark", "decide", "-m", other.url, "-m", url, *options, env=KEYS)

    assert (suite.status, decision.status) == (0, 0), suite.err + decision.err
    assert not any(secret in str(other.asked) for secret in SECRETS)
    assert leaks(SECRETS, halo.directory, suite, decision, but="mine.toml") == []


def test_a_run_that_an_earlier_release_stored_with_secrets_resumes_without_them(halo: CommandLine) -> None:
    halo.write("p.jsonl", problem("a"), problem("c"))
    with gateway() as (server, url):
        command = ("benchmark", "run", "-m", url, *OPTIONS, "-o", "r.json")
        halo(*command, "--limit", "1")
        for name in ("r.run.json", "r.json"):
            stored = halo.json(name)
            record = stored.get("run", stored)
            record["sampling"]["request_fields"] = FIELDS
            record["model"] |= {"source": f"{url}#tiny"} if "source" in record["model"] else {}
            halo.write(name, stored)

        report = halo("benchmark", "report", "r.json", "--html", "out/r.html")
        assert (report.status, leaks(SECRETS, halo.directory / "out", report)) == (0, [])
        resumed = halo(*(word.replace(FIELD, "a-new-key") for word in command))

    assert (resumed.status, halo.json("r.json")["passed"]) == (0, 2), resumed.err
    assert sum("ok, a" in prompt_of(one.body) for one in server.asked) == 1
    assert leaks(SECRETS, halo.directory, resumed) == []


@pytest.mark.nightly
def test_a_decision_whose_files_an_earlier_release_named_after_a_secret_resumes(halo: CommandLine) -> None:
    halo.write("p.jsonl", *map(problem, "acdefghijklm"))
    with gateway() as (server, url), serving(Writer(said="No."), models=("other",)) as other:
        command = ("benchmark", "decide", "-m", other.url, "-m", url, "-p", "p.jsonl", "--greedy")
        command += ("--header", f"2:Authorization=Bearer {HEADER}")
        assert halo(*command, "--model-name", other.url, "--model-name", url).status == 0  # the names of that time
        asked = len(server.asked)
        assert halo(*command).status == 0
        assert len(server.asked) == asked


GITHUB, NAMED, LOGIN, STORED, IN_MESSAGE = IN_REPOSITORY = [made_up(seed, 36) for seed in "ghijk"]
SOURCE = f'API_KEY = "{NAMED}"\nHEADERS = ["ghp_{GITHUB}"]\n'
TWICE = 'def twice(n):\n    """Return the double of n."""\n    doubled = n + n\n    return doubled\n'
TESTS = f'import calc\n\ndef test_key():\n    assert calc.API_KEY == "{NAMED}"\n'
TEST_TWICE = "\ndef test_twice():\n    assert [calc.twice(n) for n in (0, 2, 7)] == [0, 4, 14]\n"


@pytest.mark.skipif(shutil.which("git") is None, reason="needs git")
@pytest.mark.parametrize("options", [(), ("--commits",)], ids=["functions without git", "commits"])
def test_a_set_has_none_of_its_repositorys_secrets(halo: CommandLine, options: tuple[str, ...]) -> None:
    add_pytest(packages := make_environment(halo.directory / "env"))
    write(packages, {"pytest-9.0.dist-info/METADATA": "Name: pytest\nVersion: 9.0\n"})
    before = {"calc.py": SOURCE, "test_calc.py": TESTS, "db.yml": f"url: postgres://me:{LOGIN}@db.acme.io/shop\n"}
    before["token.json"] = json.dumps({"refresh_token": STORED})
    after = {"calc.py": SOURCE + TWICE, "test_calc.py": TESTS + TEST_TWICE}
    if options:
        commit(halo.directory / "calc", "Start the calculator", before)
        commit(halo.directory / "calc", f"Add twice, which doubles a number\n\nTried with ghp_{IN_MESSAGE}.", after)
    else:
        write(halo.directory / "calc", before | after)

    made = halo("data", "from-repo", "calc", "--python", "env", "-o", "set", *options)
    assert len(halo.lines("set/problems.jsonl")) == 1, made.out + made.err
    assert "replaced by dummies in" in made.err
    assert leaks(IN_REPOSITORY, halo.directory / "set", made) == []
