"""A plug-in that sums up skipped tests by reason, and with ``--strict-skips`` fails on a skip that nobody expects.

A skip is expected if ``tests/allowed_skips.toml`` lists its reason, or if the test is marked ``engines`` and the
engines are not installed. So a test that needs the engines and lacks the mark fails, instead of never running.
"""

import functools
import re
import tomllib
from collections import Counter
from importlib.util import find_spec
from pathlib import Path

import pytest

from support.plugins.stages import file_marks

Report = pytest.TestReport | pytest.CollectReport

_ALLOWED = Path(__file__).parents[2] / "allowed_skips.toml"
_NO_ENGINES = "the engines are not installed; `make test-engines` runs these"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--strict-skips", action="store_true", help=f"fail on a skip that {_ALLOWED.name} does not list")


def pytest_sessionfinish(session: pytest.Session) -> None:
    if session.exitstatus == pytest.ExitCode.OK and _unexpected(session.config):
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Print a line for each reason. A file that is skipped as a whole counts once."""
    if skipped := _skipped(config):
        terminalreporter.section("skipped")
    for reason, count in Counter(map(_reason, skipped)).most_common():
        terminalreporter.line(f"{count:4} {reason}")
    if unexpected := _unexpected(config):
        terminalreporter.section(f"failed: skips that {_ALLOWED.name} does not list", red=True)
    for report in unexpected:
        terminalreporter.line(f"{report.nodeid}: {_reason(report)}")


def _skipped(config: pytest.Config) -> list[Report]:
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    return [] if reporter is None else reporter.stats.get("skipped", [])


def _unexpected(config: pytest.Config) -> list[Report]:
    if not config.getoption("strict_skips") or hasattr(config, "workerinput"):
        return []
    return [report for report in _skipped(config) if not _allowed().fullmatch(_reason(report))]


@functools.cache
def _allowed() -> re.Pattern[str]:
    return re.compile("|".join([re.escape(_NO_ENGINES), *tomllib.loads(_ALLOWED.read_text())]), re.DOTALL)


def _reason(report: Report) -> str:
    """Why a test was skipped. All packages that `make engines` installs are one reason."""
    is_whole_file = isinstance(report, pytest.CollectReport)
    marks = file_marks(_ALLOWED.parents[1] / report.fspath) if is_whole_file else report.keywords
    if "engines" in marks and find_spec("torch") is None:
        return _NO_ENGINES
    assert isinstance(report.longrepr, tuple)
    return report.longrepr[2].removeprefix("Skipped: ")
