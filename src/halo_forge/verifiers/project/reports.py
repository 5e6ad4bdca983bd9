"""Reads the reports of test runners: JUnit XML, ``go test -json``, jest's JSON, cargo's output and TAP.

The content shows the format. A report comes from the process of an answer, so it may be anything: what can't be read
has no tests in it, and so passes none.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from xml.etree import ElementTree

_CARGO_TEST = re.compile(r"^test (.+?)(?: - should panic)? \.\.\. (ok|FAILED|ignored)\b", re.M)
_CARGO_OUTPUT = re.compile(r"^(?:---- (.+) stdout ----|failures:)$", re.M)
_TAP_TEST = re.compile(r"^[ \t]*+(not )?ok\b *+(\d*+)(?: -)?+ *+((?:\\#|[^#\n])*+)(# *(?i:skip|todo))?.*$", re.M)
_NOT_XML = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f]")  # runners copy them from a test's output


class Status(StrEnum):
    """What became of a test."""

    PASSED = "passed"
    FAILED = "failed"
    SKIPPED = "skipped"
    MISSING = "did not run"


@dataclass(frozen=True, slots=True)
class TestResult:
    """A test of a report, with the runner's message if it failed."""

    __test__ = False  # keep pytest from collecting this class as a test

    name: str
    status: Status
    message: str = ""


def read_report(text: str) -> list[TestResult]:
    """The tests of one report, in its order."""
    text = text.lstrip("\ufeff \t\r\n")
    with suppress(ValueError, TypeError, KeyError, AttributeError, RecursionError, ElementTree.ParseError):
        if text.startswith("<"):
            return list(_junit(text))
        if re.search(r'^\{.{0,80}"Action":', text, re.M):
            return list(_go(text))
        if text.startswith("{"):
            return list(_jest(text))
        return list(_cargo(text)) or list(_tap(text))
    return []


def results_of(expected: Sequence[str], reported: Iterable[TestResult]) -> list[TestResult]:
    """The result of each expected test. If several tests have its name, all of them have to pass.

    A name may lack its beginning (the module or class), and may be written as pytest does (``tests/a.py::test_b``).
    """
    whole, by_ending = defaultdict[str, list[TestResult]](list), defaultdict[str, list[TestResult]](list)
    for test in reported:
        name = _dotted(test.name)
        whole[name].append(test)
        for dot in re.finditer(r"\.", name.partition("[")[0][:500]):
            by_ending[name[dot.end() :]].append(test)
    results = []
    for name in expected:
        found = whole.get(_dotted(name)) or by_ending.get(_dotted(name)) or [TestResult(name, Status.MISSING)]
        worst = next((test for test in found if test.status is not Status.PASSED), found[0])
        results.append(TestResult(name, worst.status, worst.message))
    return results


def _dotted(name: str) -> str:
    path, bracket, parameters = name.partition("[")
    return re.sub(r"(?:\.py)?::|/", ".", path).removesuffix("()") + bracket + parameters


def _junit(text: str) -> Iterator[TestResult]:
    if "<!ENTITY" in text.partition("<testsuite")[0]:  # entities could expand without limit
        return
    for case in ElementTree.fromstring(_NOT_XML.sub("?", text)).iter("testcase"):
        name = ".".join(filter(None, (case.get("classname"), case.get("name"))))
        if faults := [*case.findall("failure"), *case.findall("error")]:
            summary, trace = faults[0].get("message", ""), (faults[0].text or "").strip()
            yield TestResult(name, Status.FAILED, trace if summary in trace else f"{summary}\n{trace}")
        else:
            is_skipped = case.find("skipped") is not None or case.get("status") in ("notrun", "disabled")
            yield TestResult(name, Status.SKIPPED if is_skipped else Status.PASSED)


def _go(text: str) -> Iterator[TestResult]:
    statuses = {"run": Status.FAILED, "pass": Status.PASSED, "fail": Status.FAILED, "skip": Status.SKIPPED}
    last, output = dict[str, Status](), defaultdict[str, list[str]](list)
    for line in text.split("\n"):
        with suppress(ValueError, KeyError, TypeError):  # the compiler's words are no JSON, and packages have no test
            event = json.loads(line)
            name = ".".join(filter(None, (event.get("Package") if type(event) is dict else None, event["Test"])))
            if event["Action"] in statuses:  # a test that only began has ended the program
                last[name] = statuses[event["Action"]]
            elif not event["Output"].lstrip().startswith(("=== ", "--- ")):
                output[name].append(event["Output"])
    for name, status in last.items():
        yield TestResult(name, status, "".join(output[name]) if status is Status.FAILED else "")


def _jest(text: str) -> Iterator[TestResult]:
    statuses = {"passed": Status.PASSED, "failed": Status.FAILED}
    for file in json.loads(text)["testResults"]:
        if not file["assertionResults"] and file["status"] == "failed":  # it could not be loaded
            yield TestResult(str(file["name"]).rpartition("/")[2], Status.FAILED, str(file["message"]))
        for test in file["assertionResults"]:
            message = "\n".join(test.get("failureMessages") or ())
            yield TestResult(str(test["fullName"]), statuses.get(test["status"], Status.SKIPPED), message)


def _cargo(text: str) -> Iterator[TestResult]:
    statuses = {"ok": Status.PASSED, "FAILED": Status.FAILED, "ignored": Status.SKIPPED}
    parts = _CARGO_OUTPUT.split(text)
    output = dict(zip(parts[1::2], parts[2::2], strict=True))
    for name, word in _CARGO_TEST.findall(text):
        # A test in a comment is named after its line, which every edit moves.
        yield TestResult(re.sub(r" \(line \d+\)", "", name), statuses[word], output.get(name, "").strip())


def _tap(text: str) -> Iterator[TestResult]:
    tests = list(_TAP_TEST.finditer(text))
    for test, end in zip(tests, [*(following.start() for following in tests[1:]), len(text)], strict=False):
        status = Status.SKIPPED if test[4] else Status.FAILED if test[1] else Status.PASSED
        yield TestResult(test[3].strip() or test[2], status, text[test.end() : end] if test[1] else "")
