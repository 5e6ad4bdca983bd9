"""Compiling TypeScript with tsc and running it with node. A type error is a compile error."""

import re
from dataclasses import replace
from pathlib import Path

from halo_forge.answers.braces import JAVASCRIPT
from halo_forge.types import Language
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts
from halo_forge.verifiers.languages.javascript import FAILED_ASSERTION, NODE, NODE_RUN, join_script, run_tests
from halo_forge.verifiers.toolchain import CompiledLanguage, Tool

# Tests written for a compiler without node's types declare `require` themselves. The declaration is removed, because
# node's types already have one.
_REQUIRE = re.compile(r"^[ \t]*declare\s+(?:var|const|let|function)\s+require\b[^\n]*$", re.M)


def _join_with_tests(parts: ProgramParts) -> Program:
    parts = replace(parts, tests=_REQUIRE.sub("", parts.tests), answer=_REQUIRE.sub("", parts.answer))
    return join_script(parts, "main.ts", declaration="declare const {name}: any; ")


TSC = CompiledLanguage(
    language=Language.TYPESCRIPT,
    lexer=JAVASCRIPT,
    names="main.ts",
    tools=(Tool("tsc", "npm install -g typescript @types/node", locate=Path.resolve), *NODE.tools),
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
