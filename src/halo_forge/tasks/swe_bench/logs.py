"""Reads the output of an instance's tests, and decides by the official rules which expected tests have passed.

The records name their tests as SWE-bench's own parsers did, with their quirks: some cut a name at its first space. So
each reader here has to spell names exactly as the official parser of the same name does.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from functools import partial
from itertools import pairwise

from halo_forge._util.text import NO_NETWORK
from halo_forge.errors import first_few
from halo_forge.types.project import Instance
from halo_forge.verifiers.frameworks.messages import missing_names
from halo_forge.verifiers.frameworks.reports import Status, TestResult

Reader = Callable[[list[str]], Iterator[tuple[str, Status]]]

_PYTEST = {
    "PASSED": Status.PASSED,
    "XFAIL": Status.PASSED,
    "SKIPPED": Status.SKIPPED,
    "FAILED": Status.FAILED,
    "ERROR": Status.FAILED,
}
_COLOURS = re.compile(r"\[\d{1,3}m|[\x01-\x1f]")
_SKIP_COUNT = re.compile(r"SKIPPED \[\d+\]( |$)")  # SKIPPED [3] a.py:12: reason
_UNITTEST = {"ok": Status.PASSED, "OK": Status.PASSED, "FAIL": Status.FAILED, "ERROR": Status.FAILED}
_SYMPY = {"ok": Status.PASSED, "F": Status.FAILED, "E": Status.FAILED}
_DOTS = " ... "
_MAX_NAMED = 5  # packages in one message
_SKIPPED_IMPORT = re.compile(r"could not import '([\w.]+)'")  # by pytest.importorskip
_UNITTEST_FAILURE = re.compile(r"(?:FAIL|ERROR): (\w+ \([\w.]+\))")  # FAIL: test_a (module.Class)


def _pytest_summary(lines: list[str], respell: Callable[[str], str] = str) -> Iterator[tuple[str, Status]]:
    """Lines of ``pytest -rA`` such as ``PASSED a.py::test_b``. A name ends at its first space."""
    for line in lines:
        words = line.split(maxsplit=2)
        if len(words) > 1 and words[0] in _PYTEST and line.startswith(words[0]) and not _SKIP_COUNT.match(line):
            yield respell(words[1]), _PYTEST[words[0]]


def _without_directories(name: str) -> str:
    """The name with only the last part of a parameter that is an absolute path."""
    test, _, rest = name.partition("[")
    parameter, bracket, _ = rest.rpartition("]")
    if not bracket:
        return name
    if parameter.startswith("/") and not parameter.startswith("//") and "*" not in parameter:
        parameter = "/" + parameter.rpartition("/")[2]
    return f"{test}[{parameter}]"


def _with_button_numbers(name: str) -> str:
    return name.replace("MouseButton.LEFT", "1").replace("MouseButton.RIGHT", "3")


def _pytest_whole_names(lines: list[str]) -> Iterator[tuple[str, Status]]:
    """Like `_pytest_summary`, but allows spaces in names and colour codes. Also reads old ``pytest -v`` lines."""
    for coloured in lines:
        line = _COLOURS.sub("", coloured)
        words = (line.partition(" - ")[0] if line.startswith("FAILED") else line).split()
        if len(words) < 2 or _SKIP_COUNT.match(line):
            continue
        if words[0] in _PYTEST and line.startswith(words[0]):
            yield " ".join(words[1:]), _PYTEST[words[0]]
        elif words[-1] in _PYTEST:
            yield " ".join(words[:-1]), _PYTEST[words[-1]]


def _pytest_verbose(lines: list[str]) -> Iterator[tuple[str, Status]]:
    """The summary, and lines such as ``a.py::test_b PASSED [ 50%]``."""
    for line in lines:
        words = line.split(maxsplit=2)
        if len(words) > 2 and words[1] == "PASSED":
            yield words[0], Status.PASSED
        elif words[:1] in (["PASSED"], ["FAILED"]):
            yield from _pytest_summary([line])


def _unittest(lines: list[str]) -> Iterator[tuple[str, Status]]:
    """Lines such as ``test_a (module.Class) ... ok``. If a test prints, its ``ok`` is on a later line."""
    current_test = None
    for line in map(str.strip, lines):
        if _DOTS in line:
            current_test = line.partition(_DOTS)[0]
            name, _, status = line.rpartition(_DOTS)
            if status.strip() in _UNITTEST:
                yield name, _UNITTEST[status.strip()]
            if f"{_DOTS}skipped" in line:
                yield line.partition(f"{_DOTS}skipped")[0], Status.SKIPPED
        if line.startswith(("FAIL: ", "ERROR: ")) and len(words := line.split()) > 1:
            yield words[1], Status.FAILED
        if line.startswith("ok") and current_test is not None:
            yield current_test, Status.PASSED


def _statuses_around_failed_subtests(lines: list[str], missing: Set[str]) -> Iterator[tuple[str, Status]]:
    """The `missing` tests whose subtests failed, and the tests that follow them. The official parser finds neither.

    Such a test gets no status after its dots, and before Python 3.11 the next test starts on the same line. Only the
    heading of its traceback says that it failed. The next line has its docstring, which is its name if it has one.
    """
    failed = set[str]()
    for line, following in pairwise(map(str.strip, [*lines, ""])):
        if (heading := _UNITTEST_FAILURE.match(line)) is not None:
            failed |= {name for name in (heading[1], following) if name in missing}
    yield from ((name, Status.FAILED) for name in sorted(failed))
    for line in map(str.strip, lines):
        *names, status = line.split(_DOTS)  # "test_a (m.C) ... test_b (m.C) ... ok", where test_a has failed
        if failed.intersection(names[:-1]) and status.startswith(("ok", "skipped")):
            yield names[-1], Status.SKIPPED if status.startswith("skipped") else Status.PASSED


def _sympy(lines: list[str]) -> Iterator[tuple[str, Status]]:
    """Lines such as ``test_a ok``."""
    for words in map(str.split, lines):
        if len(words) > 1 and words[0].startswith("test_") and words[-1] in _SYMPY:
            yield words[0], _SYMPY[words[-1]]


READERS: Mapping[str, Reader] = {  # by a record's `log_parser`, without "parse_log_"
    **dict.fromkeys(
        ("pytest", "astroid", "flask", "marshmallow", "pvlib", "pyvista", "sqlfluff", "xarray"), _pytest_summary
    ),
    **dict.fromkeys(
        ("pytest_options", "pydicom", "pylint", "requests"), partial(_pytest_summary, respell=_without_directories)
    ),
    **dict.fromkeys(("pytest_v2", "astropy", "scikit", "sphinx"), _pytest_whole_names),
    "matplotlib": partial(_pytest_summary, respell=_with_button_numbers),
    "seaborn": _pytest_verbose,
    "django": _unittest,
    "sympy": _sympy,
}


def reader_of(instance: Instance) -> Reader | None:
    """The reader for an instance; ``None`` if its record names an unknown one."""
    if instance.log_parser:
        return READERS.get(instance.log_parser.removeprefix("parse_log_"))
    # Older records name no parser. SWE-bench named each parser after its repository.
    return READERS.get(instance.repository.partition("/")[2].partition("-")[0], _pytest_summary)


def read_log(instance: Instance, log: str) -> dict[str, Status]:
    """The status of each test in the log. The last line about a test counts."""
    reader = reader_of(instance)
    assert reader is not None
    lines = re.split(r"\r\n|[\r\n]", log)
    statuses = dict(reader(lines))
    if reader is not _unittest:
        return statuses
    # The extra pass adds statuses only if an expected test has failed, so it never turns a failure into a pass.
    missing = {*instance.fail_to_pass, *instance.pass_to_pass} - statuses.keys()
    return dict(_statuses_around_failed_subtests(lines, missing)) | statuses


def not_passed(instance: Instance, statuses: Mapping[str, Status]) -> list[TestResult]:
    """The expected tests that keep an instance from being resolved. A test that passed before may be skipped."""
    allowed: list[tuple[str, tuple[Status, ...]]] = [(name, (Status.PASSED,)) for name in instance.fail_to_pass]
    allowed += [(name, (Status.PASSED, Status.SKIPPED)) for name in instance.pass_to_pass]
    return [
        TestResult(name, status) for name, accepted in allowed if (status := _status(name, statuses)) not in accepted
    ]


def missing_requirements(log: str, left_out: Sequence[str]) -> list[str]:
    """What the tests lacked on this machine, so that a failed check does not blame the record for it.

    `left_out` has the pinned Python packages that could not be installed.
    """
    causes = []
    if (error := NO_NETWORK.search(log)) is not None:
        causes.append(f"the tests have no network here, and their log says {error[0]!r}")
    if left_out:
        causes.append(f"these packages could not be installed: {first_few(left_out, _MAX_NAMED)}")
    if names := missing_names(log) | set(_SKIPPED_IMPORT.findall(log)):
        causes.append(f"the log says that these were not found: {first_few(sorted(names), _MAX_NAMED)}")
    return causes


def _status(name: str, statuses: Mapping[str, Status]) -> Status:
    if name in statuses:
        return statuses[name]
    if name.count("[") > name.count("]"):  # the data set has cut the name: "test_a[b" for "test_a[b c]"
        matches = [status for full_name, status in statuses.items() if full_name.startswith(name)]
        if len({status is Status.PASSED for status in matches}) == 1:  # all of them passed, or none
            return matches[0]
        return Status.FAILED if matches else Status.MISSING
    return Status.MISSING
