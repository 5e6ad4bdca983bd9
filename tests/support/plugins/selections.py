"""A plug-in that adds the marks by which the Makefile selects tests. ``tests/selections.toml`` has the lists."""

import functools
import re
import tomllib
from collections import Counter
from pathlib import Path

import pytest

_LISTS = Path(__file__).parents[2] / "selections.toml"
_MODEL_FIXTURES = frozenset({"model_path", "model_directory", "small_file"})
_ENGINE_FIXTURES = frozenset({"model_directory", "cluster"})
_UNIT_TESTS = re.compile(r"tests/(unit/|golden/test_\w*golden\.py|golden/test_extract)")


@functools.cache
def listed(name: str) -> tuple[str, ...]:
    """The starts of the test ids in one of the lists."""
    return tuple(f"tests/{start}" for start in tomllib.loads(_LISTS.read_text())[name])


def needs_engines(nodeid: str) -> bool:
    """Whether this is a file, or a test of a file, that can't be imported without the engines."""
    return nodeid.startswith(listed("engines"))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """For `make test`, skip the files that it has no test of, because every worker would import them."""
    if not (config.getoption("markexpr").startswith("not extended and ") and collection_path.match("test_*.py")):
        return None
    file = collection_path.relative_to(config.rootpath).as_posix()
    has_quick_tests = _UNIT_TESTS.match(file) and file not in listed("heavy")
    is_listed = any(start.startswith(file) for start in listed("test"))
    return None if has_quick_tests or is_listed or "mark.smoke" in collection_path.read_text() else True


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Add the marks that follow from other marks, from fixtures and from the lists."""
    cases: Counter[str] = Counter()
    for item in items:
        if item.nodeid.startswith(listed("nightly")):
            item.add_marker("nightly")
        if (repeats := item.get_closest_marker("repeats")) and not item.get_closest_marker("nightly"):
            test = item.nodeid.partition("[")[0]
            cases[test] += 1
            if cases[test] > repeats.args[0]:
                item.add_marker("nightly")

        fixtures = getattr(item, "fixturenames", ())
        if _MODEL_FIXTURES.intersection(fixtures):
            item.add_marker("slow")
        if _ENGINE_FIXTURES.intersection(fixtures) or needs_engines(item.nodeid):
            item.add_marker("engines")

        is_chosen = item.get_closest_marker("smoke") or item.nodeid.startswith(listed("test"))
        is_quick = _UNIT_TESTS.match(item.nodeid) and not item.get_closest_marker("slow")
        if is_quick:
            item.add_marker("smoke")  # `make mutants` runs the heavy files too
        if not is_chosen and (not is_quick or item.nodeid.startswith(listed("heavy"))):
            item.add_marker("extended")


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip a test if a package that its mark ``engines`` names is not installed."""
    for mark in item.iter_markers("engines"):
        for package in mark.args:
            pytest.importorskip(package)
