"""Fixtures for all tests."""

import gc
import os
import socket
import sys
from collections.abc import Generator, Iterator

import hypothesis
import pytest

from halo_forge.cli import terminal
from halo_forge.models.base import gc_paused, limit_openmp_spinning
from halo_forge.models.remote.services import LOCAL_SERVICES, SERVICES
from support.judge.fixtures_judging import judges, sandbox
from support.models.fixtures_models import (
    llama_server,
    model_directory,
    model_path,
    one_thread,
    small_directory,
    small_file,
    small_server,
    thinking_directory,
    thinking_file,
)
from support.plugins.stages import selected_stages
from support.weights import use_the_clones_cache

use_the_clones_cache()
limit_openmp_spinning()  # before torch is loaded: several workers share the processors
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # commands are started by the hundred: to compile them once will do
# Users of a mirror set this to decades, which the hub's client cannot wait for a host with one address, such as ours.
os.environ["HF_HUB_ETAG_TIMEOUT"] = "300"

__all__ = [
    "judges", "llama_server", "model_directory", "model_path", "one_thread", "sandbox", "small_directory",
    "small_file", "small_server", "thinking_directory", "thinking_file",
]  # fmt: skip


def pytest_configure(config: pytest.Config) -> None:
    """Property tests have the same examples every time, except with the nightly tests or with a seed.

    How long one takes is the machine's affair.
    """
    same = "nightly" not in selected_stages(config) and config.getoption("hypothesis_seed") is None
    timed = [hypothesis.HealthCheck.too_slow]
    hypothesis.settings.register_profile("shared", deadline=None, derandomize=same, suppress_health_check=timed)
    hypothesis.settings.load_profile("shared")


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers() -> int:
    """One more than there are CPUs, because tests spend a third of their time waiting for limits and servers."""
    return len(os.sched_getaffinity(0)) + 1


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """The modules and the tests stay until the end, so the garbage collector need never look at them."""
    with gc_paused():
        collected = yield
        gc.freeze()
    return collected


@pytest.fixture(autouse=True, scope="session")
def no_services_of_the_developer() -> Iterator[None]:
    """No test gets a real key, and the local services are at a port that refuses connections."""
    with socket.socket() as closed, pytest.MonkeyPatch.context() as patch:
        closed.bind(("127.0.0.1", 0))
        for service in SERVICES.values():
            for name in (service.root_variable, *service.key_variables):
                patch.delenv(name, raising=False)
        for service in LOCAL_SERVICES:
            patch.setenv(service.root_variable, f"127.0.0.1:{closed.getsockname()[1]}")
        yield


@pytest.fixture(autouse=True)
def no_consoles_of_other_tests() -> None:
    """A console decides on colours and width when it is made, and another test may have pretended a terminal."""
    terminal.out.cache_clear()
    terminal.err.cache_clear()


@pytest.fixture(autouse=True)
def no_completions_of_other_tests() -> None:
    """The rewards remember what completions have shown about the chat template, and each test has its own model."""
    if (module := sys.modules.get("halo_forge.rewards.opened_thinking")) is not None:
        vars(module)["_seen"] = module.OpeningEvidence()


@pytest.fixture(autouse=True)
def no_zombies_of_other_tests() -> Iterator[None]:
    """This process inherits what the programs that tests kill leave behind: a sandbox makes it a subreaper."""
    _bury()
    yield
    _bury()


def _bury() -> None:
    try:
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    except ChildProcessError:
        pass
