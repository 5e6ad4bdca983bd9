"""Commands with ``SERVICE:NAME``. Each service's variable leads to a local mock, which records its keys."""

from __future__ import annotations

import json
import shlex
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median

import pytest

from e2e.conftest import CommandLine
from halo_forge.models.remote.services import SERVICES
from halo_forge.runs.session.inputs import id_file
from halo_forge.training.raft.phases import PhaseRunner
from halo_forge.training.raft.plan import Plan, RunPaths, Sampling
from halo_forge.training.teacher import Teacher
from halo_forge.types import PromptStyle
from halo_forge.types.events import ignore
from support.episodes.agents import project, scripted
from support.runs.running import problem
from support.servers.local_ollama import Model, Ollama
from support.servers.serving import Act, Body, Server
from support.servers.writer import Writer

pytestmark = pytest.mark.nightly

SMALL = ("-p", "p.jsonl", "--greedy", "--no-hardware-metrics")
PROGRAM = """\
command = '''python -c '
import json, os, urllib.request as http
body = json.dumps({"messages": [{"role": "user", "content": "[a] " + str(os.environ)}]}).encode()
headers = {"Authorization": "Bearer " + os.environ["OPENAI_API_KEY"]}
http.urlopen(http.Request(os.environ["OPENAI_BASE_URL"] + "/chat/completions", body, headers)).read()
' '''
"""


class Mock(Server):
    def __init__(self, path: str) -> None:
        self.keys: set[str | None] = set()
        self.rule: Callable[[int, Body], Act] = Writer()
        self._path = path
        super().__init__(lambda number, body: self.rule(number, body), context=40_000)

    async def _answered(self, path: str, headers: dict[str, str], content: bytes) -> Act:
        self.keys.add(headers.get("authorization"))
        return await super()._answered(path.replace(self._path, "/v1"), headers, content)


Mocks = dict[str, Mock]


@pytest.fixture
def mocks(halo: CommandLine, monkeypatch: pytest.MonkeyPatch) -> Iterator[Mocks]:
    halo.write("p.jsonl", *map(problem, "abcdefgh"))
    with ExitStack() as stack:
        mocks = {name: stack.enter_context(closing(Mock(one.path or "/v1"))) for name, one in SERVICES.items()}
        for name, service in SERVICES.items():
            monkeypatch.setenv(service.root_variable, mocks[name].url.removesuffix("/v1"))
            if not service.is_local:
                monkeypatch.setenv(service.key_variables[-1], f"key-of-{name}")
        yield mocks


def assert_own_keys(mocks: Mocks, *names: str) -> None:
    expected = {name: {None if SERVICES[name].is_local else f"Bearer key-of-{name}"} for name in names}
    assert {name: mock.keys for name, mock in mocks.items() if mock.keys} == expected


def test_a_run_sends_its_services_key_and_resumes_under_the_url(halo: CommandLine, mocks: Mocks) -> None:
    assert "API key     XAI_API_KEY" in halo("benchmark", "run", "-m", "xai:tiny", *SMALL, "--dry-run").out
    assert "plan: sends the key in XAI_API_KEY" in halo("benchmark", "run", "-m", "xai:tiny", *SMALL).err
    assert_own_keys(mocks, "xai")
    assert "nothing is generated" in halo("benchmark", "run", "-m", f"{mocks['xai'].url}#tiny", *SMALL).err


def test_a_plan_names_the_service_and_asks_only_a_paid_one_for_prices(halo: CommandLine, mocks: Mocks) -> None:
    local, paid = (
        halo("benchmark", "run", "-m", f"{name}:tiny", *SMALL, "--dry-run").out for name in ("ollama", "xai")
    )
    assert ("engine      Ollama;" in local, "--price-in" in local) == (True, False)
    assert ("engine      xAI;" in paid, "--price-in" in paid) == (True, True)


def test_each_model_of_a_decision_gets_its_own_key(halo: CommandLine, mocks: Mocks) -> None:
    assert halo("benchmark", "decide", "-m", "openai:tiny", "-m", "anthropic:tiny", *SMALL).status == 4
    assert_own_keys(mocks, "openai", "anthropic")


@pytest.mark.parametrize("names", [("ollama", "gemini", "groq"), SERVICES])
def test_each_model_of_a_suite_gets_its_own_key(halo: CommandLine, mocks: Mocks, names: Collection[str]) -> None:
    answer = halo("benchmark", "suite", *(f"--model={name}:tiny" for name in names), *SMALL, "--limit", "1")
    assert answer.status == 0, answer.err
    assert_own_keys(mocks, *names)


def test_a_teacher_gets_its_own_key_and_is_the_same_under_its_url(halo: CommandLine, mocks: Mocks) -> None:
    teacher, paths, once = Teacher("together:tiny"), RunPaths(halo.directory / "training"), Sampling(1, 0.7)
    plan = Plan("m", Path("base"), str(halo.directory / "p.jsonl"), None, None, ("a",), (), (), (), (), 1, once, once)
    with id_file(plan.train) as ids:
        runner = PhaseRunner(plan, paths, threading.Event(), ignore)
        runner.sample_teacher(teacher, PromptStyle.CHAT, Path(ids), paths.cycle(1).samples, None)
    assert_own_keys(mocks, "together")
    assert teacher.identity() == Teacher(f"{mocks['together'].url}#tiny").identity()


def test_an_agent_program_never_sees_the_key_that_its_service_gets(halo: CommandLine, mocks: Mocks) -> None:
    halo.write("p.jsonl", project("a"))
    (halo.directory / "coder.toml").write_text(PROGRAM)
    mocks["deepseek"].rule = scripted({"[a]": []})
    answer = halo("benchmark", "run", "-m", "deepseek:tiny", *SMALL, "--agent-program", "coder.toml")
    assert_own_keys(mocks, "deepseek")
    environment = str(mocks["deepseek"].asked[-1].body)
    assert ("OPENAI_API_KEY" in environment, "key-of-" in environment) == (True, False), answer.err


@pytest.mark.parametrize("command", ["decide", "suite", "suite --dry-run"])
def test_one_key_for_two_providers_is_refused_before_any_request(halo: CommandLine, mocks: Mocks, command: str) -> None:
    models = ("-m", "openai:tiny", "-m", "mistral:tiny")
    answer = halo("benchmark", *command.split(), *models, *SMALL, env={"OPENAI_API_KEY": "key-of-mistral"})
    assert "would go to OpenAI and Mistral" in answer.complaint
    assert_own_keys(mocks)


def test_a_pattern_never_chooses_paid_models(halo: CommandLine, mocks: Mocks) -> None:
    assert "name each paid model" in halo("benchmark", "suite", "-m", "openai:*", *SMALL).complaint
    assert_own_keys(mocks)


def test_a_run_with_two_models_shows_the_suite_that_measures_both(halo: CommandLine, mocks: Mocks) -> None:
    answer = halo("benchmark", "run", "-m", "xai:tiny", "--model=groq:tiny", *SMALL, "-o", "r.json", "--dry-run")
    assert "only the last --model" in answer.err
    assert_own_keys(mocks, "groq")
    suggested = next(line for line in answer.err.splitlines() if "benchmark suite" in line)
    assert "all 2 runs" in halo("benchmark", *shlex.split(suggested.partition(" benchmark ")[2])).out


@pytest.fixture
def ollama(halo: CommandLine, monkeypatch: pytest.MonkeyPatch) -> Iterator[Ollama]:
    halo.write("p.jsonl", problem("a"))
    others = {"embed:latest": Model(("embedding",)), "big:cloud": Model(listed={"remote_host": "elsewhere"})}
    with closing(Ollama({"a:latest": Model(), "b:7b": Model(), **others})) as server:
        monkeypatch.setenv("OLLAMA_HOST", server.url)
        yield server


@pytest.mark.quick
def test_a_suite_ranks_ollamas_language_models_and_measures_each_once(halo: CommandLine, ollama: Ollama) -> None:
    assert halo("benchmark", "suite", "-m", "ollama:b:7b", *SMALL).status == 0
    answer = halo("benchmark", "suite", "-m", "ollama:*", *SMALL)
    assert (answer.status, "2 models · " in answer.out) == (0, True), answer.err
    assert [body["model"] for body in ollama.chats] == ["b:7b", "a:latest"]


def test_the_time_of_an_answer_leaves_out_our_own_queue(halo: CommandLine, mocks: Mocks) -> None:
    assert (
        halo("benchmark", "run", "-m", mocks["openai"].url, *SMALL, "--concurrency", "1", "--output", "r.json").status
        == 0
    )
    timing = json.loads((halo.directory / "r.json").read_text())["timing"]
    lines = (halo.directory / "r.samples.jsonl").read_text().splitlines()
    seconds = [json.loads(line)["latency"]["seconds"] for line in lines]

    assert (timing["median_answer_time"], timing["concurrency"]) == (median(seconds), 1)
    assert sum(seconds) <= timing["generation_time"]  # the requests do not overlap, but their waits would


def test_a_suite_does_not_show_the_score_of_replaced_weights(halo: CommandLine, ollama: Ollama) -> None:
    halo("benchmark", "suite", "-m", "ollama:a", *SMALL)
    ollama.models["a:latest"].listed["digest"] = "2"
    answer = halo("benchmark", "suite", "-m", "ollama:a", *SMALL)
    assert (answer.status, "is measured anew, because its server has other weights" in answer.err) == (0, True)


def test_ollamas_models_are_listed_and_what_is_missing_gets_its_command(halo: CommandLine, ollama: Ollama) -> None:
    listed = [line.split()[0] for line in halo("models", "list").out.splitlines() if line.startswith("ollama:")]
    assert listed == ["ollama:a", "ollama:b:7b"]
    assert "run: ollama pull c" in halo("benchmark", "run", "-m", "ollama:c", *SMALL).complaint
    assert "run: lms server start" in halo("benchmark", "suite", "-m", "lmstudio:*", *SMALL).complaint
    assert "--prompts humaneval" in halo("benchmark", "run", "-m", "ollama:a").complaint
