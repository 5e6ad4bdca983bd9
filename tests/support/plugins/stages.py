"""A plug-in that selects tests by their stage, with ``--stage``.

The stage is one mark: ``quick`` (`make test`), ``extended`` (CI) or ``nightly``. The mark that is nearest to a case
counts, so that of a parameter comes before the function's, and that before the file's. A test without one is quick.

A mark may be limited to some cases of a test: ``cases=[...]`` has the starts of their ids, and ``after=2`` means all
but the first two.
"""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

STAGES = ("quick", "extended", "nightly")

_STAGE = pytest.StashKey[str]()
_FILE_MARKS = re.compile(r"^pytestmark = (\[\n.*?^\]|[^\n]*)", re.MULTILINE | re.DOTALL)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--stage", choices=(*STAGES, "all"), help="the tests to run; by default, all but the nightly ones")


def selected_stages(config: pytest.Config) -> tuple[str, ...]:
    chosen = config.getoption("stage")
    return {None: ("quick", "extended"), "all": STAGES}.get(chosen, (chosen,))


def file_marks(path: Path) -> set[str]:
    """The marks of a whole file. They are read from its text, because it may be slow or impossible to import."""
    found = _FILE_MARKS.search(path.read_text(encoding="utf-8"))
    return set() if found is None else set(re.findall(r"mark\.(\w+)", found[1]))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Skip the files that have no selected test, because every worker would import them."""
    if not collection_path.match("test_*.py"):
        return None
    text = collection_path.read_text(encoding="utf-8")

    if config.getoption("markexpr") == "engines" and "mark.engines" not in text:
        return True
    match config.getoption("stage"):
        case "quick" if "mark.quick" not in text and file_marks(collection_path).intersection(STAGES):
            return True
        case "extended" if "mark.extended" not in text:
            return True
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    counted: Counter[str] = Counter()
    for item in items:
        item.stash[_STAGE] = _stage_of(item, counted)

    stages = selected_stages(config)
    config.hook.pytest_deselected(items=[item for item in items if item.stash[_STAGE] not in stages])
    items[:] = [item for item in items if item.stash[_STAGE] in stages]


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip a test if a package that its mark ``engines`` names is not installed."""
    for mark in item.iter_markers("engines"):
        for package in mark.args:
            pytest.importorskip(package)


def _stage_of(item: pytest.Item, counted: Counter[str]) -> str:
    """`counted` has the number of each test's cases that a mark with ``after`` has seen."""
    test, _, case = item.nodeid.partition("[")
    for mark in _nearest_first(item):
        if "cases" in mark.kwargs and not case.startswith(tuple(mark.kwargs["cases"])):
            continue
        if "after" in mark.kwargs:
            counted[test] += 1
            if counted[test] <= mark.kwargs["after"]:
                continue
        return mark.name
    return "quick"


def _nearest_first(item: pytest.Item) -> Iterator[pytest.Mark]:
    """The marks of stages. If several parameters have one, the latest stage comes first."""
    of_parameters = item.callspec.marks if hasattr(item, "callspec") else []
    yield from (mark for stage in reversed(STAGES) for mark in of_parameters if mark.name == stage)

    for node in item.iter_parents():
        marks = [mark for mark in node.own_markers if mark.name in STAGES]
        yield from sorted(marks, key=lambda mark: ("cases" not in mark.kwargs, "after" not in mark.kwargs))
