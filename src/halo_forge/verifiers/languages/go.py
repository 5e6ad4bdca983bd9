"""Compiling and running Go with the go command and the standard library, without third-party modules and cgo.

An answer and its tests become two files that each import only what they need. The answer's own tests and its ``main``
are removed, so that only the problem's tests run.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from halo_forge._util.scripts import shell_script, source_file
from halo_forge.answers.declarations import declarations, is_main, remove_declarations
from halo_forge.answers.lexer import GO as LEXER
from halo_forge.errors import JudgeError
from halo_forge.types import Language
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames, rename_duplicates, split_tests
from halo_forge.verifiers.joining.go_packages import package_name, standard_package
from halo_forge.verifiers.joining.libraries import testify
from halo_forge.verifiers.joining.shared_types import without_shared_types
from halo_forge.verifiers.shortcuts.direct_go import DirectGo
from halo_forge.verifiers.shortcuts.go_library import BUILD_CACHE, PACKAGE_LIST
from halo_forge.verifiers.toolchain import CompiledLanguage, PrecompileSpec
from halo_forge.verifiers.tools.installed import Tool
from halo_forge.verifiers.tools.observing import Launch
from halo_forge.verifiers.tools.parts import Parts

_SOLUTION, _TESTS = "solution_test.go", "tests_test.go"
_PACKAGE = re.compile(r"^[ \t]*package[ \t]+(\w+)[ \t;]*$", re.M)
# An import declaration, with one package or a list in brackets
_IMPORTS = re.compile(r'^[ \t]*import\s*(?:\(([^)]*)\)|((?:[\w.]+[ \t]+)?"[^"\n]+"))[ \t]*;?', re.M)
_SPEC = re.compile(r'(?:[\w.]+[ \t]+)?"[^"\n]+"')  # one import spec: "fmt", or m "math"
_TEST = re.compile(r"\bfunc\s+(Test\w*)\s*\(\s*(\w+)\s+\*testing\.T\s*\)\s*\{")  # func TestAdd(t *testing.T) {
_MAIN = re.compile(r"\bfunc\s+main\s*\(\s*\)\s*\{")
_PANIC, _OWN_PANIC = re.compile(r"\bpanic\b"), re.compile(r"^(?:func|var) panic\b", re.M)
_EXIT = re.compile(r"\bos\.Exit\b")
# The head of a test, a benchmark, a fuzz target or an example
_TEST_HEAD = re.compile(r"\s*func\s+(?:(?:Test|Benchmark|Fuzz)\w*\s*\([^)]*\btesting\.[TBMF]\b|Example\w*\s*\(\s*\))")
_SELECTOR = re.compile(r"(?<![\w.)\]])(\w+)\s*\.\s*(?=([A-Z]\w*))")  # "strings" and "Split" in strings.Split


def _with_main(source: str) -> str:
    return f"package main; {_PACKAGE.sub('', source, count=1)}\nfunc main() {{}}\n"


def join(parts: ProgramParts) -> Program:
    """Join an answer and its tests into a Go package of two files, plus replacements for libraries that they import."""
    parts = parts.normalized(LEXER)
    if _TEST.search(parts.tests) is None:  # go test itself forbids os.Exit(0) in a test
        parts = parts.with_own_exit(LEXER, _EXIT, parts.secret_name("haloForgeExit"))
    _, tests = split_tests(parts.tests)
    source = parts.complete_answer(LEXER)
    answer = remove_declarations(
        _without_imports(source), LEXER, lambda item: is_main(item) or _TEST_HEAD.match(item.head) is not None
    )
    if _OWN_PANIC.search(answer):  # the tests would call it in place of the built-in function
        answer = LEXER.replace(answer, _PANIC, parts.secret_name)
    answer = without_shared_types(answer, _without_imports(tests), LEXER)
    wrapped_tests = _wrap_tests(rename_duplicates(_without_imports(tests), answer, LEXER, parts.secret_name), parts)
    clause = next(filter(None, map(_PACKAGE.search, (tests, parts.prompt, source))), None)
    package = f"package {clause[1] if clause else 'solution'}\n"
    given_specs = [*_import_specs(parts.prompt), *_import_specs(tests)]
    own_specs = _import_specs(source)
    # Keep an unused import, which is a compile error in Go, unless the prompt or the tests have the same import.
    used = _packages_used(source)
    unused = []
    if not parts.is_completion:
        unused = [spec for spec in own_specs if spec not in given_specs and _local_package_name(spec) not in used]
    # Missing imports are added, except to a complete answer that has imports of its own.
    declared = {name for text in (answer, wrapped_tests) for item in declarations(text, LEXER) for name in item.names}
    answer_specs = [*own_specs, *given_specs]
    if parts.is_completion or not own_specs:
        answer_specs += _standard_specs(answer, declared)
    test_specs = [*given_specs, *_standard_specs(wrapped_tests, declared)]

    marker_imports = ('haloForgeOS "os"', 'haloForgeSyscall "syscall"', 'haloForgeTesting "testing"')  # for end.go
    files = {
        _SOLUTION: package + _import_line(answer_specs, answer, always=unused) + answer,
        _TESTS: package + _import_line(test_specs, wrapped_tests, always=marker_imports) + wrapped_tests,
    }
    names = SourceNames(_SOLUTION, other_sources=(_TESTS,))
    return Program(files[_SOLUTION], names, {_TESTS: files[_TESTS]} | testify(files, tests))


def _wrap_tests(tests: str, parts: ProgramParts) -> str:
    """Give each Go test a wrapper with its name, so that the secret marker is printed once all tests have passed."""
    end, skip, inner = map(parts.secret_name, ("haloForgeEnd", "haloForgeSkip", "haloForge"))
    count = len(_TEST.findall(tests))
    if count:  # "func TestA(t) {" becomes "func TestA(t) { …; innerTestA(t); end(t) }; func innerTestA(t) {"
        wrapper = rf"func \1(\2 *testing.T) {{ defer {skip}(\2); {inner}\1(\2); {end}(\2) }}; "
        wrapper += rf"func {inner}\1(\2 *testing.T) {{"
        tests = _TEST.sub(wrapper, tests)
    elif _MAIN.search(tests):  # the tests are a main function, which becomes the one test
        count = 1
        tests = _MAIN.sub(f"func {inner}() {{", tests)
        tests += f"\nfunc Test_{inner}(t *haloForgeTesting.T) {{ {inner}(); {end}(t) }}\n"
    else:
        raise JudgeError("the tests have no func Test…(t *testing.T), and no main function")
    remaining, exit_name = parts.secret_name("haloForgeLeft"), parts.secret_name("haloForgeExit")
    names = {
        "end": end,
        "skip": skip,
        "passed": parts.secret_name("haloForgePassed"),
        "remaining": remaining,
        "exit": exit_name,
    }
    return tests + "\n" + source_file(__package__, "end.go", tests=count, marker=parts.marker, **names)


def _import_line(specs: Iterable[str], body: str, always: Iterable[str]) -> str:
    """The import declaration of a file: the `specs` that it uses, and `always`."""
    used = _packages_used(body)
    by_name = {}
    for spec in reversed([*specs]):  # reversed, so that the first import of a name wins
        if (name := _local_package_name(spec)) in used:
            by_name[spec if name in ("_", ".") else name] = spec  # no two other imports of a file may share a name
    return f"import ({'; '.join([*by_name.values(), *always])}); "


def _standard_specs(body: str, declared: set[str]) -> list[str]:
    """The imports of the standard packages that a file uses. The `declared` names of both files are no packages."""
    code = LEXER.mask_literals(body)
    members: dict[str, set[str]] = {}
    for name, member in _SELECTOR.findall(code):
        members.setdefault(name, set()).add(member)

    paths = {name: standard_package(name, members[name]) for name in sorted(members.keys() - declared)}
    # A name that also occurs without a selector is a variable, because a variable has to be declared.
    return [
        f'"{path}"' for name, path in paths.items() if path and not re.search(rf"(?<![\w.]){name}\b(?!\s*\.)", code)
    ]


def _import_specs(text: str) -> list[str]:
    return [spec[0] for found in _IMPORTS.finditer(text) for spec in _SPEC.finditer(found[1] or found[2])]


def _local_package_name(spec: str) -> str:
    fields = spec.split()
    return fields[0] if len(fields) > 1 else package_name(spec.strip('"'))


def _packages_used(text: str) -> set[str]:
    """The names that may refer to packages. Imports named ``_`` or ``.`` always count as used."""
    return {*(name for name, _ in _SELECTOR.findall(LEXER.mask_literals(text))), "_", "."}


def _without_imports(text: str) -> str:
    """The source without its package clause and imports. Line numbers do not change."""
    return _IMPORTS.sub(lambda found: "\n" * found[0].count("\n"), _PACKAGE.sub("", text, count=1))


# Symlink the files of the read-only build cache, because go writes new files next to them. A fresh trim.txt keeps go
# from cleaning up the cache.
_TRIMMED_AT = f"{BUILD_CACHE}trim.txt"
_LINK_CACHE = f'mkdir -p .cache; cp -rs "$0" {BUILD_CACHE}; date +%s >{_TRIMMED_AT}; exec "$@"'
# The cache starts with only the list of packages. `go_library` adds those that programs import.
_LIST_PACKAGES = f'mkdir -p {BUILD_CACHE} && GOCACHE="$PWD/unused" "$0" list std >{BUILD_CACHE}{PACKAGE_LIST}'
_BUILD = ("{go}", "build", "{flags}", "-o", "made/", "{source}")  # go build writes only programs to a directory
_GO_TEST = ("/bin/sh", "-c", shell_script(__package__, "go_test.sh"), "{go}", "{source}")
_BUILD_TESTS = (*_GO_TEST, "{flags}", "-o", "made/main", "{source}", "{other_sources}")


def _goroot(go: Launch) -> Parts:
    return Parts(tuple(map(Path, go.ask("env", "GOROOT").stdout.splitlines())))


GO = CompiledLanguage(
    language=Language.GO,
    lexer=LEXER,
    with_main=_with_main,
    names="main.go",
    tools=(Tool("go", "apt install golang-go", version=("version",), ask=_goroot),),
    compile=("/bin/sh", "-c", _LINK_CACHE, "{warm}", *_BUILD),
    product="made/main",
    run=("./made/main",),
    self_test='package main\n\nimport "fmt"\n\nfunc main() { fmt.Println("ready") }\n',
    tests=JoinedTests(
        join,
        failed_assertion=re.compile(rb"^\s*--- FAIL: (?!.*^panic: )", re.M | re.S),  # a panic prints FAIL too
        compile=("/bin/sh", "-c", _LINK_CACHE, "{warm}", *_BUILD_TESTS),
        empty="func main() {}",
    ),
    compile_env={
        "GOENV": "off",
        "GO111MODULE": "off",
        # Without modules, go would link the runtime's defaults of Go 1.20, such as HTTP routes without methods.
        "GOFLAGS": "-ldflags=-X=runtime.godebugDefault=",
        "GOPROXY": "off",
        "GOTOOLCHAIN": "local",
        "GOTELEMETRY": "off",
        "CGO_ENABLED": "0",
        "GOMAXPROCS": "2",
    },
    run_env={"GOMAXPROCS": "2", "GOMEMLIMIT": "{heap_mb}MiB"},
    warm=PrecompileSpec(
        source="",
        compile=("/bin/sh", "-c", _LIST_PACKAGES, "{go}", "{flags}"),  # other flags need other packages
        product=BUILD_CACHE,
        cpu_s_without=120.0,  # since Go 1.20, the standard library comes without compiled packages
    ),
    shortcut=DirectGo,
    address_space=False,  # do not limit virtual memory: Go's runtime reserves far more than it uses
    stack_mb=8,  # enough, because the stacks of goroutines are on the heap
    non_heap_mb=8,
)

TOOLCHAINS = {"go": GO}
