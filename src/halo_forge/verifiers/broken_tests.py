"""Recognises the messages that may show a fault of the tests: something that they import is missing, or a syntax error.

An answer can cause or print the same messages, so `CompiledVerifier` also looks for them in a run without the answer.

Limits: a type error in the tests looks like an answer with the wrong signature. Only ``data check`` finds it.
"""

import re

from halo_forge.types import Problem
from halo_forge.verifiers.frameworks.messages import missing_names

_MISSING_PACKAGE = re.compile(r'cannot find package "([\w./-]+)"')  # Go
_MISSING_CRATE = re.compile(
    r"(?:unresolved import|find crate for|undeclared crate or module|unlinked crate|missing crate|module or crate)"
    r" `(\w+)`"
)
_MODULE = re.compile(r"\b[Mm]od(?:ule)? (?:named |called )?`?(\w+)")
# The installed version of a library may lack a class, or be an ES module that cannot be loaded.
_MISSING_CLASS = re.compile(r"cannot find symbol\s+import (?:static )?(org\.(?:junit|hamcrest|assertj)\.[\w.]+);")
_ES_MODULE = re.compile(r"ES Module:? \S*/node_modules/((?:@[\w.-]+/)?[\w.-]+)/")
_ERROR = re.compile(r"\b(?:error|\w*Error)(?:\[\w+\]| [A-Z]+\d+)?: .*")
_SYNTAX_ERROR = re.compile(
    r"SyntaxError|error: (?:expected \W[;,}]|stray |missing terminating|unterminated )"  # node; C and C++
    r"|error: (?:\S+ expected|illegal start|reached end of file|unclosed )"  # Java
    r"|error: +(?:syntax error|unexpected |expected one of|mismatched closing|this file contains an unclosed)"
    r"|error (?:TS1\d{3}|CS1002|CS1026|CS1513|CS1525):"
)


def missing_imports(problem: Problem, output: str) -> set[str]:
    """The headers, modules and packages that the problem imports, and that `output` reports as missing."""
    # A module that the prompt or the reference names is the answer's to write. Any other name is a crate.
    own_modules = _MODULE.findall(f"{problem.prompt}\n{problem.solution or ''}")
    packages = {*_MISSING_PACKAGE.findall(output), *set(_MISSING_CRATE.findall(output)).difference(own_modules)}
    given = f"{problem.prompt if problem.prompt_starts_program else ''}\n{problem.tests}"
    imports = "\n".join(re.findall(r'(?m)^.*\b(?:include|import|require|from|use|extern crate)\b.*|^\s*"\S+"$', given))
    # javac calls a missing class a package if a name is qualified with it, as in a.Outer.Inner.
    names = {name for name in missing_names(output) | packages if not re.search(r"(?:^|\.)[A-Z]\w*$", name)}
    names.update(_MISSING_CLASS.findall(output), _ES_MODULE.findall(output))
    return {name for name in names if name in imports}


def syntax_error(output: str) -> str | None:
    """The first error, if it is a syntax error. Later ones may only follow from a name that the answer lacks."""
    error = first_error(output)
    return error if _SYNTAX_ERROR.match(error) else None


def first_error(output: str) -> str:
    """The first error message without its position, or else the first line."""
    error = _ERROR.search(output)
    return output.partition("\n")[0] if error is None else error[0]
