"""The test runners that are recognised. To add one, add an entry to `RUNNERS`."""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from halo_forge.languages import Language


@dataclass(frozen=True, slots=True)
class Runner:
    """How a project's tests are recognised and run.

    Attributes:
        language: that of a task whose changed files show none.
        command: runs the tests. An agent is told it.
        reporting: the further arguments with which it runs all tests, and writes a report to ``$REPORT``.
        test_files: a pattern of the paths that may have its tests.
        manifest: the file that marks the directory in which it is run; ``None`` if it needs none.
        has_packages: whether a directory below the top can have a manifest of its own, and is then tested by itself.
        ecosystems: the package managers whose installed packages it needs, as keys of `ECOSYSTEMS`.
        selection: gives the arguments that select the tests in some files or directories; ``None`` if it has none.
        everything: the arguments that select all tests.
    """

    name: str
    language: Language
    command: str
    reporting: str = ""
    test_files: str = ""
    manifest: str | None = None
    has_packages: bool = False
    ecosystems: tuple[str, ...] = ()
    selection: Callable[[Sequence[str]], str] | None = shlex.join
    everything: str = ""

    def usage(self, paths: Sequence[str]) -> str:
        """The command for the tests in these files or directories, or for all."""
        chosen = self.selection(paths) if paths and self.selection is not None else self.everything
        return f"{self.command} {chosen}".strip()

    def test(self, paths: Sequence[str]) -> str:
        """Like `usage`, with a report."""
        if self.name == NODE_TEST:  # it takes whatever follows a path for another one
            return f"{self.command} {self.reporting}{self.usage(paths).removeprefix(self.command)}"
        return f"{self.usage(paths)} {self.reporting}".strip()


def in_directory(directory: str, command: str) -> str:
    """A command that runs in a directory below the top. An empty command stays empty."""
    return f"(cd {shlex.quote(directory)} && {command})" if directory and command else command


def _go_packages(paths: Sequence[str]) -> str:
    return shlex.join(dict.fromkeys(posixpath.dirname(one) if one.endswith(".go") else f"{one}/..." for one in paths))


def _maven_tests(paths: Sequence[str]) -> str:
    inside = [found[1] for path in paths if (found := re.search(r"src/test/java/(.+)", path))]
    classes = [name.removesuffix(".java") if name.endswith(".java") else f"{name}/**/*Test*" for name in inside]
    modules = [path.partition("/src")[0] for path in paths if "src/test/java/" not in path]
    arguments = [f"-Dtest={','.join(classes)}", "-Dsurefire.failIfNoSpecifiedTests=false"] if classes else []
    return shlex.join([*arguments, *(["--also-make", "--projects", ",".join(modules)] if modules else [])])


def _javascript(name: str, command: str, reporting: str) -> Runner:
    test_files = r"(?:[._-](?:test|spec)|(?:^|/)(?:test[^/]*|(?:__tests__|tests?|spec)/.*))\.[cm]?[jt]sx?$"
    return Runner(name, Language.JAVASCRIPT, command, reporting, test_files, "package.json", True, ("node",))


NODE_TEST = "node --test"
BUILD_DIRECTORY = "cmake-build"
PYTEST = Runner(
    "pytest",
    Language.PYTHON,
    command="python -m pytest",
    reporting='-q --maxfail=0 --continue-on-collection-errors --junitxml="$REPORT"',
    test_files=r"(?:^|/)(?:test_[^/]*|[^/]*_test|tests)\.py$",
)
RUNNERS: Mapping[str, Runner] = {
    "pytest": PYTEST,
    "go": Runner(
        "go test",
        Language.GO,
        command="go test",
        reporting='-count=1 -json >"$REPORT"',
        test_files=r"_test\.go$",
        manifest="go.mod",
        has_packages=True,
        ecosystems=("go",),
        selection=_go_packages,
        everything="./...",
    ),
    "cargo": Runner(
        "cargo test",
        Language.RUST,
        command="cargo test --tests",  # without the tests in comments, which are the answer's own
        reporting='>"$REPORT"',
        test_files=r"\.rs$",
        manifest="Cargo.toml",
        ecosystems=("cargo",),
        selection=None,
        everything="--workspace",
    ),
    "ctest": Runner(
        "CTest",
        Language.CPP,
        command=f"ctest --test-dir {BUILD_DIRECTORY} --output-on-failure",
        reporting='--output-junit "$REPORT"',
        test_files=r"(?i:test).*\.c(?:c|pp|xx)?$",
        manifest="CMakeLists.txt",
        ecosystems=("cmake",),
        selection=None,
    ),
    "maven": Runner(
        "Maven",
        Language.JAVA,
        command="mvn --batch-mode --quiet test",
        reporting='-Dmaven.test.failure.ignore; status=$?; mkdir "$REPORT"; '
        """find . -path '*/target/*' -name 'TEST-*.xml' -exec mv --backup=numbered -t "$REPORT" {} +; exit $status""",
        test_files=r"(?:^|/)src/test/.*\.java$",
        manifest="pom.xml",
        ecosystems=("maven",),
        selection=_maven_tests,
    ),
    # A package's own script replaces the command of these; see `scripts`.
    "vitest": _javascript("vitest", "vitest run", '--coverage.enabled=false --reporter=junit --outputFile="$REPORT"'),
    "jest": _javascript(
        "jest",
        "jest",
        '--runInBand --no-watchman --coverage=false --bail=0 --silent --forceExit --json --outputFile="$REPORT"',
    ),
    "mocha": _javascript("mocha", "mocha", '--no-bail --exit --reporter xunit --reporter-options output="$REPORT"'),
    "node": _javascript(NODE_TEST, NODE_TEST, '--test-reporter=junit --test-reporter-destination="$REPORT"'),
}
