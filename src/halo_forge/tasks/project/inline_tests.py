"""Separates Rust's unit tests from the source file that contains them, so that they can judge any answer.

A test is a top-level item marked ``#[test]`` or ``#[cfg(test)]``. Macros stay in place, because their order matters.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from halo_forge.answers.lexer import RUST
from halo_forge.tasks.project.own_tests import keeps_tests
from halo_forge.types.project import Project

# #[test], #[tokio::test], #[cfg(test)], #[cfg(all(unix, test))]
_TEST_ATTRIBUTE = re.compile(r"#\[(?:(?:\w+::)?test\b|cfg\((?:all\(\s*(?:[^()\]]*,\s*)?)?test\b)")
_INNER_ATTRIBUTES = r"(?:\s*+#!\[[^\]]*+\])*+"  # any number of #![...]
_OUTER_ATTRIBUTES = r"(?:\s*+#\[(?:[^\[\]]|\[[^\[\]]*+\])*+\])*+"  # any number of #[...]
_ATTRIBUTES = re.compile(f"{_INNER_ATTRIBUTES}(?P<outer>{_OUTER_ATTRIBUTES})")
_BRACKET_OR_SEMICOLON = re.compile(r"[{}()\[\];]")


def split(path: str, text: str) -> tuple[str, str]:
    """A file's source without its tests, and those tests. Only a Rust file can have any."""
    if not path.endswith(".rs"):
        return text, ""
    source, tests = [], []
    position = 0
    for start, end in _test_items(RUST.mask_literals(text)):
        source.append(text[position:start])
        tests.append(text[start:end])
        position = end
    return "".join([*source, text[position:]]), "".join(tests)


def without_tests(path: str, text: str) -> str:
    return split(path, text)[0]


def with_reference_tests(project: Project, changed: Mapping[str, str]) -> dict[str, str]:
    """The Rust files that an answer or the reference changes, with the answer's source and the reference's tests.

    A file that the reference creates gets no tests, because they belong to code that an answer need not have.
    """
    files = {}
    for path in {*changed, *project.reference}:
        if path.endswith(".rs") and (original := project.text(path)) is not None:
            tests = split(path, project.reference.get(path, original))[1]
            files[path] = f"{without_tests(path, changed.get(path, original))}\n{tests}\n"
    return files


def with_given_tests(project: Project, changed: Mapping[str, str]) -> dict[str, str]:
    """The changed files, in which the tests that the project had take the place of the answer's own.

    If the reference changes or removes some tests of a file, they do not hold for a right answer, and are not restored.
    """
    files = dict(changed)
    for path, text in changed.items():
        given = split(path, project.text(path) or "")[1]
        if given and keeps_tests(given, split(path, project.reference.get(path, ""))[1] or given):
            source, own = split(path, text)
            files[path] = text if own == given else f"{source}\n{given}\n"
    return files


def _test_items(code: str) -> Iterator[tuple[int, int]]:
    """The start and the end of each test item, with the comments before it. `code` has its literals blanked out."""
    start = depth = 0
    for token in _BRACKET_OR_SEMICOLON.finditer(code):
        if token[0] != ";":
            depth += 1 if token[0] in "{([" else -1
        ends_item = token[0] == ";" or (token[0] == "}" and not code.startswith(";", token.end()))
        if depth != 0 or not ends_item:
            continue
        attributes = _ATTRIBUTES.match(code, start)
        assert attributes is not None  # it also matches an empty text
        start, body = attributes.span("outer")
        is_macro = "macro_use" in code[start:body] or code[body : token.end()].lstrip().startswith("macro_rules")
        if _TEST_ATTRIBUTE.search(code, start, body) and not is_macro:
            yield start, token.end()
        start = token.end()
