"""Takes back the failure of an answer that this machine lacks a real package or a newer compiler for.

Only runs that measure do this. Wherever a model learns from verdicts, such an answer stays a failure: otherwise the
model could escape any penalty, or end the training, with one import.
"""

from __future__ import annotations

import re
from dataclasses import replace

from halo_forge.advice import say
from halo_forge.answers.extract import extract_program
from halo_forge.answers.lexer import CSHARP
from halo_forge.types import Language, Outcome, Problem, Sample, Verdict
from halo_forge.types.verdict import ErrorCause
from halo_forge.verifiers.missing_modules import is_imported_by, is_real_package, missing_module
from halo_forge.verifiers.verdict import no_verdict

_FIRST_CSHARP_ERROR = re.compile(r"\berror CS\d{4}: (.*)")
_AT_LOCAL_FUNCTION = re.compile(r"Unexpected symbol `(?:\(', expecting `,'|static')|Keyword `void' cannot")
_SIGNATURE = re.compile(r"[\w>\]?)](?<!\bnew)(?<!\belse) \w+(?:<[\w, ]+>)? ?\([^;{}]*\)\s*(?:\{|=>)")
# What Roslyn compiles and mcs does not: the start of mcs's error, and the syntax. Either alone has other causes too.
_NEWER_CSHARP = {
    "a swap by tuples": (r"The left-hand side .* a property or an indexer", r"[;{})]\s*\([^;=]+,[^;=]+\) ?=[^=>]"),
    "a tuple in foreach": (r"Type and identifier are both|Unexpected symbol `in'", r"\bforeach ?\((?:var ?)?\("),
    "a comparison of tuples": (r"Operator `[=!]=' cannot be applied to operands of type `\(.*and `\(", r"[=!]="),
    "a pattern in a switch": (r"Internal compiler error during parsing", r"\bcase "),
    "a switch expression": (r"Unexpected symbol `switch'", r"\bswitch\s*\{"),
    "a pattern after is": (r"Unexpected symbol|The type or namespace name `not'", r"\bis (?:not |[<>{])"),
    "an index from the end": (r"Unexpected symbol `\^'", r"\[\^"),
    "a range": (r"Unexpected symbol `\.'", r"\[[^\[\]\n]*\.\."),
    "the operator ??=": (r"Unexpected symbol `='", r"\?\?="),
    "a using declaration": (r"Unexpected symbol `\w+', expecting `\('", r"\busing \w+ \w+ ?="),
    "a nullable reference": (r"The type `.*' must be a non-nullable value type", r"[\w>\]]\?[ >,]"),
    "the operator ! after a value": (r"Unexpected symbol `!'", r"[\w)\]]![.;,)\[]"),
    "new without a type": (r"Unexpected symbol `.*', expecting `\(' or `type'", r"\bnew ?\("),
    "top-level statements": (r"Unexpected symbol|A namespace cannot", r"(?ms)\A(?!.*\bMain\b).*^Console\."),
}


def excused(problem: Problem, sample: Sample, verdict: Verdict, *, is_published: bool = False) -> Verdict:
    """The verdict, or a judge error in place of a failure that other tools might turn into a pass.

    The harness of a published set has only the packages that its problems use, so another import fails there too.
    """
    if verdict.score != 0 or sample.episode is not None:  # an agent can try out what the machine has
        return verdict

    is_allowed = is_imported_by if is_published else is_real_package
    if (module := missing_module(problem, verdict)) is not None and is_allowed(module, [problem]):
        cause = ErrorCause.MISSING_PACKAGE
        why = say(
            f"the module {module} is not installed; repeat the run with [[--python ENV]], an environment that has it"
        )
    elif (feature := _newer_csharp(problem, sample, verdict)) is not None:
        cause = ErrorCause.OLD_COMPILER
        why = f"mcs cannot compile {feature}; put Roslyn's csc on the PATH (conda-forge's mono), and repeat the run"
    else:
        return verdict
    return replace(no_verdict(sample, say(why, f"\n{verdict.detail}"), cause), wall_s=verdict.wall_s)


def _newer_csharp(problem: Problem, sample: Sample, verdict: Verdict) -> str | None:
    """The feature of C# at which mcs gave up. Whether the rest of the answer is valid remains unknown."""
    if verdict.outcome is not Outcome.COMPILE_ERROR or (error := _FIRST_CSHARP_ERROR.search(verdict.detail)) is None:
        return None
    code = extract_program(replace(problem, language=Language.CSHARP), sample)
    if not isinstance(code, str) or CSHARP.depth(code) > 0:  # no compiler takes a block without its end
        return None

    code = CSHARP.mask_literals(problem.program_of(code, sample.form))
    if _AT_LOCAL_FUNCTION.match(error[1]) and _has_local_function(code):
        return "a local function"
    for feature, (message, syntax) in _NEWER_CSHARP.items():
        if re.match(message, error[1]) and re.search(syntax, code):
            return feature
    return None


def _has_local_function(code: str) -> bool:
    """Whether a function starts inside a block that follows a parenthesis, as the body of a method does."""
    enclosing = (brace for found in _SIGNATURE.finditer(code) for brace in CSHARP.open_braces(code[: found.start()]))
    return any(code[:brace].rstrip().endswith(")") for brace in enclosing)
