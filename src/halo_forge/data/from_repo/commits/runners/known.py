"""The test runners that ``data from-repo --commits`` knows, such as pytest. To add one, add an entry to `RUNNERS`."""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge._util.scripts import shell_script
from halo_forge._util.text import without_spaces
from halo_forge.data.from_repo.commits.change import Edit
from halo_forge.problems.references import edited_tests
from halo_forge.tasks.project.command import WITH_REPORT
from halo_forge.tasks.project.own_tests import split_tests
from halo_forge.types.languages import Language

_MAX_NAMED_TESTS = 100  # beyond this many tests, the command line names their files instead
_GOOGLETEST_SUITE = re.compile(r"^TEST(?:_[FP])?\(\s*(\w+)", re.MULTILINE)  # "TEST_F(Parser, Empty)"


@dataclass(frozen=True, slots=True)
class Runner:
    """How a project's tests are recognised and run.

    Attributes:
        language: the language of a task whose changed files have no known extension.
        command: the shell command that runs the tests. The agent's prompt shows it.
        reporting: extra arguments that make it run all tests and write a report to ``$REPORT``. If `writes_report` is
            false, the command is wrapped in a script that produces the report.
        test_files: a pattern of the paths that may have its tests.
        manifest: the file that marks the directory in which it is run; ``None`` if it needs none.
        has_packages: whether a subdirectory can have its own manifest, and is then tested separately.
        ecosystems: the package managers whose installed packages it needs, as keys of `ECOSYSTEMS`.
        selection: gives the arguments that select the tests in some files or directories; ``None`` if it has none.
        select_all: the arguments that select all tests.
        directory: where a runner without a manifest is run.
        is_compiled: whether building is slow, so that tests are repeated in the sandbox that has built them.
        select_edited: gives extra arguments that select only the tests which some edits change, if it can tell.
        by_name: takes test names from a report and the test files, and gives the arguments that select those tests.
        by_function: gives extra arguments that select the test functions with these names.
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
    select_all: str = ""
    directory: str = ""
    writes_report: bool = True
    is_compiled: bool = False
    select_edited: Callable[[Sequence[Edit]], str] | None = None
    by_name: Callable[[Collection[str], Collection[str]], list[str]] | None = None
    by_function: Callable[[Sequence[str]], list[str]] | None = None

    def usage(self, paths: Sequence[str]) -> str:
        """The command that the agent's prompt shows. It runs the tests in `paths`, or all tests if that is empty."""
        chosen = self.selection(paths) if paths and self.selection is not None else self.select_all
        return f"{self.command} {chosen}".strip()

    def test(self, paths: Sequence[str], edits: Sequence[Edit] = ()) -> str:
        """Like `usage`, but it writes a report to ``$REPORT``. If it can, it runs only the tests changed by `edits`."""
        if self.name == NODE_TEST:  # Node reads an option after a path as another path
            return f"{self.command} {self.reporting}{self.usage(paths).removeprefix(self.command)}"
        extra = self.select_edited(edits) if self.select_edited is not None else ""
        return self._with_report(f"{self.usage(paths)} {extra}".strip())

    def quick_test(self, paths: Sequence[str], edits: Sequence[Edit]) -> str:
        """Like `test`, with shortcuts that some tests fail with: no unedited tests, and no migrations of Django."""
        if self.by_function is None:
            return self.test(paths, edits)
        command = self._with_quick_start(self.usage(paths))
        names = changed_tests(edits)
        if 0 < len(names) <= _MAX_NAMED_TESTS and all(map(_changes_only_tests, edits)):
            command += f" {shlex.join(self.by_function(names))}"
        return self._with_report(command)

    def test_by_name(self, names: Collection[str], files: Collection[str], is_quick: bool) -> str | None:
        """Like `test` or `quick_test`, for some reported tests; ``None`` if they can't be selected."""
        arguments = self.by_name(names, files) if self.by_name is not None else []
        command = self._with_quick_start(self.command) if is_quick else self.command
        return self._with_report(f"{command} {shlex.join(arguments)}") if arguments else None

    def _with_quick_start(self, command: str) -> str:
        if self.name != DJANGO.name:
            return command
        script = shlex.quote(shell_script(__package__, "django_start.py"))
        return command.replace("python", f"python -c {script}", 1)

    def _with_report(self, command: str) -> str:
        whole = f"{command} {self.reporting}".strip()
        return whole if self.writes_report else f"{WITH_REPORT} {shlex.quote(whole)}"


def in_directory(directory: str, command: str) -> str:
    """A command that runs in a directory below the top. An empty command stays empty."""
    return f"(cd {shlex.quote(directory)} && {command})" if directory and command else command


def _go_packages(paths: Sequence[str]) -> str:
    packages = (posixpath.dirname(path) if path.endswith(".go") else f"{path}/..." for path in paths)
    return shlex.join(dict.fromkeys(packages))


def changed_tests(edits: Sequence[Edit]) -> list[str]:
    """The names or titles of the tests that these edits add or change."""
    return [name for edit in edits for name in edited_tests(edit.before, edit.after)]


def _changes_only_tests(edit: Edit) -> bool:
    """Whether the imports, fixtures and data that a file's tests share are unchanged."""
    return without_spaces(split_tests(edit.before)[1]) == without_spaces(split_tests(edit.after)[1])


def _go_tests(edits: Sequence[Edit]) -> str:
    names = changed_tests(edits)
    return shlex.join(["-run", f"^({'|'.join(names)})$"]) if names else ""


def _ctest_tests(edits: Sequence[Edit]) -> str:
    """CTest cannot select by file, so match test names against file and suite names. Without a match, all tests run."""
    stems = {re.sub(r"^tests?_|_?(?:unit)?tests?$", "", PurePosixPath(edit.path).stem, flags=re.I) for edit in edits}
    suites = {name for edit in edits for name in _GOOGLETEST_SUITE.findall(edit.after)}
    if not (names := sorted(name for name in stems | suites if re.fullmatch(r"[\w-]+", name))):
        return ""
    pattern = shlex.quote("|".join(names))
    has_match_command = f"ctest --test-dir {BUILD_DIRECTORY} -N -R {pattern} | grep -q 'Test *#'"
    return f'-R "$({has_match_command} && echo {pattern} || echo .)"'


def _pytest_ids(names: Collection[str], files: Collection[str]) -> list[str]:
    """Turn the report's ``tests.test_a.TestB.test_c[1]`` into ``tests/test_a.py::TestB::test_c[1]``."""
    ids: dict[str, str] = {}  # maps each id to its file
    for name in sorted(names):
        dotted, bracket, parameters = name.partition("[")
        parts = dotted.split(".")
        for end in range(len(parts) - 1, 0, -1):  # find where the file's path ends and the class or test starts
            if (file := f"{'/'.join(parts[:end])}.py") in files:
                # One unknown id makes pytest reject all, and reports alter unusual parameters, so drop those.
                suffix = bracket + parameters if re.fullmatch(r"[\w./ -]*\]", parameters) else ""
                ids["::".join([file, *parts[end:]]) + suffix] = file
                break
    return list(ids if len(ids) <= _MAX_NAMED_TESTS else dict.fromkeys(ids.values()))


def _unittest_names(names: Collection[str], files: Collection[str]) -> list[str]:
    usable = sorted(name for name in names if re.fullmatch(r"[\w.]+", name) and not name.startswith("unittest."))
    modules = dict.fromkeys(name.rsplit(".", 2)[0] for name in usable)  # tests.a for tests.a.TestB.test_c
    return usable if len(usable) <= _MAX_NAMED_TESTS else list(modules)


def _module(path: str) -> str:
    return posixpath.normpath(path).removesuffix(".py").replace("/", ".")


def _django_labels(paths: Sequence[str]) -> str:
    return shlex.join(_module(path) if path.endswith(".py") else posixpath.normpath(path) for path in paths)


def unittest_modules(paths: Sequence[str]) -> str:
    """List the test files explicitly: discovery takes one directory, and names tests differently outside a package."""
    modules = [shlex.quote(_module(path)) for path in paths if path.endswith(".py")]
    directories = [posixpath.normpath(path) for path in paths if not path.endswith(".py")]
    return " ".join([*modules, *(f"$(find {shlex.quote(path)} -name 'test*.py' | sort)" for path in directories)])


def _maven_tests(paths: Sequence[str]) -> str:
    test_paths = [match[1] for path in paths if (match := re.search(r"src/test/java/(.+)", path))]
    classes = [name.removesuffix(".java") if name.endswith(".java") else f"{name}/**/*Test*" for name in test_paths]
    modules = [path.partition("/src")[0] for path in paths if "src/test/java/" not in path]
    arguments = [f"-Dtest={','.join(classes)}", "-Dsurefire.failIfNoSpecifiedTests=false"] if classes else []
    return shlex.join([*arguments, *(["--also-make", "--projects", ",".join(modules)] if modules else [])])


def _javascript(name: str, command: str, reporting: str) -> Runner:
    test_files = r"(?:[._-](?:test|spec)|(?:^|/)(?:test[^/]*|(?:__tests__|tests?|spec)/.*))\.[cm]?[jt]sx?$"
    runner = Runner(name, Language.JAVASCRIPT, command, reporting, test_files)
    return replace(runner, manifest="package.json", has_packages=True, ecosystems=("node",))


NODE_TEST = "node --test"
BUILD_DIRECTORY = "cmake-build"
PYTEST = Runner(
    "pytest",
    Language.PYTHON,
    command="python -m pytest",
    reporting='-q --maxfail=0 --continue-on-collection-errors --junitxml="$REPORT"',
    test_files=r"(?:^|/)(?:test_[^/]*|[^/]*_test|tests)\.py$",
    by_name=_pytest_ids,
    by_function=lambda names: ["-k", " or ".join(names)],
)
UNITTEST = Runner(
    "unittest",
    Language.PYTHON,
    command="python -m unittest",
    test_files=r"(?:^|/)test[^/]*\.py$",
    selection=unittest_modules,
    writes_report=False,
    by_name=_unittest_names,
    by_function=lambda names: [f"-k*.{name}" for name in names],
)
DJANGO = replace(UNITTEST, name="Django", command="python manage.py test --noinput", selection=_django_labels)
RUNNERS: Mapping[str, Runner] = {
    "pytest": PYTEST,  # stands for all tests in Python; `python_runner` may take unittest or Django in its place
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
        select_all="./...",
        is_compiled=True,
        select_edited=_go_tests,
    ),
    "cargo": Runner(
        "cargo test",
        Language.RUST,
        command="cargo test --tests",  # without doctests, which an answer writes itself
        reporting='>"$REPORT"',
        test_files=r"\.rs$",
        manifest="Cargo.toml",
        ecosystems=("cargo",),
        selection=None,
        select_all="--workspace",
        is_compiled=True,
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
        is_compiled=True,
        select_edited=_ctest_tests,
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
        is_compiled=True,
    ),
    # For these runners, the test script in package.json replaces the command; see `scripts`.
    "vitest": _javascript("vitest", "vitest run", '--coverage.enabled=false --reporter=junit --outputFile="$REPORT"'),
    "jest": _javascript(
        "jest",
        "jest",
        '--runInBand --no-watchman --coverage=false --bail=0 --silent --forceExit --json --outputFile="$REPORT"',
    ),
    "mocha": _javascript("mocha", "mocha", '--no-bail --exit --reporter xunit --reporter-options output="$REPORT"'),
    "node": _javascript(NODE_TEST, NODE_TEST, '--test-reporter=junit --test-reporter-destination="$REPORT"'),
}
