"""JUnit 3, 4 and 5, with the jars of Debian and Ubuntu. The answer and the tests are two files in one package."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

from halo_forge._util.scripts import source_file
from halo_forge.answers.declarations import declarations
from halo_forge.answers.lexer import JAVA as LEXER
from halo_forge.verifiers.frameworks.base import Prebuild, TestFramework
from halo_forge.verifiers.joining import REPORT, Program, ProgramParts, SourceNames
from halo_forge.verifiers.joining.classes import answer_alone
from halo_forge.verifiers.joining.compact_java import with_ordinary_answer
from halo_forge.verifiers.languages.java import JVM, SYNTAX, call_of_main, names_of
from halo_forge.verifiers.toolchain import CompiledLanguage, literal

_JARS = (  # Java ignores those that are not installed
    "junit4 hamcrest junit-jupiter-api junit-jupiter-engine junit-jupiter-params junit-vintage-engine opentest4j"
    " junit-platform-commons junit-platform-engine junit-platform-launcher apiguardian-api univocity-parsers"
    " assertj-core byte-buddy"
)
_CLASS_PATH = ":".join(["made", *(f"/usr/share/java/{name}.jar" for name in _JARS.split())])
_PACKAGE = re.compile(r"^[ \t]*package[ \t]+([\w.]+)[ \t]*;", re.M)
# "import a.b.Stack.Node;" has the package a.b, and then the class
_IMPORT = re.compile(r"^([ \t]*import\s+(?:static\s+)?)((?:[a-z_]\w*\.)+)(?=([A-Z]\w*|\*))", re.M)
_LIBRARY = re.compile(r"(?:javax?|junit|org|io|net|lombok|com\.(?:google|fasterxml|sun))\.")
_PLATFORM = re.compile(r"(?:javax?|junit|org\.(?:junit|hamcrest|assertj|opentest4j))\.")
_TEST = re.compile(r"@(?:\w+\.)*(?:\w*Test|TestFactory|RunWith)\b|\bextends\s+(?:\w+\.)*TestCase\b")
_MAIN_AS_TEST = "\nclass HaloForgeMain {{ @org.junit.jupiter.api.Test void main() throws Throwable {{ {}; }} }}"


def _join(parts: ProgramParts) -> Program:
    package = found[1] if (found := _PACKAGE.search(parts.tests)) else "solution"
    own_root = ".".join(package.split(".")[:2])

    def into_package(match: re.Match[str]) -> str:
        """Make an import of the answer's class refer to the one package."""
        start, imported, name = match.groups()
        is_own = imported.startswith(own_root) or name in re.findall(r"\w+", parts.task)
        is_library = _PLATFORM.match(imported) or (_LIBRARY.match(imported) and not is_own)
        return match[0] if is_library else f"{start}{package}."

    tests = _IMPORT.sub(into_package, _PACKAGE.sub("", parts.tests))
    if not _TEST.search(LEXER.mask_literals(tests)) and (main := LEXER.find_function(tests, SYNTAX.main)):
        start, brace, _ = main  # it uses only JUnit's assertions
        tests += _MAIN_AS_TEST.format(call_of_main(f"{names_of(tests).main}.main", tests[start:brace]))
    answer = _PACKAGE.sub("", answer_alone(with_ordinary_answer(parts), SYNTAX))

    classes = (name for item in declarations(tests, LEXER) if "{" in item.text for name in item.names)
    launcher = source_file(
        __package__,
        "HaloForgeJUnit.java",
        package=package,
        classes=", ".join(f"{name}.class" for name in classes),
        has_assumptions=str(re.search(r"Assum(?:e|ptions)\b", tests) is not None).lower(),
        report=REPORT,
        marker=parts.marker,
    )
    files = {f"tests/{names_of(tests).source}": f"package {package}; {tests}", "tests/HaloForgeJUnit.java": launcher}
    names = SourceNames(names_of(answer).source, main=f"{package}.HaloForgeJUnit", other_sources=tuple(sorted(files)))
    return Program(f"package {package}; {answer}", names, files)


def _adapt(spec: CompiledLanguage, _: Prebuild) -> CompiledLanguage:
    own_jars = _class_path_in(spec.flags)
    class_path = ":".join([*(literal(str(jar)) for jar in own_jars), _CLASS_PATH])
    compile_all = (*spec.compile, "-cp", class_path, "{other_sources}")
    run = (*JVM, "-cp", class_path, "-ea", "{main}")
    tests = replace(spec.tests, join=_join, compile=compile_all, run=run, writes_report=True)
    directories = (jar if jar.is_dir() else jar.parent for jar in own_jars)
    return replace(spec, tests=tests, compile_directories=(*spec.compile_directories, *directories))


def _class_path_in(flags: Sequence[str]) -> list[Path]:
    """The entries of the class path in the user's flags, such as a newer JUnit or Mockito."""
    values = (value for flag, value in pairwise(flags) if flag in ("-cp", "-classpath", "--class-path"))
    return [Path(entry).resolve() for value in values for entry in value.split(":") if entry]


FRAMEWORKS = (
    TestFramework(
        "JUnit",
        "apt install junit5",
        re.compile(r"(?:^[ \t]*import\s+(?:static\s+)?|@)(?:org\.junit|junit\.framework)\.", re.M).search,
        _adapt,
        "class SelfTest { @org.junit.jupiter.api.Test void works() {} }",
    ),
)
