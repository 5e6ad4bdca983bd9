"""Fixtures for all tests."""

import gc
import os
import re
from collections import Counter
from collections.abc import Generator, Iterator

import hypothesis
import pytest

from halo_forge.models.base import gc_paused, wait_briefly
from support.fixtures_judging import judges, sandbox
from support.fixtures_models import (
    llama_server,
    model_directory,
    model_path,
    small_directory,
    small_file,
    small_server,
    thinking_directory,
    thinking_file,
)
from support.weights import use_the_clones_cache

use_the_clones_cache()
wait_briefly()  # before torch is loaded: several workers share the processors
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # commands are started by the hundred: to compile them once will do

__all__ = [
    "judges", "llama_server", "model_directory", "model_path", "sandbox", "small_directory", "small_file",
    "small_server", "thinking_directory", "thinking_file",
]  # fmt: skip


_OF_MODELS = frozenset({"model_path", "model_directory", "small_file"})
_UNIT_TESTS = re.compile(r"tests/(unit/|golden/test_\w*golden\.py|golden/test_extract)")


def pytest_configure(config: pytest.Config) -> None:
    """Property tests have the same examples every time, unless ``-m`` selects the nightly tests: then new ones.

    How long one takes is the machine's affair.
    """
    same = config.getoption("markexpr") in ("not nightly", "smoke and not nightly")
    hypothesis.settings.register_profile("shared", deadline=None, derandomize=same)
    hypothesis.settings.load_profile("shared")


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers() -> int:
    """One more than there are CPUs, because tests spend a third of their time waiting for limits and servers."""
    return len(os.sched_getaffinity(0)) + 1


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Add the marks that follow from others.

    The later cases of a test that is marked ``repeats`` are nightly, a test that needs the model is slow, and unit
    tests that are not slow are part of the smoke tests.
    """
    cases: Counter[str] = Counter()
    for item in items:
        if (repeats := item.get_closest_marker("repeats")) and not item.get_closest_marker("nightly"):
            test = item.nodeid.partition("[")[0]
            cases[test] += 1
            if cases[test] > repeats.args[0]:
                item.add_marker("nightly")
        if _OF_MODELS.intersection(getattr(item, "fixturenames", ())):
            item.add_marker("slow")
        if _UNIT_TESTS.match(item.nodeid) and not item.get_closest_marker("slow"):
            item.add_marker("smoke")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """The modules and the tests stay until the end, so the garbage collector need never look at them."""
    with gc_paused():
        collected = yield
        gc.freeze()
    return collected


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
