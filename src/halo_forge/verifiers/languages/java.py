"""Compiling and running Java with javac and java from a JDK.

The source file is named after the public class. The class with a ``main`` method is started; if there are several, it
is the public one, else `Main`, else the first.
"""

import re
from dataclasses import replace

from halo_forge._util.scripts import source_file
from halo_forge.answers.lexer import JAVA as LEXER
from halo_forge.types import Language
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames, compact_java
from halo_forge.verifiers.joining.classes import ClassSyntax, join_classes
from halo_forge.verifiers.joining.libraries import javatuples
from halo_forge.verifiers.shortcuts import resident_javac
from halo_forge.verifiers.toolchain import CompiledLanguage, PrecompileSpec
from halo_forge.verifiers.tools.installed import Tool

# Matches package, type, main and braces. The modifiers are limited, because a source may be megabytes of the same word.
_JDK = (".", "lib/server/libjvm.so")  # java loads this library by itself, and it needs further ones
_TOKEN = re.compile(
    r"(?P<package>\bpackage\s+(?P<path>[\w.]+)\s*;)"
    r"|(?P<type>(?P<public>\bpublic\s+)?(?:(?:abstract|final|sealed|non-sealed|strictfp|static)\s+){0,7}"
    r"\b(?:class|interface|enum|record)\s+(?P<name>\w+))"
    r"|(?P<main>\bvoid\s+main\s*\()|(?P<brace>[{}])"
)


def _in_class(source: str) -> str:
    """Java needs no ``main`` to compile, but a method needs a class."""
    return compact_java.with_class_opened(source, "public class Main") + "\n}\n"


def names_of(source: str) -> SourceNames:
    """The file name that javac requires for a source, and the name of its main class."""
    package = public_class = first_class = current_class = ""
    with_main: list[str] = []
    depth = 0
    for token in _TOKEN.finditer(LEXER.mask_literals(source)):
        if token["brace"]:
            depth += 1 if token["brace"] == "{" else -1
        elif token["package"] and not depth:
            package = f"{token['path']}."
        elif token["type"] and not depth:
            current_class = token["name"]
            first_class = first_class or current_class
            if token["public"] and not public_class:
                public_class = current_class
        elif token["main"] and depth == 1:
            with_main.append(current_class)
    file_class = public_class or first_class or "Main"
    main_class = next((name for name in (public_class, "Main", *with_main) if name in with_main), file_class)
    return SourceNames(f"{file_class}.java", main=f"{package}{main_class}")


_FEW_THREADS_OPTIONS = ("-XX:+UseSerialGC", "-XX:ActiveProcessorCount=1", "-XX:-UsePerfData", "-Xshare:auto")
_DEEP_STACK_OPTION = "-Xss64m"
_INSTALL = "apt install default-jdk-headless"
_COMPILE = (
    *(f"-J{option}" for option in (*_FEW_THREADS_OPTIONS, _DEEP_STACK_OPTION, "-XX:TieredStopAtLevel=1")),
    "-J-Xlog:disable",
    "-J-Xmx{heap_mb}m",
    "-encoding",
    "UTF-8",
    "-proc:none",
    "{flags}",
    "-d",
    "made",
    "{source}",
)
_SELF_TEST = 'public class Ready { public static void main(String[] a) { System.out.println("ready"); } }\n'
_NO_TESTS = "class HaloForgeEmpty { public static void main(String[] args) {} }"
JVM = (
    "{java}",
    *_FEW_THREADS_OPTIONS,
    "-Xms16m",
    "-Xmx{heap_mb}m",
    _DEEP_STACK_OPTION,
    "-Xlog:disable",
    "-Xlog:all=warning:stderr",
    "-DONLINE_JUDGE=true",
)
SYNTAX = ClassSyntax(
    lexer=LEXER,
    main=re.compile(r"(?:\b(?:public|static|final)\s+)*\bvoid\s+(main)\s*\([^)]*\)\s*(?:throws\s+[\w.,\s]+)?\{"),
    import_keywords=("import ",),
    import_line=re.compile(r"^[ \t]*import\s+[\w.*\s]+;", re.M),
    test_mark=re.compile(  # "@Test", "import org.junit"
        r"@(?:\w+\.)*(?:Test|ParameterizedTest)\b|\bimport\s+(?:static\s+)?(?:org\.junit|org\.testng|org\.hamcrest)\b"
    ),
)
# Removed everywhere, so that all classes are in the default package.
_PACKAGE = re.compile(r"^[ \t]*package[ \t]+[\w.]+[ \t]*;", re.M)
_MODIFIERS = r"(?:(?:final|abstract|sealed|non-sealed|strictfp)\s+)*"  # of a top-level type
# The "public" of a top-level class. It is removed from the tests, because a file can have only one public class.
_PUBLIC = re.compile(rf"^public\s+(?={_MODIFIERS}(?:class|interface|enum|record)\b)", re.M)
_TEST_CLASS = re.compile(rf"^{_MODIFIERS}(?:class|enum|record)\s+(\w+)", re.M)  # "final class Main"
_EXIT = re.compile(r"(?<![\w.])System\.exit\b")


def _join_with_tests(parts: ProgramParts) -> Program:
    exit_class = parts.secret_name("HaloForgeExit")
    parts = parts.with_own_exit(LEXER, _EXIT, f"{exit_class}.exit")
    prompt, answer, tests = (_PACKAGE.sub("", text, count=1) for text in (parts.prompt, parts.answer, parts.tests))
    parts = compact_java.with_ordinary_answer(
        replace(parts, prompt=prompt, answer=answer, tests=_PUBLIC.sub("", tests))
    )
    test_classes = _TEST_CLASS.findall(parts.tests)
    if compact_java.has_compact_tests(parts):
        parts, test_classes = compact_java.with_tests_in_class(parts), [compact_java.TEST_CLASS]
    source, main, header = join_classes(parts, SYNTAX)

    begin = ""  # the statements that initialise the test classes
    for name in test_classes:
        secret = parts.secret_name(name)  # the class was renamed if the answer has a class of the same name
        current_name = secret if f"class {secret}" in source else name
        begin += f" begin({current_name}.class);"
    call = call_of_main(main, header)
    end = source_file(__package__, "End.java", begin=begin.strip(), call=call, exit=exit_class, marker=parts.marker)
    return Program(f"{source}\n{end}", SourceNames(names_of(source).source, main="HaloForgeEnd"), javatuples(source))


def call_of_main(qualified_name: str, header: str) -> str:
    """The call of a ``main`` with this header. Since Java 25, it needs to be neither static nor have a parameter."""
    owner, _, method = qualified_name.rpartition(".")
    receiver = owner if "static" in header.split() else f"new {owner}()"
    arguments = "" if re.search(r"\(\s*\)", header) else "new String[0]"
    return f"{receiver}.{method}({arguments})"


JAVA = CompiledLanguage(
    language=Language.JAVA,
    lexer=LEXER,
    with_main=_in_class,
    names=names_of,
    tools=(Tool("javac", _INSTALL, files=_JDK), Tool("java", _INSTALL, files=_JDK)),
    compile=("{javac}", "-J-XX:SharedArchiveFile={warm}/javac.jsa", *_COMPILE),
    flags=("-nowarn",),
    product="made/",
    run=(*JVM, "-cp", "made", "{main}"),
    self_test=_SELF_TEST,
    tests=JoinedTests(
        _join_with_tests,
        re.compile(rb"java\.lang\.AssertionError"),
        run=(*JVM, "-cp", "made", "-ea", "{main}"),
        empty=_NO_TESTS,
    ),
    # The resident compiler, and an archive of javac's own classes as they are in memory, which shortens its start.
    warm=PrecompileSpec(
        source=resident_javac.SOURCE,
        compile=("{javac}", "-J-XX:ArchiveClassesAtExit=made/javac.jsa", *_COMPILE),
        product="made/",
    ),
    shortcut=resident_javac.ResidentJavac,
    address_space=False,  # do not limit virtual memory: the JVM reserves far more than it uses
    non_heap_mb=128,  # for thread stacks, the code cache and classes
    read_only=("java-*-openjdk",),  # the JDK's configuration, in /etc
)

TOOLCHAINS = {"java": JAVA}
