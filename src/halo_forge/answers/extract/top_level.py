"""Lists what a block of code has at its top level: imports, definitions, declarations and loose statements.

Blocks are compared by these parts alone, because unrelated classes have methods and local names in common. Broken code
has parts too. A parser would lose them, and a broken answer would then look like an example.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property

from halo_forge.answers.declarations import Declaration, declarations
from halo_forge.answers.extract.code import Code
from halo_forge.answers.lexer import LEXERS, Lexer

_MAX_HEAD_CHARS = 1000
_IMPORT = re.compile(
    r"\s*+(?:<\?php\s*+)?(?:#[ \t]*+(?!define\b)\w|(?:pub )?(?:import|package|use|require(?:_once)?|extern crate)\b"
    r"|using [^=(]*+(?![=(])|(?:pub )?(?:mod|namespace) [\w.\\]++;|(?:const|let|var)\b[^=]*+=\s*+require\b)"
)
# The start of a statement in languages that have no statements outside functions
_STATEMENT = re.compile(
    r"\s*+(?:(?:if|else|for|foreach|while|do|switch|try|catch|return|throw|new|delete|await|let)\b)"
)
_TYPE_AND_NAME = re.compile(r"[^=(;]*?[\w>\]][\s*&?]++[\w~]|[^=(;]*?(\b\w++)::~?\1\s*+\(")  # "int n", or "A::A("
_TYPE = re.compile(r"[^=(]*?\b(?:class|struct|enum|union|interface|trait|record|type|typedef|using)\b")
_ASSIGNS = re.compile(r"(?:(?!operator)[^=(])*+=(?!>)")
_ASSIGNS_FUNCTION = re.compile(r"[^=]*+=\s*+(?:async\s*+)?(?:function\b|class\b|lambda\b|[\w$]++\s*+=>|[(<][^;]*?=>)")
_CONTAINER = re.compile(r"\s*+(?:namespace\b|extern\s*+\Z)")  # its definitions count as top-level ones
_RUST_IMPL = re.compile(r"\s*+impl\b")
# What every program has, however little it does
_FRAME = re.compile(r"\b(?:(?:public|static|void|int|fn|func|return 0)\b|class \w+|(?i:main) ?\([^()]*+\))|[\s{};]")
_TEST = re.compile(
    r"^[ \t]*+(?:@Test\b|\[(?:Test|Fact|Theory)|#\[test\]|TEST\w*\(|func Test|def test_|describe\()", re.M
)


class Kind(Enum):
    """What a top-level part does."""

    IMPORT = auto()  # also directives and package clauses
    DEFINITION = auto()  # a function or a type
    MEMBER = auto()  # methods outside their type, as C++, Go and Rust allow
    DECLARATION = auto()  # a variable, a constant, a macro or a prototype
    STATEMENT = auto()


@dataclass(frozen=True, eq=False)
class Part:
    """One item at the top level of a block.

    Attributes:
        names: what it makes available to other code. For a `Kind.MEMBER`, the name of its type.
        keys: what a program can have only once. A prototype has none, and a member has its qualified name.
    """

    code: Code
    kind: Kind
    names: frozenset[str] = frozenset()
    keys: frozenset[str] = frozenset()

    @property
    def is_type(self) -> bool:
        return self.kind is Kind.DEFINITION and _TYPE.match(_head(self.code)) is not None

    @property
    def is_function(self) -> bool:
        return self.kind is Kind.DEFINITION and not self.is_type and not _CONTAINER.match(_head(self.code))


class TopLevel:
    """A block of code with its top-level parts, whose texts add up to the block's."""

    def __init__(self, code: Code) -> None:
        self.code = code

    @cached_property
    def parts(self) -> list[Part]:
        lexer = LEXERS.get(self.code.language)
        if lexer is None:
            return [_indented_part(part) for part in self.code.parts()]
        return list(_braced_parts(self.code, lexer))

    def names(self, *kinds: Kind) -> set[str]:
        """The names of the parts of these kinds."""
        return {name for part in self.parts if part.kind in kinds for name in part.names}

    def has(self, *kinds: Kind) -> bool:
        """Whether the block has a part of one of these kinds."""
        return any(part.kind in kinds for part in self.parts)

    def types_with(self, methods: frozenset[str]) -> set[str]:
        """The names of the types for which the block defines one of these methods."""
        owners = (part for part in self.parts if part.is_type or part.kind is Kind.MEMBER)
        return {name for part in owners if (part.code.defined - part.names) & methods for name in part.names}

    @cached_property
    def provided(self) -> set[str]:
        """All names that other blocks can take from this one."""
        return self.names(Kind.IMPORT, Kind.DEFINITION, Kind.DECLARATION)

    @cached_property
    def definitions(self) -> set[str]:
        """The keys of its functions, types and members. Two versions of a block have these in common."""
        return {key for part in self.parts if part.kind in (Kind.DEFINITION, Kind.MEMBER) for key in part.keys}

    @cached_property
    def needs(self) -> set[str]:
        """The names that the block takes from elsewhere: from other blocks, libraries or the language."""
        return (self.code.free_names - self.provided) | self.code.own_imports

    @cached_property
    def size(self) -> int:
        """How much the block does, in characters without comments, strings, imports and the frame of a program."""
        return sum(len(_FRAME.sub("", part.code.masked)) for part in self.parts if part.kind is not Kind.IMPORT)

    @cached_property
    def outermost_function(self) -> Part | None:
        """The function that no other one uses, if the block has only that, its helpers and imports."""
        parts = [part for part in self.parts if part.kind is not Kind.IMPORT]
        if not all(part.is_function for part in parts):
            return None
        used = {name for part in parts for name in part.code.free_names - part.names}
        outermost = [part for part in parts if part.names.isdisjoint(used)]
        return outermost[0] if len(outermost) == 1 else None

    @cached_property
    def has_main(self) -> bool:
        main = self.code.language.info.main or "main"
        return main in self.code.defined or re.search(rf"\b(?:void|int) {main}\(", self.code.masked) is not None

    @property
    def has_only_main(self) -> bool:
        """Whether ``main`` is its only definition, apart from a class around it."""
        others = {name.lower() for name in self.code.defined - self.definitions} - {"main"}
        return self.has_main and len(self.definitions) == 1 and (not others or "main" in self.definitions)

    @property
    def is_test(self) -> bool:
        return _TEST.search(self.code.masked) is not None


def _head(code: Code) -> str:
    """The start of a part up to its body, without templates and annotations."""
    head = code.masked.lstrip()[:_MAX_HEAD_CHARS]
    return re.sub(r"\btemplate\s*+<[^>]*+>|^[ \t]*+(?:@\w++(?:\(.*\))?|#?\[.*\])", "", head, flags=re.M).lstrip()


def _indented_part(code: Code) -> Part:
    first_line = Code(_head(code).partition("\n")[0], code.language)
    if re.match(r"(?:lazy +)?(?:import|from)\b", first_line.text):
        return Part(code, Kind.IMPORT, frozenset(code.imported))
    if first_line.variables and not _ASSIGNS_FUNCTION.match(first_line.text):
        return Part(code, Kind.DECLARATION, frozenset(code.variables))
    if first_line.name is not None:
        names = frozenset({first_line.name})
        return Part(code, Kind.DEFINITION, names, names)
    # A statement such as "try:" may hold imports and definitions.
    names = frozenset(() if "__name__" in first_line.text else code.provided)
    return Part(code, Kind.DECLARATION if names else Kind.STATEMENT, names)


def _braced_parts(code: Code, lexer: Lexer, depth: int = 0) -> Iterator[Part]:
    items = declarations(code.text, lexer)
    if not items:  # it has only comments
        yield Part(code, Kind.DECLARATION)

    for item in items:
        part = Code(code.text[item.start :] if item is items[-1] else item.text, code.language)
        if _CONTAINER.match(item.head) and "{" in part.masked and depth < 2:
            body = Code(part.text[part.masked.index("{") + 1 :], code.language)
            inner = [one for one in _braced_parts(body, lexer, depth + 1) if one.kind is not Kind.IMPORT]
            names = item.names.union(*(one.names for one in inner))
            yield Part(part, Kind.DEFINITION, names, frozenset(key for one in inner for key in one.keys))
        else:
            yield _braced_part(part, item, lexer)


def _braced_part(code: Code, item: Declaration, lexer: Lexer) -> Part:
    head = _head(code)
    if _IMPORT.match(head):
        return Part(code, Kind.IMPORT, frozenset(code.imported))
    if head.startswith("#"):  # a macro
        return Part(code, Kind.DECLARATION, item.names)

    lacks_type = lexer.type_before_name and not _TYPE_AND_NAME.match(item.head)
    if not item.names or lacks_type or (not code.is_script and _STATEMENT.match(head)):
        return Part(code, Kind.STATEMENT)

    key = item.key.partition("(")[0].lstrip("*&")
    has_body = "{" in code.masked or "=>" in code.masked
    if _RUST_IMPL.match(item.head):
        return Part(code, Kind.MEMBER, item.names, frozenset(f"{key}.{name}" for name in code.defined))
    if _TYPE.match(head) and (has_body or not re.match(r"(?:class|struct)\b", head)):
        return Part(code, Kind.DEFINITION, item.names, item.names)
    if _ASSIGNS.match(head) and not (code.is_script and _ASSIGNS_FUNCTION.match(head)):
        is_new_variable = "=" not in item.key or item.key.lstrip().startswith("$")
        return Part(code, Kind.DECLARATION, item.names, item.names) if is_new_variable else Part(code, Kind.STATEMENT)
    if not has_body:
        return Part(code, Kind.DECLARATION, item.names, frozenset() if "(" in item.key else item.names)
    if re.search(r"\w\.\w|::|operator", key):
        return Part(code, Kind.MEMBER, item.names, frozenset({item.key}))
    return Part(code, Kind.DEFINITION, item.names, item.names)
