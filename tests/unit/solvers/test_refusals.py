"""An episode has a verdict whatever its server does, unless that server is itself at fault."""

from __future__ import annotations

import logging
import random
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import EngineError, ModelError
from halo_forge.models.base import GenerationRequest
from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.solvers.agent.config import AgentConfig
from halo_forge.solvers.agent.solver import check_conversation
from halo_forge.solvers.episodes.parallel import ParallelEpisodes
from halo_forge.solvers.episodes.watching import CacheWatch, stop_if_all_refused
from halo_forge.types import FinishReason, Language, Problem, Sample, Turn
from support.episodes.agents import bash, call, is_probe, said, scripted, step_number
from support.episodes.loops import TEXT, TOOLS, agent_in, ending, play_on, reply, server_engine
from support.servers.asking import HASTY, PROBLEM, ask
from support.servers.serving import Act, Body, End, delta, error, right, serving, stream

QUICK = replace(HASTY, max_outage_s=0.3, max_attempts=RetryPolicy(0).max_attempts)
FIX = "fix"

# What a server may do each time that it gets one conversation -> how the episode ends.
REFUSALS = {
    **{f"status {status}": error(status, "Ceci ne va pas") for status in (400, 403, 404, 409, 418, 422, 500, 502, 503)},
    "a bare 500": Act(b"Internal Server Error", 500),
    "in a stream": stream(delta(content="So"), {"error": {"message": "invalid UTF-8 byte at index 7"}}),
    "a finish reason": stream(delta(content="So"), delta("error")),
    "a chat template": error(400, "The chat template raised: roles must alternate"),
    "words that name a field": error(400, "messages.3: unexpected stop in stream"),
    "a quoted conversation": error(400, "1 validation error for Message [input_value='the test timed out']"),
    "a firewall's page": Act(b"<html>Blocked</html>"),
    "an empty body": Act(b""),
    "no choices": Act({"choices": []}),
    "an event without JSON": Act(b"event: error\ndata: Blocked\n\n", headers={"content-type": "text/event-stream"}),
    "moderation": error(400, "Invalid prompt: it was flagged", "invalid_prompt"),
}
FULL_CONTEXTS = {
    name: error(400, words)
    for name, words in {
        "Kimi": "Your request exceeded model token limit: 262144",
        "GLM": "Prompt too long",
        "GLM in China": "Prompt exceeds max length",
        "xAI": "This model's maximum prompt length is 131072 but the request contains 537812 tokens",
        "SGLang": "Input length (41210 tokens) exceeds the maximum allowed length (40954 tokens)",
        "OpenRouter": "Input length 66012 exceeds the maximum allowed input length of 65504 tokens.",
        "Claude": "input length and `max_tokens` exceed context limit: 199000 + 4096 > 200000",
        "llama-server alone": "Context size has been exceeded.",
    }.items()
}
FORMAT_ERRORS = {
    "Ollama's XML": stream(delta(content="So"), {"error": "XML syntax error on line 5: unexpected EOF"}),
    "Ollama's element": error(500, "expected element type <function> but have <parameter>"),
    "harmony's header": error(500, 'unexpected tokens remaining in message header: Some("to=functions.bash")'),
    "harmony's start": error(400, "Unexpected token 12606 while expecting start token 200006"),
    "Gemini's call": stream(delta("function_call_filter: MALFORMED_FUNCTION_CALL")),
    "thinking alone": stream(delta(reasoning_content="<tool_call>"), delta("stop")),
    "no token": stream(delta("stop", content="")),
    "no text": said(" \n"),
    "broken arguments": said("", call('{"command": "l')),
}
OUTAGES = {
    "a crash": stream(delta(content="So"), {"error": "an error was encountered while running the model: EOF"}),
    "no memory": error(500, "CUDA out of memory"),
    "overloaded": error(503, "The model is overloaded"),
    "a gateway": Act(b"<h1>502 Bad Gateway</h1>", 502),
    "a rate limit": error(429, "Slow down"),
    "no credit": error(400, "Your credit balance is too low"),
    "no connection": Act({}, end=End.RESET),
    "a stream that breaks": stream(*[delta(content="So")] * 9, delta("stop"), end=End.CUT),
}
ENDINGS = {
    **dict.fromkeys(REFUSALS, "refused"),
    **dict.fromkeys(FULL_CONTEXTS, "context_full"),
    **dict.fromkeys(FORMAT_ERRORS, "format_errors"),
}
FAULTS = REFUSALS | FULL_CONTEXTS | FORMAT_ERRORS | OUTAGES


def tasks(count: int) -> list[Problem]:
    return [Problem(f"p{number}", str(number), Language.PYTHON) for number in range(count)]


@pytest.mark.parametrize("fault", ENDINGS)
def test_an_episode_that_its_server_keeps_failing_ends_and_keeps_its_work(fault: str, tmp_path: Path) -> None:
    retry = replace(HASTY, max_attempts=10)  # as by default; a 503 is often chance, so it needs them all
    with serving(scripted({"": [FIX, *[FAULTS[fault]] * 3]})) as server, server_engine(server.url, retry) as engine:
        (sample,) = play_on(engine, tmp_path)
    assert (ending(sample), sample.text, sample.error) == (ENDINGS[fault], FIX, None)
    assert (sample.refusal is not None) == (fault in REFUSALS)
    assert engine.omitted_settings == ()  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    "quoted",
    ["add(int a); // overloaded", "ValueError: insufficient balance", "temperature is wrong", "maximum context length"],
)
def test_what_an_error_quotes_from_the_conversation_says_nothing_of_the_server(quoted: str, tmp_path: Path) -> None:
    turns = [f"echo one\n{quoted}", error(400, f"Invalid character near: {quoted}")]
    with serving(scripted({"": turns})) as server, server_engine(server.url) as engine:
        (sample,) = play_on(engine, tmp_path)
    assert (ending(sample), engine.omitted_settings) == ("refused", ())  # type: ignore[attr-defined]
    assert quoted in str(sample.refusal)


@pytest.mark.parametrize("fault", OUTAGES)
def test_a_fault_of_the_server_itself_gives_no_ending(fault: str, tmp_path: Path) -> None:
    samples: list[Sample] = []
    with (
        serving(scripted({"": [FIX, OUTAGES[fault]]})) as server,
        server_engine(server.url, QUICK) as engine,
        suppress(EngineError),  # it stops the run if nothing else is answered meanwhile
    ):
        samples = play_on(engine, tmp_path)
    assert [(ending(sample), sample.finish_reason) for sample in samples] in ([], [(None, FinishReason.ERROR)])


def test_a_server_that_refuses_every_request_has_not_refused_one_conversation(tmp_path: Path) -> None:
    with (
        serving(lambda number, body: REFUSALS["status 400"] if number else said("", bash(FIX))) as server,
        server_engine(server.url) as engine,
    ):
        (sample,) = play_on(engine, tmp_path)
    assert (ending(sample), sample.finish_reason) == (None, FinishReason.ERROR)


class Unreliable:
    """The rule of a server that fails a few steps of some episodes in a random way: some times, or each time."""

    def __init__(self, seed: int, episodes: int) -> None:
        chance = random.Random(seed)
        self.is_repaired = False
        self.down_for: set[str] = set()
        self._faults = {
            (str(task), step): (chance.choice(list(FAULTS)), chance.choice([1, 2, 1_000_000]))
            for task in range(episodes)
            for step in range(4)
            if chance.random() < 0.3
        }

    def __call__(self, number: int, body: Body) -> Act:
        if is_probe(body):
            return said()
        place = body["messages"][1]["content"], step_number(body)
        fault, times = self._faults.get(place, ("", 0))
        if times and not (self.is_repaired and fault in OUTAGES):
            self._faults[place] = fault, times - 1
            self.down_for |= {place[0]} if fault in OUTAGES else set()
            return FAULTS[fault]
        return said("Next.", bash(f"step {place[1]}")) if place[1] < 3 else said()


@pytest.mark.extended
@pytest.mark.parametrize(
    "seed", [*range(4), *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(4, 100))]
)
def test_with_random_faults_only_an_outage_costs_a_verdict_and_only_until_the_run_is_resumed(
    seed: int, tmp_path: Path
) -> None:
    problems = tasks(12)
    rule = Unreliable(seed, len(problems))
    ended: dict[str, Sample] = {}

    def session(url: str) -> None:
        requests = [GenerationRequest(problem, 0, 1) for problem in problems if problem.prompt not in ended]
        with server_engine(url, QUICK) as engine, agent_in(tmp_path) as agent:
            lanes = ParallelEpisodes(engine, agent.play, 4, lambda reply: None, is_new_run=False)
            for sample in lanes.generate(requests, threading.Event()):
                task = sample.problem_id.removeprefix("p")
                assert sample.error is None or task in rule.down_for, sample.error
                if sample.error is None:
                    ended[task] = sample

    with serving(rule) as server:
        try:
            session(server.url)
        except (EngineError, ModelError):  # the latter if an outage comes before the server's first answer
            assert rule.down_for
        rule.is_repaired = True
        session(server.url)
    assert len(ended) == len(problems)
    for sample in ended.values():
        assert sample.episode is not None
        assert sample.episode.ending is not None
        assert sample.text == "; ".join(one.command for step in sample.episode.steps for one in step.calls)


@pytest.mark.parametrize(("refused", "stops"), [("01234", True), ("012356", False)])
def test_a_run_stops_if_its_first_five_episodes_are_refused(refused: str, stops: bool, tmp_path: Path) -> None:
    scripts = {task: [FIX, REFUSALS["status 400"]] if task in refused else [FIX] for task in "0123456"}
    samples: list[Sample] = []
    with serving(scripted(scripts)) as server, server_engine(server.url) as engine, agent_in(tmp_path) as agent:
        lanes = ParallelEpisodes(engine, agent.play, 1, lambda reply: None, is_new_run=True)
        generated = lanes.generate([GenerationRequest(task, 0, 1) for task in tasks(7)], threading.Event())
        if stops:
            with pytest.raises(ModelError, match=r"first 5 episodes was refused \(HTTP 400: Ceci ne va pas\)"):
                samples.extend(generated)
        else:
            samples.extend(generated)
    assert len(samples) == (0 if stops else 7)


def test_a_later_episode_that_is_refused_meanwhile_is_not_stored_either() -> None:
    order = "512340"
    refused = [Sample(task, 0, "", refusal="No.") for task in order]
    with pytest.raises(ModelError, match="first 5 episodes"):
        next(stop_if_all_refused(refused, {(task, 0) for task in "01234"}))


def refusing(is_refused: Callable[[list[Body]], bool]) -> Callable[[int, Body], Act]:
    return lambda _, body: REFUSALS["status 500"] if is_refused(body["messages"]) else said("", bash("ls"))


@pytest.mark.parametrize(
    ("is_refused", "words"),
    [
        (lambda messages: any("tool_calls" in message for message in messages), "a tool call and its result"),
        (lambda messages: len(messages) > 3, "a format error"),
    ],
)
def test_the_probe_finds_a_conversation_that_is_always_refused(
    is_refused: Callable[[list[Body]], bool], words: str
) -> None:
    with (
        serving(refusing(is_refused)) as server,
        server_engine(server.url) as engine,
        pytest.raises(ModelError, match=f"with {words} .HTTP 500: Ceci ne va pas"),
    ):
        check_conversation(engine, TOOLS, threading.Event())


@pytest.mark.parametrize("config", [TOOLS, TEXT], ids=["tools", "text"])
def test_bad_replies_are_kept_for_a_template_whose_roles_must_alternate(config: AgentConfig) -> None:
    def lacks_a_reply(messages: list[Body]) -> bool:
        return [message["role"] for message in messages[-2:]] in (["user", "user"], ["tool", "user"])

    with serving(refusing(lacks_a_reply)) as server, server_engine(server.url) as engine:
        checked = check_conversation(engine, replace(config, drops_bad_replies=True), threading.Event())
    assert not checked.drops_bad_replies


@pytest.mark.parametrize("fault", ["in a stream", "status 500", "harmony's start"])
def test_a_single_answer_that_the_server_chokes_on_is_a_failure_and_not_missing(fault: str) -> None:
    def act(number: int, body: Body) -> Act:
        writes_it = body["messages"][0]["content"] == PROBLEM.prompt and body["max_tokens"] > 1
        return FAULTS[fault] if writes_it else right(number, body)

    with serving(act) as server:
        (sample,) = ask(server)
    assert (sample.finish_reason, sample.error) == (FinishReason.REFUSED, None)
    assert str(sample.refusal).startswith("HTTP ")


def test_a_server_that_parses_no_request_at_all_fails_no_answer() -> None:
    with (
        serving(lambda *_: error(400, "failed to parse JSON: body")) as server,
        pytest.raises(ModelError, match="JSON"),
    ):
        ask(server)


@pytest.mark.parametrize("fault", ["status 400", "status 500", "a chat template"])
def test_a_later_try_that_is_refused_is_a_failure_and_not_missing(fault: str) -> None:
    with serving(lambda number, body: FAULTS[fault] if len(body["messages"]) > 1 else right(number, body)) as server:
        (sample,) = ask(server, [PROBLEM.in_try((Turn("An answer", "It is wrong."),))])
    assert (sample.finish_reason, sample.error) == (FinishReason.REFUSED, None)


@pytest.mark.parametrize(("cached", "warnings"), [(None, 1), (0, 1), (4000, 0)])
def test_a_service_without_a_prompt_cache_is_named_once(
    cached: int | None, warnings: int, caplog: pytest.LogCaptureFixture
) -> None:
    passed_on: list[object] = []
    watch = CacheWatch(passed_on.append)
    with caplog.at_level(logging.WARNING):
        for step in range(20):
            watch(reply(prompt_tokens=5000, cached_tokens=cached if step else None))
    assert (len(passed_on), caplog.text.count("no cached tokens in 5 steps")) == (20, warnings)
