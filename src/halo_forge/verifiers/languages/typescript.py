"""Compiling TypeScript with tsc and running it with node. A type error is a compile error."""

import re
from dataclasses import replace

from halo_forge.answers.lexer import JAVASCRIPT
from halo_forge.types import Language, Problem
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts
from halo_forge.verifiers.languages.javascript import FAILED_ASSERTION, NODE, NODE_RUN, join_script, run_tests
from halo_forge.verifiers.toolchain import CompiledLanguage
from halo_forge.verifiers.tools.installed import Tool

# Tests written for a compiler without node's types declare `require` themselves. The declaration is removed, because
# node's types already have one.
_REQUIRE = re.compile(r"^[ \t]*declare\s+(?:var|const|let|function)\s+require\b[^\n]*$", re.M)
_TYPE_ERROR = re.compile(r"\berror TS2\d{3}:")
_BEYOND_TYPES = re.compile(r"\berror TS230[47]:")  # a missing name or module
_STRICT = ("--strictNullChecks", "--noImplicitAny")  # the parts of --strict that also infer more precise types


def _join_with_tests(parts: ProgramParts) -> Program:
    parts = replace(parts, tests=_REQUIRE.sub("", parts.tests), answer=_REQUIRE.sub("", parts.answer))
    return join_script(parts, "main.ts", declaration="declare const {name}: any; ")


def _second_try(flags: tuple[str, ...], problem: Problem, errors: str) -> tuple[str, ...]:
    """Only with strict null checks does ``if (result.ok)`` narrow a union in both branches."""
    may_help = _TYPE_ERROR.search(errors) and not _BEYOND_TYPES.search(errors) and not problem.has_fixed_standard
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
    flags=("--target", "es2022", "--module", "commonjs", "--strict", "false", "--esModuleInterop", "--skipLibCheck"),
    second_try=_second_try,
    keeps_first_errors=True,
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
