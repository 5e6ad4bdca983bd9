"""`Code` tells which names a block of code defines and needs, and whether it runs, reads input or prints.

`choice`, `completions` and `early_stop` base their decisions on these facts, which come from regular expressions.
"""

from __future__ import annotations

import builtins
import re
import sys
from collections.abc import Container
from functools import cached_property
from itertools import pairwise

from halo_forge._util.text import indent_of
from halo_forge.answers.extract.literals import without_literals
from halo_forge.answers.extract.syntax import NAMES, READS, REPLACES_INPUT, WRITES
from halo_forge.types.languages import Language

# A script is code in a language whose programs start at the first line, not at a main function. These patterns match
# its lines outside functions that do more than define and assign.
_ASSIGNS = r"[^=(;\n]*=(?!=)[^;\n]*;?[ \t]*$"  # n = 1
_TOP_STATEMENT = {
    "code": re.compile(
        r"^(?!(?:(?:async|lazy)[ \t]+)?"
        r"(?:def|function|class|from|import|export|interface|type|enum|declare|using|namespace)\b"
        rf"|{_ASSIGNS})[^\s)\]}}@#/][^\n]*[({{:]",
        re.M,
    ),
    "bash": re.compile(r"^(?!function\b|[\w-]+[ \t]*\(\)|\w+=\S*$|read\b[^;&|\n]*$|[-\d. \t]+$)[^\s}#]", re.M),
}
# Variables that a script assigns outside functions: read a b; const [a, b] = ...; a, b: int = ...
_VARIABLES = re.compile(
    r"^read\b((?:[ \t]+[\w-]+)+)"
    r"|^(?:(?:const|let|var|export)[ \t]+)*+[\[{(]?([A-Za-z_$][\w$, \t]*+)[\]})]?[ \t]*+(?::[^=\n]*+)?=(?![=>])",
    re.M,
)
# The body of a class of Python, and the indentation of its first line.
_CLASS_BODY = re.compile(r"^class\b.*+\n(?:[ \t]*+\n)*+(?P<indent>[ \t]++).*+(?:\n(?![^ \t\n]).*+)*+", re.M)
# All places that bind names: assignments, loops, parameters.
_BINDS = re.compile(
    r"(?:^|[;:{,])[ \t]*+([\w$*][\w$*, \t]{0,200}+)(?::[^=\n,]{0,200}+)?=(?![=>])"  # a, b =
    r"|\(([^()\n]*+)\)[ \t]*+(?:=(?!=)|[^()=\n]*+=>)|\b([\w$]++)[ \t]*+(?::=|=>)"  # `(a, b) =`, `a :=`, `a =>`
    r"|\bfor\b((?:(?!\b(?:in|of|for)\b)[^\n:;=])*+)"  # for a, b
    r"|\b(?:def|function|catch)\b[^(\n]*+\(([^)]*+)|\b(?:lambda|global|nonlocal)\b([^:\n]*+)"  # `def f(a)`, `lambda a`
    r"|\b(?:as|class|read|local)[ \t]+([\w$ \t]++)",  # `as a`, `read a b`
    re.M,
)
_ANNOTATION = re.compile(r":[^,\n]*")  # : int
_WORD = re.compile(r"[\w$]+")
_NOT_A_MEMBER = r"(?<![\w.])(?<!->)(?<!::)"  # not the f of a.f, a->f or a::f
_USED = re.compile(rf"{_NOT_A_MEMBER}[A-Za-z_]\w*+(?![ \t]*=[^=])")  # also skips names of keyword arguments
# In languages with typed declarations not all variables are found, so only calls and types count as used.
_USED_TYPED = re.compile(rf"{_NOT_A_MEMBER}(?:[A-Z]\w*+|[a-z_]\w*+(?=[ \t]*\())")
# Local variables and parameters in those languages: "int n =", "Node *next;", "let mut n", "a, b :=", "n: u32"
_DECLARED = re.compile(
    r"(?:\b(?!(?:return|new|else|case|in|as|range|struct|throw)\b)\w++|[>\]])"
    r"(?: ++[*&]*+|[*&]++ )([a-z_]\w*+) *+(?=[=;,:)\[])"
    r"|\b(\w++)(?=(?:, \w++){0,3} ?:[= ])"
)
# "use stack::Stack;" and "import shop.Cart;", unless they name the standard library
_OWN_IMPORT = re.compile(r"^(?:pub )?(?:use|import) (?!(?:std|core|javax?)\b)([\w:.{}, ]++);", re.M)
_BUILT_IN = frozenset(dir(builtins))
# An #include line imports this name. All code counts as using it, so the #include lines of earlier blocks are needed.
INCLUDE = "include"
_RELATIVE_IMPORT = re.compile(r"[^\n;]*?(?:from|require\(|import\(?)[ \t]*['\"]\.")  # from "./stack"
# a line that is not indented, and does not continue a statement
_PART_START = re.compile(r"^(?=[^\s)\]}{])(?!(?:else|elif|except|finally)\b)", re.M)
_DECORATOR_OR_BLANK = re.compile(r"@|#\[|template\b|\s*$")  # such a line belongs to the statement after it


class Code:
    """A block of code. `rank` is how well it fits the language (`choice.Fit`); `closed`, whether its fence closed."""

    def __init__(self, text: str, language: Language, rank: int = 0, *, closed: bool = True) -> None:
        self.text, self.language, self.rank, self.closed = text, language, rank, closed
        self.is_script = language.info.main is None

    @cached_property
    def masked(self) -> str:
        """The code with spaces in place of comments and strings, so that all positions stay the same."""
        return without_literals(self.text, self.language)

    @cached_property
    def _defined_and_imported(self) -> tuple[dict[str, None], set[str]]:
        defined: dict[str, None] = {}  # a dict, to keep the order
        imported: set[str] = set()
        for match in NAMES[self.language.info.syntax].finditer(self.masked):
            if match.lastgroup is None:  # an unnamed group matched a definition; named groups match imports
                defined[match[match.lastindex or 0]] = None
            elif not self._imports_own_file(match):
                imported.update(_WORD.findall(match[match.lastgroup]))
        return defined, imported

    def _imports_own_file(self, line: re.Match[str]) -> bool:
        """Whether an import refers to a different file of the answer, which does not exist when the program runs.

        In Python, every module outside the standard library is taken for such a file.
        """
        if self.language is Language.PYTHON:
            module = _WORD.match(line["module"] or line["imports"])
            return module is not None and module[0] not in sys.stdlib_module_names
        return _RELATIVE_IMPORT.match(self.text, line.start()) is not None

    @property
    def name(self) -> str | None:
        """The first name that the code defines."""
        return next(iter(self._defined_and_imported[0]), None)

    def last_defined(self, names: Container[str]) -> str | None:
        """Of `names`, the one that the code defines last."""
        return next((name for name in reversed(self._defined_and_imported[0]) if name in names), None)

    @cached_property
    def defined(self) -> set[str]:
        """The names of the functions, types and constants that the code defines."""
        return set(self._defined_and_imported[0])

    @cached_property
    def provided(self) -> set[str]:
        """All names that the code makes available to the code after it."""
        return self.defined | self.imported | self.variables

    @property
    def imported(self) -> set[str]:
        """The names that the code imports. An ``#include`` line adds the name `INCLUDE`."""
        return self._defined_and_imported[1]

    @cached_property
    def variables(self) -> set[str]:
        """The variables that a script assigns outside functions."""
        matches = _VARIABLES.finditer(self.masked) if self.is_script else ()
        return {name for match in matches for name in _WORD.findall(match[1] or match[2])} - self.imported

    @cached_property
    def class_attributes(self) -> set[str]:
        """The names that the classes of a Python script assign outside their methods."""
        bodies = _CLASS_BODY.finditer(self.masked)
        return {name for body in bodies for name in re.findall(rf"^{body['indent']}(\w++) *+=", body[0], re.M)}

    @cached_property
    def words(self) -> set[str]:
        """The set of all words in the code, including its comments and strings, plus `INCLUDE`."""
        return {*_WORD.findall(self.text), INCLUDE}

    @cached_property
    def bound(self) -> set[str]:
        """The names that the code assigns anywhere, including parameters and loop variables."""
        binding = "\n".join(match[match.lastindex or 0] for match in _BINDS.finditer(self.masked))
        return set(_WORD.findall(_ANNOTATION.sub("", binding)))

    @cached_property
    def undefined(self) -> set[str]:
        """The names that the code uses but does not define, including those of the language, such as keywords."""
        used = {*(_USED if self.is_script else _USED_TYPED).findall(self.masked), INCLUDE}
        if self.language is Language.PYTHON:  # an earlier block may have had a variable called sum
            used -= {name for name in used & _BUILT_IN if f"{name}(" in self.masked}
        return used - self.bound - self.provided

    @cached_property
    def free_names(self) -> set[str]:
        """Like `undefined`, but in typed languages also with global variables and types in lower case."""
        if self.is_script:
            return self.undefined
        local = {name for names in _DECLARED.findall(self.masked) for name in names}
        used = set(re.findall(r"(?<![\w.])(?<!->)[A-Za-z_]\w*+", self.masked))
        if self.language is Language.GO:  # New in stack.New, if the package is a file of the answer
            packages = set(re.findall(r'/(\w++)"', self.text))
            used.update(name for owner, name in re.findall(r"\b(\w++)\.(\w++)", self.masked) if owner in packages)
        return self.undefined | (used - local - self.provided)

    @cached_property
    def own_imports(self) -> set[str]:
        """The imported names of Rust or Java that may come from another file of the answer."""
        return {name for path in _OWN_IMPORT.findall(self.masked) for name in _WORD.findall(path)}

    @cached_property
    def is_program(self) -> bool:
        """Whether the code runs something, and does not only contain definitions."""
        if not self.is_script:
            return self.language.info.main in self.defined
        return _TOP_STATEMENT["bash" if self.language is Language.BASH else "code"].search(self.masked) is not None

    @cached_property
    def leaves_function(self) -> bool:
        """Whether code with braces returns from a function, or closes one, that it has not opened."""
        depth = 0
        for token in re.findall(r"[{}]|\breturn\b", self.masked):
            if depth == 0 and token != "{":
                return True
            depth += (token == "{") - (token == "}")
        return False

    @cached_property
    def reads(self) -> bool:
        """Whether the code reads standard input, and does not replace that input with an example."""
        if self.language is Language.BASH:  # nearly every command may read, so rule out only generators of input
            return "RANDOM" not in self.masked or "read" in self.masked
        opens_stdin = "/dev/stdin" in self.text or "://stdin" in self.text
        return (opens_stdin or READS.search(self.masked) is not None) and not REPLACES_INPUT.search(self.masked)

    @cached_property
    def writes(self) -> bool:
        """Whether the code prints output."""
        return self.language is Language.BASH or WRITES.search(self.masked) is not None

    @cached_property
    def lines(self) -> list[str]:
        """The lines of the code that are not blank after comments and strings are removed."""
        return [line.rstrip() for line in self.masked.split("\n") if line.strip()]

    @cached_property
    def _unindented(self) -> str:
        return "".join(f"\n{line.lstrip()}" for line in self.lines) + "\n"

    def has_excerpt(self, excerpt: Code) -> bool:
        """Whether `excerpt` repeats lines of this code, but ends within a definition or was taken out of one."""
        position = self._unindented.find(excerpt._unindented) if excerpt.lines else -1
        if position < 0:
            return False
        first_line = self._unindented.count("\n", 0, position)
        indentation = len(indent_of(self.lines[first_line]))
        next_lines = self.lines[first_line + len(excerpt.lines) :][:1]
        ends_early = any(len(indent_of(line)) > indentation or line.lstrip()[0] in ")]}" for line in next_lines)
        was_dedented = indentation > len(indent_of(excerpt.lines[0]))
        return ends_early or was_dedented

    def can_replace(self, other: Code | None) -> bool:
        """Whether this function has as many parameters as `other`, an older function of the same name."""
        return other is not None and self._parameter_count() == other._parameter_count()

    def takes_parameters_of(self, other: Code) -> bool:
        """Whether this function has the same parameters as `other`, which has some. It may add their types."""
        words = set(_WORD.findall(other._parameters)) - {"void"}
        return bool(words) and words <= set(_WORD.findall(self._parameters)) and self.can_replace(other)

    @property
    def _parameters(self) -> str:
        signature = re.search(rf"\b{re.escape(self.name or '')}\b[^(\n]{{0,100}}\(([^()]*)\)", self.masked)
        return signature[1].strip() if signature else ""

    def _parameter_count(self) -> int:
        return len(self._parameters.split(",")) if self._parameters else 0

    def parts(self) -> list[Code]:
        """The code split into its top-level functions, classes and statements, each with its decorators."""
        starts = [match.start() for match in _PART_START.finditer(self.masked)]
        spans = pairwise([*starts, len(self.text)])
        ends = [end for start, end in spans if not _DECORATOR_OR_BLANK.match(self.masked, start, end)]
        return [Code(self.text[start:end], self.language) for start, end in pairwise([0, *ends[:-1], len(self.text)])]
