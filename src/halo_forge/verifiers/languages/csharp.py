"""Compiling C# and running it on Mono.

Roslyn (csc) compiles it if it is installed. Otherwise Mono's mcs does, which lacks parts of C# 7.

Limits: ``System.Net.Http`` is not referenced, so an answer that uses it does not compile.
"""

import re
from dataclasses import replace
from pathlib import Path

from halo_forge._util.scripts import source_file
from halo_forge.answers.lexer import CSHARP
from halo_forge.errors import ToolchainError
from halo_forge.types import Language
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames
from halo_forge.verifiers.joining.classes import ClassSyntax, join_classes
from halo_forge.verifiers.toolchain import CompiledLanguage
from halo_forge.verifiers.tools.installed import Tool

_SYNTAX = ClassSyntax(
    lexer=CSHARP,
    main=re.compile(r"(?:\b(?:public|private|internal|static)\s+)*\b(?:void|int)\s+(Main)\s*\([^)]*\)\s*\{"),
    import_keywords=("using ",),
    import_line=re.compile(r"^[ \t]*using\s+(?:static\s+)?[\w.]+(?:\s*=\s*[\w.<>, ]+)?\s*;", re.M),
    test_mark=re.compile(  # "[Test]", "using Xunit"
        r"\[\s*(?:Test|TestCase|TestFixture|Fact|Theory|TestMethod|TestClass)\b"
        r"|\busing\s+(?:NUnit|Xunit|Microsoft\.VisualStudio\.TestTools)\b"
    ),
)
# Calls such as "Debug.Assert(". They are replaced by halo-forge's own assertions, because builds without
# DEBUG omit them, and because an answer can change their effect (through listeners).
_ASSERTION_CALL = re.compile(
    r"(?<![\w.])(?:System\.Diagnostics\.)?(?:(?:Debug|Trace)\s*\.\s*(Assert|Fail)|(?:Contracts\.)?Contract\s*\.\s*(Assert))\s*\("
)
_EXIT = re.compile(r"(?<![\w.])(?:System\.)?Environment\.Exit\b")
# MultiPL-E's tests have "F(x).Equals(new List<…". That compares references, so no answer could pass. It also fails
# for a correct null result, and for a tuple that contains a collection or a nullable number.
_EQUALS_NEW = re.compile(r"\)\.Equals\((?=\(*+(?:new (?:List|Dictionary)<|Tuple\.Create\(|(?:object\)\(*+)?null\b))")
_COMPARES_COLLECTION = re.compile(r"\)\.Equals\((?:\(*+Tuple\.Create\([^\n]*?|\(*+)new (?:List|Dictionary)<")


def _with_main(source: str) -> str:
    """A bare method goes into the class that has ``Main``."""
    start = max((found.end() for found in re.finditer(r"(?m)^using [^(\n]*;", source)), default=0)
    if re.search(r"(?m)^[\w ]*\b(?:namespace|class|struct|interface)\b", source):
        start = len(source)
    return f"{source[:start]}\nclass HaloForgeEmpty {{ static void Main() {{}} {source[start:]}\n}}\n"


def compares_references(tests: str) -> bool:
    """Whether the tests, as written, compare collections by reference. halo-forge rewrites them to compare content."""
    return _COMPARES_COLLECTION.search(tests) is not None


def _own_assertion(call: re.Match[str]) -> str:
    return "global::HaloForgeEnd.Fail(" if call[1] == "Fail" else "global::HaloForgeEnd.Check("


def _join_with_tests(parts: ProgramParts) -> Program:
    """One program from the answer and the tests, whose assertions and comparisons are replaced by our own."""
    exit_class = parts.secret_name("HaloForgeExit")
    parts = parts.with_own_exit(CSHARP, _EXIT, f"global::{exit_class}.Exit")
    tests = _ASSERTION_CALL.sub(_own_assertion, parts.tests)
    deep_equals = parts.secret_name("Same")  # an answer could otherwise declare a method that takes precedence
    tests, rewritten_count = _EQUALS_NEW.subn(f").{deep_equals}(", tests)
    source, tests_main, main_header = join_classes(replace(parts, tests=tests), _SYNTAX)

    has_no_parameters = re.search(r"\(\s*\)", main_header)
    call = f"{tests_main}()" if has_no_parameters else f"{tests_main}(args)"
    if re.search(r"\bint\b", main_header):  # "static int Main" returns an exit status
        call = f"int status = {call}; if (status != 0) return status"
    end = source_file(__package__, "End.cs", call=call, exit=exit_class, marker=parts.marker)
    if rewritten_count:
        end += source_file(__package__, "DeepEquals.cs", deep_equals=deep_equals)
    if "KellermanSoftware.CompareNetObjects" in source:  # no toolchain includes this library, so we replace it
        end += source_file(__package__, "CompareNetObjects.cs")
    return Program(f"{source}\n{end}", SourceNames("main.cs"))


def _require_roslyn(csc: Path) -> None:
    """Check that `csc` is the script that starts Roslyn on Mono. CHICKEN Scheme also has a csc."""
    with csc.open("rb") as script:
        if b"csc.exe" not in script.read(4096):
            raise ToolchainError(f"{csc} is not Mono's C# compiler")


def _spec_for_compiler(compiler: Tool, *options: str) -> CompiledLanguage:
    command = (
        f"{{{compiler.name}}}",
        "{flags}",
        *options,
        "-d:ONLINE_JUDGE",
        "-r:System.Numerics.dll",
        "-out:program.exe",
    )
    return CompiledLanguage(
        language=Language.CSHARP,
        lexer=CSHARP,
        with_main=_with_main,
        names="main.cs",
        tools=(compiler, _MONO),
        compile=(*command, "{source}"),
        flags=("-optimize+", "-warn:0"),
        product="program.exe",
        run=("{mono}", "program.exe"),
        self_test='class Program { static void Main() { System.Console.WriteLine("ready"); } }\n',
        tests=JoinedTests(
            _join_with_tests,
            failed_assertion=re.compile(rb"halo-forge: assertion failed"),
            compile=(*command, "-main:HaloForgeEnd", "{source}"),
            stub="throw null;\n",
            empty="class HaloForgeEmpty { public static void Main() {} }",
        ),
        run_env={"MONO_GC_PARAMS": "max-heap-size={heap_mb}m"},  # otherwise Mono crashes at the limit with status 0
        address_space=False,  # do not limit virtual memory: Mono reserves far more than it uses
        stack_mb=64,  # Mono prints every frame after endless recursion, which takes seconds with a larger stack
        non_heap_mb=48,
        read_only=("mono",),  # /etc/mono
    )


_MONO = Tool("mono", "apt install mono-runtime", files=("bin/mono", "lib/mono", "lib/libmono*", "etc/mono"))
# The libraries that mcs refers to by default. Roslyn's own default is to load forty.
_LIBRARIES = tuple(f"-r:{name}.dll" for name in ("System", "System.Core", "System.Xml", "Microsoft.CSharp"))
_CSC = Tool("csc", "conda install -c conda-forge mono", version=("-version",), is_script=True, check=_require_roslyn)
ROSLYN = _spec_for_compiler(_CSC, "-nologo", "-noconfig", *_LIBRARIES)
MONO = replace(_spec_for_compiler(Tool("mcs", "apt install mono-mcs", is_script=True)), preferred=ROSLYN)

TOOLCHAINS = {"mono": MONO}
