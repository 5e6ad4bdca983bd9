"""One model on several servers, over real sockets."""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from halo_forge.errors import EngineError, ModelError
from halo_forge.models.base import GenerationRequest, SamplingSettings, sample_seed
from halo_forge.models.remote import load_balancing
from halo_forge.models.remote.connecting.address import Address, parse_addresses
from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.models.remote.load_balancing import open_load_balancer
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import Language, Problem, Sample
from support.servers.serving import Act, Body, Server, answer, serving

pytestmark = pytest.mark.extended

PROBLEMS = [Problem(f"p{number}", f"Say {number}.", Language.PYTHON) for number in range(20)]
SETTINGS = SamplingSettings(seed=3)
SAMPLES = 10


@pytest.fixture
def servers() -> Iterator[list[Server]]:
    """Three servers that take a little while for each sample."""
    with ExitStack() as stack:
        yield [stack.enter_context(serving(lambda _, body: Act(answer(body), after_s=0.01))) for _ in range(3)]


def opened(address: Address) -> OpenAIEngine:
    return OpenAIEngine(address, SETTINGS, concurrency=4, retry=RetryPolicy(10.0, max_outage_s=0.5))


def draw(servers: list[Server], between: Iterator[None] | None = None) -> list[Sample]:
    """All samples; `between` is advanced after each."""
    requests = [GenerationRequest(problem, 0, SAMPLES) for problem in PROBLEMS]
    found = []
    addresses = parse_addresses(",".join(server.url for server in servers), {})
    with closing(SingleTurn(open_load_balancer(opened, addresses))) as sampler:
        for sample in sampler.generate(requests, threading.Event()):
            found.append(sample)
            next(between or iter(()), None)
    return found


def assert_whole(samples: list[Sample]) -> None:
    """Every sample came once, with the text that belongs to its own seed."""
    expected = {
        (problem.id, index): f"{problem.prompt} {sample_seed(SETTINGS.seed, problem, index)}"
        for problem in PROBLEMS
        for index in range(SAMPLES)
    }
    assert len(samples) == len(expected)
    assert {sample.key: sample.text.strip() for sample in samples} == expected


def test_all_servers_get_work(servers: list[Server]) -> None:
    assert_whole(draw(servers))
    assert all(len(server.asked) > SAMPLES for server in servers)


def test_a_server_that_dies_loses_nothing(servers: list[Server], caplog: pytest.LogCaptureFixture) -> None:
    def die_after(count: int) -> Iterator[None]:
        for _ in range(count):
            yield
        servers[0].die()
        yield

    with caplog.at_level(logging.WARNING):
        assert_whole(draw(servers, die_after(30)))
    assert "the other servers continue without it" in caplog.text


def test_the_last_server_that_dies_ends_the_run(servers: list[Server]) -> None:
    def die() -> Iterator[None]:
        yield
        for server in servers:
            server.die()
        yield

    with pytest.raises(EngineError, match="failed for"):
        draw(servers, die())


def test_servers_that_are_all_away_are_waited_for(servers: list[Server], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load_balancing, "_ALL_SILENT_S", 0.1)

    def leave() -> Iterator[None]:
        yield
        for server in servers:
            server.die()
        threading.Timer(1.5, lambda: [server.revive() for server in servers]).start()
        yield

    assert_whole(draw(servers, leave()))


def test_a_server_that_is_not_there_is_left_out(servers: list[Server], caplog: pytest.LogCaptureFixture) -> None:
    servers[1].die()
    with caplog.at_level(logging.WARNING):
        assert_whole(draw(servers))
    assert any(said.startswith("left out:") and servers[1].url in said for said in caplog.messages)


def test_servers_with_different_models_are_refused(servers: list[Server]) -> None:
    with serving(models=("other",)) as other, pytest.raises(ModelError, match="the servers differ"):
        draw([servers[0], other])


def test_a_refused_request_ends_the_run(servers: list[Server]) -> None:
    def refuse(number: int, body: Body) -> Act:
        return Act({"error": {"message": "the model is broken"}}, 400)

    with serving(refuse) as refusing, pytest.raises(ModelError, match="the model is broken"):
        draw([*servers, refusing])


def test_addresses_in_a_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "servers.txt"
    file.write_text("\ufeffhttp://a:8000/v1\r\n\r\nhttp://b:8000/v1#tiny\r\n", encoding="utf-8")
    monkeypatch.setenv("HOME", str(tmp_path))
    found = parse_addresses(f"@{file}", {})
    assert parse_addresses("@~/servers.txt", {}) == found
    assert [(address.base, address.model) for address in found] == [
        ("http://a:8000/v1", "tiny"), ("http://b:8000/v1", "tiny"),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "says"), [("", "it is empty"), ("http://a/v1\nb:8000\n", "an entry is not a server address")]
)
def test_a_file_without_addresses_is_refused(tmp_path: Path, text: str, says: str) -> None:
    file = tmp_path / "servers.txt"
    file.write_text(text)
    with pytest.raises(ModelError, match=says):
        parse_addresses(f"@{file}", {})
