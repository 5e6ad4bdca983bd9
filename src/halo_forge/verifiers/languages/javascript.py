"""Running JavaScript with node. Here "compiled" means that the syntax is correct.

Tests are put in a block after the answer, in the same script.
"""

from __future__ import annotations

import re
from dataclasses import replace

from halo_forge._util.scripts import source_file
from halo_forge.answers.declarations import declarations, remove_declarations
from halo_forge.answers.lexer import JAVASCRIPT as LEXER
from halo_forge.types import Language
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames, split_tests
from halo_forge.verifiers.joining.examples import without_examples
from halo_forge.verifiers.joining.modules import link_modules, without_main_guard
from halo_forge.verifiers.toolchain import CompiledLanguage, literal
from halo_forge.verifiers.tools.installed import Tool

FAILED_ASSERTION = re.compile(rb"AssertionError|ERR_ASSERTION")
_EXPORT = re.compile(  # "export " before a declaration, or a whole line such as "export { f };"
    r"^export\s+(?:default\s+)?(?=async\b|function\b|class\b|const\b|let\b|var\b)"
    r"|^export\s*(?:default\s+[\w$.]+|\{[^}]{0,999}\})[ \t]*;?[ \t]*$",
    re.M,
)
_IMPORT = re.compile(  # import binding, { members } from "module"
    r"(?:^|(?<=['\"];))[ \t]*+import\s++"
    r"(?:(?:\*\s*+as\s++)?(?P<binding>[\w$]+))?+\s*+,?+\s*+(?P<members>\{[^}]{0,999}\})?+"
    r"\s*+(?:\bfrom\s*+|=\s*+require\(\s*+)?(?P<module>'[^'\n]+'|\"[^\"\n]+\")(?:[ \t]*+\))?",
    re.M,
)
_EXIT = re.compile(r"(?<![\w$.])process\s*\.\s*exit\b")
_IS_ASYNC = re.compile(r"\b(?:async|await|then|rejects|doesNotReject|nextTick|set(?:Timeout|Immediate|Interval))\b")
_STATEMENT_END = re.compile(r"[()\[\]{};]")
_WORD_AFTER_BLOCK = re.compile(r"\} *\w")
_FUNCTION = re.compile(r"\bfunction[\s*]+([\w$]+)|([\w$]+)\s*=\s*(?:async\b|function\b|\([^()]*\)\s*=>)")
_OWN_TEST = re.compile(r"\s*(?:describe|it|test)(?:\.\w+)*\s*\(")


def join_script(parts: ProgramParts, file_name: str, declaration: str = "") -> Program:
    """The complete script, with the tests in a separate block so that their names do not clash with the answer's.

    The tests' ``require`` is copied to a constant, because ``eval`` can hide a global variable. The constant is on the
    answer's first line, so that line numbers do not change.

    ``require`` comes from a global variable, whose secret name the launcher of `run_tests` gets as ``{main}``.
    `declaration` is TypeScript's declaration of that variable, with ``{name}`` for its name.
    """
    name, require, ending = map(parts.secret_name, ("halo_forge_handed", "halo_forge_require", "halo_forge_ending"))
    answer, tests = answer_and_tests(parts.with_own_exit(LEXER, _EXIT, f"{ending}.exit"))
    if "node:test" in tests or _IS_ASYNC.search(LEXER.mask_literals(tests)):
        tests = _with_awaited_statements(tests, f"{ending}.awaited = ")
        tests = f"{ending}.awaited = (async () => {{\n{tests}\n}})(); {ending}.markWhenIdle();"
    else:
        tests += f"\n;{ending}.mark();"

    begin = f"{declaration.format(name=name)}const {require} = {name}; "
    names = f"require = {require}, console = require('console'), {ending} = require.ending('{parts.marker}')"
    return Program(f"{begin}{answer}\n{{ const {names};\n{tests}\n}}\n", SourceNames(file_name, main=name))


def answer_and_tests(parts: ProgramParts) -> tuple[str, str]:
    """The two parts of a script. If the tests import the answer, they get the script's own ``module.exports``."""
    parts = parts.normalized(LEXER)
    _, tests = split_tests(parts.tests)
    answer = without_main_guard(parts.complete_answer(LEXER))
    if not re.search(r"\b(?:describe|it|test)\b", parts.entry_point or ""):
        answer = remove_declarations(answer, LEXER, lambda item: _OWN_TEST.match(item.head) is not None)

    if (linked := link_modules(answer, tests, parts)) is not None:
        answer, tests = linked
    elif not parts.is_completion:
        answer = without_examples(_EXPORT.sub("", answer), parts, LEXER, _EXIT)
    return answer, _EXPORT.sub("", use_require(tests))


def _with_awaited_statements(tests: str, prefix: str) -> str:
    """The tests with `prefix` before each top-level statement that starts asynchronous checks, such as ``main()``."""
    code = LEXER.mask_literals(tests)
    callee = "|".join([r"assert\.\w+", *(re.escape("".join(groups)) for groups in _FUNCTION.findall(code))])
    check = re.compile(rf"\s*+(?=\(|(?:{callee})\s*\(|(?:new )?[\w$.]+\([^;]*?\)\s*\.then\b)(?!(?:if|for|while)\b)")

    starts, depth = {item.start for item in declarations(tests, LEXER)}, 0
    for mark in _STATEMENT_END.finditer(code):  # a line may have several statements
        depth += (mark[0] in "([{") - (mark[0] in ")]}")
        if depth == 0 and (mark[0] == ";" or _WORD_AFTER_BLOCK.match(code, mark.start())):
            starts.add(mark.end())
    offsets = {match.end() for start in starts if (match := check.match(code, start))}
    for offset in sorted(offsets, reverse=True):
        tests = tests[:offset] + prefix + tests[offset:]
    return tests


def use_require(source: str) -> str:
    """`source` with ``require`` instead of ``import``, which is only allowed at the top level of a module."""

    def require(match: re.Match[str]) -> str:
        members = re.sub(r"\s+as\s+", ": ", match["members"] or "")  # "{ a as b }" -> "{ a: b }"
        names = ", ".join(f"{target} = require({match['module']})" for target in (match["binding"], members) if target)
        return f"const {names}" if names else f"require({match['module']})"

    return _IMPORT.sub(require, source)


NODE_RUN = ("--max-old-space-size={heap_mb}", "--stack-size=65536", "--v8-pool-size=1", "--single-threaded-gc")
_ENV = {"UV_THREADPOOL_SIZE": "1", "NO_COLOR": "1"}
_MODULE_SYNTAX = re.compile(r"^(?:import\b[^(\n]*[\"'{*\w]|export\b)", re.M)  # an import or export statement


def _names(source: str) -> SourceNames:
    """The file name, whose extension alone tells node whether the source is an ECMAScript module."""
    return SourceNames("main.mjs" if _MODULE_SYNTAX.search(source) else "main.js")


def run_tests(script: str, *options: str) -> tuple[str, ...]:
    """The command that runs `script`, the file with the output of `join_script`."""
    return "{node}", *NODE_RUN, *options, "-e", literal(source_file(__package__, "launcher.js")), "{main}", script


def _join_with_tests(parts: ProgramParts) -> Program:
    return join_script(replace(parts, answer=use_require(parts.answer)), "main.js")


NODE = CompiledLanguage(
    language=Language.JAVASCRIPT,
    lexer=LEXER,
    names=_names,
    tools=(Tool("node", "apt install nodejs", files=("lib/node_modules", "bin/npm", "bin/npx")),),
    compile=("{node}", "--check", "{flags}", "{source}"),
    product="",  # nothing is built: the source itself is run
    run=("{node}", *NODE_RUN, "{source}"),
    self_test='console.log("ready");\n',
    tests=JoinedTests(_join_with_tests, FAILED_ASSERTION, run=run_tests("./main.js")),
    parses_before_running=True,
    compile_env=_ENV,
    run_env=_ENV,
    address_space=False,  # do not limit virtual memory: V8 reserves far more than it uses
    non_heap_mb=64,
)

TOOLCHAINS = {"node": NODE}
