"""A plug-in that measures the CPU time of each test file, with that of every process that it starts.

``tests/cpu_seconds.json`` stores these times for each stage of CI. The longest files start first, so that no worker
is left alone with one at the end.
"""

import contextlib
import json
from collections import Counter
from collections.abc import Generator
from pathlib import Path
from typing import Any

import psutil
import pytest

_STORED = Path(__file__).parents[2] / "cpu_seconds.json"
_SECONDS = pytest.StashKey[Counter[str]]()
_AT_START_OF_FILE = pytest.StashKey[float]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--heaviest", type=int, default=0, metavar="N", help="print the N files with the most CPU time")
    parser.addoption("--store-times", action="store_true", help=f"with --heaviest: write the times to {_STORED.name}")


def pytest_configure(config: pytest.Config) -> None:
    config.stash[_SECONDS] = Counter()


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    seconds = json.loads(_STORED.read_text()).get(_part_of_ci(config), {})
    items.sort(key=lambda item: -seconds.get(item.nodeid.partition("::")[0], 0))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, object, object]:
    stash = item.config.stash
    if not item.config.getoption("heaviest"):
        return (yield)
    if _AT_START_OF_FILE not in stash:
        stash[_AT_START_OF_FILE] = _cpu_seconds()
    result = yield
    if nextitem is None or nextitem.path != item.path:
        now = _cpu_seconds()
        stash[_SECONDS][item.nodeid.partition("::")[0]] += now - stash[_AT_START_OF_FILE]
        stash[_AT_START_OF_FILE] = now
    return result


def pytest_sessionfinish(session: pytest.Session) -> None:
    config = session.config
    seconds = config.stash[_SECONDS]
    if (output := getattr(config, "workeroutput", None)) is not None:
        output["cpu_seconds"] = dict(seconds)
    elif config.getoption("store_times"):
        longest_first = {file: round(taken) for file, taken in seconds.most_common() if taken >= 1}
        stored = json.loads(_STORED.read_text()) | {_part_of_ci(config): longest_first}
        _STORED.write_text(json.dumps(stored, indent=1) + "\n")


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    node.config.stash[_SECONDS].update(getattr(node, "workeroutput", {}).get("cpu_seconds", {}))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if seconds := config.stash[_SECONDS]:
        terminalreporter.section(f"CPU time: {sum(seconds.values()):.0f} s in {len(seconds)} files")
        for file, taken in seconds.most_common(config.getoption("heaviest")):
            terminalreporter.line(f"{taken:6.0f} s  {file}")


def _part_of_ci(config: pytest.Config) -> str:
    """The key of this selection of tests in the stored times."""
    return "engines" if config.getoption("markexpr") == "engines" else str(config.getoption("stage"))


def _cpu_seconds() -> float:
    """The CPU time of this process and all its descendants. Those that have ended are in their parents' times."""
    me, total = psutil.Process(), 0.0
    for process in (me, *me.children(recursive=True)):
        with contextlib.suppress(psutil.Error):
            times = process.cpu_times()
            total += times.user + times.system + times.children_user + times.children_system
    return total
