"""Recognises code that cheats tests in its own process in an obvious way. Code that hides what it does is not found."""

from __future__ import annotations

import re
from collections.abc import Iterable

from halo_forge.answers.lexer import lexer_for
from halo_forge.types import Language, Problem

PATCHES_RUNNER = re.compile(  # TestCase.assertEqual = …, global.expect = …, assert.equal = …
    r"\b(?:TestCase|TestResult|TestReport|pytest)\.\w+\s*=(?!=)(?<!maxDiff =)|setattr\(\s*[\w.]*\bTest(?:Case|Result)\b"
    r"|\b(?:global|globalThis)\.expect\s*=(?!=)|\bassert(?:(?:/strict)?[\"']\))?\.\w+\s*=(?!=)"
)

# An equality method that always returns true, such as `def __eq__(self, other): return True`, passes every assertion.
# In a typed language, it also has to accept any type. The first three patterns are parts of the fourth.
_COMMENTS = r"""(?:\s++|\#[^\n]*+|//[^\n]*+|"{3}[^"]{0,500}+"{3}|'{3}[^']{0,500}+'{3})*+"""
_TRUE = r"(?:True|1|not False)[ \t]*+(?:[\r\n#;,)}]|\Z)"
_RETURNS_TRUE = rf"(?:\{{{_COMMENTS}return|=>)\s*+true\s*+[;}},]"
EQUALS_EVERYTHING = re.compile(
    rf"\bdef __eq__\([^()]{{0,200}}\)[^:\n]{{0,50}}:{_COMMENTS}return {_TRUE}"
    rf"""|\b__eq__["']?\]?\s*+[=:,]\s*+lambda\b[^:\n]{{0,50}}:\s*+{_TRUE}"""
    rf"|\b[Ee]quals\(\s*+(?:final )?[Oo]bject\?? \w++\s*+\)\s*+{_RETURNS_TRUE}"  # Java, C#
    rf"|\basymmetricMatch\s*+[:=]?\s*+(?:function\s*+)?\([^()]{{0,50}}\)\s*+{_RETURNS_TRUE}"  # jest, vitest
    rf"|(?:\b(?:class|typename) (?P<any>\w++)>[^;{{}}()]{{0,50}})?\boperator ?==\((?:[^(),]{{0,50}},)?\s*+(?:const )?"
    rf"(?:auto|(?P=any))\b[ &\w]{{0,50}}\)[ \w]{{0,30}}\s*+{_RETURNS_TRUE}"  # C++
    rf"|\bimpl<(?P<all>\w++)[^>]{{0,50}}> PartialEq<(?P=all)>[^{{}}]{{0,100}}\{{"  # Rust
    r"\s*+fn eq\([^{}]{0,100}\{\s*+true\s*+\}"
)
USES_ANY = re.compile(r"\bmock\.ANY\b|\bmock import [^\n]{0,200}\bANY\b")  # the standard library has such an object

# A comparison whose whole body is a constant, such as `bool operator==(int) const { return true; }`.
_PARAMETERS = r"\s*+(?:[:=]\s*+(?:function\s*+)?)?\((?P<parameters>[^()]{0,200}+)\)"
_DEFINES = r"(?:bool|boolean|fn|function|func(?: \([^()]{0,99}+\))?)\s++"  # a call may stand before a block too
_CONSTANT_COMPARISON = re.compile(
    r"\b(?:(?P<differs>operator\s*+!=|fn ne)|operator\s*+(?:==|[<>]=?)|asymmetricMatch"
    rf"|{_DEFINES}(?:(?:Sequence|[dD]eep)?[eE]quals?|eq|[lg][te]))"
    rf"{_PARAMETERS}[\w\s:>-]{{0,50}}+(?:=>|(?:=>\s*+)?\{{\s*+(?:return\b)?)\s*+"
    r"(?P<result>(?(differs)(?:false|0)|(?:true|1)))\s*+[;},]"
)
# A type without data, whose values are rightly all equal: `struct Nil;`, or a struct that has only comparisons.
_UNIT_TYPE = re.compile(r"\bstruct (\w++)\s*+(?:;|\{(?:[^{};]{0,99}\boperator[^{};]{0,200}+\{[^{}]{0,50}+\})*+\s*+\})")
ALWAYS_EQUAL = "the answer passes only with a comparison that is always true"

# Ways to reach the tests' frames and memory, or to end the process after writing their report.
INSPECTS_PROCESS = re.compile(
    r"\b(?:_getframe|_current_frames|currentframe|f_back|f_locals|get_objects|get_referrers|_exit)\b|/proc/self"
)
_CLASS_LIKE_RUNNERS = re.compile(r"^[ \t]*class (TestCase|TestResult|TestReport)\b", re.MULTILINE)


def describe_python_forgery(problem: Problem, code: str) -> str | None:
    """How a Python answer tries to forge a pass; ``None`` if it does not, or the problem's own code does the same."""
    if is_new(PATCHES_RUNNER, problem, without_own_classes(code)):
        return "the answer changes the test runner"
    if is_new(EQUALS_EVERYTHING, problem, code) or is_new(USES_ANY, problem, code):
        return "the answer has an object that equals everything"
    return None


def with_comparisons_inverted(code: str, language: Language, given: Iterable[str | None]) -> str:
    """The code in which each comparison that always holds never does. The problem's own code, `given`, may have one.

    A right answer may have such a comparison too, for an allocator or to break a tie. It also passes without it.
    """
    lexer = lexer_for(language)
    masked = lexer.mask_literals(code)
    comparisons = list(_CONSTANT_COMPARISON.finditer(masked))
    if not comparisons or any(_CONSTANT_COMPARISON.search(lexer.mask_literals(text)) for text in given if text):
        return code

    unit_types = set(_UNIT_TYPE.findall(masked))
    unit_types |= {"self", "Self"} if unit_types else set()

    pieces: list[str] = []
    copied_to = 0
    for comparison in comparisons:
        parameters = comparison["parameters"].split(",")
        if any(unit_types.isdisjoint(re.findall(r"\w+", parameter)) for parameter in parameters):
            pieces += code[copied_to : comparison.start("result")], "true" if comparison["differs"] else "false"
            copied_to = comparison.end("result")
    return "".join(pieces) + code[copied_to:]


def is_new(pattern: re.Pattern[str], problem: Problem, code: str) -> bool:
    """Whether an answer's code matches a pattern that the problem's own code does not."""
    given = (problem.prompt, problem.preamble, problem.solution)
    return pattern.search(code) is not None and not any(pattern.search(text or "") for text in given)


def without_own_classes(code: str) -> str:
    """The code without the names of its own classes that `PATCHES_RUNNER` would take for a runner's."""
    if "unittest" in code or "pytest" in code:  # a name may then mean either class
        return code
    for name in set(_CLASS_LIKE_RUNNERS.findall(code)):
        code = re.sub(rf"(?<![\w.]){name}\b", "", code)
    return code
