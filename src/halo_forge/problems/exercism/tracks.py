"""Turns an exercise into a project, per language: its commands, its dependencies, and all its tests enabled.

Compilers and test frameworks are called directly, with the track's flags. CMake and Gradle would add seconds to every
answer, and Gradle needs a network. The commands here are part of each problem's hash, so editing one changes the hash.
``$PREBUILT`` is the directory with the output of a project's one-time setup, and ``$REPORT`` is for the test report.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Mapping
from dataclasses import replace
from importlib import resources

from halo_forge.problems.exercism.exercise import Exercise
from halo_forge.tasks.dependencies import crates
from halo_forge.types.languages import Language
from halo_forge.types.project import Dependencies, Project


def _project(exercise: Exercise, build: str, test: str, files: Mapping[str, str] | None = None) -> Project:
    return Project(exercise.tree, exercise.stubs, test, build, files or {}, reference=exercise.example)


_GXX = "g++ -std=c++17 -pthread"
_CATCH_HEADER, _CATCH_MAIN = "test/catch.hpp", "test/tests-main.cpp"  # the test framework Catch2


def _cpp(exercise: Exercise) -> Project:
    sources = shlex.join(path for path in (*exercise.tests, *exercise.stubs) if path.endswith(".cpp"))
    build = f'{_GXX} -Wall -Wextra -Wpedantic -Werror -DEXERCISM_RUN_ALL_TESTS {sources} "$PREBUILT/main.o" -o tests'
    if "TBB" in exercise.text("CMakeLists.txt"):  # <execution> needs the TBB library if that is installed
        build += " $(test -d /usr/include/tbb && echo -ltbb)"
    compile_main = f'{_GXX} -c {_CATCH_MAIN} -o "$PREBUILT/main.o"'
    main = Dependencies(setup=compile_main, setup_files=(_CATCH_HEADER, _CATCH_MAIN))
    return replace(_project(exercise, build, './tests --reporter junit --out "$REPORT"'), dependencies=main)


_GO = "export GOCACHE=$HOME/go-cache GOPROXY=off GOTOOLCHAIN=local CGO_ENABLED=0 GOMAXPROCS=2"
_GO_PACKAGES = "bufio container/list encoding/json io/ioutil math/big math/rand regexp sort text/tabwriter"
_GO_SETUP = f"""{_GO}
echo 'module warm' >go.mod
{{ echo 'package warm; import "testing"'; printf 'import _ "%s"\\n' {_GO_PACKAGES}
  echo 'func TestNothing(t *testing.T) {{}}'; }} >warm_test.go
go test -c -o tests && go tool test2json ./tests && cp -r "$GOCACHE" "$PREBUILT"
"""
# Symlink the prebuilt cache's files, because go must add new ones beside them. A fresh trim.txt postpones its clean-up.
_GO_BUILD = f"""{_GO}
cp -rs "$PREBUILT/go-cache" "$GOCACHE"; rm -f "$GOCACHE/trim.txt"; date +%s >"$GOCACHE/trim.txt"
go test -c -o tests
"""
# test2json misses a result line that comes right after the answer's own output, so sed inserts a line break first.
_GO_TEST = rf"""{_GO}
./tests -test.v >output 2>&1; status=$?
sed -E 's/([^ ]) *(--- (PASS|FAIL|SKIP): |=== [A-Z]+ )/\1\n\2/' output | go tool test2json >"$REPORT"
exit $status
"""


def _go(exercise: Exercise) -> Project:
    return replace(_project(exercise, _GO_BUILD, _GO_TEST), dependencies=Dependencies(setup=_GO_SETUP))


_JUNIT = (
    "org.junit.platform:junit-platform-console-standalone:1.10.0"
    "#8192d377bdb53969273ca3805af0eef3b864690f7818300c0d39ac7758da39a0",
    "org.assertj:assertj-core:3.25.1#620da4e4de03108c2f412ec17a7ed44b0112dc65e181bd0732dc96fa3b65356f",
    "net.bytebuddy:byte-buddy:1.14.11#62ae28187ed2b062813da6a9d567bfee733c341582699b62dd980230729a0313",
)
_JARS = {  # maps a dependency in build.gradle to its pinned jars
    "io.reactivex.rxjava2:rxjava:2.2.12": (
        "io.reactivex.rxjava2:rxjava:2.2.12#f69f2bd31cbcdc94f05a4b5cf21532e4b76848eadc31f1e528df8c5dd48cd553",
        "org.reactivestreams:reactive-streams:1.0.2#cc09ab0b140e0d0496c2165d4b32ce24f4d6446c0a26c5dc77b06bdf99ee8fae",
    ),
    "org.json:json:20190722": ("org.json:json:20190722#07bce7bacf0ab5e9f894d307a3de8b7f540064d5",),
}
_JVM = ("-XX:+UseSerialGC", "-XX:-UsePerfData", "-XX:+IgnoreUnrecognizedVMOptions", "-Xlog:disable", "-Xmx1g")


def _java_commands(archive: str) -> tuple[str, str]:
    """The build and test commands. `archive` is the JVM option that writes or reads a class data archive."""
    options = " ".join(f"-J{option}" for option in (*_JVM, "-XX:TieredStopAtLevel=1", f'{archive}="$PREBUILT/javac"'))
    return (
        f"javac {options} -encoding UTF-8 -proc:none -nowarn -d classes $(find src -name '*.java')",
        f'java {" ".join(_JVM)} {archive}="$PREBUILT/junit" -ea org.junit.platform.console.ConsoleLauncher -cp classes '
        '--scan-classpath classes -e junit-jupiter --disable-banner --details=summary --reports-dir "$REPORT"',
    )


_JAVA_SETUP = """set -e; mkdir src; REPORT=report
echo 'class ATest { @org.junit.jupiter.api.Test void a() {
  org.assertj.core.api.Assertions.assertThat(1).isOne(); } }' >src/ATest.java
""" + "\n".join(_java_commands("-XX:ArchiveClassesAtExit"))


def _java(exercise: Exercise) -> Project:
    tests = (path for path in exercise.tree.files if path.startswith("src/test/") and path.endswith(".java"))
    enabled_tests = {path: re.sub(r"(?m)^[ \t]*@Disabled\b(\(.*\))?", "", exercise.text(path)) for path in tests}
    libraries = re.findall(r"""(?m)^\s*implementation\W+([\w.-]+:[\w.-]+:[\w.-]+)""", exercise.text("build.gradle"))
    jars = (*_JUNIT, *(jar for library in libraries for jar in _JARS.get(library, (library,))))
    project = _project(exercise, *_java_commands("-XX:SharedArchiveFile"), enabled_tests)
    # Each Java class needs its own file, so an answer may add files. That also lets it overwrite a helper.
    may_add_files = not exercise.helpers or exercise.example.keys() - set(exercise.stubs)
    return replace(
        project,
        editable=(*exercise.stubs, "src/main/java/*.java") if may_add_files else exercise.stubs,
        dependencies=Dependencies(maven=jars, setup=_JAVA_SETUP),
    )


def _javascript(exercise: Exercise) -> Project:
    # Enable xtest and the like. `test.skip` stays: it marks optional tests for which most solutions are too slow.
    files = {path: re.sub(r"\bx(test|it|describe)(?=[.(])", r"\1", exercise.text(path)) for path in exercise.tests}
    lock_file = resources.files("halo_forge.problems.exercism") / "package-lock.json"
    files[lock_file.name] = lock_file.read_text("utf-8")
    test = 'node_modules/.bin/jest --runInBand --no-watchman --silent --json --outputFile="$REPORT"'
    project = _project(exercise, 'ln -s "$NODE_PATH" node_modules', test, files)
    return replace(project, dependencies=Dependencies(npm="package-lock.json"))


# The tests need only unittest, but unittest writes no report. This script runs it and writes JUnit XML.
_UNITTEST = """\
import os, unittest
from xml.etree import ElementTree

class Result(unittest.TestResult):
    def startTest(self, test):
        super().startTest(test)
        started.append(test)

path, started, result, report = os.environ["REPORT"], [], Result(), ElementTree.Element("testsuite")
unittest.defaultTestLoader.discover(".", "*_test.py").run(result)
cases = {test.id(): ElementTree.SubElement(report, "testcase", name=test.id()) for test in started}
for kind, tests in (("failure", result.failures + result.errors), ("skipped", result.skipped)):
    for test, text in tests:
        name = getattr(test, "test_case", test).id()  # of a subtest
        case = cases[name] if name in cases else ElementTree.SubElement(report, "testcase", name=name)
        ElementTree.SubElement(case, kind).text = text.encode(errors="replace").decode()
ElementTree.ElementTree(report).write(path, "utf-8")
raise SystemExit(not result.wasSuccessful())
"""


def _python(exercise: Exercise) -> Project:
    build = f'"$PYTHON" -m py_compile {shlex.join(exercise.stubs)}'
    return _project(exercise, build, '"$PYTHON" run_tests.py', {"run_tests.py": _UNITTEST})


_CARGO = "CARGO_INCREMENTAL=0 RUSTFLAGS=-Cdebuginfo=0 cargo test --offline --jobs 2 --test '*'"
_RUST_TEST = re.compile(r"^#\[test\]\n(?:#\[.*\n)*fn (\w+)", re.M)


def _rust(exercise: Exercise) -> Project:
    test = f'{_CARGO} --no-fail-fast -- --include-ignored --test-threads=1 >"$REPORT"'
    project = _project(exercise, f"{_CARGO} --no-run --quiet", test)
    allowed = crates.requirements(exercise.text("Cargo.toml"))
    if allowed:
        project = replace(project, dependencies=Dependencies(cargo="Cargo.toml"))
    if not (extra_crates := crates.requirements(exercise.text(".meta/Cargo-example.toml")).keys() - allowed.keys()):
        return project
    # The example uses crates that answers cannot use, so the expected tests are taken from the test file instead.
    tests = "".join(map(exercise.text, exercise.tests))
    names = tuple(_RUST_TEST.findall(tests))
    if not names or len(names) != tests.count("#[test]") or "#[cfg" in tests:
        raise ValueError(f"its example needs the crate {min(extra_crates)}, which an answer can't use")
    return replace(project, reference={}, expected_tests=names)


TRACKS: Mapping[Language, Callable[[Exercise], Project]] = {
    Language.CPP: _cpp,
    Language.GO: _go,
    Language.JAVA: _java,
    Language.JAVASCRIPT: _javascript,
    Language.PYTHON: _python,
    Language.RUST: _rust,
}
