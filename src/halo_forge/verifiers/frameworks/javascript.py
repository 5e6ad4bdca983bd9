"""jest, mocha and ``node:test``, for JavaScript and TypeScript. They run the script that has answer and tests."""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial

from halo_forge._util.caching.lru import LruCache
from halo_forge._util.scripts import source_file
from halo_forge.answers.lexer import JAVASCRIPT as LEXER
from halo_forge.types import Language
from halo_forge.verifiers.frameworks.base import Prebuild, TestFramework
from halo_forge.verifiers.joining import REPORT, Program, ProgramParts, SourceNames
from halo_forge.verifiers.languages.javascript import NODE_RUN, answer_and_tests, run_tests, use_require
from halo_forge.verifiers.toolchain import CompiledLanguage, literal
from halo_forge.verifiers.tools.installed import Tool

_GLOBALS = "describe xdescribe context it xit test xtest expect before after beforeAll afterAll beforeEach afterEach"
_IMPORTS = re.compile(r"""(?:from|require\()\s*['"](node:test|mocha|@jest/globals)['"]""")
_TEST = re.compile(
    r"""^[ \t]*(describe|suite|it|test)(?:\.\w+)*(?:\.each\b|\(\s*(['"`]).*?\2\s*,\s*(?:async|function|\(|\w+ *=>))""",
    re.M,
)
_ONLY_JEST = re.compile(
    r"\.to(?:Be|Equal|Strict|Have|Throw|Match|Contain)|\bjest\.|\b(?:beforeAll|afterAll)\(|\.each\b"
)
_SUITE = re.compile(r"^[ \t]*suite[.(]", re.M)
# mocha's TDD interface has other names for the same functions.
_TDD = (
    "test = it; const suite = describe, setup = beforeEach, teardown = afterEach, "
    "suiteSetup = before ?? beforeAll, suiteTeardown = after ?? afterAll; "
)
_REMOVED_IN_JEST_30 = {  # every version has the matchers on the right
    "toThrowError": "toThrow",
    **{f"toBeCalled{end}": f"toHaveBeenCalled{end}" for end in ("", "Times", "With")},
    **{f"toReturn{end}": f"toHaveReturned{end}" for end in ("", "Times", "With")},
    **{f"{which}CalledWith": f"toHaveBeen{which.title()}CalledWith" for which in ("last", "nth")},
    **{f"{which}ReturnedWith": f"toHave{which.title()}ReturnedWith" for which in ("last", "nth")},
}
_REMOVED_MATCHER = re.compile(rf"(?<=\.)(?:{'|'.join(_REMOVED_IN_JEST_30)})(?=\()")
_FRAMEWORK_TYPE = re.compile(r"\b(jest|Mocha|Chai)\.([A-Z]\w*)")  # jest.Mock
_GENERIC_CALL = re.compile(r"(?:\bjest\.[a-z]\w*|\.each|\.to[A-Z]\w*|\bexpect)<.*?>(?=\()")  # jest.fn<number, []>(
_INSTALL = {"jest": "npm install -g jest", "mocha": "npm install -g mocha@11"}  # mocha 12 needs Node.js 20.19


@LruCache  # each framework asks, for each sample
def _framework(tests: str) -> str | None:
    """The framework that the tests import, or whose functions they call without defining them."""
    if imported := _IMPORTS.search(tests):
        return imported[1].replace("@jest/globals", "jest")
    code = LEXER.mask_literals(use_require(tests))
    for name in {match[1] for match in _TEST.finditer(tests)}:
        if not re.search(rf"\b(?:function|const|let|var)\s+(?:\{{[^}}]*)?\b{name}\b", code):
            has_test_without_suite = re.search(r"(?m)^[ \t]*test\b", code) and not _SUITE.search(code)
            return "jest" if has_test_without_suite or _ONLY_JEST.search(code) else "mocha"
    return None


def _join(source: str, parts: ProgramParts) -> Program:
    answer, tests = answer_and_tests(replace(parts, answer=use_require(parts.answer)))
    tests = LEXER.replace(tests, _REMOVED_MATCHER, _REMOVED_IN_JEST_30.__getitem__)

    # The framework's functions are saved before the answer can replace or hide them.
    saved, names = parts.secret_name("halo_forge_globals"), ", ".join(_GLOBALS.split())
    begin = f"const {saved} = (({{ {names} }}) => ({{ {names}, require }}))(Object(globalThis)); "
    if re.search(r"""^export\b|\A\s*['"]use strict""", parts.answer, re.M):
        begin = f"'use strict'; {begin}"
    if source.endswith(".ts"):
        begin += _declarations_for(tests)
        tests = LEXER.replace(tests, _GENERIC_CALL, lambda call: call.partition("<")[0])
    body = f"{_TDD if _SUITE.search(tests) else ''}(function () {{\n{tests}\n}})();"
    script = f"{begin}{answer}\n;(({{ {names}, require }}) => {{ {body} }})(Object({saved}));\n"
    return Program(script, SourceNames(source, main=parts.marker))


def _declarations_for(tests: str) -> str:
    """Declare jest and the framework's types as ``any``, because their packages of types may not be installed."""
    return "declare const jest: any; " + "".join(
        f"declare namespace {owner} {{ type {name}<A = any, B = any, C = any> = any; }} "
        for owner, name in sorted(set(_FRAMEWORK_TYPE.findall(tests)))
    )


def _script(spec: CompiledLanguage) -> str:
    return "./made/main.js" if spec.language is Language.TYPESCRIPT else "./main.js"


def _adapt(name: str, spec: CompiledLanguage, _: Prebuild) -> CompiledLanguage:
    launcher = literal(source_file(__package__, "launcher.js"))
    run = ("{node}", *NODE_RUN, "-e", launcher, name, "{main}", _script(spec), REPORT)
    join = partial(_join, f"main.{spec.language.info.extension}")
    return replace(
        spec,
        tools=(*spec.tools, Tool(name, _INSTALL[name], is_script=True)),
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
            _INSTALL[name],
            partial(lambda name, tests: _framework(tests) == name, name),
            partial(_adapt, name),
            "it('works', () => {});",
        )
        for name in ("jest", "mocha")
    ),
)
