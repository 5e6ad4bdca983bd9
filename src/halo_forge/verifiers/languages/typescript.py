"""Compiling TypeScript with tsc and running it with node. A type error is a compile error.

tsc knows the newest standard library, so node alone decides which functions exist. The target is older, because tsc
then translates syntax that node may lack, such as decorators and ``using``.
"""

import re
from dataclasses import replace

from halo_forge.answers.lexer import JAVASCRIPT
from halo_forge.types import Language, Problem
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts
from halo_forge.verifiers.languages.javascript import FAILED_ASSERTION, NODE, NODE_RUN, join_script, run_tests
from halo_forge.verifiers.toolchain import CompiledLanguage, with_flag_replaced
from halo_forge.verifiers.tools.installed import Tool

# Tests written for a compiler without node's types declare `require` themselves. The declaration is removed, because
# node's types already have one.
_REQUIRE = re.compile(r"^[ \t]*declare\s+(?:var|const|let|function)\s+require\b[^\n]*$", re.M)
_TYPE_ERROR = re.compile(r"\berror TS2\d{3}:")
_BEYOND_TYPES = re.compile(r"\berror TS230[47]:")  # a missing name or module
_STRICT = ("--strictNullChecks", "--noImplicitAny")  # the parts of --strict that also infer more precise types
_TARGET, _MODULE = "es2022", "commonjs"
# tsc can't translate a regular expression, so it names the target that its flags or groups need.
_NEEDS_TARGET = re.compile(r"\berror TS\d+: .* when targeting '(es20\d\d)' or later", re.I)
_NEEDS_ES_MODULE = re.compile(r"\berror TS(?:1343|1378|1432|2854):")  # import.meta, or an await at the top level
_BAD_DECORATOR = re.compile(r"\berror TS(?:1206|1238|1240|1241):")  # its place or its signature is not the standard's


def _join_with_tests(parts: ProgramParts) -> Program:
    parts = replace(parts, tests=_REQUIRE.sub("", parts.tests), answer=_REQUIRE.sub("", parts.answer))
    return join_script(parts, "main.ts", declaration="declare const {name}: any; ")


def _second_try(flags: tuple[str, ...], problem: Problem, errors: str) -> tuple[str, ...]:
    """The flags of another common tsconfig.json, if the errors show that the source was written for it."""
    if targets := _NEEDS_TARGET.findall(errors):
        return with_flag_replaced(flags, flags[flags.index("--target") + 1], max(targets).lower())
    if problem.has_fixed_standard:
        return flags
    if _NEEDS_ES_MODULE.search(errors):
        return with_flag_replaced(flags, _MODULE, "esnext")
    if _BAD_DECORATOR.search(errors) and "--experimentalDecorators" not in flags:
        return (*flags, "--experimentalDecorators")

    # Only with strict null checks does `if (result.ok)` narrow a union in both branches.
    may_help = _TYPE_ERROR.search(errors) and not _BEYOND_TYPES.search(errors)
    return (*flags, *_STRICT) if may_help and _STRICT[0] not in flags else flags


TSC = CompiledLanguage(
    language=Language.TYPESCRIPT,
    lexer=JAVASCRIPT,
    names="main.ts",
    tools=(Tool("tsc", "npm install -g typescript @types/node", is_script=True), *NODE.tools),
    compile=(
        "{node}",
        "{tsc}",
        "--pretty",
        "false",
        "--outDir",
        "made",
        "--noEmitOnError",
        "--moduleDetection",
        "force",
        "--typeRoots",
        "{tsc}/../../../@types",  # from node_modules/typescript/bin/tsc to node_modules/@types
        "--types",
        "node",
        "{flags}",
        "{source}",
    ),
    flags=(
        *("--target", _TARGET, "--lib", "esnext,dom,dom.iterable", "--module", _MODULE),
        *("--strict", "false", "--esModuleInterop", "--skipLibCheck"),
    ),
    second_try=_second_try,
    keeps_first_errors=lambda errors, _: not (_NEEDS_TARGET.search(errors) or _NEEDS_ES_MODULE.search(errors)),
    product="made/main.js",
    run=("{node}", *NODE_RUN, "made/main.js"),
    self_test='import * as fs from "fs";\nconst word: string = "ready\\n";\nfs.writeSync(1, word);\n',
    tests=JoinedTests(_join_with_tests, FAILED_ASSERTION, run=run_tests("./made/main.js")),
    compile_env={**NODE.compile_env, "GOMAXPROCS": "2"},
    run_env=NODE.run_env,
    address_space=False,  # do not limit virtual memory: V8 reserves far more than it uses
    non_heap_mb=NODE.non_heap_mb,
)

TOOLCHAINS = {"typescript": TSC}
