"""Recognises tests inside an answer's files, such as Rust's unit tests, and files that belong to the tests.

The verifier takes three steps, so that an answer is not judged by tests that it has written or changed:

1. `without_reference_tests` drops the tests that only the reference solution has from the expected ones.
2. `belongs_to_tests` finds the changed files that are left out of an answer, such as ``conftest.py``.
3. `changed_test` finds an expected test that the answer has rewritten in a source file. The answer then fails.

`inline_tests` then puts back the tests that an answer has left out of a Rust file.

The other public functions lend the same patterns to ``data from-repo`` and to SWE-bench. The patterns fit the usual
runners. If they are inconclusive, a test counts as a hidden one, and a file as part of the answer.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import PurePosixPath

from halo_forge._util.text import indent_of
from halo_forge.tasks.project import runner_config
from halo_forge.types.project import Project
from halo_forge.verifiers.frameworks.reports import TestResult

_DEFINITION = re.compile(  # the start of a test: #[test] fn a, func TestA(, def test_a(, @Test void a, it("a"
    r"^[ \t]*+(?:"
    r"#\[(?:\w+::)?test\b[^\]\n]*+\](?:\s*+#\[[^\n]*+){0,9}\s*+(?:pub )?(?:async )?fn (?P<rust>\w+)"
    r"|func (?P<go>(?:Test|Example|Fuzz)\w*)\(|(?:async )?def (?P<python>test\w*)\("
    r"|@(?:Parameterized)?Test\b[^{;]{0,500}?void (?P<java>\w+)"
    r"|(?:it|test|TEST_CASE)\(['\"`](?P<title>[^'\"`\n]+))",
    re.M,
)
_DECORATORS = re.compile(r"^[ \t]*@.*\n(?:(?![ \t]*(?:async def|def|class) ).+\n)*\Z", re.M)  # with no empty line
_DECORATOR_LOOKBEHIND = 4000  # characters that are searched for decorators
_RUST_MODULE = re.compile(r"\bmod (\w+)\b")
# test_a.py, a_test.go, a.spec.js, ATest.java, or any file in tests/
_TEST_FILE = re.compile(r"(?:^|/)(?:test_[^/]*|[^/]*(?:_test|\.test|\.spec|Tests?)\.\w+)$|(?:^|/)(?:tests?|__tests__)/")
_WRITES_REPORT = re.compile(r"not ok|not [\"']|<testcase|\bREPORT\b")  # a script that prints TAP or JUnit XML


def without_reference_tests(project: Project, reported: Sequence[TestResult]) -> list[TestResult]:
    """The tests of the reference's run, except those that the reference itself adds, which no model can know."""
    extensions = tuple({PurePosixPath(path).suffix for path in project.reference})
    old_sources = [str(project.text(path)) for path in project.paths() if path.endswith(extensions)]
    reference_tests = _test_names(project.reference.values())
    existing_tests = _test_names(old_sources) if reference_tests else set()
    added_modules = _rust_modules(project.reference.values()) - _rust_modules(old_sources)

    def is_added(name: str) -> bool:
        if _is_doctest(name, project.reference):
            return True
        if "::" in name and name.split("::")[-2] in added_modules:  # Rust's tests::adds, where `mod tests` is new
            return name.split("::")[-1] in reference_tests
        candidates = _possible_definitions(name)
        return not candidates.isdisjoint(reference_tests) and candidates.isdisjoint(existing_tests)

    return [test for test in reported if not is_added(test.name)]


def changed_test(project: Project, files: Mapping[str, str], expected: Iterable[str]) -> str | None:
    """The name of an expected test in an editable file that the answer has rewritten; ``None`` if there is none."""
    names = {candidate for name in expected for candidate in _possible_definitions(name)}
    for path, text in files.items():
        original = _test_bodies(project.text(path) or "")
        if not original or _TEST_FILE.search(path):  # test files are left to `belongs_to_tests`
            continue
        in_reference, in_answer = _test_bodies(project.reference.get(path, "")), _test_bodies(text)
        for name in sorted(names & original.keys() & in_answer.keys()):
            reference_changes_test = name in in_reference and in_reference[name] != original[name]
            if in_answer[name] != original[name] and not reference_changes_test:
                return name
    return None


def keeps_tests(old: str, new: str) -> bool:
    """Whether a new version of a source has all tests of the old one, unchanged."""
    return _test_bodies(old).items() <= _test_bodies(new).items()


def belongs_to_tests(project: Project, path: str, text: str) -> bool:
    """Whether writing this text would change the tests or their configuration, although the problem does not ask to.

    A problem asks for it if its reference changes the file or, without a reference, if ``editable`` has the exact path.
    """
    old_text = project.text(path)
    reference_changes_file = path in project.reference and project.reference[path] != old_text
    if reference_changes_file or (path in project.editable and not project.reference):
        return False
    if _is_loaded_automatically(project, path, old_text, text):
        return True
    if _TEST_FILE.search(path) and _DEFINITION.search(text if old_text is None else old_text):
        return True
    # The last case is the project's own test runner, such as check.sh in the test command "sh ./check.sh".
    is_in_commands = path in re.findall(r"[\w./-]+", f"{project.build} {project.test}".replace(" ./", " "))
    return is_in_commands and path not in project.editable and _WRITES_REPORT.search(old_text or "") is not None


def _is_loaded_automatically(project: Project, path: str, old_text: str | None, text: str) -> bool:
    if runner_config.configures_runner(path, old_text or "", text):
        return True
    if runner_config.is_build_script(path, lambda manifest: project.text(manifest) is not None):
        return True
    if path.endswith("_test.go"):  # go compiles each into the test binary, and runs its init functions
        return True
    return old_text is None and runner_config.shadows_module(path, project.commit.roots if project.commit else ())


def looks_like_tests(path: str, text: str) -> bool:
    """Whether a file has the name of a test file, or defines a test."""
    return _TEST_FILE.search(path) is not None or defines_tests(text)


def defines_tests(text: str) -> bool:
    return _DEFINITION.search(text) is not None


def split_tests(text: str) -> tuple[dict[str, str], str]:
    """The source of each test of a file, with its decorators, by its name or title; and the rest of the file."""
    tests: dict[str, str] = {}
    rest, position = [], 0
    for match in _DEFINITION.finditer(text):
        if match.start() < position:  # it is defined inside the previous one
            continue
        decorators = _DECORATORS.search(text, max(position, match.start() - _DECORATOR_LOOKBEHIND), match.start())
        start = match.start() if decorators is None else decorators.start()
        # A test ends at the first line that is indented no further, unless that line only closes brackets.
        depth = len(indent_of(match[0]))
        end = re.compile(rf"\n(?=[ \t]{{0,{depth}}}[^\s)\]}}])").search(text, match.end())
        rest.append(text[position:start])
        position = len(text) if end is None else end.end()
        name = _defined_name(match)
        tests[name] = tests.get(name, "") + text[start:position]
    return tests, "".join([*rest, text[position:]])


def is_defined_as(reported: str, name: str) -> bool:
    """Whether a reported test may be the one that a file defines under this name or title."""
    return name in _possible_definitions(reported) or reported.endswith((f" {name}", f".{name}"))


def _defined_name(definition: re.Match[str]) -> str:
    return definition[str(definition.lastgroup)]  # `_DEFINITION` has one group for each language, and only one matches


def _test_names(texts: Iterable[str]) -> set[str]:
    return {_defined_name(match) for text in texts for match in _DEFINITION.finditer(text)}


def _rust_modules(texts: Iterable[str]) -> set[str]:
    return {name for text in texts for name in _RUST_MODULE.findall(text)}


def _possible_definitions(name: str) -> set[str]:
    """The names under which a reported test may be defined: its title, its function, or the Go test that runs it."""
    parts = re.split(r"::|[./]", re.split(r"[\[(]", name)[0])  # "a.TestB/case[1]" gives a, TestB and case
    return {name, parts[-1], *(part for part in parts if part.startswith("Test"))}


def _is_doctest(name: str, files: Mapping[str, str]) -> bool:
    """Whether a test is a doctest in `files`. cargo calls it ``src/lib.rs - add``, and pytest ``pkg.text.wrap``."""
    modules = (path.removesuffix(".py").replace("/", ".") for path, text in files.items() if ">>>" in text)
    return name.startswith((*(f"{path} - " for path in files), *(f"{module}." for module in modules)))


def _test_bodies(text: str) -> dict[str, str]:
    """The source of each test by name, without comment lines, white space and commas, which a formatter changes."""
    bodies = {}
    definitions = list(_DEFINITION.finditer(text))
    for match, end in zip(definitions, [*(other.start() for other in definitions[1:]), len(text)], strict=False):
        depth = len(indent_of(match[0]))
        body, *lines = text[match.end() : end].split("\n")
        for line in lines:
            if line.strip() and len(indent_of(line)) <= depth:
                break
            body += "" if line.lstrip().startswith(("//", "#")) else line
        bodies[_defined_name(match)] = re.sub(r"[\s,]+", "", body)
    return bodies
