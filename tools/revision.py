"""``python -m tools.revision`` records the verdicts that our tests expect, together with the revision of the judge.

It refuses to record a changed verdict unless `JUDGE_REVISION` was raised, and ``tests/unit/test_judge_revision.py``
fails while the record is stale. So no expected verdict changes under the same revision.

Limits: it reads the cases that are data, and the outcomes that the tests in `_TEST_FOLDERS` name. It cannot know
whether the earlier judge would have failed a case that is new or renamed.
"""

from __future__ import annotations

import ast
import hashlib
import json
import re
import sys
import tomllib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from halo_forge.version import JUDGE_REVISION

TESTS = Path(__file__).parents[1] / "tests"
RECORD = TESTS / "golden" / "judge_revision.txt"
_TEST_FOLDERS = ("golden", "hostile", "contract", "unit/answers", "unit/tasks", "unit/verifiers")
_HEADER = "# Written by `python -m tools.revision`. The verdicts that the tests expect of revision "
_OF_A_SUITE = re.compile(r"^# (outcome|passed): (.*)", re.MULTILINE)
_SHOWN = 10  # changed cases in a message


@dataclass(frozen=True, slots=True)
class Record:
    """The expected verdicts of one revision, by the names of their cases."""

    revision: int
    verdicts: Mapping[str, str]

    @classmethod
    def read(cls, path: Path) -> Record:
        header, *lines = path.read_text(encoding="utf-8").splitlines()
        return cls(int(header.removeprefix(_HEADER)), dict(line.split("\t") for line in lines))

    def write(self, path: Path) -> None:
        # One sorted line for each case, so that git can merge the records of two branches.
        lines = [f"{name}\t{verdict}" for name, verdict in sorted(self.verdicts.items())]
        path.write_text("\n".join([f"{_HEADER}{self.revision}", *lines, ""]), encoding="utf-8")


def current_record(tests: Path = TESTS, revision: int = JUDGE_REVISION) -> Record:
    """What the tests in the folder `tests` expect now."""
    return Record(revision, dict([*_of_data(tests), *_of_extraction(tests), *_of_test_code(tests)]))


def objection(recorded: Record, current: Record) -> str | None:
    """Why `current` may not replace `recorded`; ``None`` if it may."""
    if current.revision < recorded.revision:
        return f"JUDGE_REVISION is {current.revision}, but revision {recorded.revision} is recorded; it must never fall"
    changed = [
        f"  {name}: {before} -> {current.verdicts[name]}"
        for name, before in recorded.verdicts.items()
        if name in current.verdicts and _contradicts(before, current.verdicts[name])
    ]
    if not changed or current.revision > recorded.revision:
        return None
    advice = "raise JUDGE_REVISION in src/halo_forge/version.py, and run `python -m tools.revision`"
    return "\n".join([f"expected verdicts have changed ({len(changed)}); {advice}", *changed[:_SHOWN]])


def _contradicts(before: str, now: str) -> bool:
    """Whether an expectation was replaced. A test may gain or lose assertions without that."""
    shorter, longer = sorted((before.split(), now.split()), key=len)
    remaining = iter(longer)
    return not all(verdict in remaining for verdict in shorter)


def _of_data(tests: Path) -> Iterator[tuple[str, str]]:
    """The cases that ``tests/support/judge/judging.py`` reads."""
    for path in (*tests.glob("golden/verdicts/*/*.toml"), *tests.glob("hostile/*/*/case.toml")):
        yield _name(path, tests), _expected(tomllib.loads(path.read_text(encoding="utf-8")))
    for path in (
        *tests.glob("golden/programs/*.toml"),
        *tests.glob("golden/frameworks/*.toml"),
        *tests.glob("golden/releases/*.toml"),
    ):
        for answer in tomllib.loads(path.read_text(encoding="utf-8"))["answers"]:
            yield f"{_name(path, tests)}::{answer['name']}", _expected(answer)
    for path in tests.glob("golden/suites/*.py"):
        yield _name(path, tests), _expected(dict(_OF_A_SUITE.findall(path.read_text(encoding="utf-8"))))


def _expected(case: Mapping[str, Any]) -> str:
    """A case's outcomes and its number of passed tests, as one word."""
    outcomes = [case["outcome"]] if isinstance(case["outcome"], str) else sorted(case["outcome"])
    return "|".join(outcomes) + (f",{case['passed']}" if "passed" in case else "")


def _of_extraction(tests: Path) -> Iterator[tuple[str, str]]:
    """Which code of an answer is judged decides its verdict too."""
    for path in tests.glob("golden/extract_cases.jsonl"):
        for case in map(json.loads, path.read_bytes().splitlines()):
            digest = hashlib.sha256(ascii(case["expected"]).encode()).hexdigest()[:8]
            yield f"{_name(path, tests)}::{case['name']}", digest


def _of_test_code(tests: Path) -> Iterator[tuple[str, str]]:
    """The outcomes that each test, or table of cases, names in its source, in their order."""
    for path in (path for folder in _TEST_FOLDERS for path in tests.glob(f"{folder}/**/test_*.py")):
        source = path.read_text(encoding="utf-8")
        for statement in ast.parse(source).body if "Outcome." in source else ():
            if (name := _defined_name(statement)) is not None and (outcomes := _named_outcomes(statement)):
                yield f"{_name(path, tests)}::{name}", " ".join(outcomes)


def _defined_name(statement: ast.stmt) -> str | None:
    match statement:
        case ast.FunctionDef(name=name) | ast.Assign(targets=[ast.Name(id=name)]):
            return name
        case ast.AnnAssign(target=ast.Name(id=name)):
            return name
    return None


def _named_outcomes(statement: ast.stmt) -> list[str]:
    found = []
    for node in ast.walk(statement):
        match node:
            case ast.Attribute(value=ast.Name(id="Outcome"), attr=outcome):
                found.append((node.lineno, node.col_offset, outcome.lower()))
    return [outcome for _, _, outcome in sorted(found)]


def _name(path: Path, tests: Path) -> str:
    return path.relative_to(tests).as_posix()


def main() -> str | None:
    """Update the record. Returns the reason if that is refused."""
    current = current_record()
    if (reason := objection(Record.read(RECORD), current)) is None:
        current.write(RECORD)
    return reason


if __name__ == "__main__":
    sys.exit(main())
