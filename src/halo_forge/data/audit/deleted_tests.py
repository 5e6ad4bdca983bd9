"""Writes answers to a project that fix nothing, and only delete what may be tests from its editable files.

They are guesses, and none is a finding until it has passed.

Limits: if other tests fail the unchanged project too, tests that can be deleted go unnoticed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import islice
from pathlib import PurePosixPath

from halo_forge.answers.extract.code import Code
from halo_forge.types import Language
from halo_forge.types.languages import LANGUAGE_BY_EXTENSION
from halo_forge.types.project import Project
from halo_forge.verifiers.registry import self_test_in

_MAX_REPLACED_FILES = 5  # each takes a run of the tests
_MENTIONS_TEST = re.compile(r"(?i)test|assert|>>>")
_ITEM_START = re.compile(r"^(?=[^\s)\]}{])(?!(?:end|else|fi|done)\b)", re.M)  # in any language that is indented
_TEST_MARK = re.compile(r"#\[(?:\w+::)?test\]|@Test\b")  # without it, the runner skips the function
_ASSERTION = re.compile(r"^([ \t]*+).*?(?:(?i:assert)|>>>).*", re.M)


def answers_without_tests(project: Project) -> Iterator[dict[str, str]]:
    """The changed files of each answer."""
    files = {path: str(project.text(path)) for path in project.paths() if project.is_editable(path)}
    programs = ({path: program} for path, text in files.items() if (program := _idle_program(path, text)) is not None)
    answers = [
        {path: _without_test_items(text) for path, text in files.items()},
        {path: _TEST_MARK.sub("", text) for path, text in files.items()},
        {path: _ASSERTION.sub(r"\1pass" if path.endswith(".py") else "", text) for path, text in files.items()},
        *islice(programs, _MAX_REPLACED_FILES),
    ]
    for answer in answers:
        if changed := {path: text for path, text in answer.items() if text != files[path]}:
            yield changed


def _without_test_items(text: str) -> str:
    return "".join(item for item in _ITEM_START.split(text) if not _MENTIONS_TEST.search(item))


def _idle_program(path: str, text: str) -> str | None:
    """A program that tests nothing, in place of a file that may itself be the program that tests."""
    file = PurePosixPath(path)
    language = LANGUAGE_BY_EXTENSION.get(file.suffix.removeprefix("."))
    if language is None or language.info.main is None:
        return ""
    if not Code(text, language).is_program:
        return None
    program = self_test_in(language)[1].text
    return program.replace("class Main", f"class {file.stem}") if language is Language.JAVA else program
