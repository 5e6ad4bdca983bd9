"""jest, mocha and ``node:test``, for JavaScript and TypeScript. They run the script that has answer and tests."""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial
from pathlib import Path

from halo_forge._util.lru import LruCache
from halo_forge._util.scripts import source_file
from halo_forge.types import Language
from halo_forge.verifiers.frameworks.base import Prebuild, TestFramework
from halo_forge.verifiers.joining import REPORT, Program, ProgramParts, SourceNames
from halo_forge.verifiers.joining.braces import JAVASCRIPT as LEXER
from halo_forge.verifiers.languages.javascript import NODE_RUN, answer_and_tests, run_tests, use_require
from halo_forge.verifiers.toolchain import CompiledLanguage, Tool, literal

_GLOBALS = "describe xdescribe context it xit test xtest expect before after beforeAll afterAll beforeEach afterEach"
_IMPORTS = re.compile(r"""(?:from|require\()\s*['"](node:test|mocha|@jest/globals)['"]""")
_TEST = re.compile(
    r"""^[ \t]*(describe|it|test)(?:\.\w+)*(?:\.each\b|\(\s*(['"`]).*?\2\s*,\s*(?:async|function|\(|\w+ *=>))""", re.M
)
_ONLY_JEST = re.compile(
    r"\.to(?:Be|Equal|Strict|Have|Throw|Match|Contain)|\bjest\.|\b(?:beforeAll|afterAll)\(|^[ \t]*test\b|\.each\b", re.M
)


@LruCache  # each framework asks, for each sample
def _framework(tests: str) -> str | None:
    """The framework that the tests import, or whose functions they call without defining them."""
    if imported := _IMPORTS.search(tests):
        return imported[1].replace("@jest/globals", "jest")
    code = LEXER.mask_literals(use_require(tests))
    for name in {match[1] for match in _TEST.finditer(tests)}:
        if not re.search(rf"\b(?:function|const|let|var)\s+(?:\{{[^}}]*)?\b{name}\b", code):
            return "jest" if _ONLY_JEST.search(code) else "mocha"
    return None


def _join(source: str, parts: ProgramParts) -> Program:
    answer, tests = answer_and_tests(replace(parts, answer=use_require(parts.answer)))

    # The framework's functions are saved before the answer can replace or hide them.
    saved, names = parts.secret_name("halo_forge_globals"), ", ".join(_GLOBALS.split())
    begin = f"const {saved} = (({{ {names} }}) => ({{ {names}, require }}))(Object(globalThis)); "
    if re.search(r"""^export\b|\A\s*['"]use strict""", parts.answer, re.M):
        begin = f"'use strict'; {begin}"
    if source.endswith(".ts"):
        begin += "declare const jest: any; "
    script = f"{begin}{answer}\n;(({{ {names}, require }}) => (function () {{\n{tests}\n}})())(Object({saved}));\n"
    return Program(script, SourceNames(source, main=parts.marker))


def _script(spec: CompiledLanguage) -> str:
    return "./made/main.js" if spec.language is Language.TYPESCRIPT else "./main.js"


def _adapt(name: str, spec: CompiledLanguage, _: Prebuild) -> CompiledLanguage:
    launcher = literal(source_file(__package__, "launcher.js"))
    run = ("{node}", *NODE_RUN, "-e", launcher, name, "{main}", _script(spec), REPORT)
    join = partial(_join, f"main.{spec.language.info.extension}")
    return replace(
        spec,
        tools=(*spec.tools, Tool(name, f"npm install -g {name}", locate=Path.resolve)),
        run_env={**spec.run_env, "NODE_PATH": f"{{{name}}}/../../.."},  # from node_modules/jest/bin/jest.js
        tests=replace(spec.tests, join=join, run=run, writes_report=True),
    )


def _adapt_for_node(spec: CompiledLanguage, _: Prebuild) -> CompiledLanguage:
    run = run_tests(_script(spec), "--test-reporter=tap", f"--test-reporter-destination={REPORT}")
    return replace(spec, tests=replace(spec.tests, run=run, writes_report=True))


FRAMEWORKS = (
    TestFramework(
        "node:test",
        "install Node.js 20 or newer",
        lambda tests: _framework(tests) == "node:test",
        _adapt_for_node,
        "require('node:test').test('works', () => {});",
    ),
    *(
        TestFramework(
            name,
            f"npm install -g {name}",
            partial(lambda name, tests: _framework(tests) == name, name),
            partial(_adapt, name),
            "it('works', () => {});",
        )
        for name in ("jest", "mocha")
    ),
)
